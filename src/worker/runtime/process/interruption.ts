/**
 * Distinguishes a process task that finished from one stopped by a system shutdown, which sends SIGTERM to every
 * process. Both may exit with 0, but in a shutdown the task's supervisor is signalled too, and records that.
 */
import { type Clock, sleep } from '../../../base/clock.ts';
import type { ProcessExit, ProcessRun } from './task-directory.ts';
import { readBootId } from './shim.ts';

/** A daemon that outlives a signalled task by this long was not part of a shutdown, milliseconds. */
export const SHUTDOWN_WINDOW_MS = 5_000;

/**
 * Whether a task that exited with 0 was interrupted.
 * @param watchedSinceMs when this daemon started, wall clock.
 */
export async function wasInterrupted(
  run: ProcessRun,
  exit: ProcessExit,
  watchedSinceMs: number,
  clock: Clock,
  signal: AbortSignal,
): Promise<boolean> {
  const hasRebooted = run.bootId !== readBootId();
  // Supervisors of 0.1.0 do not record signals.
  if (exit.wasSignalled === undefined) return hasRebooted;
  if (!exit.wasSignalled) return false;
  if (hasRebooted || exit.atMs < watchedSinceMs) return true;
  // A script that cleans up with `kill 0` signals its supervisor too. In a shutdown, this daemon ends during the wait.
  const waitMs = Math.min(SHUTDOWN_WINDOW_MS, exit.atMs + SHUTDOWN_WINDOW_MS - clock.nowMs());
  if (waitMs > 0) await sleep(clock, waitMs, signal);
  return false;
}

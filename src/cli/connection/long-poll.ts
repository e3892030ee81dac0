/** The long polls of commands that follow a log by its cursor. */
import { sleep } from '../../base/clock.ts';
import { type ErrorCode, SwarmdError } from '../../base/errors.ts';
import type { CliEnv } from '../context.ts';
import { printError } from '../output/format.ts';

/** How long one poll waits; below the idle timeouts of common proxies. */
const POLL_MS = 20_000;
export const RETRY_MS = 500;

const TRANSIENT: ReadonlySet<ErrorCode> = new Set(['UNAVAILABLE', 'NO_LEADER', 'TIMEOUT', 'OUTCOME_UNKNOWN']);

/** The reason to show if the daemon is restarting or waits to be unlocked, or the cluster is electing a leader; else null. */
export function interruptionOf(error: unknown): string | null {
  if (!(error instanceof SwarmdError)) return null;
  if (error.code === 'CANCELLED') return 'the daemon is stopping';
  if (error.details['isLocked'] === true) return 'the manager is locked';
  return TRANSIENT.has(error.code) ? error.message : null;
}

/** Repeats `poll` until it returns a page, with one warning if it fails. Throws once the signal has aborted. */
export async function nextPage<Page>(
  cli: CliEnv,
  signal: AbortSignal,
  poll: (waitMs: number) => Promise<Page>,
): Promise<Page> {
  for (let hasWarned = false; ; hasWarned = true) {
    signal.throwIfAborted();
    try {
      return await poll(POLL_MS);
    } catch (error) {
      const reason = interruptionOf(error);
      if (signal.aborted || reason === null) throw error;
      if (!hasWarned) printError(cli, `warning: ${reason}; trying again, and nothing is skipped`);
    }
    await sleep(cli.clock, RETRY_MS, signal);
  }
}

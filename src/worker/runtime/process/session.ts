/** Lists, signals and kills the processes in a task's session. */
import { existsSync } from 'node:fs';
import { type Clock, sleep } from '../../../base/clock.ts';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { ProcessRun } from './task-directory.ts';
import { isAlive, type ProcessStat, readStat, sendSignal, sessionMembers } from './shim.ts';

/** After SIGKILL, how long to wait before killing the supervisor too, and again before failing. */
export const KILL_WAIT_MS = 5_000;
/** Poll interval while waiting for a process to exit. */
export const STOP_POLL_MS = 20;
/** How long a command waits for the mounts of a task that has just started. */
const SETUP_WAIT_MS = 30_000;

/** The first process in the task's namespaces, which writes its exit code; null if the task is not isolated. */
export async function firstInside(run: ProcessRun): Promise<number | null> {
  if (run.isolated !== true) return null;
  return (await sessionMembers(run)).find(({ parent }) => parent === run.pid)?.pid ?? null;
}

/** Whether the mounts of a task are complete: its first process opens descriptor 4 right after them (shim.ts). */
export function isSetUp(inside: number): boolean {
  return existsSync(`/proc/${inside}/fd/4`);
}

/**
 * Waits until the task's mounts are complete, and returns the first process in its namespaces; null if it is not
 * isolated. Throws FAILED_PRECONDITION if the task exits first: a command must never run outside the sandbox instead.
 */
export async function enterableProcess(run: ProcessRun, clock: Clock): Promise<number | null> {
  if (run.isolated !== true) return null;
  const deadline = clock.monotonicMs() + SETUP_WAIT_MS;
  while (isAlive(run) && clock.monotonicMs() < deadline) {
    const inside = await firstInside(run);
    if (inside !== null && isSetUp(inside)) return inside;
    await sleep(clock, STOP_POLL_MS, new AbortController().signal);
  }
  throw failedPrecondition('the task has exited, or has not finished starting');
}

/** All processes of a task except its supervisors. */
export async function taskMembers(run: ProcessRun): Promise<readonly ProcessStat[]> {
  const members = await sessionMembers(run);
  return run.isolated === true ? members.filter(({ parent }) => parent !== run.pid) : members;
}

/** Signals the command's process group, as a terminal would. False if the group is empty. */
export async function signalTask(run: ProcessRun, signal: NodeJS.Signals): Promise<boolean> {
  const group = (await taskMembers(run)).filter((member) => member.group === run.pid);
  for (const { pid } of group) sendSignal(pid, signal);
  return group.length > 0;
}

/** A pause stops the supervisor too. A command that is stopped alone merely hangs. */
export function isPaused(run: ProcessRun): boolean {
  return readStat(run.pid)?.state === 'T' && isAlive(run);
}

/** Lets a paused task handle its signals. */
export async function resumeSession(run: ProcessRun): Promise<void> {
  if (!isPaused(run)) return;
  for (const { pid } of [...(await sessionMembers(run)), run]) sendSignal(pid, 'SIGCONT');
}

/** Kills the whole session with SIGKILL, the supervisor last so that it can record the exit code. */
export async function killSession(run: ProcessRun, clock: Clock, signal: AbortSignal): Promise<void> {
  const deadline = clock.monotonicMs() + KILL_WAIT_MS;
  for (;;) {
    const members = await killMembers(run);
    await resumeSession(run);
    const supervisor = isAlive(run);
    if (members === 0 && !supervisor) return;
    const now = clock.monotonicMs();
    if (now >= deadline && supervisor && members === 0) sendSignal(run.pid, 'SIGKILL');
    if (now >= deadline + KILL_WAIT_MS) {
      throw new SwarmdError('TIMEOUT', `the session of process ${run.pid} does not end after SIGKILL`);
    }
    await sleep(clock, STOP_POLL_MS, signal);
  }
}

/** Sends SIGKILL to every process of the session except its supervisors, and returns their number. */
export async function killMembers(run: ProcessRun): Promise<number> {
  const members = await taskMembers(run);
  for (const { pid } of members) sendSignal(pid, 'SIGKILL');
  return members.length;
}

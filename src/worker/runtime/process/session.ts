/** The session of a process task: who is in it, and how it ends. */
import { existsSync } from 'node:fs';
import { type Clock, sleep } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { ProcessRun } from './task-directory.ts';
import { isAlive, type ProcessStat, sendSignal, sessionMembers } from './shim.ts';

/** After SIGKILL the members have this long to end before the supervisor goes too, and it as long again. */
export const KILL_WAIT_MS = 5_000;
/** How often the end of a process is looked for while it is waited for. */
export const STOP_POLL_MS = 20;
/** How long a command waits for the mounts of a task that has just started. */
const SETUP_WAIT_MS = 30_000;

/** The first process inside the task's namespaces, which writes its exit code; null where it has none of its own. */
export async function firstInside(run: ProcessRun): Promise<number | null> {
  if (run.isolated !== true) return null;
  return (await sessionMembers(run)).find(({ parent }) => parent === run.pid)?.pid ?? null;
}

/** Whether the mounts of a task are complete: its first process opens descriptor 4 right after them (shim.ts). */
export function isSetUp(inside: number): boolean {
  return existsSync(`/proc/${inside}/fd/4`);
}

/**
 * The first process inside the task's namespaces, once their mounts are complete; null where it has none of its own.
 * Throws FAILED_PRECONDITION if the task exits first: a command must never run outside of them instead.
 */
export async function enterableProcess(run: ProcessRun, clock: Clock): Promise<number | null> {
  if (run.isolated !== true) return null;
  const deadline = clock.monotonicMs() + SETUP_WAIT_MS;
  while (isAlive(run) && clock.monotonicMs() < deadline) {
    const inside = await firstInside(run);
    if (inside !== null && isSetUp(inside)) return inside;
    await sleep(clock, STOP_POLL_MS, new AbortController().signal);
  }
  throw new SwarmdError('FAILED_PRECONDITION', 'the task has exited, or has not finished starting');
}

/** Everything of a task but its supervisors. */
export async function taskMembers(run: ProcessRun): Promise<readonly ProcessStat[]> {
  const members = await sessionMembers(run);
  return run.isolated === true ? members.filter(({ parent }) => parent !== run.pid) : members;
}

/** Sends a signal to the command and what shares its group, as a terminal would. False: nobody was there. */
export async function signalTask(run: ProcessRun, signal: NodeJS.Signals): Promise<boolean> {
  const group = (await taskMembers(run)).filter((member) => member.group === run.pid);
  for (const { pid } of group) sendSignal(pid, signal);
  return group.length > 0;
}

/** Ends the whole session by SIGKILL, the supervisor last so that it can note the exit code. */
export async function killSession(run: ProcessRun, clock: Clock, signal: AbortSignal): Promise<void> {
  const deadline = clock.monotonicMs() + KILL_WAIT_MS;
  for (;;) {
    const members = await killMembers(run);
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

/** Sends SIGKILL to everything in the session but its supervisors; answers with how many there were. */
export async function killMembers(run: ProcessRun): Promise<number> {
  const members = await taskMembers(run);
  for (const { pid } of members) sendSignal(pid, 'SIGKILL');
  return members.length;
}

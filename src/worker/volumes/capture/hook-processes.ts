/** Finds the processes of one run of a hook by a variable that they inherit, which works in any runtime and after a restart. */
import { readFile } from 'node:fs/promises';
import { type Clock, sleep } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { processIds } from '../../../system/open-paths.ts';
import { KILL_WAIT_MS, STOP_POLL_MS } from '../../runtime/process/session.ts';
import { type ProcessStat, readStat, sendSignal } from '../../runtime/process/shim.ts';

export const hookVariable = (runId: string): string => `SWARMD_HOOK_ID=${runId}`;

/** With their descendants, which `su -` and `sudo` start without the variable. Parents come first. */
async function processesOf(runId: string, known: readonly ProcessStat[]): Promise<ProcessStat[]> {
  const all = (await processIds())
    .flatMap((pid) => readStat(Number(pid)) ?? [])
    .filter(({ state }) => !'ZX'.includes(state))
    .sort((a, b) => a.startTicks - b.startTicks || a.pid - b.pid);
  const found: ProcessStat[] = [];
  for (const one of all)
    if (
      known.some(({ pid, startTicks }) => pid === one.pid && startTicks === one.startTicks) ||
      found.some(({ pid }) => pid === one.parent) ||
      (await readFile(`/proc/${one.pid}/environ`, 'latin1').catch(() => '')).includes(hookVariable(runId))
    )
      found.push(one);
  return found;
}

/** Resolves once none of them runs. */
export async function killHook(runId: string, clock: Clock, signal: AbortSignal): Promise<void> {
  let found = await processesOf(runId, []);
  const deadlineMs = clock.monotonicMs() + KILL_WAIT_MS;
  for (; found.length > 0; found = await processesOf(runId, found)) {
    if (clock.monotonicMs() > deadlineMs)
      throw new SwarmdError(
        'TIMEOUT',
        `process ${found[0]?.pid} of a pre_backup hook does not end after SIGKILL`,
      );
    for (const { pid, startTicks } of found)
      if (readStat(pid)?.startTicks === startTicks) sendSignal(pid, 'SIGKILL');
    await sleep(clock, STOP_POLL_MS, signal);
  }
}

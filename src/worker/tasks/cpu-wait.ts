/** Reads from /proc how long a task has waited for a processor (the kernel's scheduler/sched-stats.rst). */
import { readFile } from 'node:fs/promises';

/** Enough to find a server behind an init process and some shell scripts. */
const PROCESSES_MAX = 32;

/** The longest wait so far of the process or one of its descendants; 0 if it cannot be read. */
export async function readCpuWaitMs(pid: number): Promise<number> {
  const pids = [String(pid)];
  let longestMs = 0;
  for (const one of pids) {
    const read = (file: string): Promise<string> =>
      readFile(`/proc/${one}/task/${one}/${file}`, 'utf8').catch(() => '');
    const [stats, children] = await Promise.all([read('schedstat'), read('children')]);
    const [, waitNs = '0'] = stats.split(' ');
    longestMs = Math.max(longestMs, Number(waitNs) / 1e6);
    pids.push(...(children.match(/\d+/g) ?? []).slice(0, PROCESSES_MAX - pids.length));
  }
  return longestMs;
}

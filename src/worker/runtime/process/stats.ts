/** Reads the resource usage of a task's processes from /proc. */
import { readFile } from 'node:fs/promises';

/** USER_HZ, the unit of times in /proc/PID/stat. Linux fixes it, whatever the kernel's own tick rate. */
const TICKS_PER_SECOND = 100;

export interface ProcessUsage {
  readonly cpuNanos: number;
  readonly memoryBytes: number;
}

/** CPU time of a process and its reaped children, from /proc/PID/stat. */
export function cpuNanosOf(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // utime, stime, cutime, cstime
  const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
  return (ticks / TICKS_PER_SECOND) * 1e9;
}

/** Anonymous and shared-memory RSS from /proc/PID/status. Code and mapped files are shared, and not counted. */
export function ownMemoryOf(status: string): number {
  let kib = 0;
  for (const [, amount] of status.matchAll(/^Rss(?:Anon|Shmem):\s+(\d+) kB$/gm)) kib += Number(amount);
  return kib * 1024;
}

/** The total usage of the processes. Those that exit meanwhile count as zero. */
export async function usageOf(pids: readonly number[]): Promise<ProcessUsage> {
  const uses = await Promise.all(
    pids.map(async (pid) => {
      const [stat, status] = await Promise.all(
        ['stat', 'status'].map((file) => readFile(`/proc/${pid}/${file}`, 'utf8').catch(() => '')),
      );
      return stat === undefined || status === undefined || stat === ''
        ? { cpuNanos: 0, memoryBytes: 0 }
        : { cpuNanos: cpuNanosOf(stat), memoryBytes: ownMemoryOf(status) };
    }),
  );
  return uses.reduce(
    (sum, use) => ({
      cpuNanos: sum.cpuNanos + use.cpuNanos,
      memoryBytes: sum.memoryBytes + use.memoryBytes,
    }),
    { cpuNanos: 0, memoryBytes: 0 },
  );
}

/** The memory of all of swarmd's processes on a node. */
import { readdirSync } from 'node:fs';
import { readOrEmpty } from '../../src/system/read-or-empty.ts';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';

export interface ProcessMemory {
  readonly name: string;
  /** A page that several processes map is divided among them, so that a sum counts it once. */
  readonly pssMiB: number;
  readonly rssMiB: number;
  readonly anonymousMiB: number;
}

/** The daemon, the data plane and all that they have started. Containers are children of the engine. */
export function processesOf(daemon: Daemon): ProcessMemory[] {
  const names = new Map([[String(daemon.pid), 'daemon']]);
  const plane = daemon.dataPlanePid();
  if (plane !== null) names.set(String(plane), 'data plane');
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  const stats = pids.map((pid) => readOrEmpty(`/proc/${pid}/stat`));
  const all = stats.map((stat) => /^(\d+) \((.*)\) \S (\d+)/.exec(stat) ?? []);
  // The loop also visits what it adds.
  for (const known of names.keys())
    for (const [, pid = '', name = '', parent] of all)
      if (parent === known && !names.has(pid)) names.set(pid, name);
  return Array.from(names, ([pid, name]) => {
    const text = readOrEmpty(`/proc/${pid}/smaps_rollup`);
    const size = (field: string): number =>
      Number(new RegExp(`^${field}: +(\\d+)`, 'm').exec(text)?.[1] ?? 0) / 1024;
    return { name, pssMiB: size('Pss'), rssMiB: size('Rss'), anonymousMiB: size('Anonymous') };
  });
}

export function total(
  processes: readonly ProcessMemory[],
  key: Exclude<keyof ProcessMemory, 'name'>,
): number {
  return processes.reduce((sum, one) => sum + one[key], 0);
}

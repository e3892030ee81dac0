/** One client's writes, each sent when the previous one is acknowledged. */
import { type Group, key } from './settings.ts';
import { usageOf } from './usage.ts';

/** Per write. The times are medians or means over all turns. */
export interface WriteCost {
  readonly p50Ms: number;
  readonly meanMs: number;
  /** Of the three members together. */
  readonly cpuUs: number;
  readonly switches: number;
  readonly clientCpuUs: number;
}

const TURN_WRITES = 100;

/**
 * Measures the groups in short alternating turns, so that other load on the machine affects them alike. V8 compiles the
 * path of a write during the first thousands, which `warmUp` leaves out.
 */
export async function oneClient(
  groups: readonly Group[],
  { warmUp, writes }: { readonly warmUp: number; readonly writes: number },
): Promise<WriteCost[]> {
  const sides = [];
  try {
    for (const group of groups) {
      const target = await group.target(await group.leader(), 1);
      sides.push({ group, target, times: [] as number[], cpuUs: 0, switches: 0, clientCpuUs: 0 });
    }
    // Together, since V8 discards compiled code in a process that idles.
    for (let n = 0; n < warmUp; n++) await Promise.all(sides.map(({ target }) => target.put(key(n))));
    for (let first = 0; first < writes; first += TURN_WRITES) {
      for (const side of (first / TURN_WRITES) % 2 === 0 ? sides : sides.toReversed()) {
        const before = usageOf(side.group.pids());
        const clientBefore = process.cpuUsage();
        for (let n = first; n < Math.min(writes, first + TURN_WRITES); n++) {
          const begin = performance.now();
          await side.target.put(key(n));
          side.times.push(performance.now() - begin);
        }
        const { user, system } = process.cpuUsage(clientBefore);
        const after = usageOf(side.group.pids());
        side.clientCpuUs += user + system;
        side.cpuUs += after.cpuUs - before.cpuUs;
        side.switches += after.switches - before.switches;
      }
    }
  } finally {
    for (const { target } of sides) await target.close();
  }
  return sides.map(({ times, cpuUs, switches, clientCpuUs }) => ({
    p50Ms: times.toSorted((a, b) => a - b)[writes >> 1] ?? 0,
    meanMs: times.reduce((sum, ms) => sum + ms, 0) / writes,
    cpuUs: cpuUs / writes,
    switches: switches / writes,
    clientCpuUs: clientCpuUs / writes,
  }));
}

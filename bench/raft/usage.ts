/** What processes have cost so far, summed over their threads. */
import { readdirSync, readFileSync } from 'node:fs';

export interface Usage {
  readonly cpuUs: number;
  /** How often a thread was put on a core. */
  readonly switches: number;
}

export function usageOf(pids: readonly number[]): Usage {
  let [cpuUs, switches] = [0, 0];
  for (const pid of pids) {
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      const [ranNs, , slices] = readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').split(' ');
      cpuUs += Number(ranNs) / 1000;
      switches += Number(slices);
    }
  }
  return { cpuUs, switches };
}

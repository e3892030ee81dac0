/** The trials: stalls, deaths, a flapping link and overload. */
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitFor } from '../../test/support/wait.ts';
import { numberText } from '../lib/results.ts';
import { joinAndLeave, type Role, ROLES, WAIT } from './cluster.ts';
import { cut, freeze, kill } from './faults.ts';
import type { Trial } from './trial.ts';
import { containersOn, deploy, remove, REPLICAS } from './workload.ts';

const STALLS = { freeze, cut } as const;
const STALL_SECONDS = [2, 5, 10, 20, 60] as const;
/** The lengths are coprime, so that every silence meets every pause. */
const FLAPS = { silentMs: [5_000, 2_000, 8_000], pauseMs: [3_000, 6_000] } as const;

function stalls(role: Role, seconds: number): Trial[] {
  return Object.entries(STALLS).map(([kind, stall]) => ({
    name: `${kind}-${role}-${seconds}`,
    role,
    disturb: (cluster, target) => stall(cluster, target, seconds * 1_000).then(() => []),
  }));
}

function death(role: Role): Trial {
  return {
    name: `death-${role}`,
    role,
    isFatal: true,
    async disturb(cluster, target) {
      const others = cluster.machines.filter((machine) => machine !== target);
      await kill(cluster, target);
      const diedMs = performance.now();
      const isFull = async (): Promise<boolean> => (await containersOn(others, 'web')).length >= REPLICAS;
      await waitFor('full strength', isFull, { ...WAIT, everyMs: 200 });
      return [`full strength after ${numberText((performance.now() - diedMs) / 1_000)} s`];
    },
  };
}

export const TABLE: readonly Trial[] = ROLES.flatMap((role) => [
  ...STALL_SECONDS.flatMap((seconds) => stalls(role, seconds)),
  death(role),
]);

export function flapping(minutes: number): Trial {
  return {
    name: 'flapping',
    role: 'worker',
    async disturb(cluster, target) {
      let cuts = 0;
      for (const endMs = performance.now() + minutes * 60_000; performance.now() < endMs; cuts++) {
        await cut(cluster, target, FLAPS.silentMs[cuts % FLAPS.silentMs.length] ?? 0);
        await sleep(FLAPS.pauseMs[cuts % FLAPS.pauseMs.length]);
      }
      return [`${cuts} cuts`];
    },
  };
}

/** Repeats a step until the signal, and says how often it succeeded. */
async function repeat(
  what: string,
  signal: AbortSignal,
  step: (name: string) => Promise<void>,
): Promise<string> {
  let [tried, done] = [0, 0];
  while (!signal.aborted) {
    try {
      await step(`${what}-${++tried}`);
      done++;
    } catch (error) {
      process.stderr.write(`${what}-${tried}: ${String(error)}\n`);
    }
    await sleep(5_000);
  }
  return `${done} of ${tried} ${what}`;
}

/** The clusters share the machine, so they start together, each with its part of the `load` busy processes. */
export function overload(minutes: number, load: number, clusters: number): Trial {
  let ready = 0;
  return {
    name: 'overload',
    role: 'worker',
    async disturb(cluster) {
      await cluster.spare.start();
      ready++;
      await waitFor('the other cluster', () => ready === clusters, WAIT);
      const busy = Array.from({ length: Math.ceil(load / clusters) }, () =>
        cluster.bed.client.spawn(['sh', '-c', 'while :; do :; done'], 'busy'),
      );
      const over = new AbortController();
      const work = Promise.all([
        repeat('deploys', over.signal, (name) =>
          deploy(cluster, name, cluster.managers).finally(() => remove(cluster, name)),
        ),
        repeat('joins', over.signal, (name) => joinAndLeave(cluster, name)),
      ]);
      await sleep(minutes * 60_000);
      const [reached = 0] = loadavg();
      over.abort();
      await Promise.all(busy.map((one) => one.stop()));
      return [`load ${numberText(reached)}`, ...(await work)];
    },
  };
}

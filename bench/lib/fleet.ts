/**
 * A large cluster on one machine. The three managers are separate daemons. The workers (simulated-worker.ts) are all in
 * this process; process-fleet.ts spreads them over several.
 */
import { sleep, systemClock } from '../../src/base/clock.ts';
import { SwarmdError } from '../../src/base/errors.ts';
import type { ManagerLink } from '../../src/worker/connection/manager-link.ts';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import { addressOf, LocalCluster } from '../../test/integration/lib/cluster.ts';
import {
  type Assignments,
  isUnwanted,
  type JoinTarget,
  startWorker,
  type WorkerOptions,
} from './simulated-worker.ts';

/** Workers that join at once. */
const JOINS_MAX = 20;
/** Longest wait for tasks, milliseconds. */
const DELIVERY_MS_MAX = 120_000;
const clock = systemClock();
const forever = new AbortController();

export interface Managers {
  readonly cluster: LocalCluster;
  readonly leader: Daemon;
  readonly followers: readonly [Daemon, Daemon];
}

/** Three managers that take no tasks. `flags` are the leader's. */
export function startManagers(...flags: string[]): Promise<Managers> {
  return startManagersIn(new LocalCluster(), flags);
}

export async function startManagersIn(
  cluster: LocalCluster,
  flags: readonly string[] = [],
): Promise<Managers> {
  const leader = await cluster.init('m1', ...flags);
  const followers = [
    await cluster.join('m2', leader, 'manager'),
    await cluster.join('m3', leader, 'manager'),
  ] as const;
  for (const { id } of await leader.call('node.list', {})) await drain(leader, id);
  return { cluster, leader, followers };
}

export async function joinTargetOf(leader: Daemon): Promise<JoinTarget> {
  const { worker: token } = await leader.call('cluster.tokens', { rotate: null });
  const [host = '', port = ''] = (await addressOf(leader)).split(':');
  return { token, host, port: Number(port) };
}

/** Resolves once all workers have joined and have their sessions. */
export async function startWorkers(
  leader: Daemon,
  count: number,
  options: WorkerOptions = {},
): Promise<ManagerLink[]> {
  const target = await joinTargetOf(leader);
  const links: ManagerLink[] = [];
  const start = (): Promise<ManagerLink> => startWorker(target, options);
  while (links.length < count) {
    const length = Math.min(JOINS_MAX, count - links.length);
    links.push(...(await Promise.all(Array.from({ length }, start))));
  }
  return links;
}

/** Resolves once every worker has received the new period, with its next heartbeat response. */
export async function setHeartbeat(leader: Daemon, heartbeatMs: number): Promise<void> {
  const { meta, spec } = await leader.call('cluster.inspect', {});
  await leader.call('cluster.update', { version: meta.version, spec: { ...spec, heartbeatMs } });
  // The heartbeats of a large cluster are further apart.
  const nodes = await leader.call('node.list', {});
  await sleep(clock, Math.max(12 * spec.heartbeatMs, 30 * nodes.length), forever.signal);
}

/** The tasks that have reached their nodes and should run there. */
export class Deliveries {
  readonly #ids = new Set<string>();
  #onChange = (): void => {};

  get count(): number {
    return this.#ids.size;
  }

  readonly take = ({ put, remove }: Assignments): void => {
    for (const item of put) if (item.kind === 'task' && !isUnwanted(item.value)) this.#ids.add(item.id);
    for (const { kind, id } of remove) if (kind === 'task') this.#ids.delete(id);
    this.#onChange();
  };

  /** Resolves when there are `count` of them. */
  async until(count: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const timer = clock.setTimer(DELIVERY_MS_MAX, () =>
      reject(new Error(`${this.count} tasks instead of ${count} after ${DELIVERY_MS_MAX} ms`)),
    );
    this.#onChange = () => {
      if (this.count === count) resolve();
    };
    this.#onChange();
    await promise;
    timer.cancel();
  }
}

/** Keeps tasks away from a manager. It has only just joined, so its node may change under the request. */
async function drain(leader: Daemon, id: string): Promise<void> {
  for (;;) {
    const { meta, spec } = await leader.call('node.inspect', { ref: id });
    try {
      await leader.call('node.update', {
        ref: id,
        version: meta.version,
        spec: { ...spec, availability: 'drain' },
      });
      return;
    } catch (error) {
      if (!(error instanceof SwarmdError) || error.code !== 'CONFLICT') throw error;
    }
  }
}

/** The cluster that the dashboard's benchmark watches, and the steady change that it undergoes. */
import { setTimeout } from 'node:timers/promises';
import { retryOnConflict } from '../../src/cli/connection/conflict-retry.ts';
import { connectApi } from '../../src/http/client.ts';
import type { WatchingClient } from '../../src/model/api.ts';
import { STACK_LABEL } from '../../src/model/objects.ts';
import { aServiceSpec } from '../../test/support/fixtures/builders.ts';
import { Deliveries, type Managers, setHeartbeat, startManagers, startWorkers } from '../lib/fleet.ts';

export interface Size {
  readonly nodes: number;
  readonly services: number;
  /** Of each service. */
  readonly replicas: number;
}

export interface Bed extends Managers {
  readonly size: Size;
  /** A client of the leader. */
  readonly api: WatchingClient;
}

const SERVICES_PER_STACK = 10;
export const forever = { signal: new AbortController().signal };

/** Resolves once every task has reached its worker, which reports it as running. `flags` are the leader's. */
export async function startBed(size: Size, flags: readonly string[]): Promise<Bed> {
  const managers = await startManagers(...flags);
  const { leader } = managers;
  const deliveries = new Deliveries();
  await startWorkers(leader, size.nodes, { onAssignments: deliveries.take, pretends: true });
  // All workers share this machine with the managers, so heartbeats are late through no fault of the product.
  await setHeartbeat(leader, 60_000);
  const services = Array.from({ length: size.services }, (_, index) => {
    const stack = `stack${Math.floor(index / SERVICES_PER_STACK)}`;
    const mode = { kind: 'replicated', replicas: size.replicas } as const;
    const spec = aServiceSpec(`${stack}_service${index}`, { mode, labels: { [STACK_LABEL]: stack } });
    return { spec, specVersion: null };
  });
  const api = connectApi(`unix://${leader.socketPath}`);
  await api.call('service.deploy', { services, remove: [] }, forever);
  await deliveries.until(size.services * size.replicas);
  return { ...managers, size, api };
}

/** Scales one service after another, up by one task and later down again. */
export class SteadyChange {
  /** When each change was requested, by {@link changeKey}. */
  readonly requestedAtMs = new Map<string, number>();
  readonly #bed: Bed;
  #count = 0;

  constructor(bed: Bed) {
    this.#bed = bed;
  }

  /** Makes the same number of changes however long they take, so that two runs do the same work. */
  async run(seconds: number, perSecond: number): Promise<void> {
    const startMs = performance.now();
    for (let i = 1; i <= seconds * perSecond; i++) {
      await this.#scaleNext();
      await setTimeout(Math.max(0, startMs + (i * 1_000) / perSecond - performance.now()));
    }
  }

  async #scaleNext(): Promise<void> {
    const { api, size } = this.#bed;
    // Half of the changes add a task, and the others remove the one that was added ten changes before.
    const isUp = this.#count % 20 < 10;
    const index = (Math.floor(this.#count / 20) * 10 + (this.#count % 10)) % size.services;
    this.#count += 1;
    const ref = `stack${Math.floor(index / SERVICES_PER_STACK)}_service${index}`;
    const mode = { kind: 'replicated', replicas: size.replicas + Number(isUp) } as const;
    await retryOnConflict(async () => {
      const { id, meta, spec, specVersion } = await api.call('service.inspect', { ref }, forever);
      this.requestedAtMs.set(changeKey(id, specVersion + 1), performance.now());
      await api.call('service.update', { ref, version: meta.version, spec: { ...spec, mode } }, forever);
    });
  }
}

export function changeKey(serviceId: string, specVersion: number): string {
  return `${serviceId}/${specVersion}`;
}

/** The cluster that the dashboard's benchmark watches, and the steady change that it undergoes. */
import { setTimeout } from 'node:timers/promises';
import { retryOnConflict } from '../../src/presentation/conflict-retry.ts';
import { connectApi } from '../../src/http/client.ts';
import type { WatchingClient } from '../../src/model/api.ts';
import { STACK_LABEL } from '../../src/model/objects.ts';
import { type NodeReport, parseSampleRequest, SAMPLE_METHOD } from '../../src/model/samples/report.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';
import { aServiceSpec, aTaskSpec } from '../../test/support/fixtures/builders.ts';
import { waitFor } from '../../test/support/wait.ts';
import { type Managers, startManagers, startWorkers } from '../lib/fleet.ts';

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

/** The service whose image, `probe:N`, shows which change has reached a page. It has no tasks. */
export const PROBE = 'probe';
/** The network namespace is the benchmark's own, so the port is free. */
export const DASHBOARD_PORT = 8_378;
export const forever = { signal: new AbortController().signal };

/** Longer than the leader holds back a broadcast to a thousand nodes. */
const QUIET_MS = 600;
const SERVICES_PER_STACK = 10;
/** The number of services that have failed, and of those that fit no node. */
const TROUBLED = 3;

const stackOf = (index: number): string => `stack${Math.floor(index / SERVICES_PER_STACK)}`;
export const serviceName = (index: number): string => `${stackOf(index)}_service${index}`;
const replicated = (replicas: number) => ({ kind: 'replicated', replicas }) as const;

function specsOf({ services, replicas }: Size): ServiceSpec[] {
  const task = aTaskSpec();
  const failing = aTaskSpec({ restart: { ...task.restart, condition: 'none' } });
  const misplaced = aTaskSpec({ placement: { ...task.placement, constraints: ['node.labels.disk==tape'] } });
  return [
    ...Array.from({ length: services }, (_, index) =>
      aServiceSpec(serviceName(index), {
        mode: replicated(replicas),
        labels: { [STACK_LABEL]: stackOf(index) },
      }),
    ),
    ...Array.from({ length: TROUBLED }, (_, index) => [
      aServiceSpec(`failing${index}`, { task: failing }),
      aServiceSpec(`misplaced${index}`, { task: misplaced }),
    ]).flat(),
    aServiceSpec(PROBE, { mode: replicated(0) }),
  ];
}

/** Random values, which compress worst. */
function sample(request: unknown): Promise<NodeReport> {
  const { taskIds } = parseSampleRequest(request);
  const usage = taskIds.flatMap(() => [1, 1e9, 1e5, 1e5].map((max) => max * Math.random()));
  return Promise.resolve({ usage, routes: null, hasMoreRoutes: false });
}

/** Resolves once the tasks run. */
export async function startBed(size: Size): Promise<Bed> {
  const managers = await startManagers('--dashboard-addr', `127.0.0.1:${DASHBOARD_PORT}`);
  const { leader } = managers;
  let receivedAtMs = 0;
  await startWorkers(leader, size.nodes, {
    onAssignments: () => (receivedAtMs = performance.now()),
    pretends: true,
    fails: ({ serviceAnnotations }) => serviceAnnotations.name.startsWith('failing'),
    calls: { [SAMPLE_METHOD]: sample },
  });
  const api = connectApi(`unix://${leader.socketPath}`);
  const haveStarted = async (): Promise<boolean> => {
    const summary = await api.call('cluster.summary', { nodes: false, services: true, tasks: null }, forever);
    return summary.services.every(({ stack, running, desired }) => stack === '' || running === desired);
  };
  // One process decodes for all workers. If it falls behind by seconds, they lose their sessions.
  for (const specs = specsOf(size); specs.length > 0;) {
    const services = specs.splice(0, 15).map((spec) => ({ spec, specVersion: null }));
    await api.call('service.deploy', { services, remove: [] }, forever);
    await waitFor('the tasks to run', haveStarted, { timeoutMs: 120_000, everyMs: 100 });
    do await setTimeout(QUIET_MS);
    while (performance.now() - receivedAtMs < QUIET_MS);
  }
  return { ...managers, size, api };
}

/** Scales one service after another, up by one task and later down again, and gives the probe new images. */
export class SteadyChange {
  readonly #bed: Bed;
  #scaled = 0;
  #probed = 0;

  constructor(bed: Bed) {
    this.#bed = bed;
  }

  /**
   * Makes the same number of changes however long they take, so that two runs do the same work.
   * @returns when each image of the probe was acknowledged, by its number.
   */
  async run(seconds: number, perSecond: number): Promise<Map<number, number>> {
    const acknowledged = new Map<number, number>();
    const startMs = performance.now();
    const until = (second: number): Promise<void> =>
      setTimeout(Math.max(0, startMs + second * 1_000 - performance.now()));
    const scale = async (): Promise<void> => {
      for (let n = 1; n <= seconds * perSecond; n++) {
        await this.#scaleNext();
        await until(n / perSecond);
      }
    };
    const probe = async (): Promise<void> => {
      for (let second = 0; second + 2 <= seconds; second += 2) {
        // At any phase of the other changes, with which it may share a message.
        await until(second + Math.random());
        const number = ++this.#probed;
        const container = { ...aTaskSpec().container, image: `${PROBE}:${number}` };
        await this.#update(PROBE, { task: aTaskSpec({ container }) });
        acknowledged.set(number, Date.now());
      }
    };
    await Promise.all([scale(), probe()]);
    return acknowledged;
  }

  async #scaleNext(): Promise<void> {
    const { size } = this.#bed;
    // Half of the changes add a task, and the others remove the one that was added ten changes before.
    const isUp = this.#scaled % 20 < 10;
    const index = (Math.floor(this.#scaled / 20) * 10 + (this.#scaled % 10)) % size.services;
    this.#scaled += 1;
    await this.#update(serviceName(index), { mode: replicated(size.replicas + Number(isUp)) });
  }

  async #update(ref: string, change: Partial<ServiceSpec>): Promise<void> {
    const { api } = this.#bed;
    await retryOnConflict(async () => {
      const { meta, spec } = await api.call('service.inspect', { ref }, forever);
      await api.call('service.update', { ref, version: meta.version, spec: { ...spec, ...change } }, forever);
    });
  }
}

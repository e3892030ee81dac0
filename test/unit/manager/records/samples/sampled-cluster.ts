/** A state with two stacks on two nodes, and a store that rounds are added to by hand. */
import { trafficSamples, usageSamples } from '../../../../../src/manager/records/samples/core/query.ts';
import {
  type Occurrences,
  occurrencesOf,
} from '../../../../../src/manager/records/samples/core/occurrences.ts';
import { Round, type ServedRoutes } from '../../../../../src/manager/records/samples/core/round.ts';
import { type Step, type Tier, TIERS } from '../../../../../src/manager/records/samples/core/step.ts';
import { StepStore } from '../../../../../src/manager/records/samples/core/store.ts';
import { type Caller, OWN_CALLER } from '../../../../../src/model/access/caller.ts';
import { STACK_LABEL } from '../../../../../src/model/objects.ts';
import { FINE_STEP_MS, type TrafficParams, type UsageScope } from '../../../../../src/model/samples/api.ts';
import type { RouteRates, Usage } from '../../../../../src/model/samples/report.ts';
import { aCluster, aNode, aService, aServiceSpec, aTask } from '../../../../support/fixtures/builders.ts';
import { MemoryLog } from '../../../../support/fixtures/manager.ts';

/** A multiple of every step. */
export const START_MS = 1_800_000_000_000;
export const SHOP_VIEWER: Caller = { ...OWN_CALLER, name: 'ann', role: 'viewer', stacks: ['shop'] };

const USAGE: Readonly<Record<string, Usage>> = {
  web1: [1, 100, 10, 20],
  web2: [2, 200, 10, 20],
  db1: [4, 50, null, null],
};

export interface RoundOptions {
  readonly usage?: Readonly<Record<string, Usage>>;
  readonly silent?: readonly string[];
  readonly routes?: Readonly<Record<string, readonly RouteRates[]>>;
}

/** `web1` and `db1` run on node `a`, and `web2` on `b`. `web` is in the stack `shop`, and `db` in `bank`. */
export function aState(): MemoryLog {
  const log = new MemoryLog();
  log.nowMs = START_MS;
  const routes = ['/', '/api'].map((path) => ({ host: 'shop.test', path }));
  const service = (id: string, stack: string, over = {}) =>
    aService(id, { spec: aServiceSpec(id, { labels: { [STACK_LABEL]: stack }, ...over }) });
  const objects = {
    cluster: [aCluster()],
    node: [aNode('a'), aNode('b')],
    service: [service('web', 'shop', { routes }), service('db', 'bank')],
    task: [
      aTask('web1', 'web', 'running', { nodeId: 'a' }),
      aTask('web2', 'web', 'running', { nodeId: 'b', slot: 2 }),
      aTask('db1', 'db', 'running', { nodeId: 'a' }),
    ],
  };
  for (const [table, all] of Object.entries(objects))
    log.apply(all.map((object) => ({ kind: 'create', table, object })));
  return log;
}

export function change(log: MemoryLog, table: 'task' | 'service', id: string, over: object | null) {
  const before = log.store.get(table, id);
  const expect = before.meta.version;
  return over === null
    ? { kind: 'delete', table, id, expect }
    : { kind: 'update', table, object: { ...before, ...over }, expect };
}

/** Fails a task and replaces it, as the orchestrator does. */
export function restart(log: MemoryLog, id: string, next: string, over = {}): void {
  const { serviceId, slot, nodeId, status } = log.store.get('task', id);
  log.apply([change(log, 'task', id, { status: { ...status, state: 'failed' } })]);
  log.apply([
    change(log, 'task', id, { desiredState: 'shutdown' }),
    { kind: 'create', table: 'task', object: aTask(next, serviceId, 'running', { slot, nodeId, ...over }) },
  ]);
}

export class SampledCluster {
  readonly log = aState();
  readonly store: StepStore;
  uncounted: Occurrences[] = [];
  #served: ServedRoutes = new Map();

  constructor(tiers: readonly Tier[] = TIERS) {
    this.store = new StepStore(tiers);
    this.log.onApplied = (changes) => {
      const found = occurrencesOf(this.log.store, changes, this.log.nowMs);
      if (found !== null) this.uncounted.push(found);
    };
  }

  /** The step that begins now, after which it is over. */
  measure({ usage = {}, silent = [], routes }: RoundOptions = {}): Step {
    const view = this.log.store;
    const round = new Round(view, this.store.catalog, this.log.nowMs, this.#served);
    for (const node of view.all('node')) {
      const tasks = [...view.tasksOfNode(node.id)].filter(({ status }) => status.state === 'running');
      const report = {
        usage: tasks.flatMap(({ id }) => usage[id] ?? USAGE[id] ?? [1, 1, 1, 1]),
        routes: routes === undefined ? null : (routes[node.id] ?? []),
        hasMoreRoutes: false,
      };
      round.addNode(node, tasks, silent.includes(node.id) ? null : report);
    }
    this.#served = round.served;
    this.log.nowMs += FINE_STEP_MS;
    return round.finish(this.uncounted);
  }

  run(rounds = 1, options: RoundOptions = {}): void {
    for (let done = 0; done < rounds; done++) {
      this.store.add(this.measure(options), this.log.nowMs);
      this.uncounted = [];
      const rollUp = this.store.nextRollUp(this.log.nowMs);
      if (rollUp !== null) this.store.add(rollUp, this.log.nowMs);
    }
  }

  /** By default over the time since {@link START_MS}. */
  usage(scope: UsageScope, over = {}, caller: Caller = OWN_CALLER) {
    return usageSamples(this.#context(caller), { scope, rangeMs: this.log.nowMs - START_MS, ...over });
  }

  traffic(params: TrafficParams, caller: Caller = OWN_CALLER) {
    return trafficSamples(this.#context(caller), { rangeMs: this.log.nowMs - START_MS, ...params });
  }

  #context(caller: Caller) {
    return { store: this.store, view: this.log.store, caller, nowMs: this.log.nowMs, isStored: true };
  }
}

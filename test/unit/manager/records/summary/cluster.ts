/** A replica with a fake clock, and watchers that keep a copy of what they are sent. */
import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { ChangeListener } from '../../../../../src/manager/state/state-machine.ts';
import type { Measurements } from '../../../../../src/manager/records/summary/rows.ts';
import { Watches } from '../../../../../src/manager/records/summary/watches.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import type { ApiParams, ApiResult } from '../../../../../src/model/api.ts';
import { STACK_LABEL, type Service, type TableName, type Tables } from '../../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import type { ClusterSummary, SummarySelection, WatchMessage } from '../../../../../src/model/summary/api.ts';
import { aCluster, aService, aServiceSpec } from '../../../../support/fixtures/builders.ts';
import { apiContext, aRaftStatus, MemoryLog } from '../../../../support/fixtures/manager.ts';

export const EVERYTHING: SummarySelection = { nodes: true, services: true, tasks: { ended: true } };
export const SHOP_VIEWER: Caller = { ...LOCAL_ADMIN, name: 'ann', role: 'viewer', stacks: ['shop'] };

/** The service `STACK_NAME`, which is also its id. */
export function serviceIn(name: string, over: Partial<ServiceSpec> = {}): Service {
  const labels = { [STACK_LABEL]: name.split('_')[0] ?? '' };
  return aService(name, { spec: aServiceSpec(name, { labels, ...over }) });
}

export class Replica {
  readonly log = new MemoryLog();
  readonly clock = new ManualClock(1_000_000);
  readonly listeners = new Set<ChangeListener>();
  leaderId: number | null = 1;
  measurements: Measurements = {};
  readonly watches = new Watches({
    clock: this.clock,
    stateMachine: {
      store: this.log.store,
      subscribe: (listener) => {
        this.listeners.add(listener);
        return () => this.listeners.delete(listener);
      },
    },
    status: () => aRaftStatus([], { leaderId: this.leaderId }),
    catchUp: () => Promise.resolve(),
    measure: () => Promise.resolve(this.measurements),
  });

  constructor() {
    this.log.onApplied = (changes) => this.#notify(changes);
    this.put('cluster', aCluster());
  }

  /** Creates or replaces an object. */
  put<T extends TableName>(table: T, object: Tables[T]): void {
    const expect = this.log.store.get(table, object.id)?.meta.version;
    const action = expect === undefined ? { kind: 'create' } : { kind: 'update', expect };
    this.#apply({ ...action, table, object } as Action);
  }

  delete(table: TableName, id: string): void {
    this.#apply({ kind: 'delete', table, id, expect: null } as Action);
  }

  /** Makes changes that the listeners learn of only as a snapshot. */
  bySnapshot(change: () => void): void {
    this.log.onApplied = () => {};
    change();
    this.log.onApplied = (changes) => this.#notify(changes);
    this.log.store.load(this.log.store.contents());
    this.#notify(null);
  }

  async pass(ms: number): Promise<void> {
    this.clock.advance(ms);
    await setImmediate();
  }

  async call<M extends 'cluster.summary' | 'node.list' | 'service.list' | 'task.list'>(
    caller: Caller,
    method: M,
    params: ApiParams<M>,
  ): Promise<ApiResult<M>> {
    const context = {
      ...apiContext(this.log),
      caller,
      nowMs: () => this.clock.nowMs(),
      raftStatus: () => aRaftStatus([], { leaderId: this.leaderId }),
      leaderMeasurements: () => Promise.resolve(this.measurements),
    };
    return (await runMethod(context, method, params, new AbortController().signal)) as ApiResult<M>;
  }

  async watch(caller: Caller = LOCAL_ADMIN, selection: SummarySelection = EVERYTHING): Promise<Copy> {
    const copy = new Copy((signal) => this.watches.watch(selection, signal, caller));
    await setImmediate();
    return copy;
  }

  #apply(action: Action): void {
    this.log.nowMs = this.clock.nowMs();
    assert.equal(this.log.apply([action]).kind, 'applied');
  }

  #notify(changes: Parameters<ChangeListener>[0]): void {
    for (const listener of this.listeners) listener(changes);
  }
}

const KINDS = ['nodes', 'services', 'tasks'] as const;

export function sorted(summary: ClusterSummary): ClusterSummary {
  const byId = <T extends { readonly id: string }>(rows: readonly T[]): T[] =>
    rows.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  return { nodes: byId(summary.nodes), services: byId(summary.services), tasks: byId(summary.tasks) };
}

export class Copy {
  readonly messages: WatchMessage[] = [];
  /** Resolves with the error that ended the watch. */
  readonly ended: Promise<unknown>;
  rows: ClusterSummary = { nodes: [], services: [], tasks: [] };
  /** Ids that were reported as removed although they had not been sent. */
  readonly strangers: string[] = [];
  readonly #stop = new AbortController();

  constructor(open: (signal: AbortSignal) => AsyncIterable<WatchMessage>) {
    this.ended = this.#read(open(this.#stop.signal)).catch((error: unknown) => error);
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.ended;
  }

  async #read(messages: AsyncIterable<WatchMessage>): Promise<void> {
    for await (const message of messages) {
      this.messages.push(message);
      const known = KINDS.flatMap((kind) => this.rows[kind].map(({ id }) => id));
      this.strangers.push(...message.removed.filter((id) => !known.includes(id)));
      const merged = <T extends { readonly id: string }>(old: readonly T[], rows: readonly T[]): T[] => {
        const gone = [...message.removed, ...rows.map(({ id }) => id)];
        return [...old.filter(({ id }) => message.reset !== true && !gone.includes(id)), ...rows];
      };
      this.rows = sorted({
        nodes: merged(this.rows.nodes, message.nodes),
        services: merged(this.rows.services, message.services),
        tasks: merged(this.rows.tasks, message.tasks),
      });
    }
  }
}

/** A cluster in memory that records its events, and checks that a replica loaded from a snapshot derives the same. */
import assert from 'node:assert/strict';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { deriveEvents } from '../../../../../src/manager/records/events/core/derive.ts';
import { planners } from '../../../../../src/manager/planning/planners.ts';
import { decodeCheckpoint, encodeCheckpoint } from '../../../../../src/manager/state/codec.ts';
import { Store, type StoreContents } from '../../../../../src/manager/state/store.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import type { ApiParams, ApiResult } from '../../../../../src/model/api.ts';
import type { HistoryEvent } from '../../../../../src/model/history/event.ts';
import type { ClusterNode, Task, TaskStatus } from '../../../../../src/model/objects.ts';
import type { ServiceSpec, TaskSpec } from '../../../../../src/model/spec.ts';
import { aNode, aServiceSpec, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { StackCluster } from '../../../../support/fixtures/stack-cluster.ts';
import { MemoryEventLog } from './memory-log.ts';

export class EventCluster extends StackCluster {
  readonly clock = new ManualClock(0);
  readonly eventLog = new MemoryEventLog(this.clock);
  readonly events: HistoryEvent[] = [];
  readonly #replica = new Store();
  readonly #featureLevel: number;

  constructor(featureLevel = 4) {
    super(featureLevel);
    this.#featureLevel = featureLevel;
    this.#reloadReplica();
    const notify = this.log.onApplied;
    this.log.onApplied = (changes) => {
      const entry = { index: this.store.index, at: this.log.nowMs };
      const events = deriveEvents(this.store, changes, entry);
      const applied = this.#replica.apply(entry.index, {
        at: entry.at,
        actions: this.log.batches.at(-1) ?? [],
      });
      assert.deepEqual(deriveEvents(this.#replica, applied.changes, entry), events);
      for (const event of events) this.events.push(event);
      this.eventLog.append(events);
      notify(changes);
    };
  }

  /** The replica's tables are in reverse order. */
  #reloadReplica(): void {
    const contents = decodeCheckpoint(encodeCheckpoint(this.store.contents()));
    assert.ok(contents.ok);
    const tables = Object.entries(contents.value.tables).map(([name, objects]) => [
      name,
      objects.toReversed(),
    ]);
    this.#replica.load({ ...contents.value, tables: Object.fromEntries(tables) as StoreContents['tables'] });
  }

  /** Plans as the control loop does, with one entry for all planners. */
  override async run(seconds: number): Promise<void> {
    this.#reloadReplica();
    for (let step = 0; step < seconds * 4; step++) {
      const context = { nowMs: this.log.nowMs, random: this.context.random };
      const actions = this.store.tentatively(context.nowMs, (apply) => {
        for (const { plan } of planners) assert.equal(apply(plan(this.store, context).actions), null);
      });
      if (actions.length > 0) assert.equal(this.log.apply(actions).kind, 'applied');
      await super.run(0.25);
    }
  }

  async create(name: string, over: Partial<ServiceSpec> = {}, task: Partial<TaskSpec> = {}): Promise<void> {
    await this.call('service.create', { spec: aServiceSpec(name, { task: aTaskSpec(task), ...over }) });
    await this.run(1);
  }

  async setImage(name: string, image: string): Promise<void> {
    await this.update(name, (spec) => ({
      ...spec,
      task: { ...spec.task, container: { ...spec.task.container, image } },
    }));
  }

  addNode(id: string): void {
    const node = aNode(id);
    const object = { ...node, description: { ...node.description, featureLevel: this.#featureLevel } };
    this.log.apply([{ kind: 'create', table: 'node', object }]);
  }

  /** Writes a node's status as the dispatcher does, or its spec. */
  setNode(id: string, status: Partial<ClusterNode['status']>, spec: Partial<ClusterNode['spec']> = {}): void {
    const node = this.store.get('node', id) ?? assert.fail(`no node ${id}`);
    const { state, address } = node.status;
    const next = { state, address, message: '', since: this.log.nowMs, ...status };
    const object = { ...node, status: next, spec: { ...node.spec, ...spec } };
    this.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  }

  running(name: string): Task[] {
    const tasks = [...this.store.tasksOfService(this.service(name).id)];
    return tasks.filter(({ status }) => status.state === 'running').sort((a, b) => a.slot - b.slot);
  }

  /** Reports a change of the service's first running task. */
  report(name: string, change: Partial<TaskStatus>): void {
    const { id, nodeId, status } = this.running(name)[0] ?? assert.fail(`${name} runs no task`);
    assert.ok(nodeId !== '');
    this.log.apply([
      { kind: 'report-task', id, nodeId, status: { ...status, at: this.log.nowMs, ...change } },
    ]);
  }

  messages(action: string): string[] {
    return this.events.filter((event) => event.action === action).map(({ message }) => message);
  }

  /** `ALERT: MESSAGE` of each. */
  alerts(): string[] {
    return this.events.flatMap(({ alert, message }) => (alert === undefined ? [] : `${alert}: ${message}`));
  }

  async read<M extends 'event.list' | 'event.timeline' | 'task.list'>(
    method: M,
    params: ApiParams<M>,
    caller: Caller = LOCAL_ADMIN,
    signal = new AbortController().signal,
  ): Promise<ApiResult<M>> {
    return (await runMethod(
      { ...this.context, caller, events: this.eventLog },
      method,
      params,
      signal,
    )) as ApiResult<M>;
  }

  async story(ref: string, caller?: Caller): Promise<string[]> {
    return (await this.read('event.timeline', { ref }, caller)).lines.map(({ message }) => message);
  }
}

export function replicas(count: number): Pick<ServiceSpec, 'mode'> {
  return { mode: { kind: 'replicated', replicas: count } };
}

/**
 * The replicated store: all cluster objects in memory, changed by batches from the Raft log.
 * Invariants:
 * 1. `apply` is total and deterministic: a batch is applied in full or rejected, identically on every replica.
 * 2. Indexes and derived data always agree with the tables, including during and after a tentative plan.
 * 3. Names of services (except those being removed), networks, secrets and configs are unique within their table.
 * 4. A task's observed state and desired state never decrease.
 * 5. At most one batch per idempotency key takes effect, as long as the key is retained.
 */
import { assert, AssertionError } from '../../base/assert.ts';
import { errorMessage } from '../../base/errors.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { compareTaskStates } from '../../model/task-state.ts';
import type { NodeId, ServiceId } from '../../model/ids.ts';
import { type Meta, type TableName, type Tables, tableNames, type Task } from '../../model/objects.ts';
import type { Action, ApplyResult, Batch, Change, Outcome, Refusal, StateCheck } from './actions.ts';
import { ContentDigests, differ } from './digest.ts';
import {
  admissionRefusal,
  clusterLevel,
  clusterSupports,
  type FeatureTable,
  featureTable,
  levelOf,
  raiseRefusal,
  rewriteRefusal,
} from './feature-levels.ts';
import { coalesceActions, type PatchAction, patchedTask } from './coalesce-actions.ts';
import { Outcomes } from './idempotency-keys.ts';
import { type AnyObject, IndexedTables, nameOf, type Row } from './tables.ts';
import type { DerivedState, NamedTable, StateView } from './view.ts';
import { prepullPatch } from './prepulls.ts';

/** Everything a checkpoint holds, in insertion order. */
export interface StoreContents {
  readonly index: number;
  readonly tables: { readonly [T in TableName]: readonly Tables[T][] };
  /** Oldest first; absent in checkpoints from versions without idempotency keys. */
  readonly outcomes?: readonly Outcome[];
}

/** Applies one step of a tentative plan atomically. Returns why it was rejected, or null. */
export type Step = (actions: readonly Action[]) => Refusal | null;

/** The only writers are the apply loop and `tentatively`, which rolls back. */
export class Store implements StateView {
  #index = 0;
  #tables = this.#emptyTables();
  readonly #outcomes = new Outcomes();
  readonly #digests = new ContentDigests();
  #checked: StateCheck | null = null;
  /** Memoizes whether an incoming task spec equals its service's. */
  readonly #compared = new WeakMap<object, { readonly with: object; readonly isSame: boolean }>();
  readonly #derived = new Map<(view: StateView) => DerivedState, DerivedState>();
  /** By table, the derived data that follows it. A cache. */
  readonly #followers = new Map<TableName, readonly DerivedState[]>();
  #tentative = false;
  readonly #features: FeatureTable;

  constructor(features: FeatureTable = featureTable) {
    this.#features = features;
  }

  get index(): number {
    return this.#index;
  }

  get<T extends TableName>(table: T, id: string): Tables[T] | undefined {
    return this.#tables.of(table).get(id)?.object;
  }

  all<T extends TableName>(table: T): Tables[T][] {
    const objects: Tables[T][] = [];
    for (const row of this.#tables.of(table).values()) objects.push(row.object);
    return objects;
  }

  count(table: TableName): number {
    return this.#tables.of(table).size;
  }

  byName<T extends NamedTable>(table: T, name: string): Tables[T] | undefined {
    const id = this.#tables.owner(table, name);
    return id === undefined ? undefined : this.get(table, id);
  }

  tasksOfService(id: ServiceId): readonly Task[] {
    return this.#tables.tasksByService.of(id);
  }

  tasksOfNode(id: NodeId): readonly Task[] {
    return this.#tables.tasksByNode.of(id);
  }

  outcome(key: string): Outcome | undefined {
    return this.#outcomes.get(key);
  }

  derived<T extends DerivedState>(create: (view: StateView) => T): T {
    const known = this.#derived.get(create) as T | undefined;
    if (known !== undefined) return known;
    const created = create(this);
    this.#derived.set(create, created);
    this.#followers.clear();
    return created;
  }

  /** Drops all derived data, which only the leader needs to maintain. */
  forgetDerived(): void {
    this.#derived.clear();
    this.#followers.clear();
  }

  /** Applies the entry at `index`, and returns its result and its changes in order. */
  apply(index: number, batch: Batch): { readonly result: ApplyResult; readonly changes: readonly Change[] } {
    assert(!this.#tentative, 'apply inside a tentative plan');
    assert(index > this.#index, `entry ${index} applied after ${this.#index}`);
    this.#index = index;
    const { once } = batch;
    if (once !== undefined) {
      this.#outcomes.expire(index, batch.at);
      const before = this.#outcomes.get(once);
      if (before !== undefined) return { result: { ok: true, index: before.index, before }, changes: [] };
    }
    const refusal = this.#runGuarded(batch, index);
    if (refusal !== null) {
      this.#tables.rollBack();
      return { result: { ok: false, refusal }, changes: [] };
    }
    if (once !== undefined) this.#outcomes.record(once, index, batch.at, batch.actions);
    return { result: { ok: true, index }, changes: this.#tables.commit() };
  }

  /** Advances the index past an entry that changes nothing, such as an undecodable one. */
  skip(index: number): void {
    assert(index > this.#index, `entry ${index} skipped after ${this.#index}`);
    this.#index = index;
  }

  /**
   * Runs a transaction that is always rolled back, so that planners can build on one another: `run` applies actions and
   * sees their effect in this view. Returns the net difference, with at most one action per object. Objects changed
   * here have version `index + 1`.
   *
   * The last step may go to `conclude` instead, with at most one patch per task. Its patches are neither checked nor
   * visible in this view, which saves applying and undoing them.
   */
  tentatively(nowMs: number, run: (apply: Step, conclude: Step) => void): Action[] {
    assert(!this.#tentative, 'tentative plans do not nest');
    this.#tentative = true;
    let patches: readonly PatchAction[] | null = null;
    const apply: Step = (actions) => {
      assert(patches === null, 'a plan continues after its conclusion');
      const { mark } = this.#tables;
      const refusal = this.#runGuarded({ at: nowMs, actions }, this.#index + 1);
      if (refusal !== null) this.#tables.rollBack(mark);
      return refusal;
    };
    const conclude: Step = (actions) => {
      // Keep a volume directly after the placement that created it, in case only part of the plan is committed.
      if (actions.some((action) => action.kind === 'create' && action.table === 'volume'))
        return apply(actions);
      const refusal = apply(actions.filter((action) => action.kind !== 'patch-task'));
      if (refusal === null) patches = actions.filter((action) => action.kind === 'patch-task');
      return refusal;
    };
    try {
      run(apply, conclude);
      return coalesceActions(this.#tables.rollBack(), patches ?? []);
    } finally {
      this.#tables.rollBack();
      this.#tentative = false;
    }
  }

  /** A hash of the content. It is equal on replicas that applied the same entries, whatever their iteration order. */
  digest(): string {
    const tables = tableNames.map((table) => [table, this.all(table)] as const);
    return this.#digests.of([...tables, ['outcome', [...this.#outcomes.rows.values()]]]);
  }

  /** The result of the last state check; null if there has been none since the store was loaded. */
  get checked(): StateCheck | null {
    return this.#checked;
  }

  #check({ slice, before }: Extract<Action, { kind: 'check' }>, index: number): void {
    const own = this.#checked;
    const isSame = own === null || own.index !== before?.index || !differ(own.digest, before.digest);
    assert(
      isSame,
      `after entry ${own?.index ?? 0} the state of this manager differs from the leader's; it will be rebuilt from the log at the next start`,
    );
    // A manager of an older version does not have the tables of higher levels, not even empty ones.
    const level = clusterLevel(this);
    const tables = tableNames
      .filter((table) => this.#features.tables[table] <= level)
      .map((table) => [table, this.all(table)] as const);
    this.#checked = { index, digest: this.#digests.ofSlice(tables, slice) };
  }

  /** The full contents, for a checkpoint. */
  contents(): StoreContents {
    const tables = Object.fromEntries(tableNames.map((table) => [table, this.all(table)]));
    return {
      index: this.#index,
      tables: tables as unknown as StoreContents['tables'],
      outcomes: [...this.#outcomes.rows.values()],
    };
  }

  /** Replaces the contents with a checkpoint's. */
  load(contents: StoreContents): void {
    this.forgetDerived();
    this.#checked = null;
    this.#tables = this.#emptyTables();
    for (const table of tableNames) {
      for (const object of contents.tables[table]) this.#tables.insert(table, object);
    }
    this.#outcomes.load(contents.outcomes ?? []);
    this.#tables.commit();
    this.#index = contents.index;
  }

  #emptyTables(): IndexedTables {
    const followersOf = (table: TableName): DerivedState[] =>
      [...this.#derived.values()].filter(({ tables }) => tables?.includes(table) ?? true);
    return new IndexedTables((change, isUndone) => {
      for (const derived of this.#followers.getOrInsertComputed(change.table, followersOf))
        derived.changed(change, isUndone);
    });
  }

  /** Another version may have written the entry, so an action that throws rejects the batch instead of crashing. */
  #runGuarded(batch: Batch, index: number): Refusal | null {
    try {
      return this.#run(batch, index);
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      return { kind: 'undecodable', message: `an action cannot be applied: ${errorMessage(error)}` };
    }
  }

  #run({ actions, at }: Batch, index: number): Refusal | null {
    const stamp = stamps(index, at);
    for (const action of actions) {
      if (action.kind === 'check') this.#check(action, index);
      else if (action.kind === 'switch') {
        const refusal = this.#switch(action.chunks, at, index);
        if (refusal !== null) return refusal;
      } else {
        const refusal =
          this.#levelRefusal(action) ??
          (action.kind === 'create' ? this.#create(action, stamp(at)) : this.#change(action, stamp));
        if (refusal !== null) return refusal;
      }
    }
    return null;
  }

  #switch(chunks: readonly string[], at: number, index: number): Refusal | null {
    for (const id of chunks) {
      const row = this.#tables.of('chunk').get(id);
      if (row === undefined) return { kind: 'missing', table: 'chunk', id };
      const actions = row.object.actions as readonly Action[];
      this.#tables.replace(row, null);
      const refusal = this.#run({ at, actions }, index);
      if (refusal !== null) return refusal;
    }
    return null;
  }

  #levelRefusal(action: Action): Refusal | null {
    if (action.kind === 'raise-level') return raiseRefusal(this, action.level);
    if (action.kind !== 'create' && action.kind !== 'update') return null;
    if (action.table === 'node')
      return admissionRefusal(this, this.get('node', action.object.id), action.object);
    if (action.table !== 'cluster' || action.kind !== 'update') return null;
    // An update based on an older version is a conflict, which callers retry.
    const isCurrent = this.get('cluster', action.object.id)?.meta.version === action.expect;
    return isCurrent ? rewriteRefusal(this, action.object) : null;
  }

  #create({ table, object }: Extract<Action, { kind: 'create' }>, meta: Meta): Refusal | null {
    if (this.#tables.of(table).has(object.id)) return { kind: 'exists', table, id: object.id };
    if (table === 'task') {
      this.#tables.insert(table, { ...object, spec: this.#sharedSpec(object), meta });
      return null;
    }
    // A join is proposed before the entries ahead of it are applied, so only the store knows its index.
    if (table === 'node' && object.joinIndex !== undefined && clusterSupports(this, 'recoveryOrigins')) {
      this.#tables.insert(table, { ...object, joinIndex: meta.version, meta });
      return null;
    }
    const taken = this.#nameTaken(table, object);
    if (taken === null) this.#tables.insert(table, { ...object, meta });
    return taken;
  }

  #change(action: Exclude<Action, { kind: 'create' | 'check' | 'switch' }>, stamp: Stamp): Refusal | null {
    const tables = this.#tables;
    switch (action.kind) {
      case 'update': {
        const { table, object } = action;
        const row = tables.of(table).get(object.id);
        if (row === undefined) return { kind: 'missing', table, id: object.id };
        const { meta } = row.object;
        const refusal = versionRefusal(row, meta, action.expect) ?? this.#nameTaken(table, object);
        if (refusal === null) tables.replace(row, { ...object, meta: stamp(meta.createdAt) });
        return refusal;
      }
      case 'delete': {
        const row = tables.of(action.table).get(action.id);
        if (row === undefined) return null;
        const stale = action.expect === null ? null : versionRefusal(row, row.object.meta, action.expect);
        if (stale === null) tables.replace(row, null);
        return stale;
      }
      case 'patch-task': {
        const row = tables.of('task').get(action.id);
        if (row === undefined) return null;
        const stale = action.expect === null ? null : versionRefusal(row, row.object.meta, action.expect);
        if (stale === null)
          tables.replace(row, patchedTask(row.object, action.patch, stamp(row.object.meta.createdAt)));
        return stale;
      }
      case 'raise-level':
        for (const row of tables.of('cluster').values()) {
          const { object } = row;
          if (action.level > levelOf(object))
            tables.replace(row, {
              ...object,
              featureLevel: action.level,
              meta: stamp(object.meta.createdAt),
            });
        }
        return null;
      case 'report-task': {
        const { status } = action;
        const row = tables.of('task').get(action.id);
        if (row !== undefined && status.isPrepull === true) {
          const meta = stamp(row.object.meta.createdAt);
          const patch = prepullPatch(row.object, action.nodeId, status, meta.updatedAt);
          if (patch !== null) tables.replace(row, patchedTask(row.object, patch, meta));
          return null;
        }
        if (row === undefined || row.object.nodeId !== action.nodeId) return null;
        if (compareTaskStates(status.state, row.object.status.state) < 0) return null;
        if (status.state !== 'remove')
          tables.replace(row, patchedTask(row.object, { status }, stamp(row.object.meta.createdAt)));
        return null;
      }
    }
  }

  /** Interns the task's spec, so that thousands of tasks share their service's object. */
  #sharedSpec({ spec, serviceId }: Task): Task['spec'] {
    const own = this.get('service', serviceId)?.spec.task;
    if (own === undefined || own === spec) return spec;
    const known = this.#compared.get(spec);
    if (known?.with === own) return known.isSame ? own : spec;
    const isSame = deepEqual(spec, own);
    this.#compared.set(spec, { with: own, isSame });
    return isSame ? own : spec;
  }

  #nameTaken(table: TableName, object: AnyObject): Refusal | null {
    const name = nameOf(table, object);
    if (name === null) return null;
    const owner = this.#tables.owner(table, name);
    return owner === undefined || owner === object.id ? null : { kind: 'name-taken', table, name };
  }
}

/** Returns the meta for writing an object that was created at `createdAt`. */
type Stamp = (createdAt: number) => Meta;

/** The stamp for one batch. Consecutive objects with the same creation time share one meta object. */
function stamps(version: number, updatedAt: number): Stamp {
  let last: Meta = { version, createdAt: updatedAt, updatedAt };
  return (createdAt) => {
    if (last.createdAt !== createdAt) last = { version, createdAt, updatedAt };
    return last;
  };
}

function versionRefusal({ table, id }: Row, { version: actual }: Meta, expected: number): Refusal | null {
  return actual === expected ? null : { kind: 'version', table, id, expected, actual };
}

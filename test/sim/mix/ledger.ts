/**
 * What the promises are judged by: the machines, and a record of what was asked for. The store supplies settings and
 * causes. Whether a task runs is read from the engines alone.
 */
import type { Change } from '../../../src/manager/state/actions.ts';
import type { Store } from '../../../src/manager/state/store.ts';
import type { Task } from '../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import type { Conditions, Exemptions } from '../exemptions.ts';
import type { Machine, World } from '../world/manager-host.ts';
import type { Container } from '../world/runtime.ts';
import { Abandonments } from './abandonments.ts';

/** Above what crash loops can use up in one run. */
const TASKS_MAX = 4_000;
const ENTRIES_AT_ONCE_MAX = 1_000;

export type MixWorld = Pick<World, 'time' | 'dice' | 'draws' | 'violation' | 'note'> & {
  readonly exemptions: Exemptions;
};

/** Outlives the task and its service. */
export interface TaskRecord {
  task: Task;
  /** The specs that a service of its name has had since the task was created. */
  readonly specs: [ServiceSpec, ...ServiceSpec[]];
  /** The plan that created it may not have seen the update to the first of these specs. */
  readonly missedUpdate?: boolean;
  /** Its node has been down or removed since it was placed. */
  wasLost: boolean;
  /** Its node was removed, or it was orphaned. */
  isGivenUp?: true;
  /** Its node was lost, and a person had its volume go on elsewhere. */
  isVouchedFor?: true;
  /** It was stopped as late, and its deadline had expired. */
  missedDeadline?: true;
  /** The entry that stopped or assigned it was lost, so the recovered cluster takes its exit for a failure. */
  isStopForgotten?: true;
  /** Its main container, once that has started. */
  main?: Container;
}

/** A container on its machine. */
export interface Run {
  readonly machine: Machine;
  readonly container: Container;
  readonly record: TaskRecord;
}

/** One promise. It reports a breach to the world, and counts the occasions on which it could have found one. */
export interface PromiseCheck {
  /** Entries were lost. It comes before the first commit after that. */
  rewound?(store: Store): void;
  /** `atMs` is the wall clock of the replica that applied the entry first. */
  committed?(store: Store, changes: readonly Change[], atMs: number): void;
  started?(run: Run): void;
  stopping?(run: Run): void;
  removed?(machine: Machine, volume: string): void;
  /** It was emptied, or deleted and created again, behind the cluster's back. */
  wiped?(machine: Machine, volume: string): void;
  settingAside?(machine: Machine, volume: string): void;
}

/** The service's name with the slot, or with the node for a global service. */
export function slotOf({ task, specs }: TaskRecord): string {
  return `${task.serviceAnnotations.name}.${specs[0].mode.kind.startsWith('global') ? task.nodeId : task.slot}`;
}

export function describeRun({ record, machine }: Run): string {
  return `${slotOf(record)} (${record.task.id.slice(0, 5)} on ${machine.name})`;
}

export class Ledger {
  readonly world: MixWorld;
  readonly seen: Record<string, number> = {};
  /** Also those that were removed: their containers run on. */
  readonly machines: Machine[] = [];
  readonly checks: PromiseCheck[] = [];
  readonly records = new Map<string, TaskRecord>();
  /** The volumes that the operator has given up. */
  readonly abandoned = new Abandonments();
  /** The volumes whose claims the operator has deleted, or has asked a StatefulSet to delete. */
  readonly deletedClaims = new Set<string>();
  /** The volumes for which the operator has called `volume accept`. */
  readonly accepted = new Set<string>();
  /** The volumes of which a move has failed, or was refused while their data was in doubt. */
  readonly failedMoves = new Set<string>();
  /** Whether the operator has called `volume cancel`. */
  hasCancelled = false;
  /** The permitted calls of `volume rm`, as `data|copies|backups NAME NODE`. */
  readonly removals = new Set<string>();
  /** The tasks for which the operator has called `task rm`. */
  readonly removedTasks = new Set<string>();
  /** The runs of CronJobs that the operator has deleted, as `SERVICE_ID/ITERATION`. */
  readonly removedRuns = new Set<string>();
  /** The names of the services whose finished slots a `start` or an `up` was to run again. */
  readonly startedServices = new Set<string>();
  /** The tasks that the operator has asked to restart in place. */
  readonly restartedTasks = new Set<string>();
  /** The volumes whose promises outlast a loss of entries. */
  readonly knownVolumes = new Set<string>();
  /** Backups that a saved state names, and that retention had deleted before the cluster came back from it. */
  readonly expiredBackups = new Set<string>();
  /** The newest committed state. */
  store: Store | null = null;
  /** A forced or restored cluster lost entries. Most promises do not cover what the managers never heard of. */
  hasLostEntries = false;
  /** By node, when the managers last saw it down. */
  readonly #outages = new Map<string, { readonly fromMs: number; toMs: number }>();
  /** By index, when each entry was first applied. */
  readonly #appliedAt = new Map<number, number>();
  /** When the current entry was proposed, if any of its objects tells. */
  #proposedAt = Infinity;
  #index = 0;
  #isRewound = false;

  constructor(world: MixWorld) {
    this.world = world;
  }

  count(what: string): void {
    this.seen[what] = (this.seen[what] ?? 0) + 1;
  }

  /** Whether one of the named conditions excuses a breach. See `Exemptions.apply`. */
  exempt(conditions: Conditions): boolean {
    return this.world.exemptions.apply(conditions);
  }

  /** Reports a violation, unless an exemption applies. */
  breach(what: string, exemptions: Conditions = {}): void {
    if (!this.exempt(exemptions)) this.world.violation(what);
  }

  /** Whether the promises on this volume's data have lapsed, because the cluster lost entries. */
  hasLostTrackOf(volume: string): boolean {
    return this.hasLostEntries && !this.knownVolumes.has(volume);
  }

  /**
   * Whether the task was changed while its node was down. A slow disk may commit that after the node is back.
   */
  wasPlannedInOutage({ nodeId, meta }: Task): boolean {
    const outage = this.#outages.get(nodeId);
    return (
      outage !== undefined && meta.updatedAt >= Math.floor(outage.fromMs) && meta.updatedAt <= outage.toMs
    );
  }

  /**
   * Whether the plan of the current entry may be older than entry `index`: it is the entry before, or a slow disk
   * had not committed it before the millisecond in which the current one was proposed.
   */
  mayBeNewerThanPlan(index: number): boolean {
    if (index >= this.#index - 1) return true;
    const appliedAt = this.#appliedAt.get(index) ?? -Infinity;
    // After a clock went back, all earlier entries would look late.
    return appliedAt >= this.#proposedAt && appliedAt <= (this.#appliedAt.get(this.#index) ?? 0);
  }

  /** The node's machine, which may have rejoined as another. */
  machineOf(nodeId: string): Machine | undefined {
    const engineId = this.machines.findLast((one) => one.nodeId === nodeId)?.engineId;
    return this.machines.findLast((one) => one.engineId === engineId);
  }

  /** Every container that runs on any machine. */
  runs(): Run[] {
    return this.machines.flatMap((machine) =>
      machine.engine.running().flatMap((container) => this.runOf(machine, container) ?? []),
    );
  }

  runOf(machine: Machine, container: Container): Run | undefined {
    const record = this.records.get(container.taskId);
    return record && { machine, container, record };
  }

  /** The cluster continues after entry `index`. */
  rewind(index: number): void {
    this.hasLostEntries ||= index < this.#index;
    this.#isRewound ||= index < this.#index;
    this.#index = Math.min(index, this.#index);
  }

  /** Records each entry once, from the first replica that applies it. */
  applied(store: Store, changes: readonly Change[] | null, atMs: number): void {
    if (store.index <= this.#index || changes === null) return;
    this.#index = store.index;
    this.store = store;
    this.#appliedAt.set(store.index, atMs);
    // Virtual time would stand still, and the run would never end.
    if (this.#appliedAt.get(store.index - ENTRIES_AT_ONCE_MAX) === atMs)
      this.world.violation('the leader writes entries without end');
    this.#proposedAt = changes.find(({ after }) => after !== null)?.after?.meta.updatedAt ?? Infinity;
    if (this.#isRewound && this.hasLostEntries) this.#noteLoss(store);
    this.#isRewound = false;
    for (const change of changes) this.#record(store, change, atMs);
    for (const check of this.checks) check.committed?.(store, changes, atMs);
  }

  #noteLoss(store: Store): void {
    const isStopped = ({ desiredState }: Task): boolean => ['shutdown', 'remove'].includes(desiredState);
    for (const task of store.all('task')) {
      const record = this.records.get(task.id);
      if (record === undefined || isStopped(task)) continue;
      // A node also stops a task that is no longer assigned to it.
      if (isStopped(record.task) || (task.nodeId === '' && record.main !== undefined))
        record.isStopForgotten = true;
    }
    for (const check of this.checks) check.rewound?.(store);
  }

  #record(store: Store, { table, id, before, after }: Change, atMs: number): void {
    if (table === 'task' && after !== null) {
      const known = this.records.get(id);
      if (known !== undefined && after.status.state === 'orphaned') known.isGivenUp = true;
      const service = store.get('service', after.serviceId);
      if (service === undefined) return;
      const record = this.records.getOrInsertComputed(id, () => ({
        task: after,
        specs: [service.spec],
        missedUpdate:
          after.specVersion === service.previousSpecVersion && this.mayBeNewerThanPlan(service.meta.version),
        wasLost: false,
      }));
      record.task = after;
      if (this.records.size > TASKS_MAX) this.world.violation('the planners create tasks without end');
      const { state, message, error } = after.status;
      const host = store.get('node', after.nodeId)?.description.hostname ?? '-';
      this.world.note(
        `task ${slotOf(record)} ${id.slice(0, 5)} v${after.specVersion}${after.spec.whenCutOff === 'stop' ? ' fenced' : ''} on ${host}: ${state}, wanted ${after.desiredState} (${error || message})`,
      );
    } else if (table === 'volumeOperation' && after !== null) {
      const { kind, cause, volumes, fromNode, toNode, phase, error } = after;
      if (kind === 'move' && phase === 'failed') for (const { name } of volumes) this.failedMoves.add(name);
      const way = [fromNode, toNode].map((one) => this.machineOf(one)?.name).join(' to ');
      this.world.note(
        `operation ${kind} (${cause}) of ${volumes.map(({ name }) => name).join()}, ${way}: ${phase} ${error || after.notes.join('; ')}`,
      );
    } else if (table === 'managedVolume' && after?.failures.move !== undefined) {
      // A move that is refused leaves no operation.
      const doubt = after.content?.loss ?? after.isUnconfirmed ?? after.awaitsRecovery ?? after.removingSince;
      if (doubt !== undefined || this.hasLostEntries) this.failedMoves.add(after.name);
    } else if (table === 'service' && after !== null && after.specVersion !== before?.specVersion) {
      for (const { specs } of this.records.values())
        if (specs[0].name === after.spec.name) specs.push(after.spec);
    } else if (table === 'node' && after?.status.state !== before?.status.state) {
      this.world.note(
        `node ${(after ?? before)?.description.hostname} ${id.slice(0, 5)}: ${after?.status.state ?? 'removed'}`,
      );
      const outage = this.#outages.get(id);
      if (after?.status.state === 'down') this.#outages.set(id, { fromMs: atMs, toMs: atMs });
      else if (outage !== undefined && before?.status.state === 'down') outage.toMs = atMs;
      if (after !== null && after.status.state !== 'down') return;
      for (const record of this.records.values()) {
        if (record.task.nodeId !== id) continue;
        record.wasLost = true;
        if (after === null) record.isGivenUp = true;
      }
    }
  }
}

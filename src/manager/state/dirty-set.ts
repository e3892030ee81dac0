/**
 * The leader's dirty set: the services and nodes that changed since the last iteration, or whose deadline has come.
 * Invariants: any change that may give a planner work marks its service or node; rolling back a tentative change marks
 * nothing; initially everything is dirty.
 *
 * If everything is too much for one iteration, a *sweep* takes it in turns: first the services, then the nodes. Services
 * that change meanwhile queue behind it, so none is planned before what an earlier leader left unplanned.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import type { NodeId, ServiceId } from '../../model/ids.ts';
import {
  type ClusterNode,
  type Service,
  STACK_LABEL,
  type TableName,
  type Task,
} from '../../model/objects.ts';
import { localVolumeSources } from '../../model/placement/local-volumes.ts';
import { isGlobal } from '../../model/workload/service-mode.ts';
import { hasEnded, hasRun, isDesired, isRecallable, isTerminalState } from '../../model/task-state.ts';
import type { Action, Change } from './actions.ts';
import { containerIdOf } from '../../model/slots/kept-container.ts';
import { taskPhase } from '../../model/slots/task-phase.ts';
import { type DependencyIndex, dependencyIndex } from './dependency-index.ts';
import { type Plan, type Scope, serviceIds } from './planner.ts';
import type { DerivedState, StateView } from './view.ts';
import { type BudgetGroups, budgetGroups } from './budget-groups.ts';
import { waitingTasks } from './waiting-tasks.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { hasStaticAddress } from '../../model/workload/exclusivity.ts';
import { isLate } from '../../model/workload/slow-start.ts';
import { listensOnLoopback } from '../../model/workload/safe-update.ts';

/** Whether a task change may give a planner work. Most intermediate states before RUNNING do not. */
function isRelevant(before: Task, after: Task): boolean {
  const [was, is] = [before.status, after.status];
  return (
    before.desiredState !== after.desiredState ||
    before.nodeId !== after.nodeId ||
    before.specVersion !== after.specVersion ||
    before.prepull?.isDone !== after.prepull?.isDone ||
    before.outage !== after.outage ||
    before.foundHostname !== after.foundHostname ||
    was.container?.hostname !== is.container?.hostname ||
    (before.networks.length !== after.networks.length && traitsOf(after.serviceAnnotations).keepsAddress) ||
    before.finished !== after.finished ||
    before.removedAt !== after.removedAt ||
    taskPhase(before) !== taskPhase(after) ||
    // Restarts in place count against the failure limit of a job.
    (after.desiredState === 'complete' && !deepEqual(was.members, is.members)) ||
    was.healthy !== is.healthy ||
    (hasRun(before) !== hasRun(after) &&
      (is.container?.hasLastingVolumes === true || traitsOf(after.serviceAnnotations).keepsHostname)) ||
    mayPassOnContainer(before, after) ||
    was.error !== is.error ||
    // Either may fail a safe update.
    (after.update !== undefined &&
      (isLate(before) !== isLate(after) || listensOnLoopback(was) !== listensOnLoopback(is))) ||
    // An old task stops once its successor is prepared, or turns out to need its place.
    (after.delayedStart !== undefined && is.state === 'pending' && was.message !== is.message) ||
    (after.desiredState === 'ready' && is.state === 'ready' && was.state !== 'ready') ||
    (was.state !== is.state && (is.state === 'running' || isTerminalState(is.state)))
  );
}

function mayPassOnContainer(before: Task, after: Task): boolean {
  if (!traitsOf(after.serviceAnnotations).keepsContainer) return false;
  return (
    hasRun(before) !== hasRun(after) || (!isDesired(after) && containerIdOf(before) !== containerIdOf(after))
  );
}

function movesOnNetworks(before: Task | null, after: Task | null): boolean {
  if ((before?.networks.length ?? 0) + (after?.networks.length ?? 0) === 0) return false;
  return before?.nodeId !== after?.nodeId || before?.status.state !== after?.status.state;
}

/** Whether the task has released its node's resources. */
function leavesRoom(before: Task | null, after: Task | null): boolean {
  if (before === null || before.nodeId === '' || hasEnded(before)) return false;
  return after === null || hasEnded(after);
}

/**
 * The node on which a task with local volumes has ended, or for which it is no longer nominated. The record
 * of a volume on which nothing has started stops counting then, without a change of its own.
 */
function nodeLeftWithVolumes(before: Task, after: Task | null): NodeId | '' | undefined {
  const { nominatedNodeId } = before.status;
  const given = nominatedNodeId === after?.status.nominatedNodeId ? undefined : nominatedNodeId;
  const left = leavesRoom(before, after) ? before.nodeId : given;
  return left !== undefined && localVolumeSources(before.spec).length > 0 ? left : undefined;
}

/** A node joins a network with nearly every task that it gets. Only the allocator cares, not the services on that node. */
function changesOnlyAttachments(before: ClusterNode | null, after: ClusterNode | null): boolean {
  if (before === null || after === null || before.attachments.length === after.attachments.length)
    return false;
  return deepEqual({ ...before, meta: after.meta, attachments: after.attachments }, after);
}

/** Services, or nodes of a sweep, planned per iteration, so that the leader can serve requests in between. */
const SUBJECTS_PER_ITERATION_MAX = 2_000;
/** Planners read all tasks of a subject, so an iteration takes no further one once it has this many. */
const TASKS_PER_ITERATION = 20_000;

/** The first of `ids`, as many as one iteration takes. */
function firstTurn<T>(ids: Iterable<T>, tasksOf: (id: T) => readonly Task[], tasksMax: number): T[] {
  const turn: T[] = [];
  let tasks = 0;
  for (const id of ids) {
    if (tasks >= tasksMax || turn.length === SUBJECTS_PER_ITERATION_MAX) break;
    tasks += tasksOf(id).length;
    turn.push(id);
  }
  return turn;
}

/** Obtain with `view.derived(dirtySetOf)`. */
export class DirtySet implements DerivedState, Scope {
  readonly services = new Set<ServiceId>();
  /** Dirty services that go first in the next iteration. Those that they affect are marked already. */
  readonly deferred = new Set<ServiceId>();
  readonly nodes = new Set<NodeId>();
  allocation = true;
  attachments = true;
  readonly #view: StateView;
  readonly #dependencies: DependencyIndex;
  readonly #budgets: BudgetGroups;
  #everything = true;
  readonly #global = new Set<ServiceId>();
  /** Services whose tasks may move to wherever there is room. */
  readonly #rebalanced = new Set<ServiceId>();
  /** The nodes that the sweep has yet to reach. */
  readonly #unswept = new Set<NodeId>();
  /** How many of the deferred services go before those nodes. */
  #aheadOfNodes = 0;
  /** Deadlines by service or node id; '' is for deadlines without a subject. */
  readonly #wakes = new Map<string, number>();
  /** @see Plan.blocked */
  readonly #blocked = new Set<ServiceId>();

  constructor(view: StateView) {
    this.#view = view;
    this.#dependencies = view.derived(dependencyIndex);
    this.#budgets = view.derived(budgetGroups);
    for (const service of view.all('service')) this.#track(service.id, service);
  }

  /** Begins an iteration. Returns its scope (undefined: everything), in which later planners see new marks. */
  begin(nowMs: number, tasksMax = TASKS_PER_ITERATION): Scope | undefined {
    for (const [subject, at] of this.#wakes) {
      if (at > nowMs) continue;
      this.services.add(subject as ServiceId);
      this.nodes.add(subject as NodeId);
    }
    if (this.services.size + this.nodes.size > 0) {
      for (const id of this.#blocked) this.services.add(id);
      this.#blocked.clear();
    }
    if (this.#everything) {
      this.#wakes.clear();
      if (this.#view.count('task') <= tasksMax && this.#view.count('service') <= SUBJECTS_PER_ITERATION_MAX) {
        this.deferred.clear();
        this.#unswept.clear();
        return undefined;
      }
      this.#beginSweep();
    }
    for (const id of Array.from(this.services)) this.#markAffected(this.#view.get('service', id));
    if (this.#aheadOfNodes <= 0) this.#sweepNodes(tasksMax);
    this.#deferSurplus(tasksMax);
    this.#aheadOfNodes -= this.services.size;
    this.#wakes.delete('');
    for (const subjects of [this.services, this.nodes]) for (const id of subjects) this.#wakes.delete(id);
    return this;
  }

  /** What an unfinished sweep has not reached keeps its place. */
  #beginSweep(): void {
    // The scheduler takes every waiting task, whatever the scope, so the other planners must see their services first.
    const { new: unallocated, pending } = this.#view.derived(waitingTasks);
    const waiting = [...unallocated.values(), ...pending.values()].map(({ serviceId }) => serviceId);
    for (const id of [...waiting, ...this.services, ...serviceIds(this.#view)]) this.deferred.add(id);
    if (!this.isSweeping) this.#aheadOfNodes = this.deferred.size;
    for (const { id } of this.#view.all('node')) this.#unswept.add(id);
  }

  #sweepNodes(tasksMax: number): void {
    for (const id of firstTurn(this.#unswept, (one) => this.#view.tasksOfNode(one), tasksMax)) {
      this.#unswept.delete(id);
      this.nodes.add(id);
    }
  }

  #deferSurplus(tasksMax: number): void {
    if (this.services.size <= 1 && this.deferred.size === 0) return;
    for (const id of this.services) this.deferred.add(id);
    this.services.clear();
    for (const id of firstTurn(this.deferred, (one) => this.#view.tasksOfService(one), tasksMax)) {
      this.deferred.delete(id);
      this.services.add(id);
    }
  }

  /** Records when and why a planner wants to run again. */
  planned({ wakes, wakeAt, blocked }: Plan): void {
    this.wake(wakes ?? (wakeAt === null ? [] : [['', wakeAt]]));
    for (const id of blocked ?? []) this.#blocked.add(id);
  }

  wake(wakes: Iterable<readonly [subject: string, at: number]>): void {
    for (const [subject, at] of wakes) {
      this.#wakes.set(subject, Math.min(at, this.#wakes.get(subject) ?? Infinity));
    }
  }

  /** The earliest deadline; null if there is none. */
  get nextWake(): number | null {
    let next = Infinity;
    for (const at of this.#wakes.values()) next = Math.min(next, at);
    return next === Infinity ? null : next;
  }

  /** Whether a sweep has subjects left. */
  get isSweeping(): boolean {
    return this.#unswept.size > 0;
  }

  /** Whether dirty subjects remain for another iteration. After {@link markAll}, the caller chooses when to begin again. */
  get hasBacklog(): boolean {
    return !this.#everything && this.services.size + this.deferred.size + this.#unswept.size > 0;
  }

  /** Ends the iteration, clearing the marks in its scope. */
  end(): void {
    this.services.clear();
    this.nodes.clear();
    this.allocation = this.attachments = this.#everything = false;
  }

  /** Ends an iteration in which a planner failed. Only its scope is planned again, so that other subjects do not queue behind a sweep. */
  endFailed(scope: Scope | undefined, retryAt: number): void {
    this.wake(['', ...this.services, ...this.nodes].map((subject) => [subject, retryAt]));
    this.end();
    this.allocation = this.attachments = true;
    this.#everything = scope === undefined;
  }

  /** Marks the subjects of actions that were planned but not applied. */
  markActions(actions: readonly Action[]): void {
    this.allocation = this.attachments = true;
    for (const action of actions) {
      switch (action.kind) {
        case 'create':
        case 'update':
          this.#mark(action.table, action.object.id, action.table === 'task' ? action.object : null);
          break;
        case 'delete':
          this.#mark(action.table, action.id, null);
          break;
        case 'check':
        case 'raise-level':
        case 'switch':
          break;
        default:
          this.#mark('task', action.id, null);
      }
    }
  }

  #mark(table: TableName, id: string, task: Task | null): void {
    if (table === 'service') this.services.add(id as ServiceId);
    else if (table === 'node') this.nodes.add(id as NodeId);
    else if (table === 'task') {
      const serviceId = task?.serviceId ?? this.#view.get('task', id)?.serviceId;
      if (serviceId !== undefined) this.services.add(serviceId);
    }
  }

  markAll(): void {
    this.allocation = this.attachments = this.#everything = true;
  }

  changed(change: Change, isUndone: boolean): void {
    if (change.table === 'service') this.#track(change.id as ServiceId, change.after);
    if (isUndone) return;
    switch (change.table) {
      case 'service':
        this.services.add(change.id as ServiceId);
        // A service that leaves a budget's group changes what the others may do.
        if (change.after === null || change.before?.spec.disruptionBudget !== undefined)
          this.#markAffected(change.before ?? undefined);
        this.#markAddressHolders(change.before, change.after);
        if (change.after === null) this.#markNamesake(change.before);
        this.allocation = true;
        break;
      case 'task':
        this.#taskChanged(change.before, change.after);
        break;
      case 'node':
        this.allocation = this.attachments = true;
        if (!changesOnlyAttachments(change.before, change.after))
          this.#nodeChanged(change.after ?? (change.before as ClusterNode));
        break;
      case 'network':
      case 'grant':
        this.allocation = this.attachments = true;
        break;
      case 'kubernetesObject':
        if (change.before?.service !== change.after?.service) this.attachments = true;
        break;
      case 'framework':
        if (change.after !== null) break;
        for (const { id, launch } of this.#view.all('service'))
          if (launch?.frameworkId === change.id) this.services.add(id);
        break;
      case 'stack':
        // The records of anonymous volumes wait for the end of an atomic deployment.
        if (
          change.before?.atomic === undefined ||
          (change.after?.atomic?.state ?? 'succeeded') !== 'succeeded'
        )
          break;
        for (const { id, spec } of this.#view.all('service'))
          if (spec.labels[STACK_LABEL] === change.id) this.services.add(id);
        break;
      case 'managedVolume':
        if (change.before !== null && change.before.nodeId !== change.after?.nodeId) this.markAll();
        break;
      case 'volume':
        if (change.before !== null) this.#dataMayHaveLeft(change.before.nodeId);
        break;
      case 'cluster':
        this.markAll();
        break;
      default:
    }
  }

  /** Marks the services that wait for this one, to start or to stop. */
  #markAffected(service: Service | undefined): void {
    if (service === undefined) return;
    for (const id of this.#dependencies.affectedBy(service)) this.services.add(id);
    for (const id of this.#budgets.membersWith(service)) this.services.add(id);
  }

  /** The next service of its name gets the addresses of a removed service. */
  #markNamesake(removed: Service | null): void {
    const heir = this.#view.byName('service', removed?.spec.name ?? '');
    if (heir !== undefined) this.services.add(heir.id);
  }

  /** No service retains an address while another service asks for it as a fixed one. */
  #markAddressHolders(before: Service | null, after: Service | null): void {
    if (before?.specVersion === after?.specVersion) return;
    if (![before, after].some((one) => one?.spec.task.networks.some(hasStaticAddress))) return;
    for (const { id, spec, lastingAddresses } of this.#view.all('service'))
      if (lastingAddresses !== undefined || traitsOf(spec).keepsAddress) this.services.add(id);
  }

  #taskChanged(before: Task | null, after: Task | null): void {
    if (movesOnNetworks(before, after) || before?.kept || after?.kept) this.attachments = true;
    if (leavesRoom(before, after)) for (const id of this.#rebalanced) this.services.add(id);
    // The reaper orphans by node, and has spared the task so far.
    if (after?.outage === 'given-up' && before !== null && isRecallable(before))
      this.nodes.add(after.nodeId as NodeId);
    const left = before === null ? undefined : nodeLeftWithVolumes(before, after);
    if (left !== undefined) this.#dataMayHaveLeft(left);
    if (before !== null && after !== null && !isRelevant(before, after)) return;
    this.services.add(((after ?? before) as Task).serviceId);
  }

  /** A drain that moves volumes may have kept the node's tasks there for the data. */
  #dataMayHaveLeft(nodeId: NodeId | ''): void {
    const node = this.#view.get('node', nodeId);
    if (node?.spec.moveVolumes !== true) return;
    for (const task of this.#view.tasksOfNode(node.id)) this.services.add(task.serviceId);
  }

  #track(id: ServiceId, service: Service | null): void {
    if (service !== null && isGlobal(service)) this.#global.add(id);
    else this.#global.delete(id);
    if ((service?.spec.rebalance ?? service?.spec.task.placement.copies) === undefined)
      this.#rebalanced.delete(id);
    else this.#rebalanced.add(id);
  }

  #nodeChanged(node: ClusterNode): void {
    this.nodes.add(node.id);
    for (const ids of [this.#global, this.#rebalanced]) for (const id of ids) this.services.add(id);
    for (const task of this.#view.tasksOfNode(node.id)) this.services.add(task.serviceId);
  }
}

/** Factory for `view.derived`. */
export function dirtySetOf(view: StateView): DirtySet {
  return new DirtySet(view);
}

/**
 * The resource usage of every node, maintained incrementally so that the cost of a plan does not grow with the cluster.
 *
 * Invariants: it always equals what would be computed from the view, and placements made inside `attempt` are rolled
 * back before it returns.
 */
import { assertDefined } from '../../../base/assert.ts';
import { tally } from '../../../base/tally.ts';
import type { ServiceId } from '../../../model/ids.ts';
import type { ClusterNode, Service, Task } from '../../../model/objects.ts';
import { containersOf } from '../../../model/pod.ts';
import type { PlacementStrategy } from '../../../model/spec.ts';
import { awaitsRelease, hasFailed, holdsPlace, isDesired } from '../../../model/task-state.ts';
import { isNewerTemplate } from '../../../model/settings/levels.ts';
import { isRequired } from '../../../model/network/network-policy.ts';
import type { Taint } from '../../../model/placement/taints.ts';
import type { Change } from '../../state/actions.ts';
import type { DerivedState, StateView } from '../../state/view.ts';
import {
  compareIds,
  countTask,
  newNodeInfo,
  updateNodeInfo,
  versionKey,
  type NodeInfo,
} from './node-info.ts';
import { NodeOrder, type OrderedNodes } from './node-order.ts';
import { mayCallSelector } from '../../state/selector-index.ts';
import { reverseIndex } from '../../state/reverse-index.ts';
import { taintIndex } from '../../state/taint-index.ts';
import { mayReturnTo } from '../../state/volume-holds.ts';
import { type OverlayNeeds, overlayNeeds } from './overlay.ts';
import {
  LEVEL_0_4,
  reportedLevel,
  SUPPORTED_FEATURE_LEVEL,
  WORKLOADS_LEVEL,
} from '../../../base/feature-level.ts';
import { isConfiguredByEngine } from '../../../model/network/predefined-networks.ts';
import type { NewerObject } from './affinity.ts';

const olderNodes = reverseIndex('node', (node) =>
  reportedLevel(node) < SUPPORTED_FEATURE_LEVEL ? [''] : [],
);

/** Whether a change leaves the task's usage the same, as a status report does. */
function hasSameUsage(before: Task, after: Task): boolean {
  return (
    before.nodeId === after.nodeId &&
    before.spec === after.spec &&
    before.genericResources === after.genericResources &&
    before.endpointPorts === after.endpointPorts &&
    isDesired(before) === isDesired(after)
  );
}

function isFailure(task: Task | null): task is Task {
  return task !== null && hasFailed(task);
}

/** Whether the task failed before its delayed start, and gets its successor only then. */
function awaitsRetry(task: Task | null): boolean {
  return task !== null && awaitsRelease(task) && hasFailed(task);
}

function namesOf({ node }: NodeInfo): readonly string[] {
  return [node.id.toLowerCase(), node.description.hostname.toLowerCase()];
}

function hasRequiredAntiAffinity(service: Service | null): boolean {
  return (
    service?.spec.task.placement.affinities?.some((term) => term.kind === 'anti-affinity' && term.required) ??
    false
  );
}

/** Whether the change may let a task preempt that could not before. */
function changesPreemption(before: Service | null, after: Service | null, isHeldByBudget: boolean): boolean {
  if (before === null || before.spec === after?.spec) return false;
  const { priority, preemption, disruptionBudget } = before.spec;
  if (isHeldByBudget && disruptionBudget !== undefined) return true;
  return priority !== after?.spec.priority || preemption !== after?.spec.preemption;
}

/** The cached result for a group of unschedulable tasks. */
export interface UnschedulableResult {
  /** The value of `ClusterUsage.changes` for which the result holds. */
  readonly at: number;
  /** When the node counts in the tasks' statuses may be refreshed; null if they are current. */
  readonly refreshAt: number | null;
}

interface TentativeChange {
  readonly info: NodeInfo;
  readonly task: Task;
  readonly by: 1 | -1;
  readonly isKept: boolean;
}

/** The usage of all nodes. Get it by `view.derived(clusterUsage)`. */
export class ClusterUsage implements DerivedState {
  /** Services with a required anti-affinity. */
  readonly repellers = new Map<ServiceId, Service>();
  /** Cached results for unschedulable groups, by {@link versionKey}. */
  readonly unschedulable = new Map<string, UnschedulableResult>();
  /** The keys among them that could preempt once a disruption budget has more ready tasks. */
  readonly heldByBudget = new Set<string>();
  /** The failed tasks whose room is kept from lower priorities, by id. */
  readonly retrying = new Map<string, Task>();
  readonly #view: StateView;
  readonly #byId = new Map<string, NodeInfo>();
  /** By id and by host name, in lower case. */
  readonly #byName = new Map<string, Set<NodeInfo>>();
  /** Dirty nodes, passed to the sorted indexes when one is next requested. */
  #dirty: NodeInfo[] = [];
  /** Cache; null after a node was added or removed. */
  #nodes: NodeInfo[] | null = null;
  /** The sorted indexes created so far, by the arguments of {@link ClusterUsage.classes}. */
  readonly #orders: { strategy: PlacementStrategy; isByClass: boolean; order: NodeOrder }[] = [];
  /** The nodes on which the current attempts have placed tasks. */
  readonly #tentativeNodes = new Map<ServiceId, NodeInfo[]>();
  #changes = 0;
  #tentative: TentativeChange[] | null = null;

  constructor(view: StateView) {
    this.#view = view;
    for (const node of view.all('node')) this.#add(node);
    for (const task of view.all('task')) this.#taskChanged(null, task);
    for (const service of view.all('service')) this.#serviceChanged(null, service);
    for (const isByClass of [false, true]) this.classes('spread', isByClass);
  }

  /** A counter of events that may free capacity: node changes and tasks leaving their nodes. */
  get changes(): number {
    return this.#changes;
  }

  /** All nodes, sorted by id. */
  get nodes(): readonly NodeInfo[] {
    this.#nodes ??= [...this.#byId.values()].sort(compareIds);
    return this.#nodes;
  }

  get nodeCount(): number {
    return this.#byId.size;
  }

  get services(): Iterable<Service> {
    return this.#view.all('service');
  }

  service(id: ServiceId): Service | undefined {
    return this.#view.get('service', id);
  }

  get taints(): readonly Taint[] {
    return this.#view.derived(taintIndex).taints;
  }

  get hasOlderNodes(): boolean {
    return !this.#view.derived(olderNodes).ids.isEmpty;
  }

  newerObjectOf(task: Task): NewerObject | undefined {
    const view = this.#view;
    for (const { target } of task.spec.networks) {
      const spec = view.get('network', target)?.spec;
      if (spec && isConfiguredByEngine(spec)) return { name: `the network ${spec.name}`, level: LEVEL_0_4 };
    }
    if (mayCallSelector(view, task))
      return { name: 'a selector service of its stack', level: WORKLOADS_LEVEL };
    const files = containersOf(task.spec).flatMap(({ secrets, configs }) => [
      ...secrets.map(({ id }) => view.get('secret', id)),
      ...configs.map(({ id }) => view.get('config', id)),
    ]);
    const isNewer = files.some((file) => file !== undefined && isNewerTemplate(file.spec));
    return isNewer ? { name: 'the placeholder .Task.Ordinal', level: WORKLOADS_LEVEL } : undefined;
  }

  overlayNeedsOf(task: Task): OverlayNeeds | undefined {
    return overlayNeeds(this.#view, task, () => this.nodes);
  }

  get(nodeId: string): NodeInfo | undefined {
    return this.#byId.get(nodeId);
  }

  /** Nodes with this id or host name, given in lower case. */
  nodesNamed(name: string): readonly NodeInfo[] {
    return [...(this.#byName.get(name) ?? [])];
  }

  /** Nodes that have or had tasks of the service, including tentative ones. */
  nodesOf(serviceId: ServiceId): Set<NodeInfo> {
    const nodes = new Set(this.#tentativeNodes.get(serviceId));
    for (const { nodeId } of this.#view.tasksOfService(serviceId)) {
      const info = nodeId === '' ? undefined : this.#byId.get(nodeId);
      if (info !== undefined) nodes.add(info);
    }
    return nodes;
  }

  /** The nodes sorted for a strategy, by class or as a single class. The index is maintained from its first use on. */
  classes(strategy: PlacementStrategy, isByClass: boolean): ReadonlyMap<string, OrderedNodes> {
    this.#flushDirty();
    const kept = this.#orders.find((one) => one.strategy === strategy && one.isByClass === isByClass);
    if (kept !== undefined) return kept.order.classes();
    const order = new NodeOrder(this.nodes, strategy, (info) => (isByClass ? info.className : ''));
    this.#orders.push({ strategy, isByClass, order });
    return order.classes();
  }

  /** Runs `run`, which may call `place` and `displace`, then rolls those back. */
  attempt<T>(run: () => T): T {
    const before = this.#tentative;
    const tried: TentativeChange[] = [];
    this.#tentative = tried;
    try {
      return run();
    } finally {
      for (const { info, task, by, isKept } of tried.reverse()) {
        const back = by === 1 ? -1 : 1;
        this.#count(info, task, back);
        if (isKept) tally(info.keptByService, task.serviceId, back);
      }
      this.#tentative = before;
      if (before === null) this.#tentativeNodes.clear();
    }
  }

  /** Adds a task to a node until the enclosing `attempt` ends. */
  place(info: NodeInfo, task: Task): void {
    this.#try(info, task, 1);
  }

  /** Removes a task from its node until the enclosing `attempt` ends. */
  displace(info: NodeInfo, task: Task): void {
    this.#try(info, task, -1);
  }

  /**
   * Like `place`, for a task that may still go elsewhere or never start. It keeps other tasks away, but
   * satisfies no required affinity.
   */
  keepRoom(info: NodeInfo, task: Task): void {
    this.#try(info, task, 1, true);
  }

  /** Undoes `keepRoom` until the enclosing `attempt` ends. */
  releaseRoom(info: NodeInfo, task: Task): void {
    this.#try(info, task, -1, true);
  }

  #try(info: NodeInfo, task: Task, by: 1 | -1, isKept = false): void {
    assertDefined(this.#tentative, 'tentative placement outside an attempt').push({ info, task, by, isKept });
    this.#count(info, task, by);
    if (isKept) tally(info.keptByService, task.serviceId, by);
    if (by === 1) this.#tentativeNodes.getOrInsertComputed(task.serviceId, () => []).push(info);
  }

  mayReturn(task: Task, { node }: NodeInfo): boolean {
    return mayReturnTo(this.#view, task, node);
  }

  changed(change: Change): void {
    switch (change.table) {
      case 'task':
        this.#taskChanged(change.before, change.after);
        break;
      case 'node':
        this.#nodeChanged(change.before, change.after);
        break;
      case 'service':
        this.#serviceChanged(change.before, change.after);
        break;
      case 'managedVolume':
      case 'volumeOperation':
        this.unschedulable.clear();
        break;
      case 'volume':
        // A task whose data moved or was abandoned may now be schedulable.
        if (change.before !== null) this.unschedulable.clear();
        break;
      default:
    }
  }

  #taskChanged(before: Task | null, after: Task | null): void {
    const held = holdsPlace(before);
    const holds = holdsPlace(after);
    if (!(held && holds && hasSameUsage(before, after))) {
      if (held) this.#leave(before);
      const info = holds ? this.#byId.get(after.nodeId) : undefined;
      if (info !== undefined) this.#count(info, after as Task, 1);
    }
    if (this.heldByBudget.size > 0 && holds && before?.status !== after.status) this.#readinessChanged(after);
    if (after !== null && awaitsRetry(after)) this.retrying.set(after.id, after);
    else if (before !== null && this.retrying.delete(before.id)) this.#changes++;
    if (before !== null && after !== null && before.spec !== after.spec) this.unschedulable.clear();
    if (isFailure(before)) this.#dropFailure(before);
    if (isFailure(after)) this.#addFailure(after);
  }

  #readinessChanged({ serviceId }: Task): void {
    if (this.service(serviceId)?.spec.disruptionBudget === undefined) return;
    for (const key of this.heldByBudget) this.unschedulable.delete(key);
    this.heldByBudget.clear();
  }

  #leave(task: Task): void {
    const info = this.#byId.get(task.nodeId);
    if (info === undefined) return;
    this.#count(info, task, -1);
    this.#changes++;
  }

  #addFailure(task: Task): void {
    const failures = this.#byId.get(task.nodeId)?.failures;
    failures?.getOrInsertComputed(versionKey(task), () => new Map()).set(task.id, task);
  }

  #dropFailure(task: Task): void {
    const failures = this.#byId.get(task.nodeId)?.failures;
    const key = versionKey(task);
    const known = failures?.get(key);
    known?.delete(task.id);
    if (known?.size === 0) failures?.delete(key);
  }

  #nodeChanged(before: ClusterNode | null, after: ClusterNode | null): void {
    this.#changes++;
    if (after === null) {
      const gone = assertDefined(this.#byId.get(before?.id ?? ''), 'a removed node was known');
      this.#flushDirty();
      for (const { order } of this.#orders) order.forget(gone);
      this.#unname(gone);
      this.#byId.delete(gone.node.id);
      this.#nodes = null;
      return;
    }
    const known = this.#byId.get(after.id);
    if (known === undefined) {
      const info = this.#add(after);
      // Usually there are none, unless the node's removal is being rolled back.
      for (const task of this.#view.tasksOfNode(after.id)) {
        if (holdsPlace(task)) this.#count(info, task, 1);
        if (isFailure(task)) this.#addFailure(task);
      }
      return;
    }
    // Only these are indexed. A plan that attaches the node to a network keeps them.
    const { spec, description, status } = known.node;
    if (spec === after.spec && description === after.description && status === after.status) {
      known.node = after;
      return;
    }
    this.#unname(known);
    updateNodeInfo(known, after, this.#holders(after));
    this.#name(known);
    this.#markDirty(known);
  }

  #add(node: ClusterNode): NodeInfo {
    const info = newNodeInfo(node);
    this.#byId.set(node.id, info);
    this.#nodes = null;
    this.#name(info);
    this.#markDirty(info);
    return info;
  }

  #name(info: NodeInfo): void {
    for (const name of namesOf(info)) this.#byName.set(name, (this.#byName.get(name) ?? new Set()).add(info));
  }

  #unname(info: NodeInfo): void {
    for (const name of namesOf(info)) {
      const nodes = this.#byName.get(name);
      nodes?.delete(info);
      if (nodes?.size === 0) this.#byName.delete(name);
    }
  }

  *#holders(node: ClusterNode): Generator<Task> {
    for (const task of this.#view.tasksOfNode(node.id)) if (holdsPlace(task)) yield task;
  }

  #serviceChanged(before: Service | null, after: Service | null): void {
    if (hasRequiredAntiAffinity(before)) {
      this.repellers.delete((before as Service).id);
      // Tasks that it excluded may now be schedulable.
      this.unschedulable.clear();
    }
    if (isRequired(before?.spec.networkPolicy) && !isRequired(after?.spec.networkPolicy))
      this.unschedulable.clear();
    if (changesPreemption(before, after, this.heldByBudget.size > 0)) this.unschedulable.clear();
    if (before?.spec.selector !== undefined) this.unschedulable.clear();
    if (after !== null && hasRequiredAntiAffinity(after)) this.repellers.set(after.id, after);
  }

  #count(info: NodeInfo, task: Task, by: 1 | -1): void {
    countTask(info, task, by);
    this.#markDirty(info);
  }

  #markDirty(info: NodeInfo): void {
    if (!info.isDirty) this.#dirty.push(info);
    info.isDirty = true;
  }

  #flushDirty(): void {
    for (const info of this.#dirty) {
      info.isDirty = false;
      for (const { order } of this.#orders) order.markDirty(info);
    }
    this.#dirty = [];
  }
}

/** Computes the usage of a view: for `view.derived`. */
export function clusterUsage(view: StateView): ClusterUsage {
  return new ClusterUsage(view);
}

/**
 * Tells, before a task is stopped, whether a node could take the successor.
 * Invariant: tasks that are going to leave are no obstacle, so two services can swap their nodes or ports.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { ServiceId } from '../../../model/ids.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { constraintsHold } from '../../../model/placement/constraint.ts';
import { isPaused } from '../../../model/status/service-status.ts';
import { hasStaticAddress, haveSameAddress } from '../../../model/workload/exclusivity.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { releasedTemplate } from '../../../model/status/dependency-status.ts';
import { holdsPlace, isDesired, isLive, isPending, isUp } from '../../../model/task-state.ts';
import { priorityOf } from '../../../model/placement/priority.ts';
import { requiredOf } from '../../../model/placement/requirements.ts';
import type { PlanTime } from '../../state/planner.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import { isPulled } from '../../state/prepulls.ts';
import type { StateView } from '../../state/view.ts';
import { type Filter } from './filters.ts';
import { domainOf } from './limits.ts';
import { hostPortKeys, type NodeInfo } from './node-info.ts';
import { preparePipeline } from './pipeline.ts';
import { effectivePriority } from './queue.ts';
import { clusterUsage } from './usage.ts';
import { hasKnownVolumes, isWaitOver, volumeBinding } from '../volumes/binding.ts';

/** What a task of the service's spec in the slot of `old` would look like. */
export function draftSuccessor(service: Service, old: Task, nowMs: number): Task {
  const { task: spec, specVersion, endpoint: endpointSpec } = releasedTemplate(service);
  const { genericResources: _claimed, genericNames: _names, ...slot } = old;
  return {
    ...slot,
    meta: { ...old.meta, createdAt: nowMs },
    spec,
    specVersion,
    endpointSpec,
    endpointPorts: endpointSpec.ports,
    nodeId: isGlobal(service) ? old.nodeId : '',
    ...(service.spec.identity && { firstOrdinal: service.spec.identity.firstOrdinal ?? 0 }),
  };
}

/** Whether a node could take the {@link draftSuccessor}, once the service's old tasks are gone. */
export function couldPlace(
  { context, placeable }: { readonly context: PlanTime; readonly placeable: Map<string, boolean> },
  view: StateView,
  service: Service,
  task: Task,
): boolean {
  if (task.spec.waitsFor !== undefined || isAddressKept(view, task)) return false;
  const usage = view.derived(clusterUsage);
  if (task.nodeId !== '') {
    const home = usage.get(task.nodeId);
    return home !== undefined && fitCheck(view, service, task)(home);
  }
  const holders = volumeBinding(view, task, context)?.nodes;
  if (holders !== undefined) return holders.values().some(fitCheck(view, service, task, holders));
  return placeable.getOrInsertComputed(`${service.id} ${task.specVersion}`, () =>
    usage.nodes.some(fitCheck(view, service, task)),
  );
}

/** A node that could take the {@link draftSuccessor}; one of `preferred` if possible. */
export function possibleNode(
  view: StateView,
  time: PlanTime,
  service: Service,
  task: Task,
  preferred: readonly Task['nodeId'][],
): NodeInfo | undefined {
  const usage = view.derived(clusterUsage);
  const among = (ids: readonly Task['nodeId'][]): NodeInfo[] => ids.flatMap((id) => usage.get(id) ?? []);
  if (task.nodeId !== '') return among([task.nodeId]).find(fitCheck(view, service, task));
  const fits = fitCheck(view, service, task, volumeBinding(view, task, time)?.nodes);
  return among(preferred).find(fits) ?? usage.nodes.find(fits);
}

/** All nodes that could take a task that has no node yet. */
export function possibleNodes(view: StateView, time: PlanTime, service: Service, task: Task): NodeInfo[] {
  const fits = fitCheck(view, service, task, volumeBinding(view, task, time)?.nodes);
  return view.derived(clusterUsage).nodes.filter(fits);
}

/** Whether one node could take a group of tasks that share. Those in `replaced` need a successor even on their own node. */
export function couldPlaceGroup(
  view: StateView,
  time: PlanTime,
  group: readonly Task[],
  replaced: readonly Task[],
): boolean {
  const usage = view.derived(clusterUsage);
  const members = group.flatMap((old) => {
    const service = view.get('service', old.serviceId);
    if (service?.spec.mode.kind !== 'replicated' || service.pendingDelete) return [];
    // Its update may take it out of the group.
    if (!view.derived(sharerIndex).includes(service)) return [];
    const task = draftSuccessor(service, old, time.nowMs);
    return {
      old,
      task,
      mustStay: !replaced.includes(old) && isUp(old) && !isPulled(view, task),
      fits: fitCheck(view, service, task, holdersInGroup(view, task, time), replaced),
    };
  });
  const takesAll = (info: NodeInfo): boolean =>
    members.every(({ old, task, mustStay, fits }) => {
      if (old.nodeId === info.node.id && !replaced.includes(old)) return true;
      if (mustStay || !fits(info)) return false;
      usage.place(info, task);
      return true;
    });
  return usage.nodes.some((info) => usage.attempt(() => takesAll(info)));
}

/** The nodes that the scheduler allows a member: it judges the successor if there is one, and lifts a wait that is over. */
function holdersInGroup(view: StateView, draft: Task, time: PlanTime): ReadonlySet<NodeInfo> | undefined {
  if (!hasKnownVolumes(view, draft)) return undefined;
  const task =
    Iterator.from(view.tasksOfService(draft.serviceId)).find(
      (one) =>
        one.slot === draft.slot && one.specVersion === draft.specVersion && isPending(one) && isDesired(one),
    ) ?? draft;
  const binding = volumeBinding(view, task, time);
  const isOver = binding !== null && isWaitOver(binding, time.nowMs);
  return (isOver ? volumeBinding(view, task, time, true) : binding)?.nodes;
}

/** Places the tasks on one node, within the caller's `attempt`; false if none takes them all. */
export function reserveRoom(view: StateView, time: PlanTime, group: readonly Task[]): boolean {
  const usage = view.derived(clusterUsage);
  const checks = group.map((task) => ({
    task,
    pipeline: preparePipeline(
      task,
      usage,
      undefined,
      volumeBinding(view, { ...task, nodeId: '' }, time)?.nodes,
    ),
  }));
  const target = usage.nodes.find((info) =>
    usage.attempt(() =>
      checks.every(({ task, pipeline }) => {
        const fits = pipeline.accepts(info);
        if (fits) usage.place(info, task);
        return fits;
      }),
    ),
  );
  if (target !== undefined) for (const task of group) usage.place(target, task);
  return target !== undefined;
}

function fitCheck(
  view: StateView,
  service: Service,
  task: Task,
  holders?: ReadonlySet<NodeInfo>,
  leaving: readonly Task[] = [],
): (info: NodeInfo) => boolean {
  const usage = view.derived(clusterUsage);
  const pipeline = preparePipeline(task, usage, undefined, holders);
  const { replicaLimits = [], spreadLimits = [] } = task.spec.placement;
  const isMoving = (id: ServiceId): boolean =>
    [...view.tasksOfService(id)].some((one) => isLive(one) && givesUpPlace(view, one));
  const terms = pipeline.terms.filter(
    ({ term, isOwn, services }) =>
      term.required && !isOwn && !(term.kind === 'anti-affinity' && services.values().some(isMoving)),
  );
  // What counts the service's own tasks changes in the course of the update.
  const obstaclesOn = (info: NodeInfo): Filter[] =>
    pipeline.failedFilters(info).filter(({ name }) => {
      if (name === 'affinity') return terms.some(({ holds }) => !holds(info));
      if (name === 'replica-limit') return replicaLimits.some(({ key }) => domainOf(key, info) === '');
      if (name === 'spread-limit') return spreadLimits.some(({ key }) => domainOf(key, info) === '');
      return name !== 'max-replicas';
    });
  const mayYield = (one: Task): boolean => {
    if (!isDesired(one) || leaving.includes(one)) return true;
    if (one.serviceId === service.id) return one.specVersion !== task.specVersion;
    const isLower = effectivePriority(view, one.serviceId) < priorityOf(service);
    return (isLower && service.spec.preemption !== 'never') || givesUpPlace(view, one);
  };
  return (info) => {
    const obstacles = obstaclesOn(info);
    if (obstacles.length === 0) return true;
    if (obstacles.some(({ name }) => name !== 'resources' && name !== 'host-port')) return false;
    return usage.attempt(() => {
      for (const one of view.tasksOfNode(info.node.id))
        if (holdsPlace(one) && mayYield(one)) usage.displace(info, one);
      return obstaclesOn(info).length === 0;
    });
  };
}

/** Whether another service has the task's static address, and no update takes it away. */
function isAddressKept(view: StateView, task: Task): boolean {
  return addressHolders(view, task)
    .flatMap(({ serviceId }) => view.get('service', serviceId) ?? [])
    .some(
      (other) => isPaused(other.updateStatus) || haveSameAddress(releasedTemplate(other).task, task.spec),
    );
}

/** The tasks of other services that have the task's static address. */
export function addressHolders(view: StateView, { spec, serviceId }: Task): Task[] {
  if (!spec.networks.some(hasStaticAddress)) return [];
  return [...view.all('task')].filter(
    (one) =>
      one.serviceId !== serviceId &&
      one.spec.networks.some(hasStaticAddress) &&
      isDesired(one) &&
      holdsPlace(one) &&
      haveSameAddress(one.spec, spec),
  );
}

/** The tasks of other services on the node whose updates free one of the task's host ports. */
export function portHolders(view: StateView, task: Task, nodeId: Task['nodeId']): Task[] {
  const wanted = hostPortKeys(task);
  if (wanted.length === 0 || nodeId === '') return [];
  return [...view.tasksOfNode(nodeId)].filter(
    (one) =>
      one.serviceId !== task.serviceId &&
      hostPortKeys(one).some((key) => wanted.includes(key)) &&
      givesUpPlace(view, one),
  );
}

/** Whether an update of the task's service takes it off its node or its host ports. */
function givesUpPlace(view: StateView, task: Task): boolean {
  const [service, node] = [view.get('service', task.serviceId), view.get('node', task.nodeId)];
  if (service === undefined || node === undefined || service.specVersion === task.specVersion) return false;
  if (isPaused(service.updateStatus)) return false;
  const next = draftSuccessor(service, task, task.meta.createdAt);
  return !constraintsHold(requiredOf(next), node) || !deepEqual(hostPortKeys(task), hostPortKeys(next));
}

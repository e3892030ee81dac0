/**
 * Tasks that a start-first update or a drain will stop once their replacements run.
 *
 * Filters count them, because they still hold resources. Ranking ignores them: it aims at the final distribution, and
 * would otherwise steer each new task away from the very node that is about to become empty.
 */
import { tally } from '../../base/tally.ts';
import type { ServiceId, TaskId } from '../../model/ids.ts';
import type { Service, Task } from '../../model/objects.ts';
import { isGlobal } from '../../model/placement/service-mode.ts';
import { releasedTemplate } from '../../model/status/dependency-status.ts';
import type { FilterName } from '../../model/status/texts.ts';
import { foundNoNode, holdsPlace, isDesired } from '../../model/task-state.ts';
import { priorityOf } from '../../model/workload/priority.ts';
import type { PlanContext } from '../state/planner.ts';
import type { StateView } from '../state/view.ts';
import type { Filter } from './filters.ts';
import { preparePipeline } from './pipeline.ts';
import type { NodeInfo } from './node-info.ts';
import { effectivePriority } from './queue.ts';
import { clusterUsage } from './usage.ts';
import { volumeBinding } from './volume-affinity.ts';
import { startsFirst } from '../../model/workload/rollout-limits.ts';

/** Counts the service's tasks that are being replaced, by node id. Skips the task `without`. */
export function replacedTasks(
  view: StateView,
  serviceId: ServiceId,
  without?: TaskId,
): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  const service = view.get('service', serviceId);
  if (service?.spec.mode.kind !== 'replicated') return counts;
  const isUpdating = service.updateStatus !== undefined && service.updateStatus.completedAt === undefined;
  if (!isUpdating && !startsFirst(service.spec)) return counts;
  const active = [...view.tasksOfService(serviceId)].filter(isDesired);
  const renewed = new Set(
    active.filter(({ specVersion }) => specVersion === service.specVersion).map(({ slot }) => slot),
  );
  for (const task of active) {
    const isOld = task.specVersion !== service.specVersion && renewed.has(task.slot);
    const isDrained = view.get('node', task.nodeId)?.spec.availability === 'drain';
    if ((isOld || isDrained) && holdsPlace(task) && task.id !== without) tally(counts, task.nodeId, 1);
  }
  return counts;
}

/** Whether `task` is unschedulable now but would pass the filters if `old` were gone. */
export function blocksReplacement(view: StateView, old: Task, task: Task, context: PlanContext): boolean {
  if (!foundNoNode(task) || !holdsPlace(old)) return false;
  const usage = view.derived(clusterUsage);
  const home = usage.get(old.nodeId);
  if (home === undefined) return false;
  const fits = (isAnywhere: boolean, without?: TaskId): boolean => {
    const isSpread = task.spec.placement.spreadLimits !== undefined;
    const replaced = isSpread ? replacedTasks(view, task.serviceId, without) : undefined;
    const pipeline = preparePipeline(task, usage, replaced, volumeBinding(view, task, context)?.nodes);
    const nodes = task.nodeId === '' && (isAnywhere || pipeline.isCoupled) ? usage.nodes : [home];
    return nodes.some((info) => pipeline.accepts(info));
  };
  return (
    usage.attempt(() => {
      usage.displace(home, old);
      return fits(false, old.id);
    }) &&
    // The task's error may be older than the room that another task has just left.
    !fits(true)
  );
}

/** The filters that a node may pass once other tasks have stopped or moved, as they do in an update. */
const PASSING: ReadonlySet<FilterName> = new Set([
  'host-port',
  'max-replicas',
  'replica-limit',
  'spread-limit',
  'affinity',
]);

/** Whether a node could take a task of the service's spec in the slot of `old`, once the service's old tasks are gone. */
export function couldPlaceSuccessor(
  view: StateView,
  service: Service,
  old: Task,
  context: PlanContext,
): boolean {
  const usage = view.derived(clusterUsage);
  const { task: spec, specVersion, endpoint: endpointSpec } = releasedTemplate(service);
  const { genericResources: _claimed, genericNames: _names, ...slot } = old;
  const meta = { ...old.meta, createdAt: context.nowMs };
  const task: Task = {
    ...slot,
    meta,
    spec,
    specVersion,
    endpointSpec,
    nodeId: isGlobal(service) ? old.nodeId : '',
  };
  const binding = task.nodeId === '' ? volumeBinding(view, task, context) : null;
  const pipeline = preparePipeline(task, usage, undefined, binding?.nodes);
  const obstaclesOn = (info: NodeInfo): Filter[] =>
    pipeline.failedFilters(info).filter(({ name }) => !PASSING.has(name));
  const mayYield = (one: Task): boolean =>
    one.serviceId === service.id
      ? one.specVersion !== specVersion
      : !isDesired(one) ||
        (service.spec.preemption !== 'never' && effectivePriority(view, one.serviceId) < priorityOf(service));
  const fits = (info: NodeInfo): boolean => {
    const obstacles = obstaclesOn(info);
    if (obstacles.length !== 1 || obstacles[0]?.name !== 'resources') return obstacles.length === 0;
    return usage.attempt(() => {
      for (const one of view.tasksOfNode(info.node.id))
        if (holdsPlace(one) && mayYield(one)) usage.displace(info, one);
      return obstaclesOn(info).length === 0;
    });
  };
  const home = usage.get(old.nodeId);
  return (home !== undefined && fits(home)) || (task.nodeId === '' && usage.nodes.some(fits));
}

/**
 * Tasks that an update or a drain will stop for their replacements.
 *
 * Filters count them, because they still hold resources. Ranking ignores them: it aims at the final distribution, and
 * would otherwise steer each new task away from the very node that is about to become empty.
 */
import { tally } from '../../../base/tally.ts';
import type { ServiceId, TaskId } from '../../../model/ids.ts';
import type { Task } from '../../../model/objects.ts';
import { foundNoNode, holdsPlace, isDesired } from '../../../model/task-state.ts';
import { newMemo } from '../../state/memo.ts';
import type { PlanTime } from '../../state/planner.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import type { NodeInfo } from './node-info.ts';
import { preparePipeline } from './pipeline.ts';
import { clusterUsage } from './usage.ts';
import { volumeBinding } from '../volumes/binding.ts';
import { startsFirst } from '../../../model/workload/update-policy.ts';

const NONE: ReadonlyMap<string, number> = new Map();

/** Counts the service's tasks that are being replaced, by node id. Skips the task `without`. */
export function replacedTasks(
  view: StateView,
  serviceId: ServiceId,
  without?: TaskId,
): ReadonlyMap<string, number> {
  if (!view.tasksOfService(serviceId).some(holdsPlace)) return NONE;
  const counts = new Map<string, number>();
  for (const task of beingReplaced(view, serviceId).values())
    if (holdsPlace(task) && task.id !== without) tally(counts, task.nodeId, 1);
  return counts;
}

/** Whether the task is being replaced. It may still need a node, as the restart of a canary's original does. */
export function isBeingReplaced(view: StateView, { id, serviceId }: Task): boolean {
  return beingReplaced(view, serviceId).has(id);
}

const known = newMemo<ReadonlyMap<TaskId, Task>>();

function beingReplaced(view: StateView, serviceId: ServiceId): ReadonlyMap<TaskId, Task> {
  return known(view, serviceId, () => new Map(findReplaced(view, serviceId).map((task) => [task.id, task])));
}

function findReplaced(view: StateView, serviceId: ServiceId): Task[] {
  const service = view.get('service', serviceId);
  if (service?.spec.mode.kind !== 'replicated') return [];
  const isUpdating = service.updateStatus !== undefined && service.updateStatus.completedAt === undefined;
  if (!isUpdating && !startsFirst(service.spec)) return [];
  const active = view.tasksOfService(serviceId).filter(isDesired);
  // A canary keeps its version when its service is scaled.
  const newest = new Map<number, number>();
  for (const { slot, specVersion } of active) newest.set(slot, Math.max(specVersion, newest.get(slot) ?? 0));
  return active.filter(
    ({ specVersion, slot, nodeId }) =>
      specVersion !== newest.get(slot) || view.get('node', nodeId)?.spec.availability === 'drain',
  );
}

/**
 * Whether a node passes the filters for `task`.
 * @param gone a task that was tentatively displaced. Only the nodes that this can affect are tried.
 * @param only the one node to try.
 */
export function fitsNow(view: StateView, task: Task, time: PlanTime, gone?: Task, only?: NodeInfo): boolean {
  const usage = view.derived(clusterUsage);
  const isSpread = task.spec.placement.spreadLimits !== undefined;
  const replaced = isSpread ? replacedTasks(view, task.serviceId, gone?.id) : undefined;
  const pipeline = preparePipeline(task, usage, replaced, volumeBinding(view, task, time)?.nodes);
  if (only !== undefined) return pipeline.accepts(only);
  const isAnywhere = task.nodeId === '' && (gone === undefined || pipeline.isCoupled);
  const nodes = isAnywhere ? usage.nodes : [usage.get((gone ?? task).nodeId)];
  return nodes.some((info) => info !== undefined && pipeline.accepts(info));
}

/** Whether `task` is unschedulable now but would pass the filters if `old` were gone. */
export function blocksReplacement(view: StateView, old: Task, task: Task, time: PlanTime): boolean {
  if (!foundNoNode(task) || !holdsPlace(old)) return false;
  const usage = view.derived(clusterUsage);
  const home = usage.get(old.nodeId);
  if (home === undefined) return false;
  // Room on another node is of no use to a task that must stay with its sharers or its provider.
  const only = view.derived(sharerIndex).includesTask(task) ? home : undefined;
  return (
    usage.attempt(() => {
      usage.displace(home, old);
      return fitsNow(view, task, time, old);
    }) &&
    // The task's error may be older than the room that another task has just left.
    !fitsNow(view, task, time, undefined, only)
  );
}

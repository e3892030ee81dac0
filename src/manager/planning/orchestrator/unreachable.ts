/**
 * Marks the started tasks of a node that is down: they wait for it, or are replaced (ADRs 119 and 135).
 * Invariants:
 * - A task that waits keeps its slot, but is not up, so it satisfies no budget or update.
 * - The orchestrators replace every other task of a lost node. recall.ts may take that back.
 */
import { OUTAGE_GRACE_MS } from '../../../model/defaults.ts';
import type { NodeId } from '../../../model/ids.ts';
import { type ClusterNode, type Service, stateSince, type Task } from '../../../model/objects.ts';
import { containersOf } from '../../../model/pod.ts';
import {
  hasEnded,
  isLive,
  isPastScheduling,
  isRecallable,
  isReleased,
  isStartingOrRunning,
  isUnreachable,
  runsToCompletion,
} from '../../../model/task-state.ts';
import { classifyMount } from '../../../model/volumes/mounts.ts';
import { isFenced, overlapObstacle } from '../../../model/workload/exclusivity.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import type { Action } from '../../state/actions.ts';
import { isDue, surelyDueAt } from '../../state/deadline.ts';
import { runsOnce } from '../../state/dependency-index.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { withCompanions } from '../replacement/companions.ts';
import { isDrained, isLost } from './node-fit.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  patchTask,
  type PlanBuilder,
  wakeBy,
} from './plan-builder.ts';

/** Goes by nodes too, so that no later planner sees an outdated mark because the task's service was deferred. */
export function planUnreachable(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const nodeIds = context.scope?.nodes ?? new Set<NodeId>();
  for (const id of nodeIds) {
    builder.subject = id;
    for (const task of view.tasksOfNode(id)) mark(builder, view, task);
  }
  for (const service of eachService(builder, view))
    for (const task of view.tasksOfService(service.id))
      if (!nodeIds.has(task.nodeId as NodeId)) mark(builder, view, task);
  return finishPlan(builder);
}

function mark(builder: PlanBuilder, view: StateView, task: Task): void {
  if (task.nodeId === '' || !isLive(task)) return;
  const node = view.get('node', task.nodeId);
  if (!isLost(node)) {
    if (isUnreachable(task)) patchTask(builder, task, { outage: 'over' });
  } else if (task.outage !== 'given-up' && isMarked(view, task)) {
    const outage = outageOf(builder, view, task, node);
    if (outage !== task.outage) patchTask(builder, task, { outage });
  }
}

function isMarked(view: StateView, task: Task): boolean {
  const graceMs = view.get('service', task.serviceId)?.spec.unreachableGraceMs;
  return clusterSupports(view, 'outageGrace') || graceMs !== undefined || isUnreachable(task);
}

function outageOf(
  builder: PlanBuilder,
  view: StateView,
  task: Task,
  node: ClusterNode | undefined,
): NonNullable<Task['outage']> {
  const { context } = builder;
  if (node === undefined || !mayOutlastOutage(node) || !hasBegun(task)) return 'given-up';
  const graceMs = graceOf(view, task, node);
  const dueMs = graceMs === 0 ? -Infinity : surelyDueAt(stateSince(node), graceMs, context);
  if (context.nowMs >= dueMs) return clusterSupports(view, 'outageGrace') ? 'recallable' : 'given-up';
  wakeBy(builder, dueMs);
  return 'waiting';
}

/** Whether the task has anything to lose. A job may have begun its work without a report. */
function hasBegun(task: Task): boolean {
  if (runsToCompletion(task)) return isPastScheduling(task);
  return isReleased(task) && (isStartingOrRunning(task) || hasEnded(task));
}

/** How long the task gets no successor. */
function graceOf(view: StateView, task: Task, node: ClusterNode): number {
  if (isFenced(task.spec)) {
    // Its successor is prepared at once, and waits for the fence. The end of a run may be final.
    const isFinal = runsToCompletion(task) || task.spec.restart.condition === 'none';
    return isFinal && clusterSupports(view, 'outageGrace') ? OUTAGE_GRACE_MS : 0;
  }
  const stated = view.get('service', task.serviceId)?.spec.unreachableGraceMs;
  if (stated !== undefined || !clusterSupports(view, 'outageGrace')) return stated ?? 0;
  // It was recalled although its link flaps, so its stand-in found no node. Nor would the next.
  const isFlapping = !isDue(node.flappedAt ?? -Infinity, OUTAGE_GRACE_MS, stateSince(node));
  if (isFlapping && task.outage === 'over') return OUTAGE_GRACE_MS;
  const waits = (one: Task): boolean => {
    const service = view.get('service', one.serviceId);
    return service !== undefined && !isFenced(one.spec) && !toleratesStandIn(view, service, one);
  };
  const isWaiting = task.outage === 'waiting' || waits(task) || withCompanions(view, task).some(waits);
  return isWaiting ? OUTAGE_GRACE_MS : 0;
}

/** Whether another task can do this one's work for a while, and leave again without a trace. */
export function toleratesStandIn(view: StateView, service: Service, { spec, status }: Task): boolean {
  if (isJob(service.spec) || runsOnce(view, service) || spec.restart.condition === 'none') return false;
  if (overlapObstacle({ ...service.spec, task: spec }) !== null || status.container?.hasLastingVolumes)
    return false;
  return !containersOf(spec)
    .flatMap(({ mounts }) => mounts.map(classifyMount))
    .some(({ locality, isWritten }) => isWritten && locality !== 'none');
}

/** Whether the node's tasks could go on if it came back. */
export function mayOutlastOutage(node: ClusterNode): boolean {
  const { reason } = node.status;
  return !isDrained(node) && reason !== 'Left' && reason !== 'Restored';
}

/** Those among the tasks that are on a lost node must not go on when it returns. */
export function giveUp(view: StateView, tasks: readonly Task[]): Action[] {
  return tasks
    .filter((task) => (isLive(task) || isRecallable(task)) && task.outage !== 'given-up')
    .filter((task) => isLost(view.get('node', task.nodeId)) && isMarked(view, task))
    .map(({ id }) => ({ kind: 'patch-task', id, patch: { outage: 'given-up' }, expect: null }));
}

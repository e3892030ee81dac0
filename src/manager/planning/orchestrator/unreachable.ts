/**
 * Keeps the started tasks of a node that is down for their service's `unreachableGraceMs` (ADR 119).
 * Invariants:
 * - A task that waits keeps its slot, but is not up, so it gets no traffic and satisfies no budget or update.
 * - The orchestrators replace one that is given up, like any task of a lost node.
 */
import type { NodeId } from '../../../model/ids.ts';
import { type ClusterNode, type Service, stateSince, type Task } from '../../../model/objects.ts';
import { compareTaskStates, isLive, isReleased, isUnreachable } from '../../../model/task-state.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import type { Action } from '../../state/actions.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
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
    for (const task of view.tasksOfNode(id)) mark(builder, view, task, view.get('service', task.serviceId));
  }
  for (const service of eachService(builder, view))
    for (const task of view.tasksOfService(service.id))
      if (!nodeIds.has(task.nodeId as NodeId)) mark(builder, view, task, service);
  return finishPlan(builder);
}

function mark(builder: PlanBuilder, view: StateView, task: Task, service: Service | undefined): void {
  const graceMs = service?.spec.unreachableGraceMs;
  if ((graceMs === undefined && !isUnreachable(task)) || task.nodeId === '' || !isLive(task)) return;
  const node = view.get('node', task.nodeId);
  if (!isLost(node)) {
    if (isUnreachable(task)) patchTask(builder, task, { outage: 'over' });
  } else if (task.outage !== 'given-up') {
    const { context } = builder;
    const dueMs =
      node && graceMs && mayOutlast(node, task) ? surelyDueAt(stateSince(node), graceMs, context) : -Infinity;
    const outage = context.nowMs < dueMs ? 'waiting' : 'given-up';
    if (outage !== task.outage) patchTask(builder, task, { outage });
    if (outage === 'waiting') wakeBy(builder, dueMs);
  }
}

/** Ends the wait of those among the tasks that may wait for their node. */
export function giveUp(view: StateView, tasks: readonly Task[]): Action[] {
  return tasks
    .filter((task) => isLive(task) && task.outage !== 'given-up' && isLost(view.get('node', task.nodeId)))
    .filter(({ serviceId }) => view.get('service', serviceId)?.spec.unreachableGraceMs !== undefined)
    .map(({ id }) => ({ kind: 'patch-task', id, patch: { outage: 'given-up' }, expect: null }));
}

/** Whether the task has anything to lose, and could go on if the node came back. */
function mayOutlast(node: ClusterNode, task: Task): boolean {
  const { reason } = node.status;
  if (isDrained(node) || reason === 'Left' || reason === 'Restored' || isFenced(task.spec)) return false;
  return isReleased(task) && compareTaskStates(task.status.state, 'starting') >= 0;
}

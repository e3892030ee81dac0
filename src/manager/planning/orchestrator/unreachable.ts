/**
 * Keeps the started tasks of a node that is down for their service's `unreachableGraceMs` (ADR 119).
 * Invariants:
 * - A task that waits keeps its slot, but is not up, so it gets no traffic and satisfies no budget or update.
 * - The orchestrators replace one that is given up, like any task of a lost node.
 */
import { type ClusterNode, stateSince, type Task } from '../../../model/objects.ts';
import { compareTaskStates, isLive, isReleased, isUnreachable } from '../../../model/task-state.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import type { Action } from '../../state/actions.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { isDrained, isLost } from './node-fit.ts';
import { eachService, finishPlan, newPlanBuilder, patchTask, wakeBy } from './plan-builder.ts';

export function planUnreachable(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    const graceMs = service.spec.unreachableGraceMs;
    for (const task of view.tasksOfService(service.id)) {
      if ((graceMs === undefined && !isUnreachable(task)) || task.nodeId === '' || !isLive(task)) continue;
      const node = view.get('node', task.nodeId);
      if (!isLost(node)) {
        if (isUnreachable(task)) patchTask(builder, task, { outage: 'over' });
      } else if (task.outage !== 'given-up') {
        const dueMs =
          node && graceMs && mayOutlast(node, task)
            ? surelyDueAt(stateSince(node), graceMs, context)
            : -Infinity;
        const outage = context.nowMs < dueMs ? 'waiting' : 'given-up';
        if (outage !== task.outage) patchTask(builder, task, { outage });
        if (outage === 'waiting') wakeBy(builder, dueMs);
      }
    }
  }
  return finishPlan(builder);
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

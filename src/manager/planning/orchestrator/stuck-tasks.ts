/**
 * Replaces a task that cannot start or restart in place, where a successor does better:
 * - Its address is still in use on a node that has failed since. The successor gets another address, so the
 *   slot fails over as fast as without a lasting address.
 * - Its version is outdated, and a secret, config or network of that version was removed.
 * - It fits on no node, and its claim holds back another service's task that has one. The successor has no claim.
 */
import type { Service, Task } from '../../../model/objects.ts';
import { taskSpecsInUse } from '../../../model/status/dependency-status.ts';
import { hasError } from '../../../model/status/task-codes.ts';
import { hasEnded, isDesired, isHeldBack, isPreparing } from '../../../model/task-state.ts';
import { missingReference } from '../../state/missing-references.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { unplacedRivals } from '../replacement/claims.ts';
import { displaceTasks, type Replacement } from '../replacement/replace.ts';
import { addressUserFinder, isOutOfReach } from '../replacement/shared-addresses.ts';
import { eachService, finishPlan, newPlanBuilder } from './plan-builder.ts';

export function planStuckTasks(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const requests = new Map<Task, Replacement>();
  for (const service of eachService(builder, view)) {
    for (const task of view.tasksOfService(service.id)) {
      if (awaitsRemoved(view, service, task)) requests.set(task, { cause: 'reference' });
      if (isHeldBack(task))
        for (const rival of unplacedRivals(view, task)) requests.set(rival, { cause: 'claim' });
    }
    if (service.lastingAddresses === undefined) continue;
    const usersOf = addressUserFinder(view, service);
    for (const task of view.tasksOfService(service.id)) {
      const isStuck = (user: Task): boolean =>
        !isDesired(user) && user.nodeId !== task.nodeId && isOutOfReach(view, user);
      if (isHeldBack(task) && usersOf(task).some(isStuck)) requests.set(task, { cause: 'address' });
    }
  }
  displaceTasks(builder, view, requests);
  return finishPlan(builder);
}

/** The node cannot tell a removed object from a late one, so it reports an error and keeps trying. */
function awaitsRemoved(view: StateView, service: Service, task: Task): boolean {
  const { status } = task;
  return (
    status.error !== '' &&
    (isPreparing(task) || (hasError(status, 'AwaitsFile') && !hasEnded(task))) &&
    isDesired(task) &&
    missingReference(view, task.spec) !== null &&
    taskSpecsInUse(service).every((spec) => missingReference(view, spec) === null)
  );
}

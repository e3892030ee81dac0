/**
 * Replaces a held task whose address is still in use on a node that has failed since. The successor gets
 * another address, so the slot fails over as fast as without a lasting address.
 */
import type { Task } from '../../../model/objects.ts';
import { isDesired, isHeldBack } from '../../../model/task-state.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { displaceTasks, type Replacement } from '../replacement/replace.ts';
import { addressUserFinder, isOutOfReach } from '../replacement/shared-addresses.ts';
import { eachService, finishPlan, newPlanBuilder } from './plan-builder.ts';

export function planLostAddresses(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const requests = new Map<Task, Replacement>();
  for (const service of eachService(builder, view)) {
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

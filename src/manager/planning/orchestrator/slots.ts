/** A service's slots in the manager's state, and the facts about a task that depend on its node. */
import { isCanary } from '../../../model/canary/status.ts';
import type { Service, Task, UpdateStatus } from '../../../model/objects.ts';
import { groupSlots, type Slot } from '../../../model/slots/slot.ts';
import { awaitsNode, awaitsRelease, isActive, isUp, mayHaveStarted } from '../../../model/task-state.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import type { StateView } from '../../state/view.ts';
import { isLost } from './node-fit.ts';

/** Whether the task is up, is meant to stay, and its node is not lost. */
export function isAvailable(view: StateView, task: Task): boolean {
  return isActive(task) && isUp(task) && !isLost(view.get('node', task.nodeId));
}

/** Whether the task is available, or only waits and may serve again. An update keeps it as long as it can. */
export function mayServe(view: StateView, task: Task): boolean {
  return isAvailable(view, task) || awaitsNode(task);
}

/** Whether the task is the first of its slot under ordered identity, and has not been released to start. */
export function awaitsTurn(task: Task): boolean {
  return task.awaitsTurn === true && awaitsRelease(task);
}

/** Whether the task was released to start, and has neither stopped nor been given up with its node. */
export function mayBeRunning(view: StateView, task: Task): boolean {
  if (!mayHaveStarted(task)) return false;
  return task.nodeId === '' || awaitsNode(task) || !isLost(view.get('node', task.nodeId));
}

/** Whether the update or rollback that `status` describes created the task. */
export function isCreatedByUpdate(service: Service, status: UpdateStatus, task: Task): boolean {
  if (task.update?.startedAt !== status.startedAt) return false;
  // A canary outlasts changes of the weight and the replica count.
  if (task.specVersion === service.specVersion || isCanary(service, task)) return true;
  return traitsOf(service.spec).scalesWithoutResuming && isUpToDate(service, task);
}

/** Every slot that has tasks, lowest first (by number, then node id), without its canaries. */
export function slotsOf(view: StateView, service: Service): Slot[] {
  return groupSlots(service, view.tasksOfService(service.id), false);
}

/** Every slot that has canaries, lowest first, with only those. */
export function canarySlotsOf(view: StateView, service: Service): Slot[] {
  return service.canaryStatus === undefined ? [] : groupSlots(service, view.tasksOfService(service.id), true);
}

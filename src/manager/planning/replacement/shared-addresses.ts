/**
 * A held task may have the lasting address of the task before it, so that its node can prepare it (ADR 141).
 * Invariant: it is released only once every other task with that address has stopped.
 */
import { includesAddress } from '../../../model/network/lasting-addresses.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { lacksRuntime } from '../../../model/slots/slot-state.ts';
import { isDesired, isHeldBack, mayHaveStarted } from '../../../model/task-state.ts';
import type { StateView } from '../../state/view.ts';
import { isLost } from '../orchestrator/node-fit.ts';

/** Whether the task's node cannot tell that the task has stopped. */
export function isOutOfReach(view: StateView, task: Task): boolean {
  const node = view.get('node', task.nodeId);
  return task.nodeId !== '' && (isLost(node) || lacksRuntime(node, task));
}

/** Whether `holder` is going to stop before `next` has to start. */
export function handsOverAddress(view: StateView, holder: Task, next: Task): boolean {
  const stopsFirst =
    !isDesired(holder) || (next.delayedStart?.afterTask === holder.id && !isHeldBack(holder));
  return isHeldBack(next) && stopsFirst && !isOutOfReach(view, holder);
}

/** Returns a function that gives the tasks that may be using an address of a held task. */
export function addressUserFinder(view: StateView, service: Service): (held: Task) => Task[] {
  if (service.lastingAddresses === undefined) return () => [];
  const started = [...view.tasksOfService(service.id)].filter(mayHaveStarted);
  return (held) =>
    started.filter(({ networks }) => held.networks.some((one) => includesAddress(networks, one)));
}

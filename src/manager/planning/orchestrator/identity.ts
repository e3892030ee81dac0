/**
 * Stable identity: which slots exist, and when their tasks may start.
 * Invariants:
 * 1. Every task is created with desired state READY, and starts only once the slot's other tasks are gone.
 * 2. Only a slot's first start waits for the lower slots. Restarts do not, so members that need each other to become
 *    ready come back together.
 */
import type { Service } from '../../../model/objects.ts';
import type { StateView } from '../../state/view.ts';
import { isAvailable, mayBeRunning } from './slots.ts';
import { awaitsNode } from '../../../model/task-state.ts';

/** The highest slot whose first task may start: the lowest one without a ready task. */
export function slotInTurn(view: StateView, service: Service): number {
  if (service.spec.identity?.start !== 'ordered') return Infinity;
  const ready = new Set<number>();
  for (const task of view.tasksOfService(service.id)) if (isAvailable(view, task)) ready.add(task.slot);
  let slot = 1;
  while (ready.has(slot)) slot++;
  return slot;
}

/** The lowest slot that scaling down may remove now. A task that does not run, or whose node is down, holds up no other. */
export function lowestRemovable(view: StateView, service: Service): number {
  if (service.spec.identity?.start !== 'ordered') return 0;
  let highest = 0;
  for (const task of view.tasksOfService(service.id))
    if (task.slot > highest && mayBeRunning(view, task) && !awaitsNode(task)) highest = task.slot;
  return highest;
}

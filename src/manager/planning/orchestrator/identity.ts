/**
 * Stable identity: which slots exist, and when their tasks may start.
 * Invariants:
 * 1. Every task is created with desired state READY, and starts only once the slot's other tasks are gone.
 * 2. Only a slot's first start waits for the lower slots. Restarts do not, so members that need each other to become
 *    ready come back together.
 */
import type { Service } from '../../../model/objects.ts';
import { isKubernetesPod } from '../../../model/network/reach.ts';
import type { StateView } from '../../state/view.ts';
import { isAvailable, mayBeRunning } from './slots.ts';
import { awaitsNode, isActive } from '../../../model/task-state.ts';
import { isAsDeployed } from '../../../model/kubernetes/objects.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';

/** The highest slot whose first task may start: the lowest one without a ready task. */
export function slotInTurn(view: StateView, service: Service): number {
  return service.spec.identity?.start === 'ordered' ? lowestMissing(readySlots(view, service)) : Infinity;
}

function readySlots(view: StateView, service: Service): Set<number> {
  const ready = new Set<number>();
  for (const task of view.tasksOfService(service.id)) if (isAvailable(view, task)) ready.add(task.slot);
  return ready;
}

function lowestMissing(slots: ReadonlySet<number>): number {
  let slot = 1;
  while (slots.has(slot)) slot++;
  return slot;
}

/** A task that does not run, or whose node is down, holds up no other. */
function highestRunning(view: StateView, service: Service): number {
  let highest = 0;
  for (const task of view.tasksOfService(service.id))
    if (task.slot > highest && mayBeRunning(view, task) && !awaitsNode(task)) highest = task.slot;
  return highest;
}

/** Whether the count of 0 comes from Kubernetes' API. Any other command that scales to 0 means to stop. */
function isZeroedByApi(view: StateView, { spec }: Service): boolean {
  const owner = view.derived(kubernetesIndex).ownerOf(spec.name);
  // After a change of the service, the object has the old count until it follows, and then `writtenAs`.
  return owner?.counters?.replicas === 0 && owner.writtenAs === undefined && !isAsDeployed(owner);
}

/**
 * The unready slot for which a StatefulSet's scaling down waits, so that a quorum does not lose a second
 * member. As in Kubernetes, every slot that stays must be ready, and an unready slot goes only if all lower
 * slots are ready. Stopping the service does not wait.
 */
export function scaleDownBlocker(view: StateView, service: Service): number | undefined {
  const { spec } = service;
  const isOrderedSet = spec.identity?.start === 'ordered' && isKubernetesPod(spec.task);
  if (!isOrderedSet || spec.mode.kind !== 'replicated') return undefined;
  if (spec.mode.replicas === 0 && !isZeroedByApi(view, service)) return undefined;
  const highest = highestRunning(view, service);
  if (highest <= spec.mode.replicas) return undefined;
  const ready = readySlots(view, service);
  const missing = lowestMissing(ready);
  if (missing <= spec.mode.replicas) return missing;
  if (ready.has(highest)) return undefined;
  // A surplus slot whose task has ended gets no other, so nothing waits for that slot.
  const unready = [...view.tasksOfService(service.id)].filter(
    (task) => isActive(task) && mayBeRunning(view, task) && !ready.has(task.slot),
  );
  const lowest = unready.reduce((least, { slot }) => Math.min(least, slot), highest);
  return lowest < highest ? lowest : undefined;
}

/** The lowest slot that scaling down may remove now. */
export function lowestRemovable(view: StateView, service: Service): number {
  if (service.spec.identity?.start !== 'ordered') return 0;
  return highestRunning(view, service) + (scaleDownBlocker(view, service) === undefined ? 0 : 1);
}

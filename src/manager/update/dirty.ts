/**
 * PURE: whether tasks differ from what their service now asks for.
 *
 * Invariant: a task made from the service's present spec version is clean; so is one whose spec differs only in
 * placement while its node still fits, and one whose service is merely published at another port.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import type { Service, Task } from '../../model/objects.ts';
import type { TaskSpec } from '../../model/spec.ts';
import { taskEndpoint } from '../../model/task-currency.ts';
import type { StateView } from '../state/view.ts';
import { placementCheck } from '../orchestrator/node-fit.ts';
import type { Slot } from '../orchestrator/slots.ts';

type SpecDifference = 'none' | 'placement' | 'more';

function compareSpecs(a: TaskSpec, b: TaskSpec): SpecDifference {
  if (deepEqual(a, b)) return 'none';
  return deepEqual({ ...a, placement: null }, { ...b, placement: null }) ? 'placement' : 'more';
}

/**
 * The last comparison of each task's spec. Specs are replaced, never mutated, so an answer stays right; without it
 * every plan would compare every task that is older than its service.
 */
const compared = new WeakMap<TaskSpec, { readonly against: TaskSpec; readonly difference: SpecDifference }>();

function specDifference(task: TaskSpec, service: TaskSpec): SpecDifference {
  const known = compared.get(task);
  if (known?.against === service) return known.difference;
  const difference = compareSpecs(task, service);
  compared.set(task, { against: service, difference });
  return difference;
}

/** Prepares the check of tasks against their service. */
export function dirtyCheck(view: StateView, service: Service): (task: Task) => boolean {
  const fits = placementCheck(service.spec.task.placement);
  const endpoint = taskEndpoint(service.spec.endpoint, service.spec.task);
  return (task) => {
    if (task.specVersion === service.specVersion) return false;
    if (task.endpointSpec !== undefined && taskEndpoint(task.endpointSpec, task.spec) !== endpoint)
      return true;
    const difference = specDifference(task.spec, service.spec.task);
    if (difference !== 'placement') return difference === 'more';
    const node = task.nodeId === '' ? undefined : view.get('node', task.nodeId);
    return node === undefined || !fits(node);
  };
}

/** Whether something of the slot must change: a wanted task, or the last one where it ended for good. */
export function isDirtySlot(slot: Slot, isDirty: (task: Task) => boolean): boolean {
  if (slot.finished !== null) return isDirty(slot.finished);
  return slot.active.some(isDirty);
}

/**
 * Finds a dependency that waits for a host port, an address, a volume or room that the held update of its dependant
 * would free. Each of the two would wait for the other.
 */
import type { Service, Task } from '../../../model/objects.ts';
import { writtenVolumes } from '../../../model/placement/local-volumes.ts';
import { foundNoAddress, foundNoNode, isActive, isHeldBack } from '../../../model/task-state.ts';
import { haveSameAddress } from '../../../model/workload/exclusivity.ts';
import { claimIndex } from '../../state/claim-index.ts';
import type { PlanTime } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { rivalsOf } from '../replacement/claims.ts';
import { afterUpdate, freedPlace } from '../scheduler/freed-place.ts';

/** What a task of `dependency` needs from the old tasks of `held`, such as `a host port`; undefined if nothing. */
export function takenOver(
  view: StateView,
  time: PlanTime,
  dependency: Service,
  held: Service,
): string | undefined {
  const waiting = [...view.tasksOfService(dependency.id)].filter(isActive);
  for (const task of waiting) {
    const freesAddress = (old: Task): boolean => isActive(old) && haveSameAddress(old.spec, task.spec);
    if (
      foundNoAddress(task) &&
      !haveSameAddress(held.spec.task, task.spec) &&
      [...view.tasksOfService(held.id)].some(freesAddress)
    )
      return 'an address';
    if (isHeldBack(task) && freesVolume(view, dependency, task, held)) return 'a volume';
  }
  const unplaced = waiting.find(foundNoNode);
  return unplaced && freedPlace(view, time, unplaced, held);
}

function freesVolume(view: StateView, service: Service, task: Task, held: Service): boolean {
  const wanted = new Set(writtenVolumes(task).map(({ name }) => name));
  return rivalsOf(view, view.derived(claimIndex), service, task).some(
    (old) =>
      old.serviceId === held.id &&
      isActive(old) &&
      !writtenVolumes(afterUpdate(held, old)).some(({ name }) => wanted.has(name)),
  );
}

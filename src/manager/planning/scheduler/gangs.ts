/** When the pending tasks of a gang may be placed, and why they are not (ADR 85). */
import type { Task } from '../../../model/objects.ts';
import { awaitsRelease, hasLeftSlot, isCompleted } from '../../../model/task-state.ts';
import { isGang } from '../../../model/workload/jobs.ts';
import type { PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';

const KEY_PREFIX = 'gang/';

/** The key under which all pending tasks of the task's gang are one group; null if its service is no gang. */
export function gangKey(view: StateView, { serviceId }: Task): string | null {
  const service = view.get('service', serviceId);
  if (service === undefined || !isGang(service.spec)) return null;
  return `${KEY_PREFIX}${serviceId}/${service.specVersion}`;
}

export function isGangKey(key: string): boolean {
  return key.startsWith(KEY_PREFIX);
}

/** Why the gang cannot be placed yet: `others` if it waits for more tasks, `moment` if the wait is too short for a status. Else null. */
export function gangWait(
  view: StateView,
  context: PlanContext,
  pending: readonly Task[],
): 'others' | 'moment' | null {
  const service = view.get('service', (pending[0] as Task).serviceId);
  if (service?.spec.mode.kind !== 'replicated-job') return 'moment';
  const iteration = service.jobIteration ?? 0;
  const slots = new Set<number>();
  for (const task of view.tasksOfService(service.id)) {
    const isDone = isCompleted(task) && !hasLeftSlot(task);
    if (isDone && (task.jobIteration ?? 0) === iteration) slots.add(task.slot);
  }
  for (const task of pending) {
    // A replacement is `ready` during its restart delay, and until its predecessor has stopped.
    if (awaitsRelease(task)) return 'others';
    if ((task.jobIteration ?? 0) !== iteration) return 'moment';
    slots.add(task.slot);
  }
  for (let slot = 0; slot < service.spec.mode.totalCompletions; slot++) if (!slots.has(slot)) return 'others';
  // Specs and addresses are committed first, so that the size of the assignments does not depend on them.
  const { committedIndex = Infinity } = context;
  return pending.some(({ meta }) => meta.version > committedIndex) ? 'moment' : null;
}

/** Whether only freed capacity can make the gang fit. With an affinity, the placement of another task can too. */
export function needsFreedCapacity({ spec }: Task): boolean {
  return spec.placement.affinities?.some(({ kind, required }) => required && kind === 'affinity') !== true;
}

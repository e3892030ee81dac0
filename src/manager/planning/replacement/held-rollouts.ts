/** While a new task that is not ready holds a rollout, the old tasks are all that is known to work (ADR 120). */
import type { Service, Task } from '../../../model/objects.ts';
import { isActive } from '../../../model/task-state.ts';
import type { StateView } from '../../state/view.ts';

/**
 * Returns whether an outdated task keeps its settings for now, even if it is not ready or loses its node. It must have been
 * ready once, or have succeeded such a task during this update. Only later tasks hold it, so that none blocks a rollback.
 */
export function holdCheck(
  view: StateView,
  { id, spec, updateStatus }: Service,
  isOutdated: (task: Task) => boolean,
  isReady: (task: Task) => boolean,
): (task: Task) => boolean {
  if (spec.rollout?.strategy !== 'rolling') return () => false;
  const holding = [...view.tasksOfService(id)].filter(
    (one) => isActive(one) && !isOutdated(one) && !isReady(one),
  );
  const latest = holding.reduce((max, one) => Math.max(max, one.specVersion), 0);
  return (task) =>
    task.specVersion < latest &&
    isOutdated(task) &&
    (task.status.state === 'running' || task.meta.createdAt > (updateStatus?.startedAt ?? Infinity));
}

/**
 * Orders the removal of services that are removed together: dependants and sharers stop first.
 * Invariant: the wait is bounded, and a task on a lost node does not count.
 */
import type { Service } from '../../model/objects.ts';
import { REMOVAL_WAIT_MS } from '../../model/stack/dependencies.ts';
import { dependencyIndex } from '../state/dependency-index.ts';
import type { StateView } from '../state/view.ts';
import { isDue } from './deadline.ts';
import { isLost } from './node-fit.ts';
import { type PlanBuilder, wakeBy } from './plan-builder.ts';
import { isStopped } from './slots.ts';
import { drainingOf } from '../../model/routes/task-ports.ts';

/** Whether a removed service must keep its tasks for now. */
export function awaitsDependants(builder: PlanBuilder, view: StateView, { spec, meta }: Service): boolean {
  // A new service of the same name needs the volumes and ports.
  if (view.byName('service', spec.name) !== undefined) return false;
  for (const id of view.derived(dependencyIndex).removedDependants.get(spec.name)) {
    const dependant = view.get('service', id);
    if (dependant === undefined || isStranded(view, dependant)) continue;
    const waitMs =
      REMOVAL_WAIT_MS +
      (drainingOf(dependant.spec)?.drainMs ?? 0) +
      dependant.spec.task.container.stopGraceMs;
    if (isDue(meta.updatedAt, waitMs, builder.context.nowMs)) continue;
    wakeBy(builder, meta.updatedAt + waitMs);
    return true;
  }
  return false;
}

/**
 * Whether only a lost node keeps the removed service from being deleted. One without tasks still exists because it waits
 * for dependants of its own.
 */
function isStranded(view: StateView, { id }: Service): boolean {
  let hasTasks = false;
  for (const task of view.tasksOfService(id)) {
    if (task.desiredState !== 'remove' || isStopped(task) || !isLost(view.get('node', task.nodeId)))
      return false;
    hasTasks = true;
  }
  return hasTasks;
}

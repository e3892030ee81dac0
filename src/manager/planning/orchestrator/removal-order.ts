/**
 * Orders the removal of services that are removed together: dependants and sharers stop first.
 * Invariant: the wait is bounded. Tasks on a lost node do not count, because they do not keep their service from being deleted.
 */
import type { Service } from '../../../model/objects.ts';
import { REMOVAL_WAIT_MS } from '../../../model/stack/dependencies.ts';
import { dependencyIndex } from '../../state/dependency-index.ts';
import type { StateView } from '../../state/view.ts';
import { isDue } from '../../state/deadline.ts';
import { type PlanBuilder, wakeBy } from './plan-builder.ts';
import { drainingOf } from '../../../model/routes/task-ports.ts';
import { stopTimeoutOf } from '../../../model/stack/stop-timeout.ts';

/** Whether a removed service must keep its tasks for now. */
export function awaitsDependants(builder: PlanBuilder, view: StateView, { spec, meta }: Service): boolean {
  // A new service of the same name needs the volumes and ports.
  if (view.byName('service', spec.name) !== undefined) return false;
  for (const id of view.derived(dependencyIndex).removedDependants.get(spec.name)) {
    const dependant = view.get('service', id);
    if (dependant === undefined) continue;
    const waitMs =
      REMOVAL_WAIT_MS +
      (drainingOf(dependant.spec)?.drainMs ?? 0) +
      Math.max(dependant.spec.task.container.stopGraceMs, stopTimeoutOf(dependant.spec)?.graceMs ?? 0);
    if (isDue(meta.updatedAt, waitMs, builder.context.nowMs)) continue;
    wakeBy(builder, meta.updatedAt + waitMs);
    return true;
  }
  return false;
}

/** Whether a migration has completed or has failed. A migration is a service that another service awaits as `completed`. */
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StoredRevision } from '../../../model/stack/objects.ts';
import { hasFailed, isCompleted } from '../../../model/task-state.ts';
import { tasksOfRun } from '../../../model/status/job-status.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { readinessOf } from '../../planning/dependencies/readiness.ts';
import { hasWorked, isSameVersion } from '../../planning/replacement/trial.ts';
import { revisionsOf, servicesOf } from '../../records/stacks/revisions.ts';
import { namedSpec } from '../../records/stacks/snapshot.ts';
import { dependencyIndex, runsOnce } from '../../state/dependency-index.ts';
import type { StateView } from '../../state/view.ts';

/** Whether the migration's latest run has completed. */
export function isComplete(view: StateView, migration: Service, nowMs: number): boolean {
  return readinessOf(view, migration, 'completed', nowMs).state === 'ready';
}

/**
 * Whether the migration's version has ever completed, and so has changed data. The tasks of a job's earlier runs are
 * gone, but a dependant shows such a run in two ways:
 * - It got the first task of its current spec after this version was deployed.
 * - Its previous version was first deployed together with this version.
 */
export function hasCompleted(view: StateView, migration: Service, nowMs: number): boolean {
  if (isComplete(view, migration, nowMs)) return true;
  if (hasWorked(migration, view.tasksOfService(migration.id), nowMs)) return true;
  const has = (revision: StoredRevision, spec: ServiceSpec): boolean => {
    const { name, task } = namedSpec(view, spec);
    return servicesOf(view, revision).some((one) => one.name === name && isSameVersion(one.task, task));
  };
  const revisions = revisionsOf(view, migration.spec.labels[STACK_LABEL] ?? '');
  const introducing = revisions[revisions.findLastIndex((one) => !has(one, migration.spec)) + 1];
  const sinceMs = introducing?.meta.createdAt ?? Infinity;
  return [...view.derived(dependencyIndex).needCompletion.get(migration.spec.name)]
    .flatMap((id) => view.get('service', id) ?? [])
    .some(({ id, spec, specVersion, previousSpec = spec }) => {
      const released = view.tasksOfService(id).filter((task) => task.specVersion === specVersion);
      if (released.length > 0 && released.every(({ meta }) => meta.createdAt >= sinceMs)) return true;
      const served = revisions.find((one) => has(one, previousSpec));
      return served !== undefined && has(served, migration.spec);
    });
}

/** Whether the service is a job whose version has only ever failed to migrate. A job has no update that could pause. */
export function isFailedMigrationJob(view: StateView, service: Service, nowMs: number): boolean {
  const { id, spec, jobIteration = 0 } = service;
  if (!isJob(spec) || spec.schedule !== undefined || !runsOnce(view, service)) return false;
  const run = tasksOfRun(view.tasksOfService(id), jobIteration);
  return run.some(hasFailed) && !run.some(isCompleted) && !hasCompleted(view, service, nowMs);
}

/** Whether a migration has completed or has failed. A migration is a service that another service awaits as `completed`. */
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import type { ServiceSpec, TaskSpec } from '../../../model/spec.ts';
import type { StoredRevision } from '../../../model/stack/objects.ts';
import { hasFailed, isCompleted } from '../../../model/task-state.ts';
import { awaitsFailedDependency } from '../../../model/status/dependency-status.ts';
import { tasksOfRun } from '../../../model/status/job-status.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { readinessOf } from '../../planning/dependencies/readiness.ts';
import { hasWorked, isSameVersion } from '../../planning/replacement/trial.ts';
import { revisionsOf, servicesOf } from '../../records/stacks/revisions.ts';
import { namedSpec } from '../../records/stacks/snapshot.ts';
import { dependencyIndex } from '../../state/dependency-index.ts';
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
  const { revisions, introducing, dependants } = historyOf(view, migration);
  const sinceMs = introducing?.meta.createdAt ?? Infinity;
  const has = versionCheck(view);
  return dependants.some(({ id, spec, specVersion, previousSpec = spec }) => {
    const released = view.tasksOfService(id).filter((task) => task.specVersion === specVersion);
    if (released.length > 0 && released.every(({ meta }) => meta.createdAt >= sinceMs)) return true;
    const served = revisions.find((one) => has(one, previousSpec));
    return served !== undefined && has(served, migration.spec);
  });
}

/**
 * Whether the service is a job whose version has only ever failed to migrate. A job has no update that could pause, and
 * its earlier runs leave no trace. So the proof is a dependant that has waited for this version since its deployment.
 */
export function isFailedMigrationJob(view: StateView, service: Service, nowMs: number): boolean {
  const { id, spec, jobIteration = 0 } = service;
  if (!isJob(spec) || spec.schedule !== undefined) return false;
  const run = tasksOfRun(view.tasksOfService(id), jobIteration);
  if (!run.some(hasFailed) || run.some(isCompleted) || hasCompleted(view, service, nowMs)) return false;
  const { introducing, dependants } = historyOf(view, service);
  const has = versionCheck(view);
  return dependants.some(
    (one) => awaitsFailedDependency(one) && introducing !== undefined && has(introducing, one.spec),
  );
}

interface History {
  readonly revisions: readonly StoredRevision[];
  /** The first of the latest revisions that have the migration's version. */
  readonly introducing: StoredRevision | undefined;
  readonly dependants: readonly Service[];
}

function historyOf(view: StateView, { spec }: Service): History {
  const revisions = revisionsOf(view, spec.labels[STACK_LABEL] ?? '');
  const has = versionCheck(view);
  const ids = [...view.derived(dependencyIndex).needCompletion.get(spec.name)];
  return {
    revisions,
    introducing: revisions[revisions.findLastIndex((one) => !has(one, spec)) + 1],
    dependants: ids.flatMap((id) => view.get('service', id) ?? []),
  };
}

/** Tells whether a revision has a service's version, and reads each revision once. */
function versionCheck(view: StateView): (revision: StoredRevision, spec: ServiceSpec) => boolean {
  const read = new Map<StoredRevision, Map<string, TaskSpec>>();
  return (revision, spec) => {
    const { name, task } = namedSpec(view, spec);
    const stored = read
      .getOrInsertComputed(
        revision,
        () => new Map(servicesOf(view, revision).map((one) => [one.name, one.task])),
      )
      .get(name);
    return stored !== undefined && isSameVersion(stored, task);
  };
}

/**
 * Puts a hold on a service with dependencies, in the same write as the change that has to wait. The planner in
 * manager/dependencies/ releases it.
 * Invariant: `released` is always a spec that was free to run, however many changes have been held since.
 */
import type { Service } from '../../../model/objects.ts';
import {
  type DependencyHold,
  holdsNewTasks,
  releasedTemplate,
  type TaskTemplate,
  withDependencyStatus,
} from '../../../model/status/dependency-status.ts';
import { isStoppedService, startsNoTask } from '../../../model/stack/stopped.ts';
import type { StateView } from '../../state/view.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { runSameTasks } from '../../../model/task-currency.ts';
import {
  type TaskEndpointSpec,
  taskEndpointSpec,
  withRoutedPorts,
} from '../../../model/routes/task-ports.ts';
import { entrancesOf, keepsTargets } from '../../state/task-entrances.ts';

function withHold(service: Service, hold: DependencyHold | undefined): Service {
  const isDependant = (service.spec.dependsOn?.length ?? 0) > 0;
  const isToRun = !startsNoTask(service.spec) && !isStoppedService(service.spec);
  return withDependencyStatus(service, { hold: isDependant && isToRun ? hold : undefined, wait: undefined });
}

/** A new service, or a job with a new run: its tasks wait for its dependencies. */
export function holdStart(service: Service): Service {
  return withHold(service, isBetweenRuns(service) ? undefined : {});
}

/** `after`, which has another spec than `before`, held if that needs new tasks. A rollback begins no hold. */
export function holdChange(before: Service, after: Service, kind: 'update' | 'rollback'): Service {
  const hold = before.dependencyStatus?.hold;
  if (after.jobIteration !== before.jobIteration || isBetweenRuns(after)) return holdStart(after);
  if (isStoppedService(before.spec)) return holdStart(after);
  if (runSameTasks(before.spec, after.spec)) return withHold(after, hold && startable(hold, before, after));
  if (holdsNewTasks(before)) return withHold(after, {});
  const released = releasedOf(before);
  const isFree = runSameTasks(released, after.spec) || (kind === 'rollback' && hold === undefined);
  return withHold(after, isFree ? undefined : startable({ released }, before, after));
}

/**
 * The hold, without a released version that traffic might miss: one from an earlier release does not record where
 * its routes and published ports lead (ADR 143). A service that is scaled up from 0 has no task that tells either, so
 * it waits as a stopped service does, unless both versions have the same single target.
 */
function startable(hold: DependencyHold, before: Service, after: Service): DependencyHold {
  const { released, ...rest } = hold;
  const isEmpty = ({ spec: { mode } }: Service): boolean => mode.kind === 'replicated' && mode.replicas === 0;
  if (released === undefined || !isEmpty(before) || isEmpty(after) || !keepsTargets(after.spec)) return hold;
  if (released.endpoint.entrances !== undefined) return hold;
  const targetsOf = (endpoint: TaskEndpointSpec): number[] =>
    withRoutedPorts(endpoint.ports, endpoint).map(({ targetPort }) => targetPort);
  const earlier = new Set(targetsOf(released.endpoint));
  return targetsOf(taskEndpointSpec(after.spec)).every((port) => earlier.size === 1 && earlier.has(port))
    ? hold
    : rest;
}

/** `after`, which restarts the tasks of `before`, held like an update. */
export function holdRestart(before: Service, after: Service): Service {
  return withHold(after, holdsNewTasks(before) ? {} : { released: releasedOf(before) });
}

/** With the targets of its routes and ports, since no task may be left to tell them when the next one starts. */
function releasedOf(service: Service): TaskTemplate {
  const released = releasedTemplate(service);
  if (released.specVersion !== service.specVersion || !keepsTargets(service.spec)) return released;
  const entrances = entrancesOf(service.spec, service.endpoint.ports);
  return Object.keys(entrances).length === 0
    ? released
    : { ...released, endpoint: { ...released.endpoint, entrances } };
}

/** The service, whose held change does not wait for `skipped`. The same object if that changes nothing. */
export function skipDependencies(
  view: StateView,
  service: Service,
  skipped: readonly string[] = [],
): Service {
  const hold = service.dependencyStatus?.hold;
  if (hold === undefined || skipped.length === 0 || !clusterSupports(view, 'skippedDependencies'))
    return service;
  return withHold(service, { ...hold, skipped });
}

/** `after`, which records it if it undoes a change that was still held. */
export function withWithdrawal(view: StateView, before: Service, after: Service): Service {
  const released = before.dependencyStatus?.hold?.released;
  if (
    released === undefined ||
    !runSameTasks(released, after.spec) ||
    !clusterSupports(view, 'skippedDependencies')
  )
    return after;
  return withDependencyStatus(after, { withdrawnVersion: before.specVersion });
}

function isBetweenRuns({ scheduleStatus: status }: Service): boolean {
  return status !== undefined && (status.lastRun === undefined || status.lastRun.endedAt !== undefined);
}

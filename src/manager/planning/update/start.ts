/**
 * The changes to a service object that start an update or a rollback. `planUpdates` does the rest.
 * Invariants: a spec version is never reused, so equal versions mean equal specs, except for an autoscaled replica
 * count, which survives updates and rollbacks. Only one previous spec is kept, in the form in which it runs:
 * stopping or starting a project's service is nothing to roll back.
 */
import { ok, refuse, type Result } from '../../../base/result.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { keepScaledReplicas } from '../../../model/autoscale.ts';
import { withRejectedDigest } from '../../../model/follow/auto-update.ts';
import { joinTimes } from '../../../model/network/name-claims.ts';
import { isRollback, type Service, type Task } from '../../../model/objects.ts';
import type { CodedMessage, UpdateMessage } from '../../../model/status/codes.ts';
import { codedUpdate } from '../../../model/status/texts.ts';
import { taskSpecOf } from '../../../model/workload/identity.ts';
import { isJob, isScaling } from '../../../model/workload/service-mode.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { keepInProject } from '../../../model/stack/project.ts';
import { isStoppedService, withoutStop } from '../../../model/stack/stopped.ts';
import type { DefaultTarget } from '../../../model/volumes/policy.ts';
import { keepRetention } from '../../../model/volumes/retention.ts';
import { holdChange } from '../orchestrator/hold.ts';
import { scheduled, withRun } from '../orchestrator/schedules.ts';
import { laterThan } from '../../state/deadline.ts';
import { abandoned, startingStatus, withCanaries } from './canary-changes.ts';
import { withoutLaterFiles } from './undone-files.ts';
import { awaitsPromotion } from '../../../model/canary/status.ts';
import { withDependencyStatus } from '../../../model/status/dependency-status.ts';
import { runSameTasks } from '../../../model/task-currency.ts';
import { lastingPart } from '../../../model/workload/live-files.ts';
import {
  hasFailedProgram,
  isHeldByFailure,
  isOnTrial,
  isRestart,
  isSameVersion,
  replacesFaultyVersion,
} from '../replacement/trial.ts';
import { updatesSafely } from '../../../model/workload/safe-update.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { isPaused } from '../../../model/status/service-status.ts';
import { withDirectoriesOf } from '../../../model/volumes/directories.ts';

/** A job runs again after a spec change, unless the old or the new spec has a schedule, or only its dependencies or live files differ. */
function rerun({ jobRuns, ...plain }: Service, spec: ServiceSpec, nowMs: number): Service {
  const service = spec.job === undefined || jobRuns === undefined ? plain : { ...plain, jobRuns };
  const runOf = (one: ServiceSpec): ServiceSpec => ({
    ...one,
    task: withDirectoriesOf(lastingPart(one.task), []),
    dependsOn: [],
  });
  if (!isJob(spec) || deepEqual(runOf(service.spec), runOf(spec))) return service;
  if (service.spec.schedule === undefined && spec.schedule === undefined)
    return hasSameTemplate(runOf(service.spec), runOf(spec)) ? service : runAgain(service, nowMs);
  return { ...service, scheduleStatus: scheduled(spec.schedule, service, nowMs) };
}

/** Whether a job with `spec.job` is still the same work. The content of a config, or a limit, may differ. */
function hasSameTemplate(before: ServiceSpec, { job, task }: ServiceSpec): boolean {
  if (job === undefined || task.forceUpdate !== before.task.forceUpdate) return false;
  if (job.templateDigest !== undefined && job.templateDigest === before.job?.templateDigest) return true;
  return deepEqual({ ...before.task, restart: null }, { ...task, restart: null });
}

/** Reruns a job without a schedule, dropping any former schedule status. */
function runAgain({ scheduleStatus: _former, ...service }: Service, nowMs: number): Service {
  return withRun(service, nowMs);
}

/** The service with a new spec, keeping the current one for rollback. Supersedes any update in progress. */
function withSpec(service: Service, spec: ServiceSpec, nowMs: number): Service {
  const { updateStatus: _superseded, hasFailedUpdate: _other, ...rest } = rerun(service, spec, nowMs);
  return {
    ...rest,
    meta: { ...service.meta, updatedAt: nowMs },
    spec,
    ...joinTimes(service, spec, nowMs),
    specVersion: service.specVersion + 1,
    previousSpec: withoutStop(service.spec),
    previousSpecVersion: service.specVersion,
  };
}

/**
 * `changed`, with the service's existing rollback target. A rollback preserves an autoscaled replica count, so rolling
 * back a change of only that count would do nothing.
 */
function withFormerOf({ previousSpec, previousSpecVersion }: Service, changed: Service): Service {
  const { previousSpec: _same, previousSpecVersion: _version, ...rest } = changed;
  return {
    ...rest,
    ...(previousSpec === undefined ? {} : { previousSpec }),
    ...(previousSpecVersion === undefined ? {} : { previousSpecVersion }),
  };
}

/** Whether `spec` leaves the tasks of a paused update or rollback as they failed, as scaling or a label does. */
export function resumesFailure({ spec: before, updateStatus }: Service, spec: ServiceSpec): boolean {
  const rolledOut = (one: ServiceSpec): unknown => [lastingPart(taskSpecOf(one)), one.endpoint];
  return isPaused(updateStatus) && deepEqual(rolledOut(before), rolledOut(spec));
}

/** Scaling or resuming an unfinished update keeps its rollback target. Otherwise a rollback would restore the failing spec. */
function withOpenTarget(
  service: Service,
  changed: Service,
  tasks: Iterable<Task>,
  hasFailed: boolean,
): Service {
  const { spec, previousSpec, updateStatus } = service;
  const continues =
    updateStatus?.state === 'updating' || isHeldByFailure(service, tasks)
      ? isScaling(spec, changed.spec)
      : resumesFailure(service, changed.spec) || (hasFailed && isScaling(spec, changed.spec));
  if (previousSpec === undefined || (isRestart(service) && !hasFailed)) return changed;
  if (!continues) return hasFailed || isOnTrial(service, tasks) ? withFormerOf(service, changed) : changed;
  const { mode } = withoutStop(changed.spec);
  // Who scales a failing service to 0 and rolls it back wants it to run.
  if (hasFailed && mode.kind === 'replicated' && mode.replicas === 0) return withFormerOf(service, changed);
  return withFormerOf({ ...service, previousSpec: { ...previousSpec, mode } }, changed);
}

/** A retry, a restart, a stop or scaling ends the pause, but leaves the program that has failed. */
export function withFailure(service: Service, next: Service, hasFailed: boolean): Service {
  const { hasFailedUpdate: _earlier, ...rest } = next;
  const lasts = hasFailed && isSameVersion(service.spec.task, next.spec.task);
  return lasts ? { ...rest, hasFailedUpdate: true } : rest;
}

/**
 * `changed` with the unfinished update of `service`, if it was only scaled or labelled. A new update would not know
 * that the first slot has failed, and would go on to replace the tasks that still serve.
 */
function withOpenUpdate(service: Service, changed: Service): Service {
  const { spec, updateStatus, canaryStatus } = service;
  const { mode, labels } = changed.spec;
  if (updateStatus === undefined || canaryStatus !== undefined || !traitsOf(spec).scalesWithoutResuming)
    return changed;
  const isOpen = updateStatus.state === 'updating' || isPaused(updateStatus);
  const stops = isStoppedService(changed.spec) || (mode.kind === 'replicated' && mode.replicas === 0);
  return isOpen && !stops && isScaling({ ...spec, labels }, changed.spec)
    ? { ...changed, updateStatus }
    : changed;
}

/**
 * The service as updated to `spec`. If the spec is unchanged, a paused update or rollback resumes, a job runs again,
 * and anything else is left as it is, including an update in progress. A scheduled job runs now only if forced. The
 * caller must check that mode and name are unchanged.
 * @param isReturn the spec is that of an earlier revision of its stack.
 * @param tasks the service's, which show whether its previous spec still serves.
 * @param isFailed its stack shows that the current version has failed, so that is no target for a rollback.
 */
export function startUpdate(
  current: Service,
  spec: ServiceSpec,
  nowMs: number,
  isReturn = false,
  tasks: Iterable<Task> = [],
  isFailed = false,
): Service {
  // The same settings, spelled differently by a Docker client, do not trigger an update.
  const isRewritten = deepEqual({ ...current.spec, dockerEcho: '' }, { ...spec, dockerEcho: '' });
  const service = isRewritten && current.spec.dockerEcho !== spec.dockerEcho ? { ...current, spec } : current;
  const hasFailed = hasFailedProgram(service, tasks, nowMs);
  if (!deepEqual(service.spec, spec)) {
    const held = holdChange(service, withOpenUpdate(service, withSpec(service, spec, nowMs)), 'update');
    const changed =
      isReturn || runSameTasks(service.spec, spec) ? held : withDependencyStatus(held, { spared: undefined });
    const keepsTarget = deepEqual(
      withoutStop(service.spec),
      withoutStop(keepScaledReplicas(spec, service.spec)),
    );
    const isNoTarget = hasFailed || isFailed || replacesFaultyVersion(service, spec.task, tasks);
    const next = withCanaries(
      service,
      withFailure(
        service,
        keepsTarget ? withFormerOf(service, changed) : withOpenTarget(service, changed, tasks, isNoTarget),
        hasFailed,
      ),
      nowMs,
      isReturn,
    );
    const isForced = spec.task.forceUpdate > service.spec.task.forceUpdate;
    return isForced && next.scheduleStatus !== undefined ? withRun(next, nowMs) : next;
  }
  const { updateStatus, ...rest } = service;
  if (isJob(spec)) return spec.schedule === undefined ? runAgain(rest, nowMs) : service;
  switch (updateStatus?.state) {
    case 'paused':
      if (awaitsPromotion(service)) return { ...service, updateStatus: startingStatus(service, nowMs) };
      return withFailure(service, { ...rest, meta: { ...service.meta, updatedAt: nowMs } }, hasFailed);
    case 'rollback_paused':
      return { ...service, updateStatus: manualRollback(service, nowMs) };
    default:
      return service;
  }
}

function restoredSpec(previous: ServiceSpec, current: ServiceSpec, fallback?: DefaultTarget): ServiceSpec {
  const spec = withoutLaterFiles(keepInProject(previous, current), current);
  return keepRetention(keepScaledReplicas(spec, current), [current], fallback);
}

/** The service as rolled back to its previous spec. The two specs swap, so a second rollback undoes the first. */
export function startRollback(service: Service, nowMs: number, fallback?: DefaultTarget): Result<Service> {
  if (service.previousSpec === undefined) {
    // A script may follow a failed `up` with a rollback, which the managers have done already.
    if (updatesSafely(service.spec) && isRollback(service.updateStatus)) return ok(service);
    return refuse(`service ${service.spec.name} does not have a previous spec to roll back to`);
  }
  const spec = restoredSpec(service.previousSpec, service.spec, fallback);
  const swapped = abandoned(service, holdChange(service, withSpec(service, spec, nowMs), 'rollback'));
  return ok(withRejectedDigest(service, { ...swapped, updateStatus: manualRollback(service, nowMs) }));
}

function manualRollback(service: Service, nowMs: number): NonNullable<Service['updateStatus']> {
  return {
    state: 'rollback_started',
    startedAt: laterThan(service.updateStatus?.startedAt, nowMs),
    message: 'manually requested rollback',
  };
}

/** The service as rolled back by a failed update, which cannot be undone. Null if there is no previous spec. */
export function automaticRollback(
  service: Service,
  taskId: string,
  nowMs: number,
  fallback?: DefaultTarget,
): Service | null {
  return rolledBack(
    service,
    codedUpdate({ code: 'TaskFailed', outcome: 'update rolled back', taskId }),
    nowMs,
    fallback,
  );
}

/** Like {@link automaticRollback}, for canaries that failed their analysis for `reason`. */
export function rejectCanaries(
  service: Service,
  reason: string,
  nowMs: number,
  fallback?: DefaultTarget,
): Service | null {
  return rolledBack(service, codedUpdate({ code: 'CanariesRejected' }, reason), nowMs, fallback, reason);
}

/** The service at its previous spec, with nothing left to roll back to. Null if it has none. */
export function rolledBack(
  service: Service,
  message: CodedMessage<UpdateMessage>,
  nowMs: number,
  fallback?: DefaultTarget,
  analysis?: string,
): Service | null {
  if (service.previousSpec === undefined || isRestart(service)) return null;
  const {
    previousSpec: _restored,
    previousSpecVersion: _version,
    hasFailedUpdate: _undone,
    ...rest
  } = service;
  return withRejectedDigest(service, {
    ...abandoned(service, rest, analysis),
    spec: restoredSpec(service.previousSpec, service.spec, fallback),
    specVersion: service.specVersion + 1,
    updateStatus: {
      state: 'rollback_started',
      startedAt: laterThan(service.updateStatus?.startedAt, nowMs),
      ...message,
    },
  });
}

/**
 * PURE: what the API does to a service object to begin an update or a rollback. `planUpdates` does the rest.
 *
 * Invariants: a spec version is never used twice, so equal versions mean equal specs, but for a number of tasks that was found
 * by autoscaling and outlives updates and rollbacks; the previous spec is one deep.
 */
import { ok, refuse, type Result } from '../../base/result.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { keepScaledReplicas } from '../../model/autoscale.ts';
import type { Service } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { updateFailureText } from '../../model/status-texts.ts';
import { scheduled, withRun } from '../orchestrator/schedules.ts';
import { isJob } from '../orchestrator/slots.ts';

/** The job after a change of its spec: it runs again, but where a schedule is, or was, what says when. */
function rerun(service: Service, spec: ServiceSpec, nowMs: number): Service {
  if (!isJob(spec)) return service;
  if (service.spec.schedule === undefined && spec.schedule === undefined) return runAgain(service, nowMs);
  return { ...service, scheduleStatus: scheduled(spec.schedule, service, nowMs) };
}

/** A job without a schedule runs again, and forgets the one that it had. */
function runAgain({ scheduleStatus: _former, ...service }: Service, nowMs: number): Service {
  return withRun(service, nowMs);
}

/** The service with another spec, its former one kept to go back to. Any update under way is superseded. */
function withSpec(service: Service, spec: ServiceSpec, nowMs: number): Service {
  const { updateStatus: _superseded, ...rest } = rerun(service, spec, nowMs);
  return {
    ...rest,
    meta: { ...service.meta, updatedAt: nowMs },
    spec,
    specVersion: service.specVersion + 1,
    previousSpec: service.spec,
    previousSpecVersion: service.specVersion,
  };
}

/**
 * `changed` with what `service` can go back to. A rollback keeps the number of tasks of a service that finds it, and after a
 * change of that number alone would do nothing.
 */
function withFormerOf({ previousSpec, previousSpecVersion }: Service, changed: Service): Service {
  const { previousSpec: _same, previousSpecVersion: _version, ...rest } = changed;
  return {
    ...rest,
    ...(previousSpec === undefined ? {} : { previousSpec }),
    ...(previousSpecVersion === undefined ? {} : { previousSpecVersion }),
  };
}

/**
 * The service as updated to `spec`. With the same spec: a paused update or rollback goes on, a job runs again, and
 * anything else stays exactly as it is (also an update under way). A job with a schedule runs now only when it is forced
 * to. Mode and name are the caller's to check.
 */
export function startUpdate(current: Service, spec: ServiceSpec, nowMs: number): Service {
  // The same settings, written differently by a Docker client, are no update.
  const isRewritten = deepEqual({ ...current.spec, dockerEcho: '' }, { ...spec, dockerEcho: '' });
  const service = isRewritten && current.spec.dockerEcho !== spec.dockerEcho ? { ...current, spec } : current;
  if (!deepEqual(service.spec, spec)) {
    const changed = withSpec(service, spec, nowMs);
    const isScaled = deepEqual(service.spec, keepScaledReplicas(spec, service.spec));
    const next = isScaled ? withFormerOf(service, changed) : changed;
    const isForced = spec.task.forceUpdate > service.spec.task.forceUpdate;
    return isForced && next.scheduleStatus !== undefined ? withRun(next, nowMs) : next;
  }
  const { updateStatus, ...rest } = service;
  if (isJob(spec)) return spec.schedule === undefined ? runAgain(rest, nowMs) : service;
  switch (updateStatus?.state) {
    case 'paused':
      return { ...rest, meta: { ...service.meta, updatedAt: nowMs } };
    case 'rollback_paused':
      return { ...service, updateStatus: manualRollback(service, nowMs) };
    default:
      return service;
  }
}

/** The service as rolled back to its previous spec; the two swap, so a second rollback goes forward again. */
export function startRollback(service: Service, nowMs: number): Result<Service> {
  if (service.previousSpec === undefined) {
    return refuse(`service ${service.spec.name} does not have a previous spec to roll back to`);
  }
  const swapped = withSpec(service, keepScaledReplicas(service.previousSpec, service.spec), nowMs);
  return ok({ ...swapped, updateStatus: manualRollback(service, nowMs) });
}

function manualRollback(service: Service, nowMs: number): NonNullable<Service['updateStatus']> {
  return {
    state: 'rollback_started',
    startedAt: laterThan(service.updateStatus?.startedAt, nowMs),
    message: 'manually requested rollback',
  };
}

/** `nowMs`, or just after the update before: the start of an update tells its tasks from those of another. */
export function laterThan(before: number | undefined, nowMs: number): number {
  return before === undefined ? nowMs : Math.max(nowMs, before + 1);
}

/** The service as rolled back by a failed update; null when there is no previous spec. Not to be undone. */
export function automaticRollback(service: Service, taskId: string, nowMs: number): Service | null {
  if (service.previousSpec === undefined) return null;
  const { previousSpec: _restored, previousSpecVersion: _version, ...rest } = service;
  return {
    ...rest,
    spec: keepScaledReplicas(service.previousSpec, service.spec),
    specVersion: service.specVersion + 1,
    updateStatus: {
      state: 'rollback_started',
      startedAt: laterThan(service.updateStatus?.startedAt, nowMs),
      message: updateFailureText('update rolled back', taskId),
    },
  };
}

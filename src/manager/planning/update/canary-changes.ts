/** The changes to a service object that begin, continue and end an update with canaries. `planCanaries` does the rest. */
import { targetPortsOf } from '../../../model/routes/route.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';
import { awaitsPromotion, canaryCount, stableService } from '../../../model/canary/status.ts';
import type { Service, UpdateStatus } from '../../../model/objects.ts';
import { isScaling } from '../../../model/workload/service-mode.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { holdsNewTasks, releasedTemplate } from '../../../model/status/dependency-status.ts';
import { isSameProgram, taskEndpoint } from '../../../model/task-currency.ts';
import { overlapObstacle } from '../../../model/workload/exclusivity.ts';
import { laterThan } from '../../state/deadline.ts';
import { withProvenVersions } from './proven-versions.ts';
import { versionLabels } from '../replacement/version-labels.ts';

export const STARTING_MESSAGE = 'starting canaries';

/**
 * `changed`, which has another spec than `before`, with the canaries that the change begins, keeps or ends.
 * @param isReturn the spec is that of an earlier revision. It needs a trial only if it was never promoted.
 * @throws FAILED_PRECONDITION if the old tasks could not go on serving beside the canaries.
 */
export function withCanaries(before: Service, changed: Service, nowMs: number, isReturn: boolean): Service {
  const { service: after, isProven } = withProvenVersions(before, changed, isReturn);
  if (awaitsPromotion(before)) return continued(before, after, nowMs, isProven);
  const isUndo = isReturn && isSameProgram((before.previousSpec ?? before.spec).task, after.spec.task);
  const { mode } = before.spec;
  const released = releasedTemplate(withoutPromotion(before));
  const { task, endpoint, specVersion } = released;
  // No canary could run beside an exclusive task.
  if (overlapObstacle({ ...before.spec, task }) !== null) return withoutPromotion(after);
  const hasOldTasks = mode.kind === 'replicated' && mode.replicas > 0 && !holdsNewTasks(before);
  if (
    isProven ||
    isUndo ||
    !hasOldTasks ||
    canaryCount(after.spec) === 0 ||
    isSameProgram(task, after.spec.task)
  )
    return withoutPromotion(after);
  const { routedPorts: _ofTasks, ...ownEndpoint } = endpoint;
  const stable = {
    ...before.spec,
    task,
    endpoint: ownEndpoint,
    labels: versionLabels(before.spec, released),
  };
  requireSameReach(stable, after.spec);
  const begun = { ...after, previousSpec: stable, previousSpecVersion: specVersion };
  return withNewCanaries(begun, specVersion, startingStatus(before, nowMs));
}

/** A change that overtakes a promotion leaves both tasks of a slot to the updater. */
function withoutPromotion(service: Service): Service {
  const { canaryStatus, ...rest } = service;
  return canaryStatus?.state === 'promoted' ? rest : service;
}

function continued(before: Service, after: Service, nowMs: number, isProven: boolean): Service {
  const { spec } = after;
  const { previousSpec = before.spec, updateStatus } = before;
  const { specVersion: stableVersion } = stableService(before);
  if (isSameProgram(previousSpec.task, spec.task)) return abandoned(before, after);
  // Scaling is not part of what is on trial, so a rollback keeps it.
  const stable = isScaling(before.spec, spec) ? { ...previousSpec, mode: spec.mode } : previousSpec;
  const next = { ...after, previousSpec: stable, previousSpecVersion: stableVersion };
  const keepsCanaries = isSameProgram(before.spec.task, spec.task);
  if (spec.canary === undefined && keepsCanaries)
    return { ...next, canaryStatus: { state: 'promoted', stableVersion } };
  if (spec.canary === undefined || isProven || overlapObstacle(spec) !== null) return abandoned(before, next);
  requireSameReach(stable, spec);
  if (!keepsCanaries || updateStatus?.state !== 'updating')
    return withNewCanaries(next, stableVersion, startingStatus(before, nowMs));
  return canaryCount(spec) === canaryCount(before.spec)
    ? { ...next, updateStatus }
    : withNewCanaries(next, stableVersion, { ...updateStatus, message: STARTING_MESSAGE });
}

function withNewCanaries(service: Service, stableVersion: number, updateStatus: UpdateStatus): Service {
  return { ...service, updateStatus, canaryStatus: { state: 'starting', stableVersion } };
}

/** The status of a new or resumed trial, which has counted no failure yet. */
export function startingStatus({ updateStatus }: Service, nowMs: number): UpdateStatus {
  return {
    state: 'updating',
    startedAt: laterThan(updateStatus?.startedAt, nowMs),
    message: STARTING_MESSAGE,
  };
}

/** Ports, routes and virtual IPs belong to the service, so a change of them would reach the old tasks at once. */
function requireSameReach(stable: ServiceSpec, spec: ServiceSpec): void {
  const routed = new Set(targetPortsOf(stable.routes));
  const networks = new Set(spec.task.networks.map(({ target }) => target));
  const [change] = [
    taskEndpoint(stable.endpoint, stable.task) !== taskEndpoint(spec.endpoint, spec.task) &&
      'changes its published ports or endpoint mode',
    targetPortsOf(spec.routes).some((port) => !routed.has(port)) && 'routes to a new port',
    stable.task.networks.some(({ target }) => !networks.has(target)) && 'leaves a network',
    stable.task.runtime !== spec.task.runtime && 'changes its runtime',
  ].filter((text) => text !== false);
  if (change === undefined) return;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `service ${spec.name} cannot have canaries in an update that ${change}, because that affects the old tasks too; make that change in an update of its own while no canaries run, or turn canaries off`,
  );
}

/** `after`, whose spec has left that of the canaries of `before`, if there are any. */
export function abandoned(before: Service, after: Service, reason?: string): Service {
  const { canaryStatus } = before;
  if (canaryStatus === undefined || canaryStatus.state === 'abandoned') return after;
  const versions = { stableVersion: canaryStatus.stableVersion, lastVersion: before.specVersion };
  return { ...after, canaryStatus: { state: 'abandoned', ...versions, ...(reason && { reason }) } };
}

/** The service with its canaries promoted. `reason` has the results of an analysis. */
export function startPromotion(service: Service, reason?: string): Result<Service> {
  const { spec, canaryStatus, updateStatus } = service;
  if (canaryStatus === undefined || updateStatus === undefined || !awaitsPromotion(service))
    return refuse(`service ${spec.name} has no canaries that wait for promotion`);
  if (updateStatus.state === 'paused')
    return refuse(
      `a canary of service ${spec.name} failed, and its update is paused; update it again, or roll it back`,
    );
  if (canaryStatus.state !== 'ready')
    return refuse(
      `the canaries of service ${spec.name} are not ready: all must have been up for the update's monitor period. To check: swarmd service ps ${spec.name}`,
    );
  return ok({
    ...service,
    canaryStatus: { state: 'promoted', stableVersion: canaryStatus.stableVersion, ...(reason && { reason }) },
    updateStatus: { ...updateStatus, message: 'canaries promoted' },
  });
}

/** The spec that a new task gets where that is not the service's latest. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { withDependencyStatus } from '../../../model/status/dependency-status.ts';
import { awaitsDependency, isStoppedBySwarmd } from '../../../model/status/task-codes.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import { isSpared, keepsTemplate, updatePolicy } from '../../../model/workload/update-policy.ts';
import { missingReference } from '../../state/missing-references.ts';
import { groupSpec } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { keepsGeneration } from './held-rollouts.ts';
import type { StopCause } from './rules.ts';

/** The service as it applies to the replacement of `task`. A restart is no deletion, so it updates nothing. */
export function asOfSlot(view: StateView, service: Service, task: Task, cause: StopCause): Service {
  const { spec, jobRuns = [] } = service;
  const iteration = task.jobIteration ?? 0;
  if (jobRuns.some((run) => run.iteration === iteration && run.endedAt === undefined))
    return asOfRun(view, service, iteration, task);
  const hasExited = cause === 'ended' || (cause === 'eviction' && isStoppedBySwarmd(task.status));
  const isRestart = hasExited && updatePolicy(service).updatesOnDelete;
  const keepsSpec = isRestart || keepsVersion(service, task, cause) || keepsTemplate(spec, task);
  return keepsSpec ? withSpecOf(view, service, task) : service;
}

/** Whether a rollout or a hold leaves the slot at the task's version. */
function keepsVersion(service: Service, task: Task, cause: StopCause): boolean {
  if (cause === 'update') return false;
  if (cause !== 'sharing') return keepsGeneration(service, task) || isAheadOfHold(service, task);
  // The held spec decides the group. A successor that shares with others would not fit into it.
  return isAheadOfHold(service, task) && deepEqual(task.spec.shares, groupSpec(service).shares);
}

/** After a bad change is undone, a dependency may hold the service at that change while its tasks have the latest settings. */
export function isAheadOfHold(service: Service, task: Task): boolean {
  const released = service.dependencyStatus?.hold?.released;
  const isOther = released !== undefined && released.specVersion !== task.specVersion;
  const { spec } = service;
  return isOther && spec.mode.kind === 'replicated' && !isSpared(spec, task) && isUpToDate(service, task);
}

/** The service as it applies to one run of a job. A scheduled run keeps the spec of its tasks, of which `task` is one. */
export function asOfRun(
  view: StateView,
  service: Service,
  iteration: number,
  task: Task | undefined,
): Service {
  if (service.scheduleStatus === undefined) return service;
  // A hold is for the latest run.
  const own =
    iteration === (service.jobIteration ?? 0)
      ? service
      : withDependencyStatus({ ...service, jobIteration: iteration }, { hold: undefined });
  return task === undefined ? own : withSpecOf(view, own, task);
}

/** The service with new tasks like `task`, unless those could not start. */
export function withSpecOf(view: StateView, service: Service, task: Task): Service {
  const { spec, specVersion, endpointSpec: endpoint = service.spec.endpoint } = task;
  if (spec.waitsFor !== undefined || awaitsDependency(task.status) || missingReference(view, spec) !== null)
    return service;
  const { labels } = task.serviceAnnotations;
  return withDependencyStatus(service, { hold: { released: { specVersion, task: spec, endpoint, labels } } });
}

/**
 * Starts again what has stopped in a stack, as `docker compose up` does (ADR 98).
 * Invariant: no spec changes, so a retry makes no revision and keeps every rollback target.
 */
import { type Service, STACK_LABEL, type Task } from '../../../model/objects.ts';
import { byCreation, isCompletedSlot } from '../../../model/slots/slot.ts';
import type { ServiceDependency } from '../../../model/stack/dependencies.ts';
import { hasSucceededEarly } from '../../../model/status/job-status.ts';
import { isPaused } from '../../../model/status/service-status.ts';
import { hasFailed, hasRun, isActive, isCompleted, isUp } from '../../../model/task-state.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import type { DeploymentPlan } from '../../../stacks/plan/plan.ts';
import { restarted, withoutRestartAfter } from '../../planning/dependencies/restarts.ts';
import { holdRestart, holdStart, skipDependencies } from '../../planning/orchestrator/hold.ts';
import { asStorable } from '../../planning/update/storable.ts';
import { slotsOf } from '../../planning/orchestrator/slots.ts';
import { fitsService, keepsStoppedTasks } from '../../state/kept-containers.ts';
import { settlesAt } from '../../planning/replacement/settling.ts';
import { hasFailedProgram, isBroken, lastRun } from '../../planning/replacement/trial.ts';
import { dirtyCheck } from '../../planning/update/dirty.ts';
import { startUpdate, withFailure } from '../../planning/update/start.ts';
import type { Action } from '../../state/actions.ts';
import { dependencyIndex } from '../../state/dependency-index.ts';
import { isPulled } from '../../state/prepulls.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { withDependencyStatus } from '../../../model/status/dependency-status.ts';

/** The services that retrying changes, by name. `written` are those that the plan writes anyway. */
export function retriedServices(
  view: StateView,
  plan: DeploymentPlan,
  written: ReadonlyMap<string, Service>,
  nowMs: number,
  skipped?: readonly string[],
): Map<string, Service> {
  const changed = new Map<string, Service>();
  const latest = (one: Service): Service => changed.get(one.spec.name) ?? written.get(one.spec.name) ?? one;
  for (const change of plan.services) {
    if (change.kind === 'create') continue;
    const before = latest(change.existing);
    const after = retried(view, acceptingRollbacks(view, before), nowMs);
    if (after === before) continue;
    changed.set(after.spec.name, after);
    for (const id of view.derived(dependencyIndex).watchers.get(after.spec.name)) {
      const dependant = view.get('service', id);
      if (dependant?.spec.labels[STACK_LABEL] !== plan.definition.name) continue;
      if (plan.removed.includes(dependant)) continue;
      const spared = withoutRestartAfter(latest(dependant), before, after);
      if (spared !== null) changed.set(spared.spec.name, spared);
    }
  }
  for (const change of plan.services) {
    const before = change.kind === 'create' ? written.get(change.spec.name) : latest(change.existing);
    const after = before && skipDependencies(view, before, skipped);
    if (after !== undefined && after !== before) changed.set(after.spec.name, after);
  }
  return changed;
}

/** The actions that start the finished slots of those services whose other slots run on. */
export function retriedSlots(view: StateView, plan: DeploymentPlan): Action[] {
  return plan.services.flatMap((one) =>
    one.kind !== 'create' && runsInPart(view, one.existing) ? reopenSlots(view, one.existing) : [],
  );
}

/** The service and the further actions for `compose start`. Slots that run stay as they are. */
export function startedAgain(view: StateView, service: Service): { service: Service; actions: Action[] } {
  const actions = isJob(service.spec) ? [] : reopenSlots(view, service);
  const held = actions.length === 0 || hasActiveTask(view, service) ? service : holdStart(service);
  return { service: skipDependencies(view, held, failedMigrations(view, service)), actions };
}

/**
 * The one-shots that have failed, and the dependencies that they hold up. The version that last ran
 * starts without them, as it would have gone on running.
 */
function failedMigrations(view: StateView, service: Service): string[] {
  const last = lastRun(view.tasksOfService(service.id));
  if (last === undefined || !fitsService(service, last)) return [];
  const isFailed = (oneShot: Service): boolean => {
    const runs = view
      .tasksOfService(oneShot.id)
      .filter((task) => fitsService(oneShot, task))
      .sort(byCreation);
    const success = runs.findLastIndex(isCompleted);
    const failures = runs.slice(success + 1).filter(isBroken);
    // A version that has worked may now fail for a reason that concerns the service too.
    return failures.some(({ status }) => success === -1 || status.at < last.status.at);
  };
  const found = new Map<string, boolean>();
  const isStuck = ({ service: name, condition }: ServiceDependency): boolean =>
    found.getOrInsertComputed(name, () => {
      const one = view.byName('service', name);
      if (one === undefined) return false;
      const { hold } = one.dependencyStatus ?? {};
      const causes = (one.spec.dependsOn ?? []).filter(isStuck);
      const isHeldUp = hold !== undefined && causes.some((cause) => !hold.skipped?.includes(cause.service));
      return isHeldUp || (condition === 'completed' && isFailed(one));
    });
  for (const dependency of service.spec.dependsOn ?? []) isStuck(dependency);
  return [...found.keys()].filter((name) => found.get(name));
}

/** A restart of the whole service would cost the running slots their containers. */
function runsInPart(view: StateView, service: Service): boolean {
  return keepsStoppedTasks(view, service) && hasActiveTask(view, service);
}

function hasActiveTask(view: StateView, { id }: Service): boolean {
  return [...view.tasksOfService(id)].some(isActive);
}

/** Makes the finished slots empty, so that the orchestrator fills them. */
function reopenSlots(view: StateView, service: Service): Action[] {
  return slotsOf(view, service).flatMap(({ finished }): Action[] =>
    finished === null
      ? []
      : [{ kind: 'patch-task', id: finished.id, patch: { finished: false }, expect: null }],
  );
}

/**
 * A dependency's rollback holds the changes that were deployed with its update. If the user then reverts that
 * update in the file, the dependency does not change again, so nothing else would end the hold.
 */
function acceptingRollbacks(view: StateView, service: Service): Service {
  const { hold, wait } = service.dependencyStatus ?? {};
  if (hold === undefined || wait?.state !== 'failed') return service;
  if (view.byName('service', wait.service)?.updateStatus?.state !== 'rollback_completed') return service;
  const { earlierRollbacks: _known, ...fresh } = hold;
  return withDependencyStatus(service, { hold: fresh, wait: undefined });
}

function retried(view: StateView, service: Service, nowMs: number): Service {
  const { spec, canaryStatus } = service;
  if (isJob(spec)) return hasGivenUp(view, service) ? startUpdate(service, spec, nowMs) : service;
  if (canaryStatus !== undefined || !hasStoppedSlot(view, service) || runsInPart(view, service))
    return resumed(view, service, nowMs);
  const hasFailed = hasFailedProgram(service, view.tasksOfService(service.id), nowMs);
  return asStorable(view, holdRestart(service, withFailure(service, restarted(service, nowMs), hasFailed)));
}

function resumed(view: StateView, service: Service, nowMs: number): Service {
  return isPaused(service.updateStatus) && !wouldSpread(view, service, nowMs)
    ? asStorable(view, startUpdate(service, service.spec, nowMs, false, view.tasksOfService(service.id)))
    : service;
}

/** The services whose paused updates go on because their stack file is deployed again, by name. A project needs `up`. */
export function resumedServices(view: StateView, plan: DeploymentPlan, nowMs: number): Map<string, Service> {
  return new Map(
    unchangedServices(plan)
      .filter(
        (one) =>
          !traitsOf(one.spec).scalesWithoutResuming &&
          isPaused(one.updateStatus) &&
          isMended(view, one, nowMs),
      )
      .flatMap((before) => {
        const after = resumed(view, before, nowMs);
        return after === before ? [] : [[after.spec.name, after]];
      }),
  );
}

/**
 * Whether the cause of the pause is seen to be gone. In each slot that the update has reached, the new task works, or
 * has its image at last and has never been tried. Otherwise each deployment of the stack could cost a replica.
 */
function isMended(view: StateView, service: Service, nowMs: number): boolean {
  const isDirty = dirtyCheck(view, service);
  return slotsOf(view, service).every(({ tasks, active }) => {
    const reached = tasks.filter((one) => !isDirty(one));
    if (reached.length === 0) return active.length > 0;
    const isUntried =
      !reached.some((one) => hasRun(one) || one.status.state === 'failed') &&
      active.some((one) => isDirty(one) && isUp(one));
    return reached
      .filter(isActive)
      .some((one) => settlesAt(service, one, nowMs) <= nowMs || (isUntried && isPulled(view, one)));
  });
}

/** Such a service counts as up to date, although some of its tasks are not. */
export function pausedUpdateWarnings(plan: DeploymentPlan, again: ReadonlyMap<string, Service>): string[] {
  return unchangedServices(plan)
    .filter(({ updateStatus }) => isPaused(updateStatus))
    .map(({ spec: { name } }) =>
      again.has(name)
        ? `the paused update of ${name} goes on`
        : `the update of ${name} stays paused, because its new tasks have not worked so far; to see why: swarmd service ps ${name}; once you have fixed the cause: swarmd service update ${name}`,
    );
}

function unchangedServices(plan: DeploymentPlan): Service[] {
  return plan.services.flatMap((one) => (one.kind === 'unchanged' ? one.existing : []));
}

/** Whether the new version still keeps a slot down, or would get a new one, so that resuming would cost one that serves. */
function wouldSpread(view: StateView, service: Service, nowMs: number): boolean {
  const isDirty = dirtyCheck(view, service);
  const isReady = (task: Task): boolean =>
    isDirty(task) ? isUp(task) : settlesAt(service, task, nowMs) <= nowMs;
  const slots = slotsOf(view, service).map(({ active }) => active);
  const { mode } = service.spec;
  const growsUntried =
    mode.kind === 'replicated' &&
    mode.replicas > slots.filter((tasks) => tasks.length > 0).length &&
    slots.flat().every(isDirty);
  return (
    (growsUntried || slots.some((tasks) => !tasks.some(isReady) && !tasks.every(isDirty))) &&
    slots.flat().some((task) => isUp(task) && isDirty(task))
  );
}

function hasGivenUp(view: StateView, service: Service): boolean {
  if (hasSucceededEarly(service)) return false;
  const { id, jobIteration } = service;
  return [...view.tasksOfService(id)].some(
    (task) => task.jobIteration === jobIteration && task.finished === true && hasFailed(task),
  );
}

/** Whether a slot has ended for good, and no update will replace its task. */
function hasStoppedSlot(view: StateView, service: Service): boolean {
  const isDirty = dirtyCheck(view, service);
  // A new task of a data container would replace all that share its volumes.
  const isShared = view.derived(sharerIndex).sharersOf(service.spec.name).length > 0;
  return slotsOf(view, service).some(
    (slot) => slot.finished !== null && !isDirty(slot.finished) && !(isShared && isCompletedSlot(slot)),
  );
}

/** Whether a safe update's version is still on trial, and which task is known to work (ADR 143). */
import { isRollback, type Service, type Task } from '../../../model/objects.ts';
import { volumeProviders } from '../../../model/placement/sharing.ts';
import { byCreation } from '../../../model/slots/slot.ts';
import { awaitsFailedDependency } from '../../../model/status/dependency-status.ts';
import { portProblem } from '../../../model/status/port-wait.ts';
import { crashingMember } from '../../../model/status/restarts.ts';
import { isSameProgram } from '../../../model/task-currency.ts';
import { hasEnded, hasFailed, hasRun, isActive, isCompleted, isUp } from '../../../model/task-state.ts';
import { dataOfTask, writtenData } from '../../../model/volumes/written-data.ts';
import { updatesSafely } from '../../../model/workload/safe-update.ts';
import { taskSpecOf } from '../../../model/workload/identity.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { isOverdue } from '../../../model/workload/slow-start.ts';
import type { StateView } from '../../state/view.ts';
import { hasLastingVolumes } from '../../state/anonymous-volumes.ts';
import { fitsService } from '../../state/kept-containers.ts';
import { clusterSupports } from '../../state/feature-levels.ts';

/** Whether the task shows a fault of its program, and not of its node. */
export function isBroken(task: Task): boolean {
  const { status, origin } = task;
  if (hasFailed(task) || isOverdue(task) || (!hasRun(task) && origin?.kind === 'ended')) return true;
  return !isUp(task) && (crashingMember(status) !== undefined || portProblem(status) !== '');
}

/** Whether the previous spec is still the last that worked, and so stays the target of a rollback. */
export function isOnTrial(service: Service, tasks: Iterable<Task>): boolean {
  if (isHeldByFailure(service, tasks)) return true;
  if (!mayBeOnTrial(service)) return false;
  return service.updateStatus?.state === 'updating' || previousTasks(service, tasks).some(isSound);
}

/** A version that has failed an update has recovered once a task of it has run for this long. */
const RECOVERED_MS = 60_000;
/** After this long, the tasks that could show a recovery may have left the history. */
const FAILURE_MEMORY_MS = 86_400_000;

/** Whether the current program has failed an update, and has not recovered and taken over since. */
export function hasFailedProgram(service: Service, tasks: Iterable<Task>, nowMs: number): boolean {
  const { updateStatus, hasFailedUpdate, spec } = service;
  const isNewlyPaused = updateStatus?.state === 'paused' && !isRestart(service);
  if ((!isNewlyPaused && !hasFailedUpdate) || spec.canary !== undefined) return false;
  const isRecent = nowMs - (updateStatus?.startedAt ?? service.meta.updatedAt) < FAILURE_MEMORY_MS;
  return previousTasks(service, tasks).some(isSound) || (isRecent && !hasWorked(service, tasks, nowMs));
}

/**
 * Whether `next` replaces a version whose update has no verdict yet, but whose tasks have only shown faults. An update
 * waits for a sole task that fails its health check, for example. A version that may have written data does not count:
 * it may be slow because it converts that data, which the version before it then cannot read.
 */
export function replacesFaultyVersion(service: Service, next: TaskSpec, tasks: Iterable<Task>): boolean {
  const { spec, previousSpec, updateStatus } = service;
  if (updateStatus?.state !== 'updating' || isRestart(service) || spec.canary !== undefined) return false;
  if (previousSpec === undefined || [previousSpec.task, next].some((one) => isSameVersion(one, spec.task)))
    return false;
  const own = [...tasks].filter((task) => isSameVersion(task.spec, taskSpecOf(spec)));
  if (writtenData(spec.task).size > 0 || volumeProviders(spec.task).length > 0 || own.some(hasLastingVolumes))
    return false;
  if (own.some((task) => isUp(task) || isCompleted(task) || task.update?.runningAt !== undefined))
    return false;
  return own.some(
    (task) => hasFailed(task) || isOverdue(task) || crashingMember(task.status, 1) !== undefined,
  );
}

/** Whether a task of the current program has lasted, or has completed for good, as a migration does. */
export function hasWorked({ spec }: Service, tasks: Iterable<Task>, nowMs: number): boolean {
  return [...tasks].some((task) => {
    if (!isSameProgram(task.spec, taskSpecOf(spec))) return false;
    const { at, startedAt = at } = task.status;
    if (isCompleted(task) && task.finished === true && task.update?.failedAt === undefined) return true;
    const isWell = !hasFailed(task) && crashingMember(task.status) === undefined;
    const endMs = isUp(task) ? nowMs : hasEnded(task) ? at : startedAt;
    return isWell && endMs - startedAt >= RECOVERED_MS;
  });
}

/** Whether the two run the same program, apart from restarts by force. */
export function isSameVersion(a: TaskSpec, b: TaskSpec): boolean {
  return isSameProgram(a, { ...b, forceUpdate: a.forceUpdate });
}

/** Whether the service's new version has failed, or has never run because a dependency of its update has failed. */
export function hasFailedRelease(service: Service, tasks: Iterable<Task>, nowMs: number): boolean {
  const { spec, previousSpec } = service;
  if (previousSpec === undefined || isSameVersion(previousSpec.task, spec.task)) return false;
  if (!awaitsFailedDependency(service)) return hasFailedProgram(service, tasks, nowMs);
  const started = [...tasks].filter(hasRun);
  return started.length > 0 && !started.some((task) => isSameVersion(task.spec, taskSpecOf(spec)));
}

/** Whether the new version has failed, and only tasks of the previous one are up, on all data that either has had. */
export function servesPreviousSpec(service: Service, tasks: readonly Task[], nowMs: number): boolean {
  if (!hasFailedRelease(service, tasks, nowMs)) return false;
  const serving = tasks.filter((task) => isUp(task) && isSound(task));
  if (serving.length === 0 || previousTasks(service, serving).length < serving.length) return false;
  const served = new Set(serving.flatMap(placesOfData));
  return tasks
    .filter((task) => hasRun(task) && fitsService(service, task))
    .flatMap(placesOfData)
    .every((place) => served.has(place));
}

/** A key for each volume and host path that the task writes. Equal keys are the same data. */
function placesOfData(task: Task): string[] {
  const named = Array.from(dataOfTask(task), ([data, isLocal]) =>
    isLocal ? `${task.nodeId} ${data}` : data,
  );
  return hasLastingVolumes(task) ? [...named, `${task.nodeId} slot ${task.slot}`] : named;
}

/** A restart after an updated dependency changed no spec, so the previous one is not what ran before it. */
export function isRestart({ dependencyStatus, specVersion }: Service): boolean {
  return dependencyStatus?.restartVersion === specVersion;
}

/** Whether a project's service last ran its previous spec, because a dependency of the update has failed. */
export function isHeldByFailure(service: Service, tasks: Iterable<Task>): boolean {
  if (!awaitsFailedDependency(service) || !traitsOf(service.spec).keepsContainer) return false;
  const last = lastRun(tasks);
  return last !== undefined && previousTasks(service, [last]).length > 0;
}

export function lastRun(tasks: Iterable<Task>): Task | undefined {
  return [...tasks].filter(hasRun).sort(byCreation).at(-1);
}

function mayBeOnTrial({ spec, previousSpec, updateStatus }: Service): boolean {
  const isSafe = updatesSafely(spec) && spec.canary === undefined;
  return isSafe && previousSpec !== undefined && updateStatus?.state !== 'rollback_started';
}

/** The tasks that run the previous spec's program, and do not suit the current spec. */
function previousTasks(service: Service, tasks: Iterable<Task>): Task[] {
  const previous = taskSpecOf(service.previousSpec ?? service.spec);
  return [...tasks].filter((task) => isSameProgram(task.spec, previous) && !fitsService(service, task));
}

function isSound(task: Task): boolean {
  return isActive(task) && !isBroken(task);
}

function soundOldTask(view: StateView, service: Service): Task | undefined {
  const old = previousTasks(service, view.tasksOfService(service.id));
  return old.some(hasLastingVolumes) ? undefined : old.find(isSound);
}

/** A working task that an unfinished safe update has yet to replace, unless the update takes over data. */
export function fallbackTask(view: StateView, service: Service): Task | undefined {
  if (!mayBeOnTrial(service) || isRollback(service.updateStatus) || !clusterSupports(view, 'safeUpdates'))
    return undefined;
  return soundOldTask(view, service);
}

/** The same for the paused update of any service of a project, unless the new version has written data. */
export function sparedTask(view: StateView, service: Service): Task | undefined {
  const { updateStatus, spec } = service;
  if (updateStatus?.state !== 'paused' || !traitsOf(spec).keepsContainer || spec.canary !== undefined)
    return undefined;
  const hasRunOwn = view
    .tasksOfService(service.id)
    .some((task) => hasRun(task) && fitsService(service, task));
  return hasRunOwn && writtenData(spec.task).size > 0 ? undefined : soundOldTask(view, service);
}

/** The task that new replicas are like, because the service's own version has failed beside it. */
export function taskToScale(view: StateView, service: Service): Task | undefined {
  if (service.updateStatus?.state === 'paused' && traitsOf(service.spec).scalesWithoutResuming)
    return [...view.tasksOfService(service.id)].find(
      (task) => isUp(task) && isSound(task) && !fitsService(service, task),
    );
  const good = fallbackTask(view, service);
  const hasFailedTrial = (task: Task): boolean =>
    task.update?.failedAt !== undefined && fitsService(service, task);
  return good && [...view.tasksOfService(service.id)].some(hasFailedTrial) ? good : undefined;
}

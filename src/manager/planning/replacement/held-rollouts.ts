/**
 * While a new task that is not ready holds a rollout, the old tasks are all that is known to work (ADR 120). So a slot
 * has up to two generations, as a Deployment has two ReplicaSets.
 * The same goes for a safe update, until a new task takes over (ADR 143), and for a paused update's old tasks that work.
 * Invariants:
 * - Whatever an old task is replaced for, its successor is like it. Only the updater ends a slot's old generation.
 * - Without a surge, the two generations of a slot never run at once.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { isRollback, type Service, type Task } from '../../../model/objects.ts';
import { isPaused } from '../../../model/status/service-status.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import { foundNoNode, isActive, isDesired, isRunning } from '../../../model/task-state.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import type { StateView } from '../../state/view.ts';
import { awaitsTurn, mayBeRunning, mayServe, slotsOf } from '../orchestrator/slots.ts';
import { isBroken } from './trial.ts';

/** Whether old tasks are held: by a safe update, or a rollout that runs or may begin. Never by a rollback. */
function isRolling(service: Service): boolean {
  const { keepsOldTasks, guardsOldVersion } = updatePolicy(service);
  if (guardsOldVersion) return !isRollback(service.updateStatus);
  return keepsOldTasks && (service.updateStatus?.state ?? 'updating') === 'updating';
}

/** Another placement alone makes a task old only during an update, since most such tasks may stay. */
function isOld(service: Service, task: Task): boolean {
  const { spec, specVersion, updateStatus } = service;
  if (task.specVersion === specVersion) return false;
  const isOpen = updateStatus !== undefined && updateStatus.completedAt === undefined;
  return !isUpToDate(service, task) || (isOpen && !deepEqual(task.spec.placement, spec.task.placement));
}

/** Whether the task's successor gets its spec. A global service's gets the new one, as in Kubernetes. */
export function keepsGeneration(service: Service, task: Task): boolean {
  const isHeld = isRolling(service) || outlastsPause(service, task);
  return isHeld && service.spec.mode.kind === 'replicated' && isOld(service, task);
}

/** A drain or a move must not turn a task that works into one of the version that has failed. */
export function outlastsPause({ updateStatus, spec }: Service, task: Task): boolean {
  if (!isPaused(updateStatus) || spec.canary !== undefined || isBroken(task)) return false;
  // Other constraints may allow no node any longer.
  return deepEqual(task.spec.placement.constraints, spec.task.placement.constraints);
}

/** Whether `other` is of a later version that is on trial beside `task`, and so does not stand in for it. */
export function isGuardedFrom(service: Service, task: Task, other: Task): boolean {
  const isEarlier = task.specVersion < other.specVersion;
  return isEarlier && updatePolicy(service).guardsOldVersion && keepsGeneration(service, task);
}

/** Whether the task has been ready, or may stand in for one that has. */
function isProven({ updateStatus }: Service, task: Task): boolean {
  const { meta, origin } = task;
  const isDisplaced = origin !== undefined && origin.kind !== 'ended';
  return isRunning(task) || isDisplaced || meta.createdAt > (updateStatus?.startedAt ?? Infinity);
}

/** Whether an old task stays until the new one beside it could start: it is ready, or may be again. */
export function isWorthKeeping(view: StateView, service: Service, old: Task): boolean {
  return mayServe(view, old) || (isRolling(service) && isActive(old) && isProven(service, old));
}

/** Returns whether a task keeps its settings for now, because a later one is not ready. */
export function holdCheck(
  view: StateView,
  service: Service,
  isUnready: (task: Task) => boolean,
): (task: Task) => boolean {
  if (!isRolling(service)) return () => false;
  // The task of a new slot may lack its turn, or a node, only because the old ones stay.
  const holding = slotsOf(view, service).flatMap(({ active }) =>
    active.filter((one) => isUnready(one) && !awaitsTurn(one) && (active.length > 1 || !foundNoNode(one))),
  );
  const latest = holding.reduce((max, one) => Math.max(max, one.specVersion), 0);
  return (task) => task.specVersion < latest && isProven(service, task);
}

/** Whether the service's slots may have two generations that must not run at once. */
export function takesTurns(service: Service): boolean {
  return updatePolicy(service).generationsTakeTurns && service.updateStatus?.completedAt === undefined;
}

/** Whether the two tasks of one slot are of generations that take turns. */
export function excludeEachOther(service: Service, a: Task, b: Task): boolean {
  return a.specVersion !== b.specVersion && takesTurns(service) && (isOld(service, a) || isOld(service, b));
}

/** Whether `task` may not start for `other` in its slot. The older generation goes first. */
export function yieldsTo(view: StateView, service: Service, task: Task, other: Task): boolean {
  const goesFirst = mayBeRunning(view, other) || (isDesired(other) && other.specVersion < task.specVersion);
  return goesFirst && excludeEachOther(service, task, other);
}

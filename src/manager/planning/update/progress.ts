/**
 * Derives the progress of an update from the marks on the tasks that it created.
 * Invariants:
 * 1. A mark gets `runningAt` when its task is first seen up, and `failedAt` when it counts as a failure.
 *    Neither is ever cleared, so the counts survive leader changes and history reaping.
 * 2. All times come from leaders' clocks: marks and `meta`. A task that terminated before it was seen up did
 *    not run long.
 * 3. A task that was stopped on purpose (drain, scale-down) does not count as a failure.
 */
import { UPDATE_START_DEADLINE_MS } from '../../../model/defaults.ts';
import type { Service, Task, TaskUpdateMark, UpdateStatus } from '../../../model/objects.ts';
import { hasMessage } from '../../../model/status/task-codes.ts';
import type { UpdatePolicy } from '../../../model/workload/update-policy.ts';
import {
  awaitsRelease,
  hasEnded,
  hasFailed,
  isActive,
  isCompleted,
  isPastPreparation,
  isPastScheduling,
  isStartable,
  isUp,
} from '../../../model/task-state.ts';
import { isDue, surelyDueAt } from '../../state/deadline.ts';
import type { PlanContext } from '../../state/planner.ts';
import { patchTask, wakeBy, type PlanBuilder } from '../orchestrator/plan-builder.ts';
import { survivesFailure } from '../../../model/workload/unhealthy.ts';
import { byCreation, slotKey } from '../../../model/slots/slot.ts';
import { isCreatedByUpdate } from '../orchestrator/slots.ts';
import { isOverdue, isLate, SLOW_START_MS } from '../../../model/workload/slow-start.ts';
import { crashingMember } from '../../../model/status/restarts.ts';
import { listensOnLoopback } from '../../../model/workload/safe-update.ts';

/** The inputs to the updater's decisions. A task has an outcome once it has come up or has failed. */
export interface UpdateProgress {
  /** Keys of the slots for which this update has created a task. */
  readonly attempted: ReadonlySet<string>;
  /** Tasks that count against `parallelism`: those still starting, and those that are resting. */
  readonly busy: number;
  /** The tasks that had their outcome less than the policy's rest time ago. */
  readonly resting: number;
  readonly failures: number;
  /** The ids of those tasks. */
  readonly failed: ReadonlySet<string>;
  /** The most recent failure, which a pause or rollback names as its cause. */
  readonly lastFailed: Task | null;
  /** When the last task had its outcome; null while none has one. */
  readonly lastOutcomeAt: number | null;
}

/** Whether the task terminated without being asked to. */
function endedByItself(task: Task): boolean {
  return hasFailed(task) || isCompleted(task);
}

/**
 * When the task counts as failed unless it progresses towards RUNNING. A pull's reports extend the deadline.
 * @param turnAt see {@link turnOf}.
 */
function startDeadline(
  task: Task,
  { lateAt }: TaskUpdateMark,
  policy: UpdatePolicy,
  turnAt: number,
  context: PlanContext,
): number {
  const { meta, spec } = task;
  if (lateAt !== undefined) return surelyDueAt(lateAt, SLOW_START_MS, context);
  const since = Math.max(
    meta.createdAt,
    isPastScheduling(task) ? meta.updatedAt : (task.prepull?.at ?? 0),
    Math.min(turnAt, context.nowMs),
  );
  // Unlike a pause, a rollback would end a start that the file allows to take longer.
  const allowedMs = policy.undoesFailure ? (spec.container.healthCheck?.startPeriodMs ?? 0) : 0;
  return surelyDueAt(since, UPDATE_START_DEADLINE_MS + allowedMs, context);
}

/** Whether the task has its images, but no place yet. */
function isPrepulled(task: Task): boolean {
  return task.prepull?.isDone === true && !isPastScheduling(task);
}

/** When all slots stop at once, the prepared tasks wait for the slowest pull, which has its own deadline. */
function lastPreparation(
  created: readonly Task[],
  { parallelism, order }: UpdatePolicy,
  nowMs: number,
): number {
  if (parallelism !== 0 || order !== 'stop-first') return 0;
  const endAt = (task: Task): number => {
    const { runningAt, failedAt } = task.update as TaskUpdateMark;
    if (isPrepulled(task)) return task.prepull?.at ?? 0;
    const isUnprepared = isActive(task) && !isPastPreparation(task);
    return runningAt ?? failedAt ?? (isUnprepared ? nowMs : task.meta.updatedAt);
  };
  return created.reduce((last, task) => Math.max(last, endAt(task)), 0);
}

/**
 * A surge may have more tasks than there is room for. They take turns, so their wait restarts whenever one of
 * them comes up.
 */
function lastTurn(created: readonly Task[], { queuesForRoom, restMs }: UpdatePolicy, nowMs: number): number {
  if (!queuesForRoom) return 0;
  const upAt = (task: Task): number => {
    const { runningAt, failedAt } = task.update as TaskUpdateMark;
    return runningAt ?? (failedAt === undefined && isUp(task) ? nowMs : -Infinity);
  };
  return created.reduce((last, task) => Math.max(last, upAt(task) + restMs), 0);
}

/** When the task last waited for others. Its start deadline counts from then at the earliest. */
function turnOf(task: Task, roomAt: number, preparedAt: number, nowMs: number): number {
  if (hasMessage(task.status, 'AwaitsVolumeOperation')) return nowMs;
  if (awaitsRelease(task) && isStartable(task)) return preparedAt;
  if (isPastScheduling(task)) return 0;
  return isPrepulled(task) ? Math.max(roomAt, preparedAt) : roomAt;
}

function succeeded(mark: TaskUpdateMark, nowMs: number): TaskUpdateMark {
  return (mark.runningAt ?? mark.failedAt) === undefined ? { ...mark, runningAt: nowMs } : mark;
}

/** The task's updated mark. */
function nextMark(
  task: Task,
  mark: TaskUpdateMark,
  policy: UpdatePolicy,
  turnAt: number,
  context: PlanContext,
  isPatient: boolean,
): TaskUpdateMark {
  const { nowMs } = context;
  if (mark.failedAt !== undefined) return mark;
  if (policy.provesNewTasks && isUp(task) && listensOnLoopback(task.status))
    return { ...mark, failedAt: nowMs };
  const hasExited =
    endedByItself(task) ||
    survivesFailure(task) ||
    (policy.countsRestarts && crashingMember(task.status, 1) !== undefined);
  if (mark.runningAt === undefined) {
    if (isUp(task) && !hasExited) return { ...mark, runningAt: nowMs };
    const stuck =
      isActive(task) &&
      (nowMs >= startDeadline(task, mark, policy, turnAt, context) || (!isPatient && isOverdue(task)));
    if (hasExited || stuck) return { ...mark, failedAt: nowMs };
    return policy.undoesFailure && mark.lateAt === undefined && isLate(task)
      ? { ...mark, lateAt: nowMs }
      : mark;
  }
  if (!hasExited) return mark;
  const ranMs = task.meta.updatedAt - mark.runningAt;
  // A version that crashes a little later must not go on to replace the remaining old tasks.
  return ranMs <= policy.monitorMs || policy.undoesFailure ? { ...mark, failedAt: nowMs } : mark;
}

/**
 * Computes the update's progress, and plans the changes to task marks.
 * @param ending ids of the tasks that this plan shuts down if the update continues.
 * @param mayComplete whether a task that exits with code 0 has succeeded.
 */
export function readProgress(
  builder: PlanBuilder,
  service: Service,
  status: UpdateStatus,
  policy: UpdatePolicy,
  tasks: Iterable<Task>,
  ending: ReadonlySet<string>,
  mayComplete: boolean,
): UpdateProgress {
  const { nowMs } = builder.context;
  const created = [...tasks].filter((task) => isCreatedByUpdate(service, status, task)).sort(byCreation);
  const roomAt = lastTurn(created, policy, nowMs);
  const preparedAt = lastPreparation(created, policy, nowMs);
  // Failing for a slow starter would neither spare another slot nor restore this one.
  const isPatient = (status.slots ?? 1) <= 1 && policy.failureAction !== 'rollback';
  const attempted = new Set<string>();
  let busy = 0;
  let resting = 0;
  const failed = new Set<string>();
  let lastFailed: Task | null = null;
  let lastFailedAt = 0;
  let lastOutcomeAt: number | null = null;
  for (const task of created) {
    attempted.add(slotKey(service, task));
    const mark = task.update as TaskUpdateMark;
    const turnAt = turnOf(task, roomAt, preparedAt, nowMs);
    const next =
      mayComplete && isCompleted(task)
        ? succeeded(mark, nowMs)
        : nextMark(task, mark, policy, turnAt, builder.context, isPatient);
    if (next !== mark) patchTask(builder, task, { update: next });
    if (next.failedAt !== undefined) {
      failed.add(task.id);
      if (next.failedAt >= lastFailedAt) [lastFailed, lastFailedAt] = [task, next.failedAt];
    }
    const outcomeAt = next.runningAt ?? next.failedAt;
    if (outcomeAt !== undefined) {
      lastOutcomeAt = Math.max(lastOutcomeAt ?? outcomeAt, outcomeAt);
      if (isDue(outcomeAt, policy.restMs, nowMs)) continue;
      busy++;
      resting++;
      wakeBy(builder, outcomeAt + policy.restMs);
    } else if (isActive(task) && !ending.has(task.id) && !hasEnded(task)) {
      busy++;
      wakeBy(builder, startDeadline(task, next, policy, turnAt, builder.context));
    }
  }
  return { attempted, busy, resting, failures: failed.size, failed, lastFailed, lastOutcomeAt };
}

/**
 * Decides when the CLI stops waiting for a service that is not making progress.
 *
 * - An update in progress handles its own failed tasks; failures end the wait only after it has ended. Under
 *   `spec.rollout` it never gives up, so they end the wait at once.
 * - Tasks that had failed before the wait began are ignored.
 */
import type { ServiceView } from '../../model/api.ts';
import type { Task } from '../../model/objects.ts';
import { runFailure } from '../../model/status/job-status.ts';
import { rolloutStall } from '../../model/status/rollout-status.ts';
import { isUpdating } from '../../model/status/service-status.ts';
import { exceededDeadline, hasError, isStoppedBySwarmd } from '../../model/status/task-codes.ts';
import {
  compareTaskStates,
  hasEnded,
  hasFailed,
  isDesired,
  isTerminalState,
} from '../../model/task-state.ts';
import { isUpToDate } from '../../model/task-currency.ts';
import { findCondition } from '../../model/status/conditions.ts';
import { type Problem, taskProblem } from '../output/progress.ts';
import { crashingMember, lastExitOf, wholeMember } from '../../model/status/restarts.ts';
import { isGlobal, isJob } from '../../model/workload/service-mode.ts';
import { isOverdue, isLate, SLOW_START_MS } from '../../model/workload/slow-start.ts';
import { updatePolicy } from '../../model/workload/update-policy.ts';
import { portProblem } from '../../model/status/port-wait.ts';
import { awaitsImage } from '../../model/workload/run-labels.ts';

/** Failures in one slot, or of one container that restarts in place, that end the wait. */
export const SLOT_FAILURES_MAX = 5;
/** How long a task may be blocked, such as without a node or its image, while the service makes no progress. */
export const UNSCHEDULABLE_MS = 60_000;
/** The same limit for a task that has started but is not ready. */
export const NOT_READY_MS = 600_000;
/** The managers undo a safe update whose task is late, so the command waits this much longer for that. */
const VERDICT_MS = 10_000;

/** How long a dependency must have failed. The managers may not yet have seen the change that repairs it. */
export const DEPENDENCY_FAILED_MS = 2_000;

const ONCE_ADVICE = '. To run it only once, set restart: "no" or --restart-condition none';

/** Tracks one service across the polls of a wait. */
export class ProgressDeadline {
  readonly #endedBefore: ReadonlySet<string>;
  readonly #failures = new Map<string, Set<string>>();
  #stuckSince: number | null = null;
  readonly #isHealthAwaited: boolean;
  #done = -1;
  #dependency = { state: 'waiting', since: 0 };

  /** `tasks` are the service's tasks when the wait begins. */
  constructor(tasks: readonly Task[], isHealthAwaited = false) {
    this.#isHealthAwaited = isHealthAwaited;
    this.#endedBefore = new Set(tasks.filter(endedEarly).map((task) => task.id));
  }

  /** Returns why further waiting is pointless, or null. `done` is the number of tasks that have converged. */
  check(service: ServiceView, tasks: readonly Task[], done: number, nowMs: number): Problem | null {
    const wait = service.dependencyStatus?.wait;
    const dependencyState = wait?.state ?? 'waiting';
    if (dependencyState !== this.#dependency.state)
      this.#dependency = { state: dependencyState, since: nowMs };
    if (wait !== undefined) {
      const limitMs = { waiting: Infinity, failing: UNSCHEDULABLE_MS, failed: DEPENDENCY_FAILED_MS }[
        wait.state
      ];
      return nowMs - this.#dependency.since < limitMs ? null : { message: wait.problem };
    }
    const own = tasks.filter((task) => isCurrent(service, task) && task.desiredState !== 'remove');
    const failing = this.#countFailures(service, own);
    const limit = runFailure(service) ?? rolloutStall(service);
    if (limit !== null) {
      const cause = own.findLast(hasFailed) ?? own.findLast(({ status }) => status.error !== '');
      return cause === undefined ? { message: limit } : taskProblem(cause, `${limit}: ${cause.status.error}`);
    }
    if (!isUpdating(service.updateStatus) || updatePolicy(service).awaitsAvailability) {
      const alive = new Set(own.filter((task) => !hasEnded(task)).map((task) => slotOf(service, task)));
      const abandoned = own.find(
        (task) =>
          task.finished === true &&
          (isFailedOrLost(task) ||
            isStoppedBySwarmd(task.status) ||
            (isJob(service.spec) && exceededDeadline(task))) &&
          !alive.has(slotOf(service, task)),
      );
      if (abandoned !== undefined)
        return taskProblem(
          abandoned,
          `task ${abandoned.id.slice(0, 12)} ${abandoned.status.state} and is not started again: ${abandoned.status.error}`,
        );
      if (failing?.status.state === 'complete')
        return {
          message: `${SLOT_FAILURES_MAX} tasks in a row ended, the last one (${failing.id.slice(0, 12)}) with exit code 0${ONCE_ADVICE}`,
        };
      if (failing !== undefined) {
        return taskProblem(
          failing,
          `${SLOT_FAILURES_MAX} tasks in a row ended, the last one (${failing.id.slice(0, 12)}) with: ${failing.status.error}`,
        );
      }
    }
    // Also during a rollout, which waits for such a task.
    const crashing = own.find(
      (task) => isDesired(task) && !awaitsImage(task) && crashingMember(task.status, SLOT_FAILURES_MAX),
    );
    const member = crashing && wholeMember(crashing.spec, crashing.status);
    const advice = member && lastExitOf(member)?.exitCode === 0 ? ONCE_ADVICE : '';
    if (crashing !== undefined)
      return taskProblem(
        crashing,
        `a container of task ${crashing.id.slice(0, 12)} keeps exiting: ${crashing.status.error}${advice}`,
      );
    const isQueued = awaitsRoom(service, tasks);
    return this.#stuckBecause(
      service,
      isQueued ? own.filter(({ status }) => status.state !== 'pending') : own,
      done,
      nowMs,
    );
  }

  /** Records new failures. Returns a task whose failure reached its slot's limit. */
  #countFailures(service: ServiceView, own: readonly Task[]): Task | undefined {
    let last: Task | undefined;
    for (const task of own) {
      if (!endedEarly(task) || this.#endedBefore.has(task.id)) continue;
      // A task that completes for good is marked so a moment later.
      if (!isFailedOrLost(task) && !restartsCompleted(service)) continue;
      const slot = slotOf(service, task);
      const failed = this.#failures.get(slot) ?? new Set();
      this.#failures.set(slot, failed);
      if (failed.has(task.id)) continue;
      failed.add(task.id);
      if (failed.size >= SLOT_FAILURES_MAX) last = task;
    }
    return last;
  }

  #stuckBecause(service: ServiceView, own: readonly Task[], done: number, nowMs: number): Problem | null {
    const isJudged = isUpdating(service.updateStatus) && updatePolicy(service).undoesFailure;
    const limitOf = (task: Task): number | null =>
      deadlineMs(
        task,
        this.#isHealthAwaited && isOverdue(task) ? 0 : SLOW_START_MS + (isJudged ? VERDICT_MS : 0),
      );
    const stuck = own.filter((task) => limitOf(task) !== null);
    const isJobRunning = own.some((task) => isRunningJobTask(task));
    if (stuck.length === 0 || isJobRunning || done !== this.#done) this.#stuckSince = null;
    this.#done = done;
    if (stuck.length === 0 || isJobRunning) return null;
    this.#stuckSince ??= nowMs;
    const waited = nowMs - this.#stuckSince;
    const expired = stuck.find((task) => waited >= (limitOf(task) ?? 0));
    return expired === undefined
      ? null
      : taskProblem(expired, expired.status.error || portProblem(expired.status));
  }
}

/** Whether the pending tasks of a surge wait for their turn: another task is starting or stopping, which makes room. */
function awaitsRoom(service: ServiceView, tasks: readonly Task[]): boolean {
  if (!isUpdating(service.updateStatus) || !updatePolicy(service).queuesForRoom) return false;
  return tasks.some(
    ({ status, desiredState }) =>
      compareTaskStates(status.state, 'assigned') >= 0 &&
      !isTerminalState(status.state) &&
      !(status.state === 'running' && desiredState === 'running'),
  );
}

function isFailedOrLost(task: Task): boolean {
  return hasFailed(task) || task.status.state === 'orphaned';
}

/** Whether the task failed, or exited with 0 although its service is meant to keep running. */
function endedEarly(task: Task): boolean {
  const { status, finished, jobIteration } = task;
  return (
    isFailedOrLost(task) || (status.state === 'complete' && finished !== true && jobIteration === undefined)
  );
}

function restartsCompleted({ spec, runsOnce }: ServiceView): boolean {
  return spec.task.restart.condition === 'any' && runsOnce !== true;
}

/** Whether the task has the service's current spec and, for a job, belongs to its current run. */
function isCurrent(service: ServiceView, task: Task): boolean {
  return isUpToDate(service, task) && task.jobIteration === service.jobIteration;
}

function slotOf(service: ServiceView, task: Task): string {
  return isGlobal(service) ? task.nodeId : String(task.slot);
}

/** A job's other tasks may be waiting for a running one to finish. */
function isRunningJobTask({ jobIteration, status: { state } }: Task): boolean {
  return jobIteration !== undefined && state === 'running';
}

/** How long the task may stay blocked; null if it is not blocked. */
function deadlineMs(task: Task, slowStartMs: number): number | null {
  if (isDesired(task) && hasError(task.status, 'ImageChangeFailed')) return UNSCHEDULABLE_MS;
  const blocked = task.desiredState === 'shutdown' ? undefined : findCondition(task, 'Blocked');
  if (blocked === undefined) return isDesired(task) && isLate(task) && !isOverdue(task) ? slowStartMs : null;
  if (blocked.reason !== 'NotReady') return UNSCHEDULABLE_MS;
  return isOverdue(task) ? slowStartMs : NOT_READY_MS;
}

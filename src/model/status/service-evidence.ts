/** Sorts the tasks of a service by what is wrong with them. */
import { assertNever } from '../../base/assert.ts';
import type { ServiceView } from '../api.ts';
import { looksLikeServer } from '../workload/one-shot.ts';
import { findCondition } from './conditions.ts';
import type { Service, Task } from '../objects.ts';
import { exceededDeadline, isExitUnconfirmed, isStoppedBySwarmd } from './task-codes.ts';
import { crashingMember, isStarting } from './restarts.ts';
import { isPaused } from './service-status.ts';
import { type TaskPhase, taskPhase } from '../slots/task-phase.ts';
import { isUpToDate } from '../task-currency.ts';
import { foundNoNode, isDesired } from '../task-state.ts';
import { stableService } from '../canary/status.ts';
import { isSpared } from '../workload/update-policy.ts';
import { isGlobal } from '../workload/service-mode.ts';
import { placeOf } from '../slots/slot.ts';

/** Older failures do not affect a service's health. */
export const FAILURE_WINDOW_MS = 10 * 60_000;
/** How long a task may take to start or to become healthy before it counts as a problem. */
export const GRACE_PERIOD_MS = 60_000;
/** The same for a running task that has become unhealthy. Its check has had its retries already. */
const UNHEALTHY_GRACE_MS = 30_000;
/** Failures within the window that count as repeated. */
export const REPEATED_FAILURES = 2;
/** A service's tasks, classified. */
export interface Evidence {
  readonly service: ServiceView;
  readonly tasks: readonly Task[];
  readonly nowMs: number;
  /** Failed tasks of any version, newest first. */
  readonly failed: Task[];
  /** Failed tasks of the current version and run within the failure window or still in their slot, newest first. */
  readonly recentFailures: Task[];
  /** Tasks that failed or were stopped by swarmd, and that the restart policy does not replace. */
  readonly abandoned: Task[];
  /** Tasks that ended without failure and that the restart policy does not replace. */
  readonly done: Task[];
  /** The errors that tasks wait to restart after, if they are repeated. A short task history keeps no other trace. */
  readonly repeatedErrors: string[];
  /** Tasks of a server that exited with code 0 soon after their start and were replaced, within the failure window. */
  readonly earlyExits: Task[];
  readonly unschedulable: Task[];
  /** Tasks that have been starting for longer than the grace period. */
  readonly slow: Task[];
  readonly unhealthy: Task[];
  /** Tasks with a container that keeps restarting in place. */
  readonly crashing: Task[];
  /** Tasks whose container has exited while their engine does not respond. */
  readonly exited: Task[];
  /** Tasks that wait for their node. */
  readonly unreachable: Task[];
}

/** One pass, because every read of a service runs this over all its tasks. */
export function classify(service: ServiceView, tasks: readonly Task[], nowMs: number): Evidence {
  const evidence: Evidence = {
    service,
    tasks,
    nowMs,
    failed: [],
    recentFailures: [],
    abandoned: [],
    done: [],
    repeatedErrors: [],
    earlyExits: [],
    unschedulable: [],
    slow: [],
    unhealthy: [],
    crashing: [],
    exited: [],
    unreachable: [],
  };
  const keepsSlot = slotKeeperCheck(service, tasks);
  const versions = [service.specVersion, stableService(service).specVersion];
  const openRuns = service.jobRuns?.filter((run) => run.endedAt === undefined) ?? [];
  for (const task of tasks) {
    const isWanted = versions.includes(task.specVersion) || isSpared(service.spec, task);
    // An earlier run that overlaps goes on with its own version.
    const isCurrent =
      task.jobIteration === service.jobIteration
        ? isWanted
        : openRuns.some(({ iteration }) => iteration === task.jobIteration);
    const phase = taskPhase(task);
    const hasFailed =
      phase === 'ended' && (exceededDeadline(task) || findCondition(task, 'Failed') !== undefined);
    if (hasFailed) evidence.failed.push(task);
    // One that failed during its restart delay still has its slot, whatever its node's clock says.
    const isRecent =
      task.desiredState === 'ready'
        ? isCurrent || keepsSlot(task)
        : isCurrent && nowMs - endedAt(task) < FAILURE_WINDOW_MS;
    if (hasFailed && isRecent) evidence.recentFailures.push(task);
    if (isCurrent && isEarlyExit(evidence, task)) evidence.earlyExits.push(task);
    if (task.finished === true && (isCurrent || keepsSlot(task)))
      (hasFailed || isStoppedBySwarmd(task.status) ? evidence.abandoned : evidence.done).push(task);
    if (isDesired(task)) noteDesired(evidence, task, phase, isCurrent);
  }
  for (const failures of [evidence.failed, evidence.recentFailures])
    failures.sort((a, b) => b.status.at - a.status.at);
  return evidence;
}

function isEarlyExit({ service, nowMs }: Evidence, task: Task): boolean {
  if (task.status.state !== 'complete' || task.finished === true) return false;
  const isRecent = nowMs - endedAt(task) < FAILURE_WINDOW_MS;
  return isRecent && endedAt(task) - releasedAt(task) < GRACE_PERIOD_MS && looksLikeServer(service.spec);
}

/** Adds what is wrong with a task that is meant to run. */
function noteDesired(evidence: Evidence, task: Task, phase: TaskPhase, isCurrent: boolean): void {
  // An attempt that was released counts only at first, because it may be a slow start that succeeds.
  const isFresh = phase === 'starting' && evidence.nowMs - releasedAt(task) < GRACE_PERIOD_MS;
  const origin = isCurrent && (task.desiredState === 'ready' || isFresh) ? task.origin : undefined;
  if (
    origin?.kind === 'ended' &&
    (origin.state === 'failed' || origin.state === 'rejected') &&
    (origin.failures?.count ?? 0) >= REPEATED_FAILURES
  )
    evidence.repeatedErrors.push(origin.error);
  switch (phase) {
    case 'ended':
      return;
    case 'unreachable':
    case 'lost':
      // A global service does not count that node.
      if (!isGlobal(evidence.service)) evidence.unreachable.push(task);
      return;
    case 'starting':
    case 'serving':
    case 'unready':
      break;
    default:
      assertNever(phase);
  }
  // The first exit of this version has paused the update, so it is no accident.
  const exitsMin = isCurrent && isPaused(evidence.service.updateStatus) ? 1 : undefined;
  if (foundNoNode(task)) evidence.unschedulable.push(task);
  if (isExitUnconfirmed(task.status)) evidence.exited.push(task);
  else if (crashingMember(task.status, exitsMin) !== undefined) evidence.crashing.push(task);
  else if (evidence.nowMs > graceEndsAt(task)) {
    if (phase === 'starting' && findCondition(task, 'Waiting')?.reason !== 'AwaitingTurn')
      evidence.slow.push(task);
    if (task.status.healthy === false) evidence.unhealthy.push(task);
  }
}

/** The earliest time at which the task could start. */
export function releasedAt({ delayedStart, meta }: Task): number {
  return delayedStart?.notBefore ?? meta.createdAt;
}

/** Since when the task has its status. A node whose clock is ahead must not keep that recent. */
export function statusSince({ status, meta }: Task): number {
  return Math.min(status.at, meta.updatedAt);
}

/** From when the task's status counts as a problem. */
export function graceEndsAt(task: Task): number {
  const isUp = task.status.state === 'running' && !isStarting(task.spec, task.status);
  return statusSince(task) + (isUp ? UNHEALTHY_GRACE_MS : GRACE_PERIOD_MS);
}

/** Returns a predicate for the tasks that a change such as scaling left in their slot, although they are older. */
function slotKeeperCheck(service: Service, tasks: readonly Task[]): (task: Task) => boolean {
  let slots: ReadonlyMap<number | string, readonly Task[]> | undefined;
  return (task) => {
    if (task.jobIteration !== service.jobIteration || !isUpToDate(service, task)) return false;
    slots ??= Map.groupBy(tasks, placeOf);
    return slots.get(placeOf(task))?.every(({ specVersion }) => specVersion <= task.specVersion) === true;
  };
}

/** A node whose clock is behind must not make its failures look old. */
export function endedAt({ status, meta }: Task): number {
  return Math.max(status.at, meta.createdAt);
}

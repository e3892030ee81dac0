/**
 * Whether a task that has stopped is replaced, and the history that its successor gets.
 * Invariants:
 * 1. Leader timestamps (`meta`) are never compared with `status.at`, which comes from the worker's clock. A task's end
 *    is the `meta.updatedAt` of its last report, so a wrong clock on a worker affects no delay.
 * 2. Each task passes its restart history (`restarts`) to its successor, so the count survives the reaper and leader
 *    changes.
 */
import type { RestartHistory, Service, Task } from '../../../model/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { releasedTemplate } from '../../../model/status/dependency-status.ts';
import { isCompleted, isLive, isRejected, pendingDelay } from '../../../model/task-state.ts';
import {
  attemptsLeft,
  attemptsOfSlot,
  NO_ATTEMPTS,
  withAttempt,
} from '../../../model/workload/restart-budget.ts';
import { BACKOFF_RESET_MS } from '../../../model/workload/rollout-limits.ts';
import { awaitsTurn } from '../orchestrator/slots.ts';
import { rules, type StopCause } from './rules.ts';

/** When the task terminated, by the leader's clock. For a task with a delayed start, no earlier than that start. */
export function endedAt(task: Task): number {
  const { updatedAt } = task.meta;
  return Math.max(updatedAt, pendingDelay(task)?.notBefore ?? updatedAt);
}

/** Whether the policy allows a replacement. `condition: none` forbids one even after a drain or node loss. */
export function mayRestart(task: Task, cause: StopCause, isJob = false): boolean {
  const { condition } = task.spec.restart;
  const { policy } = rules[cause];
  // Its client is attached to this task alone.
  if (isOneOff(task.serviceAnnotations) && isLive(task)) return false;
  // The slot's first start is still to come, and the higher slots wait for it. Only a task that could not be
  // prepared has failed by itself: any other has lost its node, or was stopped by its fence.
  if (policy === 'ignored' || (awaitsTurn(task) && !isRejected(task))) return true;
  if (condition === 'none') return false;
  if (policy === 'condition') return true;
  if ((condition === 'on-failure' || isJob) && isCompleted(task)) return false;
  const at = endedAt(task);
  return attemptsLeft(task.spec.restart, attemptsOfSlot(task, task.status, at), at) > 0;
}

/** The replacement's restart history. It is kept per spec version, and only if the policy needs it. */
export function historyAfter(service: Service, task: Task, cause: StopCause): RestartHistory | undefined {
  const template = releasedTemplate(service);
  const { restart } = template.task;
  const { maxAttempts, backoff } = restart;
  if (maxAttempts === 0 && backoff === undefined) return undefined;
  const isSameVersion = task.specVersion === template.specVersion;
  const past = isSameVersion ? task.restarts : undefined;
  if (rules[cause].policy !== 'attempt') return past;
  const at = endedAt(task);
  const made = isSameVersion ? attemptsOfSlot(task, task.status, at) : NO_ATTEMPTS;
  const history = withAttempt(restart, made, at);
  if (backoff === undefined) return history;
  const ranMs = at - (task.delayedStart?.notBefore ?? task.meta.createdAt);
  const isReset = ranMs >= (backoff.resetAfterMs ?? BACKOFF_RESET_MS);
  return { ...history, streak: isReset ? 1 : (past?.streak ?? 0) + 1 };
}

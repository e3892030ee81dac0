/**
 * What a restart policy allows, and the history that it counts.
 * Invariants:
 * 1. Only leader timestamps (`meta`) are compared, never `status.at`, which comes from the worker's clock. A task's end
 *    is the `meta.updatedAt` of its last report, so a wrong clock on a worker affects no delay.
 * 2. Each task passes its restart history (`restarts`) to its successor, so the count survives the reaper and leader
 *    changes.
 */
import { WINDOW_RESTARTS_MAX } from '../../../model/defaults.ts';
import type { RestartHistory, Service, Task } from '../../../model/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { releasedTemplate } from '../../../model/status/dependency-status.ts';
import { isLive } from '../../../model/task-state.ts';
import { attemptsInPlace } from '../../../model/status/restarts.ts';
import { BACKOFF_RESET_MS } from '../../../model/workload/rollout-limits.ts';
import { awaitsTurn } from '../orchestrator/slots.ts';
import { rules, type StopCause } from './rules.ts';

/** When the task terminated, by the leader's clock. For a task with a delayed start, no earlier than that start. */
export function endedAt(task: Task): number {
  const { updatedAt } = task.meta;
  if (task.desiredState !== 'ready' || task.delayedStart === undefined) return updatedAt;
  return Math.max(updatedAt, task.delayedStart.notBefore);
}

/** Restarts that count against the policy of a task that just ended. */
function countedRestarts(task: Task): number {
  const history = task.restarts;
  if (history === undefined) return 0;
  const { windowMs } = task.spec.restart;
  if (windowMs === 0) return history.count;
  const from = endedAt(task) - windowMs;
  return history.times.filter((time) => time > from).length;
}

/** Whether the policy allows a replacement. `condition: none` forbids one even after a drain or node loss. */
export function mayRestart(task: Task, cause: StopCause, isJob = false): boolean {
  const { condition, maxAttempts, windowMs } = task.spec.restart;
  const { policy } = rules[cause];
  // Its client is attached to this task alone.
  if (isOneOff(task.serviceAnnotations) && isLive(task)) return false;
  // The slot's first start is still to come, and the higher slots wait for it. Only a task that could not be
  // prepared has failed by itself: any other has lost its node, or was stopped by its fence.
  if (policy === 'ignored' || (awaitsTurn(task) && task.status.state !== 'rejected')) return true;
  if (condition === 'none') return false;
  if (policy === 'condition') return true;
  if ((condition === 'on-failure' || isJob) && task.status.state === 'complete') return false;
  if (maxAttempts === 0) return true;
  const limit = windowMs === 0 ? maxAttempts : Math.min(maxAttempts, WINDOW_RESTARTS_MAX);
  return countedRestarts(task) + attemptsInPlace(task.status) < limit;
}

/** The replacement's restart history. It is kept per spec version, and only if the policy needs it. */
export function historyAfter(service: Service, task: Task, cause: StopCause): RestartHistory | undefined {
  const template = releasedTemplate(service);
  const { maxAttempts, windowMs, backoff } = template.task.restart;
  if (maxAttempts === 0 && backoff === undefined) return undefined;
  const past = task.specVersion === template.specVersion ? task.restarts : undefined;
  if (rules[cause].policy !== 'attempt') return past;
  const at = endedAt(task);
  const kept = windowMs === 0 ? [] : [...(past?.times ?? []), at].filter((time) => time > at - windowMs);
  const limit = Math.min(maxAttempts, WINDOW_RESTARTS_MAX);
  const inPlace = task.specVersion === template.specVersion ? attemptsInPlace(task.status) : 0;
  const history = { count: (past?.count ?? 0) + inPlace + 1, times: limit === 0 ? [] : kept.slice(-limit) };
  if (backoff === undefined) return history;
  const ranMs = at - (task.delayedStart?.notBefore ?? task.meta.createdAt);
  const isReset = ranMs >= (backoff.resetAfterMs ?? BACKOFF_RESET_MS);
  return { ...history, streak: isReset ? 1 : (past?.streak ?? 0) + 1 };
}

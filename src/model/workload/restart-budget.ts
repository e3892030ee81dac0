/**
 * How often a restart policy lets a slot restart. Managers and nodes both ask here.
 *
 * As in Swarm, a slot may restart while it has made fewer than `maxAttempts` attempts: in all, or within the last
 * `windowMs`. A replacement of the task and a restart in place are an attempt each.
 */
import { WINDOW_RESTARTS_MAX } from '../defaults.ts';
import type { RestartHistory, Task, TaskStatus } from '../objects.ts';
import type { MemberStatus } from '../pod.ts';
import type { RestartPolicy } from '../spec.ts';

export type Attempts = Pick<RestartHistory, 'count' | 'times'>;

export const NO_ATTEMPTS: Attempts = { count: 0, times: [] };

/** The attempts that the slot may still make at `atMs`. Infinity if the policy has no limit. */
export function attemptsLeft(policy: RestartPolicy, made: Attempts, atMs: number): number {
  if (policy.maxAttempts === 0) return Infinity;
  if (policy.windowMs === 0) return policy.maxAttempts - made.count;
  return windowLimit(policy) - withinWindow(policy, made.times, atMs).length;
}

/** Adds an attempt at `atMs`, and forgets the times that can no longer count. */
export function withAttempt(policy: RestartPolicy, { count, times }: Attempts, atMs: number): Attempts {
  return { count: count + 1, times: withinWindow(policy, [...times, atMs], atMs) };
}

/**
 * The attempts of the task's slot: those before the task, and the task's own.
 * @param statusAtMs the time of `status` by the caller's clock.
 */
export function attemptsOfSlot(
  { restarts = NO_ATTEMPTS }: Pick<Task, 'restarts'>,
  status: TaskStatus,
  statusAtMs = status.at,
): Attempts {
  const { count, times } = attemptsInPlace(status);
  return {
    count: restarts.count + count,
    times: [...restarts.times, ...times.map((time) => time - status.at + statusAtMs)],
  };
}

/**
 * The attempts that a task has made on its node, by the node's clock. Managers get no times, and nodes before 0.5.0
 * stored none. Each attempt then counts as made at the latest possible time.
 */
export function attemptsInPlace({ members, at }: TaskStatus): Attempts {
  const member = members?.[0];
  if (member?.attempts === undefined) return NO_ATTEMPTS;
  const { attempts: count, attemptTimes, state, run } = member;
  const latest = state === 'backoff' ? at : (run?.startedAt ?? at);
  const length = Math.min(count, WINDOW_RESTARTS_MAX);
  return { count, times: attemptTimes ?? Array.from({ length }, () => latest) };
}

/** What a node stores of {@link attemptsInPlace}. With a window, only the attempts within it are reported. */
export function storedAttempts(
  policy: RestartPolicy,
  { count, times }: Attempts,
  atMs: number,
): Pick<MemberStatus, 'attempts' | 'attemptTimes'> {
  if (policy.windowMs === 0) return { attempts: count };
  const attemptTimes = withinWindow(policy, times, atMs);
  return { attempts: attemptTimes.length, attemptTimes };
}

function windowLimit({ maxAttempts }: RestartPolicy): number {
  return Math.min(maxAttempts, WINDOW_RESTARTS_MAX);
}

function withinWindow(policy: RestartPolicy, times: readonly number[], atMs: number): number[] {
  if (policy.windowMs === 0 || policy.maxAttempts === 0) return [];
  return times.filter((time) => time > atMs - policy.windowMs).slice(-windowLimit(policy));
}

/** Resolves the settings of rollout.ts to numbers. */
import type { RestartPolicy } from '../spec.ts';
import type { DisruptionBudget, TaskCount } from './rollout.ts';

/** The default of `RestartBackoff.resetAfterMs`. */
export const BACKOFF_RESET_MS = 10 * 60_000;

/** Parses `2` or `25%`; null for any other text. */
export function parseTaskCount(text: string): TaskCount | null {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  return /^\d{1,4}(\.\d{1,4})?%$/.test(text) ? (text as TaskCount) : null;
}

/** Whether the count is 0 for any number of replicas. */
export function isZero(count: TaskCount = 0): boolean {
  return Number.parseFloat(String(count)) === 0;
}

/** The count as a number of tasks, for a service with `total` replicas. */
export function resolveCount(count: TaskCount, total: number, round: (value: number) => number): number {
  if (typeof count === 'number') return count;
  // In whole millionths, so that binary fractions cannot tip the rounding.
  return round((Math.round(Number.parseFloat(count) * 1e4) * total) / 1e6);
}

/** The ready tasks that a budget requires of `total` replicas. */
export function requiredTasks({ minAvailable, maxUnavailable = 0 }: DisruptionBudget, total: number): number {
  return minAvailable === undefined
    ? Math.max(0, total - resolveCount(maxUnavailable, total, Math.ceil))
    : resolveCount(minAvailable, total, Math.ceil);
}

/** The delay of the restart that is number `streak` in a row, from 1. */
export function restartDelayMs({ delayMs, backoff }: RestartPolicy, streak = 1): number {
  if (backoff === undefined) return delayMs;
  return Math.round(Math.min(backoff.maxDelayMs, delayMs * backoff.factor ** (streak - 1)));
}

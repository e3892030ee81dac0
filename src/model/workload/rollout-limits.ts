/** Resolves the settings of rollout.ts to numbers. */
import type { RestartPolicy, ServiceSpec, UpdateConfig } from '../spec.ts';
import { overlapObstacle } from './exclusivity.ts';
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

function resolve(count: TaskCount, total: number, round: (value: number) => number): number {
  if (typeof count === 'number') return count;
  // In whole millionths, so that binary fractions cannot tip the rounding.
  return round((Math.round(Number.parseFloat(count) * 1e4) * total) / 1e6);
}

/** The most tasks above the replica count, and the most slots without a ready task. One of them is above 0. */
export interface UpdateLimits {
  readonly surge: number;
  readonly unavailable: number;
}

/** Whether an update goes by {@link UpdateLimits} instead of `parallelism` and `order`. */
export function hasLimits(
  { identity, rollout }: ServiceSpec,
  { maxSurge, maxUnavailable }: UpdateConfig,
): boolean {
  if (rollout?.strategy === 'recreate') return false;
  return (identity ?? rollout ?? maxSurge ?? maxUnavailable) !== undefined;
}

/** The limits for `total` slots. They round as those of Kubernetes' Deployments and DaemonSets. */
export function updateLimits(spec: ServiceSpec, config: UpdateConfig, total: number): UpdateLimits {
  const { maxSurge = 0, maxUnavailable = 0 } = config;
  const surge = overlapObstacle(spec) === null ? resolve(maxSurge, total, Math.ceil) : 0;
  const unavailable = resolve(maxUnavailable, total, spec.mode.kind === 'global' ? Math.ceil : Math.floor);
  return { surge, unavailable: surge === 0 ? Math.max(1, unavailable) : unavailable };
}

/** Whether the settings of an update or a rollback ask to start a new task beside the old one. */
export function asksToOverlap(spec: ServiceSpec, config: UpdateConfig): boolean {
  if (spec.rollout?.strategy === 'recreate') return false;
  return hasLimits(spec, config) ? !isZero(config.maxSurge) : config.order === 'start-first';
}

/** Whether the service's updates start a new task beside the old one. */
export function startsFirst(spec: ServiceSpec): boolean {
  return asksToOverlap(spec, spec.update) && overlapObstacle(spec) === null;
}

/** The ready tasks that a budget requires of `total` replicas. */
export function requiredTasks({ minAvailable, maxUnavailable = 0 }: DisruptionBudget, total: number): number {
  return minAvailable === undefined
    ? Math.max(0, total - resolve(maxUnavailable, total, Math.ceil))
    : resolve(minAvailable, total, Math.ceil);
}

/** The delay of the restart that is number `streak` in a row, from 1. */
export function restartDelayMs({ delayMs, backoff }: RestartPolicy, streak = 1): number {
  if (backoff === undefined) return delayMs;
  return Math.round(Math.min(backoff.maxDelayMs, delayMs * backoff.factor ** (streak - 1)));
}

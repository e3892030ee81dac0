/**
 * Deadlines from stored timestamps, tolerant of clock skew between leaders.
 * Invariant: a timestamp from a leader whose clock was ahead delays a deadline by at most one extra period. One that is
 * further in the future counts as long past, so nothing ever waits for a clock to catch up.
 */
import type { PlanTime } from './planner.ts';

/** Whether `periodMs` has passed since `stampMs`, which may come from a different clock. */
export function isDue(stampMs: number, periodMs: number, nowMs: number): boolean {
  const period = Math.max(0, periodMs);
  return nowMs >= stampMs + period || nowMs < stampMs - period;
}

/**
 * When `periodMs` has certainly passed since `stampMs`, for actions that are harmful if taken early. Timestamps from
 * before a clock jump prove nothing, so the period then counts from the jump.
 */
export function surelyDueAt(
  stampMs: number,
  periodMs: number,
  { nowMs, steadySinceMs = Number.NEGATIVE_INFINITY }: PlanTime,
): number {
  const isAhead = stampMs > nowMs + periodMs && steadySinceMs > Number.NEGATIVE_INFINITY;
  return periodMs + (isAhead ? steadySinceMs : Math.max(stampMs, steadySinceMs));
}

/** `nowMs`, but strictly after the previous update's start, because the start time identifies an update's tasks. */
export function laterThan(before: number | undefined, nowMs: number): number {
  return before === undefined ? nowMs : Math.max(nowMs, before + 1);
}

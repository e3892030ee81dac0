/**
 * Which log entries and times a list of segments covers. The list is ordered by {@link inLogOrder}. Neighbours overlap if
 * one of them was copied from another manager.
 */
import { SwarmdError } from '../../../base/errors.ts';
import type { HistoryGap } from './event-log.ts';

/** A segment has everything that happened in the entries after `after`, up to `lastIndex`. */
export interface Span {
  readonly after: number;
  readonly lastIndex: number;
  /** The times of its keyframe and of its last entry. */
  readonly firstMs: number;
  readonly lastMs: number;
}

/** A gap, with the entries that are missing: those after `after`, up to `lastIndex`. */
export interface Gap extends HistoryGap, Pick<Span, 'after' | 'lastIndex'> {}

export function inLogOrder(a: Span, b: Span): number {
  return a.after - b.after || a.firstMs - b.firstMs;
}

/** Whether `outer` makes `inner` unnecessary. */
export function includes(outer: Span, inner: Span): boolean {
  return outer.after <= inner.after && outer.firstMs <= inner.firstMs && outer.lastIndex >= inner.lastIndex;
}

/** Without the spans that end inside an earlier one, whose end is no gap. The last stays, since it may be growing. */
function outermost<T extends Span>(spans: readonly T[]): T[] {
  let reached = 0;
  return spans.filter(({ lastIndex }, at) => {
    reached = Math.max(reached, lastIndex);
    return lastIndex === reached || at === spans.length - 1;
  });
}

/** The gaps between the spans, and the one up to `nowMs` unless the last span is being recorded. */
export function gapsOf(all: readonly Span[], isRecording: boolean, nowMs: number): Gap[] {
  const spans = outermost(all);
  return spans.flatMap(({ lastIndex: after, lastMs: fromMs }, at) => {
    const next = spans[at + 1];
    if (next === undefined)
      return isRecording ? [] : { after, lastIndex: Infinity, fromMs, toMs: Math.max(nowMs, fromMs) };
    return next.after > after ? { after, lastIndex: next.after, fromMs, toMs: next.firstMs } : [];
  });
}

/** The span from which the state at a time can be rebuilt; null if there is none. */
export function spanAt<T extends Span>(all: readonly T[], isRecording: boolean, atMs: number): T | null {
  const spans = outermost(all);
  const position = spans.findLastIndex(({ firstMs }) => firstMs <= atMs);
  const [span, next] = [spans[position], spans[position + 1]];
  if (span === undefined) return null;
  // Before a gap, `lastMs` itself is unknown: a missing entry may have the same time.
  const isContinued = next === undefined ? isRecording : next.after <= span.lastIndex;
  return isContinued || atMs < span.lastMs ? span : null;
}

export function timeText(atMs: number): string {
  return new Date(atMs).toISOString().replace('.000Z', 'Z');
}

/** Rounded up, so that the history has the time that a user copies from a message. */
function nextSecond(atMs: number): string {
  return timeText(Math.ceil(atMs / 1000) * 1000);
}

/** The error for a time that {@link spanAt} finds no span for. */
export function notRecordedError(spans: readonly Span[], gaps: readonly Gap[], atMs: number): SwarmdError {
  const beginsAtMs = spans[0]?.firstMs ?? null;
  const gap = gaps.findLast(({ fromMs }) => fromMs <= atMs);
  let reason = 'this manager has none yet; its log says why if it cannot write one';
  if (beginsAtMs !== null) reason = `it begins at ${nextSecond(beginsAtMs)}`;
  if (beginsAtMs !== null && gap !== undefined)
    reason = `${reason}, but no manager that could be reached has recorded the time from ${timeText(gap.fromMs)} to ${nextSecond(gap.toMs)}`;
  const details = { beginsAtMs, ...(gap === undefined ? {} : { gapFromMs: gap.fromMs, gapToMs: gap.toMs }) };
  return new SwarmdError('FAILED_PRECONDITION', `the history does not have ${timeText(atMs)}: ${reason}`, {
    details,
  });
}

/** The arithmetic of the time machine: its window, its marks, and times as text. */
import type { Coverage } from '../../../../model/history/event-api.ts';
import type { HistoryEvent } from '../../../../model/history/event.ts';
import { momentText } from '../../ui/format.ts';

export const SPANS = { hour: 3_600_000, day: 86_400_000, week: 604_800_000 } as const;
export type Span = keyof typeof SPANS;
export const SPAN_OPTIONS = [
  ['hour', 'Hour'],
  ['day', 'Day'],
  ['week', 'Week'],
] as const;

/** The positions of the slider. */
export const STEPS = 600;
/** Marks that are closer than this many positions are joined. */
const MARK_STEPS = 5;

export const DEPLOYMENT_ACTIONS = [
  'deployed',
  'rolled-back',
  'update-started',
  'rollback-started',
  'promoted',
];
export const FAILURE_ACTIONS = [
  'failed',
  'down',
  'crash-loop',
  'update-paused',
  'rollback-paused',
  'rollback-failed',
  'run-failed',
  'certificate-failed',
];

export interface Window {
  readonly fromMs: number;
  readonly toMs: number;
}

export function spanOf(text: string, fallback: Span): Span {
  return Object.hasOwn(SPANS, text) ? (text as Span) : fallback;
}

/** The start of a span that ends at `endMs`, rounded down so that it seldom changes while the end moves. */
export function steadyStart(endMs: number, span: Span): number {
  const stepMs = SPANS[span] / 6;
  return Math.max(0, Math.floor((endMs - SPANS[span]) / stepMs) * stepMs);
}

/** The end of the slider's window; null for now. It stays as long as the window has the moment. */
export function windowEnd(
  endMs: number | null,
  at: number | undefined,
  span: Span,
  nowMs: number,
): number | null {
  if (at === undefined) return null;
  const toMs = endMs ?? nowMs;
  if (at <= toMs && at >= toMs - SPANS[span]) return endMs;
  const centred = at + SPANS[span] / 2;
  return centred < nowMs ? centred : null;
}

/** A history that is shorter than the span gets the whole slider. */
export function windowOf(toMs: number, span: Span, beginsAtMs: number | null): Window {
  const isInside = beginsAtMs !== null && beginsAtMs < toMs;
  return { fromMs: Math.max(toMs - SPANS[span], isInside ? beginsAtMs : 0), toMs };
}

export function positionOf({ fromMs, toMs }: Window, atMs: number): number {
  return Math.max(0, Math.min(STEPS, Math.round((STEPS * (atMs - fromMs)) / (toMs - fromMs))));
}

export function momentOf({ fromMs, toMs }: Window, position: number): number {
  return Math.ceil(fromMs + ((toMs - fromMs) * position) / STEPS);
}

export interface Mark {
  readonly position: number;
  /** The first of its events. */
  readonly event: HistoryEvent;
  readonly count: number;
}

export function marksOf(window: Window, events: readonly HistoryEvent[]): Mark[] {
  const inside = events.filter(({ atMs }) => atMs >= window.fromMs && atMs <= window.toMs);
  const groups = Map.groupBy(inside, ({ atMs }) => Math.floor(positionOf(window, atMs) / MARK_STEPS));
  return [...groups.values()].flatMap(([event, ...others]) =>
    event === undefined ? [] : { position: positionOf(window, event.atMs), event, count: others.length + 1 },
  );
}

/** Why a moment cannot be shown; null if it can. */
export function unrecordedText({ beginsAtMs, gaps }: Coverage, at: number, nowMs: number): string | null {
  if (at > nowMs) return 'This moment is in the future.';
  if (beginsAtMs === null) return 'This manager has recorded nothing yet.';
  if (at < beginsAtMs) return `This moment is not recorded: the history begins ${momentText(beginsAtMs)}.`;
  const gap = gaps.find(({ fromMs, toMs }) => at >= fromMs && at < toMs);
  return gap === undefined ? null : gapText(gap);
}

export function gapText({ fromMs, toMs }: Window): string {
  return `This manager has no record from ${momentText(fromMs)} to ${momentText(toMs)}.`;
}

/** Formats events and timelines. Times are in the client's zone, in the form that `--at` and `--since` take. */
import { escapeText, escapeValue } from '../../base/control-characters.ts';
import type { Coverage, TimelineLine, TimeRange } from '../../model/history/event-api.ts';
import { type HistoryEvent, roughDuration } from '../../model/history/event.ts';
import type { CliEnv } from '../context.ts';
import { styled } from './format.ts';

/** A line whose events span more than this says how long they took. */
const NOTABLE_SPAN_MS = 10_000;

/** `2026-03-01 14:05:09`. */
function localTime(ms: number): string {
  const shifted = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return shifted.toISOString().slice(0, 19).replace('T', ' ');
}

function storyText(
  cli: CliEnv,
  { message, by, alert }: Pick<HistoryEvent, 'message' | 'by' | 'alert'>,
  span = '',
): string {
  const notes = [...(by === undefined ? [] : [`by ${by}`]), ...(span === '' ? [] : [span])];
  const text = escapeValue(notes.length === 0 ? message : `${message}  [${notes.join(', ')}]`);
  return alert === undefined ? text : styled(cli, 'red', `${text}  [alert: ${alert}]`);
}

/** One line, escaped for `printRaw`. */
export function eventText(cli: CliEnv, event: HistoryEvent, format: string | undefined): string {
  if (format === 'json') return escapeText(JSON.stringify(event));
  return `${localTime(event.atMs)}  ${escapeValue(event.kind).padEnd(7)}  ${storyText(cli, event)}`;
}

/** The lines under a heading for each day, escaped for `printRaw`. */
export function timelineText(cli: CliEnv, lines: readonly TimelineLine[]): string {
  const days = Map.groupBy(lines, ({ fromMs }) => localTime(fromMs).slice(0, 10));
  const lineText = (line: TimelineLine): string => {
    const { fromMs, toMs } = line;
    const span = toMs - fromMs > NOTABLE_SPAN_MS ? `over ${roughDuration(toMs - fromMs)}` : '';
    return `  ${localTime(fromMs).slice(11)}  ${storyText(cli, line, span)}\n`;
  };
  return Array.from(
    days,
    ([day, ofDay]) => `${styled(cli, 'bold', day)}\n${ofDay.map(lineText).join('')}`,
  ).join('');
}

/** Where the requested time is not covered by the manager's history. */
export function coverageWarnings({ beginsAtMs, gaps }: Coverage, { sinceMs, untilMs }: TimeRange): string[] {
  const warnings = gaps.map(
    ({ fromMs, toMs }) =>
      `warning: this manager has no record from ${localTime(fromMs)} to ${localTime(toMs)}; another one may`,
  );
  if (beginsAtMs === null || (sinceMs ?? untilMs ?? Infinity) >= beginsAtMs) return warnings;
  return [`warning: the history of this manager begins at ${localTime(beginsAtMs)}`, ...warnings];
}

/** The times of `--at`, `--since` and `--until`. */
import { parseDurationMs } from '../../model/quantities.ts';
import { fullName, type SwarmdCommand, UsageError } from '../command.ts';
import { localDateTime } from '../../presentation/format.ts';

const DATE_AND_TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d?:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:?\d\d)?)?$/i;

/**
 * Reads a duration before now (`2h`, `3d`), seconds since the epoch, or a date with an optional time, which is in the
 * client's time zone unless it has an offset. Returns milliseconds since the epoch, or null.
 */
export function timeOf(text: string, nowMs: number): number | null {
  const duration = parseDurationMs(text, 'with days');
  if (duration.ok) return nowMs - duration.value;
  if (/^\d{1,12}(\.\d+)?$/.test(text)) return Number(text) * 1000;
  const [, date, time = '00:00', offset = ''] = DATE_AND_TIME.exec(text) ?? [];
  // Date.parse turns February 30 into a day of March.
  if (date === undefined || new Date(date).toJSON()?.slice(0, 10) !== date) return null;
  const atMs = Date.parse(`${date}T${time.replace(/^\d:/, '0$&')}${offset.toUpperCase()}`);
  return Number.isNaN(atMs) ? null : atMs;
}

/** {@link timeOf} the value of a flag such as `--since`. */
export function parseTime(command: SwarmdCommand, flag: string, text: string, nowMs: number): number {
  const atMs = timeOf(text, nowMs);
  if (atMs !== null) return atMs;
  throw new UsageError(
    `${flag} takes a duration such as 10m or a time such as 2026-01-31T12:00:00Z or "2026-01-31 12:00", not "${text}"`,
    fullName(command),
  );
}

/** A time in the client's zone, in a form that {@link timeOf} reads: `2026-03-01 14:05:00 +01:00`. */
export function localTimeText(atMs: number): string {
  const minutes = -new Date(atMs).getTimezoneOffset();
  const offset = new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);
  return `${localDateTime(atMs)} ${minutes < 0 ? '-' : '+'}${offset}`;
}

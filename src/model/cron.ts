/**
 * Parses cron expressions and computes when they are due in a time zone.
 *
 * Daylight saving time: a run in a skipped interval happens right after it, and a run in a repeated interval happens
 * only the first time. Expressions that match every hour follow elapsed time instead.
 *
 * Invariant: {@link nextTime} is monotonic, so the next run can be recomputed from any moment before it.
 */
import { assertDefined } from '../base/assert.ts';
import { ok, refuse, type Result } from '../base/result.ts';

/** A parsed expression. The arrays are sorted. */
export interface Cron {
  readonly minutes: readonly number[];
  readonly hours: readonly number[];
  readonly days: ReadonlySet<number>;
  readonly months: ReadonlySet<number>;
  /** 0 is Sunday. */
  readonly weekdays: ReadonlySet<number>;
  /** Both day of month and day of week are restricted, so matching either is enough. */
  readonly isEitherDay: boolean;
}

interface Field {
  readonly name: string;
  readonly first: number;
  readonly last: number;
  /** Names for the values, starting at `first`. */
  readonly words: readonly string[];
}

const MONTHS = ['JAN', 'FEB', 'MAR', 'APR', 'MAY', 'JUN', 'JUL', 'AUG', 'SEP', 'OCT', 'NOV', 'DEC'];
const WEEKDAYS = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];

const FIELDS: readonly Field[] = [
  { name: 'minute', first: 0, last: 59, words: [] },
  { name: 'hour', first: 0, last: 23, words: [] },
  { name: 'day of month', first: 1, last: 31, words: [] },
  { name: 'month', first: 1, last: 12, words: MONTHS },
  { name: 'day of week', first: 0, last: 7, words: WEEKDAYS },
];

const SHORTHANDS: Readonly<Record<string, string>> = {
  '@hourly': '0 * * * *',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@weekly': '0 0 * * 0',
  '@monthly': '0 0 1 * *',
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
};

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;
/** The search horizon: within 40 years every date, even 29 February, falls on every weekday. */
const DAYS_MAX = 40 * 366;
/** An upper bound on a change of the UTC offset. */
const CHANGE_MAX_MS = 3 * 60 * MINUTE_MS;

export const NEVER_MATCHES = 'never matches: that day does not exist in those months';

/** Parses an expression. An error names the field and its valid values. */
export function parseCron(text: string): Result<Cron> {
  const word = text.trim();
  const expression = word.startsWith('@') ? SHORTHANDS[word.toLowerCase()] : word;
  if (expression === undefined)
    return refuse(
      `invalid schedule "${word}": must be five fields or one of ${Object.keys(SHORTHANDS).join(', ')}`,
    );
  const parts = expression.split(/\s+/).filter((part) => part !== '');
  if (parts.length !== FIELDS.length) {
    const seconds = parts.length > FIELDS.length ? ' (seconds and years are not supported)' : '';
    const names = FIELDS.map(({ name }) => name).join(', ');
    return refuse(`"${text}" has ${parts.length} fields, expected five: ${names}${seconds}`);
  }
  const values: (readonly number[])[] = [];
  for (const [index, field] of FIELDS.entries()) {
    const read = parseField(field, parts[index] ?? '');
    if (!read.ok) return read;
    values.push(read.value);
  }
  const [minutes = [], hours = [], days = [], months = [], weekdays = []] = values;
  const cron = {
    minutes,
    hours,
    days: new Set(days),
    months: new Set(months),
    weekdays: new Set(weekdays.map((weekday) => weekday % 7)),
    isEitherDay: !parts[2]?.startsWith('*') && !parts[4]?.startsWith('*'),
  };
  return firstMatch(cron, 0) === null ? refuse(`"${text}" ${NEVER_MATCHES}`) : ok(cron);
}

function parseField(field: Field, text: string): Result<readonly number[]> {
  const { name, first, last, words } = field;
  const numbers = new Set<number>();
  for (const item of text.split(',')) {
    const [, all, from, to, step] = /^(?:(\*)|(\w+)(?:-(\w+))?)(?:\/(\d{1,3}))?$/.exec(item) ?? [];
    const begin = all === undefined ? numberOf(field, from) : first;
    const end =
      to === undefined ? (all === undefined && step === undefined ? begin : last) : numberOf(field, to);
    const by = step === undefined ? 1 : Number(step);
    if (begin === null || end === null || begin > end || by < 1 || by > last - first) {
      const named = words.length === 0 ? '' : ` (${words[0]}-${words.at(-1)})`;
      return refuse(
        `invalid ${name} "${text}": use ${first}-${last}${named}, ranges from low to high (${first}-${first + 4}), steps of up to ${last - first} (*/2), and lists of these (${first},${first + 5})`,
      );
    }
    for (let number = begin; number <= end; number += by) numbers.add(number);
  }
  return ok([...numbers].sort((a, b) => a - b));
}

function numberOf({ first, last, words }: Field, text = ''): number | null {
  const word = words.indexOf(text.toUpperCase());
  if (word >= 0) return first + word;
  const number = /^\d{1,2}$/.test(text) ? Number(text) : -1;
  return number >= first && number <= last ? number : null;
}

/** Whether this machine's time zone database knows `name`. */
export function isTimeZone(name: string): boolean {
  try {
    return /^[a-z]/i.test(name) && new Intl.DateTimeFormat('en-US', { timeZone: name }) instanceof Object;
  } catch {
    return false;
  }
}

/** The first time after `afterMs` at which the expression is due in the time zone. */
export function nextTime(cron: Cron, timeZone: string, afterMs: number): number {
  const followsTime = cron.hours.length === 24;
  let from = (Math.floor(afterMs / MINUTE_MS) + 1) * MINUTE_MS;
  // A skipped or repeated interval can only be detected by starting before the offset change.
  if (offsetAt(timeZone, from - CHANGE_MAX_MS) !== offsetAt(timeZone, from)) from -= CHANGE_MAX_MS;
  let offset = offsetAt(timeZone, from);
  /** The candidate time, as local wall-clock time. */
  let wall = from + offset;
  for (;;) {
    wall = assertDefined(firstMatch(cron, wall), 'an expression that never matches is rejected');
    if (wall - offset - from > 2 * DAY_MS) {
      from = wall - offset - DAY_MS;
      offset = offsetAt(timeZone, from);
    }
    const at = wall - offset;
    const change = changeBetween(timeZone, from, at);
    if (change === null) {
      if (at > afterMs) return at;
      wall += MINUTE_MS;
      continue;
    }
    const next = offsetAt(timeZone, change);
    const isSkipped = !followsTime && wall < change + next;
    if (isSkipped && change > afterMs) return change;
    if (isSkipped || followsTime) wall = change + next;
    from = change;
    offset = next;
  }
}

/** The last due time up to `untilMs`, by binary search from the known due time `dueMs`. */
export function lastTime(cron: Cron, timeZone: string, dueMs: number, untilMs: number): number {
  let [before, after] = [dueMs - 1, untilMs];
  while (after - before > MINUTE_MS) {
    const middle = Math.floor((before + after) / 2);
    if (nextTime(cron, timeZone, middle) <= untilMs) before = middle;
    else after = middle;
  }
  return nextTime(cron, timeZone, before);
}

/** The first matching wall-clock time from `wallMs` on; null if there is none within {@link DAYS_MAX}. */
function firstMatch(cron: Cron, wallMs: number): number | null {
  let day = Math.floor(wallMs / DAY_MS);
  let minute = Math.ceil((wallMs - day * DAY_MS) / MINUTE_MS);
  for (const end = day + DAYS_MAX; day < end; day++, minute = 0) {
    if (!isDay(cron, day)) continue;
    for (const hour of cron.hours) {
      const found = cron.minutes.find((one) => hour * 60 + one >= minute);
      if (found !== undefined) return day * DAY_MS + (hour * 60 + found) * MINUTE_MS;
    }
  }
  return null;
}

/** Whether the expression matches `day`, counted from 1970-01-01. */
function isDay({ days, months, weekdays, isEitherDay }: Cron, day: number): boolean {
  const [month, dayOfMonth] = dateOf(day);
  const isWeekday = weekdays.has((day + 4) % 7);
  if (!months.has(month)) return false;
  return isEitherDay ? isWeekday || days.has(dayOfMonth) : isWeekday && days.has(dayOfMonth);
}

/** The date of a day since 1970. Years are counted from 1 March, so that a leap day ends one. */
function dateOf(day: number): readonly [month: number, dayOfMonth: number, year: number] {
  const DAYS_OF_400_YEARS = 146_097;
  const day400 = (day + 719_468) % DAYS_OF_400_YEARS;
  const leapDays = Math.floor(day400 / 1_460) - Math.floor(day400 / 36_524) + Math.floor(day400 / 146_096);
  const year = Math.floor((day400 - leapDays) / 365);
  const dayOfYear = day400 - 365 * year - Math.floor(year / 4) + Math.floor(year / 100);
  const month = Math.floor((5 * dayOfYear + 2) / 153);
  const fullYear = 400 * Math.floor((day + 719_468) / DAYS_OF_400_YEARS) + year + Number(month >= 10);
  return [month < 10 ? month + 3 : month - 9, dayOfYear - Math.floor((153 * month + 2) / 5) + 1, fullYear];
}

/** RFC 3339 in whole seconds, for code that has no `Date`. */
export function utcText(atMs: number): string {
  const seconds = Math.floor(atMs / 1_000);
  const [month, day, year] = dateOf(Math.floor(seconds / 86_400));
  const two = (value: number): string => String(Math.floor(value)).padStart(2, '0');
  return `${year}-${two(month)}-${two(day)}T${two((seconds / 3_600) % 24)}:${two((seconds / 60) % 60)}:${two(seconds % 60)}Z`;
}

/** The first minute in (`from`, `to`] at which the UTC offset changes, or null. Assumes at most one change a day. */
function changeBetween(timeZone: string, from: number, to: number): number | null {
  const offset = offsetAt(timeZone, from);
  if (to <= from || offsetAt(timeZone, to) === offset) return null;
  let [before, after] = [from, to];
  while (after - before > MINUTE_MS) {
    const middle = before + Math.floor((after - before) / MINUTE_MS / 2) * MINUTE_MS;
    if (offsetAt(timeZone, middle) === offset) before = middle;
    else after = middle;
  }
  return after;
}

/** Cached, because creating a formatter takes a hundred times as long as using it. */
const formatters = new Map<string, Intl.DateTimeFormat>();

/** The zone's offset from UTC at `atMs`, in milliseconds. */
function offsetAt(timeZone: string, atMs: number): number {
  let formatter = formatters.get(timeZone);
  if (formatter === undefined) {
    // Fall back to UTC: a zone missing from this manager's database must not block the other schedules.
    const known = isTimeZone(timeZone) ? timeZone : 'UTC';
    formatter = new Intl.DateTimeFormat('en-US', { timeZone: known, timeZoneName: 'longOffset' });
    formatters.set(timeZone, formatter);
  }
  const [, sign, hours, minutes] = /GMT([+-])(\d\d):(\d\d)/.exec(formatter.format(atMs)) ?? [];
  if (sign === undefined) return 0;
  return (Number(hours) * 60 + Number(minutes)) * MINUTE_MS * (sign === '-' ? -1 : 1);
}

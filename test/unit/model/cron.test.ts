/** Cron expressions: due times in any time zone, and the errors for invalid ones. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type Cron, lastTime, nextTime, parseCron } from '../../../src/model/cron.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

function cron(text: string): Cron {
  const read = parseCron(text);
  assert.ok(read.ok, `${text} is refused`);
  return read.value;
}

/** The next times after `from`, as texts without seconds. */
function next(text: string, timeZone: string, from: string, count: number): string[] {
  const times: string[] = [];
  let at = Date.parse(`${from}Z`);
  while (times.length < count) {
    at = nextTime(cron(text), timeZone, at);
    times.push(new Date(at).toISOString().slice(0, 16));
  }
  return times;
}

test('fields hold numbers, names, ranges, steps and lists', () => {
  const cases: readonly [string, readonly string[]][] = [
    ['0 3 * * *', ['2027-01-02T03:00', '2027-01-03T03:00']],
    [
      '*/20 9-10 * * MON-FRI',
      ['2027-01-01T09:00', '2027-01-01T09:20', '2027-01-01T09:40', '2027-01-01T10:00'],
    ],
    ['5,50/5 23 31 dec *', ['2027-12-31T23:05', '2027-12-31T23:50', '2027-12-31T23:55', '2028-12-31T23:05']],
    ['0 0 29 2 *', ['2028-02-29T00:00', '2032-02-29T00:00']],
    ['@weekly', ['2027-01-03T00:00', '2027-01-10T00:00']],
    ['0 0 * * 7', ['2027-01-03T00:00']],
    // Either day is enough where both are given.
    ['0 0 13 * FRI', ['2027-01-08T00:00', '2027-01-13T00:00', '2027-01-15T00:00']],
  ];
  for (const [text, times] of cases)
    assert.deepEqual(next(text, 'UTC', '2027-01-01T03:00', times.length), times, text);
});

test('the time after a time is later, also to the millisecond', () => {
  const hourly = cron('@hourly');
  const at = Date.parse('2027-01-01T03:00Z');
  assert.equal(nextTime(hourly, 'UTC', at - 1), at);
  assert.equal(nextTime(hourly, 'UTC', at), at + HOUR_MS);
});

test('daylight saving changes neither skip nor repeat a run', () => {
  const paris = 'Europe/Paris';
  // 2:00 becomes 3:00.
  assert.deepEqual(next('30 2 * * *', paris, '2027-03-27T12:00', 2), [
    '2027-03-28T01:00',
    '2027-03-29T00:30',
  ]);
  assert.deepEqual(next('*/30 2,3 * * *', paris, '2027-03-27T12:00', 3), [
    '2027-03-28T01:00',
    '2027-03-28T01:30',
    '2027-03-29T00:00',
  ]);
  // 3:00 becomes 2:00.
  assert.deepEqual(next('30 2 * * *', paris, '2027-10-30T12:00', 2), [
    '2027-10-31T00:30',
    '2027-11-01T01:30',
  ]);
  assert.deepEqual(next('30 2 * * *', paris, '2027-10-31T01:10', 1), ['2027-11-01T01:30']);
  // Every hour goes on hour by hour.
  assert.deepEqual(next('15 * * * *', paris, '2027-10-30T23:30', 4), [
    '2027-10-31T00:15',
    '2027-10-31T01:15',
    '2027-10-31T02:15',
    '2027-10-31T03:15',
  ]);
  assert.deepEqual(next('15 * * * *', paris, '2027-03-28T00:00', 3), [
    '2027-03-28T00:15',
    '2027-03-28T01:15',
    '2027-03-28T02:15',
  ]);
  // A day that begins at 1:00.
  assert.deepEqual(next('0 0,12 * * *', 'America/Havana', '2027-03-14T00:00', 2), [
    '2027-03-14T05:00',
    '2027-03-14T16:00',
  ]);
});

const zones = [
  'UTC',
  'Europe/Paris',
  'America/Havana',
  'America/Santiago',
  'Australia/Lord_Howe',
  'Asia/Kolkata',
];
const FROM = Date.parse('2026-01-01T00:00Z');
const anyTime = fc.integer({ min: 0, max: 3 * 365 * 24 * 60 }).map((minutes) => FROM + minutes * MINUTE_MS);

const calendars = new Map(zones.map((timeZone) => [timeZone, new Intl.DateTimeFormat('sv', { timeZone })]));

function dateAt(timeZone: string, atMs: number): string {
  return calendars.get(timeZone)?.format(atMs) ?? '';
}

test('a time of the day comes once on every date of every zone', async () => {
  await fc.assert(
    fc.property(
      fc.constantFrom(...zones),
      fc.integer({ min: 0, max: 23 }),
      fc.integer({ min: 0, max: 59 }),
      (timeZone, hour, minute) => {
        const daily = cron(`${minute} ${hour} * * *`);
        let at = FROM;
        for (let day = 0; day < 400; day++) {
          const before = at;
          at = nextTime(daily, timeZone, at);
          if (day === 0) continue;
          const [one, other] = [before, at].map((time) => Date.parse(dateAt(timeZone, time)));
          assert.equal(
            (other as number) - (one as number),
            24 * HOUR_MS,
            `${timeZone} ${dateAt(timeZone, at)}`,
          );
        }
      },
    ),
    { numRuns: 60 },
  );
});

const field = (first: number, last: number): fc.Arbitrary<string> =>
  fc.oneof(
    { weight: 2, arbitrary: fc.constant('*') },
    fc.integer({ min: first, max: last }).map(String),
    fc.integer({ min: 1, max: last - first }).map((step) => `*/${step}`),
    fc
      .tuple(fc.integer({ min: first, max: last }), fc.integer({ min: first, max: last }))
      .map((ends) => ends.join()),
  );
const anyCron = fc
  .tuple(field(0, 59), field(0, 23), field(1, 28), field(1, 12), field(0, 6))
  .map((fields) => fields.join(' '));

test('the next time is the same from every moment before it, and the last time leads back to it', async () => {
  await fc.assert(
    fc.property(anyCron, fc.constantFrom(...zones), anyTime, fc.nat(), (text, timeZone, from, part) => {
      const at = nextTime(cron(text), timeZone, from);
      assert.ok(at > from);
      const between = from + (part % (at - from));
      assert.equal(nextTime(cron(text), timeZone, between), at, `${text} ${timeZone} from ${between}`);
      const until = at + (part % (100 * HOUR_MS));
      const last = lastTime(cron(text), timeZone, at, until);
      assert.ok(last >= at && last <= until && nextTime(cron(text), timeZone, last) > until);
      assert.equal(nextTime(cron(text), timeZone, last - 1), last);
    }),
    { numRuns: 1_000 },
  );
});

test('a date that must fall on a day of the week may be decades away', () => {
  const leapSunday = cron('0 0 29 2 */7');
  assert.equal(nextTime(leapSunday, 'UTC', Date.UTC(2026, 0, 1)), Date.UTC(2032, 1, 29));
  assert.equal(nextTime(leapSunday, 'UTC', Date.UTC(2088, 2, 1)), Date.UTC(2128, 1, 29));
});

test('in UTC every minute that matches is a time, and no other', async () => {
  const numbers = (text: string, first: number, last: number): Set<number> => {
    const all = Array.from({ length: last - first + 1 }, (_, index) => first + index);
    if (text.startsWith('*/'))
      return new Set(all.filter((one) => (one - first) % Number(text.slice(2)) === 0));
    return new Set(text === '*' ? all : text.split(',').map(Number));
  };
  await fc.assert(
    fc.property(anyCron, anyTime, (text, from) => {
      const [minutes = '', hours = '', days = '', months = '', weekdays = ''] = text.split(' ');
      const isRestricted = (part: string): boolean => !part.startsWith('*');
      const matches = (atMs: number): boolean => {
        const at = new Date(atMs);
        const isDay = numbers(days, 1, 31).has(at.getUTCDate());
        const isWeekday = numbers(weekdays, 0, 6).has(at.getUTCDay());
        const either = isRestricted(days) && isRestricted(weekdays);
        return (
          numbers(minutes, 0, 59).has(at.getUTCMinutes()) &&
          numbers(hours, 0, 23).has(at.getUTCHours()) &&
          numbers(months, 1, 12).has(at.getUTCMonth() + 1) &&
          (either ? isDay || isWeekday : isDay && isWeekday)
        );
      };
      const found = nextTime(cron(text), 'UTC', from);
      assert.ok(matches(found));
      const end = Math.min(found, from + 2 * 24 * HOUR_MS);
      for (let at = from + MINUTE_MS; at < end; at += MINUTE_MS)
        assert.ok(!matches(at), `${text} misses ${at}`);
    }),
    { numRuns: 60 },
  );
});

test('an error names the invalid field and its valid values', () => {
  const cases: readonly [string, RegExp][] = [
    ['60 3 * * *', /^invalid minute "60": use 0-59,/],
    ['0 24 * * *', /^invalid hour "24": .* 0-23,/],
    ['0 0 0 * *', /^invalid day of month "0": .* 1-31,/],
    ['0 0 * FOO *', /^invalid month "FOO": .* 1-12 \(JAN-DEC\),/],
    ['0 0 * * 8', /^invalid day of week "8": .* 0-7 \(SUN-SAT\),/],
    ['9-5 * * * *', /^invalid minute "9-5": .* ranges from low to high/],
    ['*/0 * * * *', /^invalid minute "\*\/0": .* steps of up to 59/],
    ['*/60 * * * *', /^invalid minute "\*\/60": .* steps of up to 59/],
    ['1,,2 * * * *', /^invalid minute "1,,2"/],
    [
      '* * * * * *',
      /has 6 fields.*minute, hour, day of month, month, day of week.*seconds and years are not supported/,
    ],
    ['0 3 * *', /has 4 fields/],
    ['', /has 0 fields/],
    ['@reboot', /invalid schedule "@reboot": must be five fields or one of @hourly, @daily/],
    ['0 0 30 2 *', /never matches/],
    ['0 0 31 4,6,9,11 *', /never matches/],
  ];
  for (const [text, reason] of cases) {
    const read = parseCron(text);
    assert.ok(!read.ok, `"${text}" is accepted`);
    assert.match(read.reason, reason);
  }
  // The weekday comes, whatever the month has.
  assert.ok(parseCron('0 0 30 2 MON').ok);
});

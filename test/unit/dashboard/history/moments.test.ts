/** The window, marks and messages of the time machine. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  marksOf,
  momentOf,
  positionOf,
  SPANS,
  spanOf,
  STEPS,
  unrecordedText,
  windowEnd,
  windowOf,
} from '../../../../src/dashboard/browser/pages/history/moments.ts';
import { inputText } from '../../../../src/dashboard/browser/ui/format.ts';
import type { HistoryEvent } from '../../../../src/model/history/event.ts';

const NOW = 1_800_000_000_000;

test('every position of the slider has a recorded moment that leads back to it', () => {
  const window = windowOf(NOW, 'week', NOW - 77_777);
  assert.equal(momentOf(window, 0), NOW - 77_777);
  for (let position = 0; position <= STEPS; position++)
    assert.equal(positionOf(window, momentOf(window, position)), position);
  assert.equal(windowOf(NOW, 'hour', 0).fromMs, NOW - SPANS.hour);
});

test('the window stays while it has the moment, and is centred on one outside', () => {
  assert.equal(windowEnd(null, NOW - 1_000, 'hour', NOW), null);
  const at = NOW - SPANS.day;
  const end = windowEnd(null, at, 'hour', NOW);
  assert.equal(end, at + SPANS.hour / 2);
  assert.equal(windowEnd(end, at + 60_000, 'hour', NOW), end);
  assert.equal(windowEnd(end, NOW - 1_000, 'hour', NOW), null);
  assert.equal(windowEnd(end, undefined, 'hour', NOW), null);
});

test('marks that would overlap are joined, and those outside are omitted', () => {
  const events = [-5, 0, 1, 300, 601].map((atMs) => ({ atMs }) as HistoryEvent);
  const marks = marksOf({ fromMs: 0, toMs: STEPS }, events);
  assert.deepEqual(
    marks.map(({ position, count }) => [position, count]),
    [
      [0, 2],
      [300, 1],
    ],
  );
});

test('a moment that is not recorded says why', () => {
  const coverage = { beginsAtMs: 100, gaps: [{ fromMs: 200, toMs: 300 }] };
  for (const at of [100, 199, 300, NOW]) assert.equal(unrecordedText(coverage, at, NOW), null);
  assert.match(unrecordedText(coverage, 99, NOW) ?? '', /the history begins/);
  assert.match(unrecordedText(coverage, 200, NOW) ?? '', /no record from/);
  assert.match(unrecordedText(coverage, NOW + 1, NOW) ?? '', /future/);
});

test('the time input shows local time, and an unknown span falls back', () => {
  assert.equal(new Date(inputText(NOW + 999)).getTime(), NOW);
  assert.equal(spanOf('constructor', 'day'), 'day');
});

/** What counts as slowness, and how often its figure changes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DurationHistogram } from '../../../src/base/duration-stats.ts';
import { EPISODE_MS } from '../../../src/model/status/slowness.ts';
import {
  type Episode,
  nextEpisodes,
  slowSyncOf,
  stallOf,
  starvationOf,
} from '../../../src/worker/core/slowness.ts';

test('an episode keeps its figure until a much worse one, and ends after a quiet time', () => {
  let episodes: Episode[] = [];
  const figures = [900, 5_000, 6_000, 2_000, 10_000].map((lateMs) => {
    episodes = nextEpisodes(episodes, stallOf(lateMs), 0);
    return episodes[0]?.delayMs;
  });
  assert.deepEqual(figures, [undefined, 5_000, 5_000, 5_000, 10_000]);
  assert.deepEqual(nextEpisodes(episodes, null, EPISODE_MS), []);
});

test('a daemon that is idle or merely busy is not starved', () => {
  const delay = (runMs: number, waitMs: number, stolenMs = 0): number | undefined =>
    starvationOf({ atMs: 0, runMs: 0, waitMs: 0, stolenMs: 0 }, { atMs: 1_000, runMs, waitMs, stolenMs })
      ?.delayMs;
  assert.deepEqual(
    [delay(1, 20), delay(500, 500), delay(20, 400), delay(1, 0, 300)],
    [undefined, undefined, 400, 300],
  );
});

test('one slow sync counts among many quick ones', () => {
  const syncs = new DurationHistogram();
  const before = syncs.read();
  for (let sync = 0; sync < 100; sync++) syncs.observe(20);
  assert.equal(slowSyncOf(before, syncs.read()), null);
  syncs.observe(1_200);
  assert.equal(slowSyncOf(before, syncs.read())?.delayMs, 1_000);
  assert.equal(slowSyncOf(syncs.read(), syncs.read()), null);
});

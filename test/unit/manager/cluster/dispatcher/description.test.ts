/** The state keeps a node's volumes while its engine cannot list them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { offersVolume } from '../../../../../src/manager/state/volume-index.ts';
import { nextDescription } from '../../../../../src/manager/cluster/dispatcher/core/description.ts';
import { listing } from '../../../../support/fixtures/volumes.ts';

const stored = { runtimes: ['docker', 'process'], volumes: listing(['data'], 'engine') };

const next = (before, reported) => nextDescription(before, reported, LEVEL_0_4);

test('an engine that is away, or slow to list them, keeps its volumes', () => {
  const volumes = { ...stored.volumes, stale: ['data'] };
  for (const runtimes of [['process'], ['docker', 'process']])
    assert.deepEqual(next(stored, { runtimes }), { runtimes, volumes });
});

test('the volumes of processes come and go meanwhile', () => {
  const added = next(stored, { runtimes: ['process'], volumes: listing(['cache']) });
  assert.deepEqual(added.volumes.local, ['cache', 'data']);
  assert.deepEqual(
    added.volumes.local.filter((name) => offersVolume({ description: added }, name)),
    ['cache'],
  );
  assert.deepEqual(next(added, { runtimes: ['process'], volumes: listing([]) }).volumes.local, ['data']);
});

test('nothing is kept until all managers are upgraded', () => {
  assert.deepEqual(nextDescription(stored, { runtimes: [] }, LEVEL_0_3), { runtimes: [] });
});

test('the next list of an engine replaces them', () => {
  const reported = { ...stored, volumes: listing([], 'engine') };
  assert.deepEqual(next(stored, reported), reported);
});

test('a node that has never had an engine keeps nothing', () => {
  const [before, after] = [['cache'], []].map((names) => ({
    runtimes: ['process'],
    volumes: listing(names),
  }));
  assert.deepEqual(next(before, after), after);
});

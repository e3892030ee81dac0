/** The state keeps a node's volumes while its engine cannot list them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nextDescription } from '../../../../../src/manager/cluster/dispatcher/core/description.ts';
import { listing } from '../../../../support/fixtures/volumes.ts';

const stored = { runtimes: ['docker', 'process'], volumes: listing(['data'], 'engine') };

test('an engine that is away, or slow to list them, keeps its volumes', () => {
  for (const runtimes of [['process'], ['docker', 'process']])
    assert.deepEqual(nextDescription(stored, { runtimes }), { runtimes, volumes: stored.volumes });
});

test('the volumes of processes are added meanwhile', () => {
  const reported = { runtimes: ['process'], volumes: listing(['cache']) };
  assert.deepEqual(nextDescription(stored, reported).volumes, listing(['cache', 'data'], 'engine'));
});

test('the next list of an engine replaces them', () => {
  const reported = { ...stored, volumes: listing([], 'engine') };
  assert.deepEqual(nextDescription(stored, reported), reported);
});

test('a node that has never had an engine keeps nothing', () => {
  const [before, after] = [['cache'], []].map((names) => ({
    runtimes: ['process'],
    volumes: listing(names),
  }));
  assert.deepEqual(nextDescription(before, after), after);
});

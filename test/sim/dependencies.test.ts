/** Releases of an application with dependencies keep their order while leaders, workers and tasks are lost. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemRandom } from '../../src/base/random.ts';
import { freshSeed, simulate } from './simulation.ts';

const faults = new Set([
  'crash-manager',
  'crash-at-commit',
  'transfer',
  'isolate',
  'clock-jump',
  'crash-worker',
  'task-dies',
] as const);

async function run(seed: number): Promise<number> {
  const { problems, history, facts } = await simulate({
    seed,
    events: 12_000,
    releases: true,
    draws: { managers: 3, workers: 2, faults },
  });
  assert.deepEqual(problems, [], `seed ${seed}: ${problems.join('\n')}\n${history.join('\n')}`);
  return Number(facts['releasesServed']);
}

test('releases keep their order under fixed seeds', async () => {
  let served = 0;
  for (const seed of [1, 2, 3]) served += await run(seed);
  assert.ok(served > 3, `updates, and not only first starts, were served: ${served}`);
});

test('releases keep their order under a fresh seed', async () => {
  await run(freshSeed(systemRandom()));
});

/**
 * A range of seeds keeps every promise of the mix. mutants/mutants.test.ts shows that the checks can object.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeFailure } from '../report.ts';
import { simulate } from '../simulation.ts';
import { MIX_EVENTS } from './mix.ts';

/** Enough for each of the kinds of seed that `mixDraws` tells apart. */
const SEEDS = 35;
const options = { mix: true, events: MIX_EVENTS };

for (let seed = 1; seed <= SEEDS; seed++)
  test(`the promises hold in the mix of seed ${seed}`, async () => {
    const result = await simulate({ seed, ...options });
    assert.deepEqual(result.problems, [], describeFailure(result, options));
  });

test('a seed repeats its mix exactly', async () => {
  const run = () => simulate({ seed: 1, mix: true, events: 2_000 });
  assert.deepEqual(await run(), await run());
});

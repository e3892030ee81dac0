/**
 * A range of seeds keeps every promise of the mix. ../all-hunts.ts shows that the checks can object.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HUNT_SEEDS_MAX } from '../hunt.ts';
import { describeFailure } from '../report.ts';
import { simulate } from '../simulation.ts';
import { Totals } from '../totals.ts';
import { MIX_EVENTS } from './mix.ts';
import type { MutantName } from './mutants/all.ts';
import { CENTRAL_OCCASIONS } from './occasions.ts';

/** Enough even seeds for each of the kinds that `variedDraws` tells apart. */
const SEEDS = 70;
/** Ordinary days are all of one kind, so the odd seeds end earlier. */
const LAST_ORDINARY_SEED = 29;
const totals = new Totals();

async function keepsPromises(seed: number, stake: MutantName | null = null): Promise<void> {
  const options = { mix: true, events: MIX_EVENTS, stake };
  const result = await simulate({ seed, ...options });
  assert.deepEqual(result.problems, [], describeFailure(result, options));
  totals.add(result);
}

for (let seed = 1; seed <= SEEDS; seed++)
  if (seed % 2 === 0 || seed <= LAST_ORDINARY_SEED)
    test(`the promises hold in the mix of seed ${seed}`, () => keepsPromises(seed));

// A stake is tried only for what the runs so far have missed, so a change of the draws needs no new seeds.
for (const [occasion, stake] of Object.entries(CENTRAL_OCCASIONS))
  test(`the mix reaches the occasion ${occasion}`, async (t) => {
    let seed = SEEDS;
    while (!totals.hasSeen(`check.${occasion}`)) {
      assert.ok(seed < SEEDS + HUNT_SEEDS_MAX, `no seed reaches it with the stake of ${stake}`);
      await keepsPromises(++seed, stake);
    }
    if (seed > SEEDS) t.diagnostic(`it took ${seed - SEEDS} seeds with the stake of ${stake}`);
  });

test('a seed repeats its mix exactly', async () => {
  const run = (seed: number) => simulate({ seed, mix: true, events: 2_000 });
  for (const seed of [1, 2]) assert.deepEqual(await run(seed), await run(seed));
});

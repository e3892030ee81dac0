/**
 * One short day of the workday test. A new act can change what the seed draws.
 *
 * @needs ssh images git compose buildx restic
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { playDay } from '../workday/day.ts';
import { drawPlan } from '../workday/plan.ts';
import { describeFault } from '../workday/summary.ts';

const [SEED, ACTS] = [24, 6];

test('a short workday keeps every promise', async () => {
  const { steps, faults } = await playDay(drawPlan(SEED, ACTS));
  assert.equal(faults.map(describeFault).join('\n'), '');
  assert.equal(steps.length, ACTS);
});

/**
 * One short day of the workday test.
 *
 * @needs ssh images git compose buildx restic
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { playDay } from '../workday/day.ts';
import { drawPlan, parseScript } from '../workday/plan.ts';
import { describeFault } from '../workday/summary.ts';

const [SEED, ACTS] = [24, 6];
/** Without it, every new act would change the day. */
const focus = parseScript('rollback move change-password restore-stack');

test('a short workday keeps every promise', async () => {
  const { steps, faults } = await playDay(drawPlan(SEED, ACTS, { focus }));
  assert.equal(faults.map(describeFault).join('\n'), '');
  assert.equal(steps.length, ACTS);
});

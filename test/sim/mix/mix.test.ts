/** Fixed seeds of the mix keep every promise, and put each one to the test. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeFailure } from '../report.ts';
import { simulate } from '../simulation.ts';
import { MIX_EVENTS } from './mix.ts';
import { dataMutants } from './mutants/data.ts';

/** A seed keeps its features when the product changes, but not its course. Several therefore aim at each occasion. */
const SEEDS = [
  9, 28, 40, 41, 55, 80, 83, 93, 101, 107, 124, 138, 139, 160, 161, 163, 173, 176, 177, 178, 192, 199, 202,
  205, 207, 209, 211, 220, 223, 239, 244, 269, 317, 340, 341, 349, 364, 368, 371, 376, 416, 432, 433, 441,
  443, 471, 489, 752, 815, 228, 423,
];
/** These operate on volumes. Those that catch the mutants come first. */
const DATA_SEEDS = [
  22, 422, 62, 142, 270, 454, 14, 94, 154, 162, 210, 246, 390, 494, 506, 526, 570, 578, 886, 934, 1658, 2298,
  2926, 98, 214,
];
/** Their leaders plan in turns. */
const SWEEP_SEEDS = [6, 33, 60, 87];
/** A session opens after the Kubernetes object of a service that is being removed has gone, or come back; or after a service has left its project. */
const OWNER_SEEDS = [754, 1279, 25, 84];
/** These update with the strategy `recreate`. */
const RECREATE_SEEDS = [13, 19, 272, 312, 450, 496];
/** These lose an old task while its new one waits. */
const STALL_SEEDS = [838, 1804, 1972];
const OCCASIONS = [
  'fencedSlot',
  'fencedSlotAfterLoss',
  'identitySlot',
  'slotVolume',
  'startAfterRecovery',
  'volumeKept',
  'volumeAbandoned',
  'updateStop',
  'updateUnpullable',
  'engineLost',
  'budget.drain',
  'budget.preemption',
  'sharerDrained',
  'quotaFull',
  'return',
  'name',
  'jobName',
  'oneOff',
  'derived',
  'rollout.unavailable',
  'rollout.surge',
  'rollout.recreate',
  'rollout.turn',
  'removedTask',
  'done.complete',
  'done.failed',
  'retried',
  'slowStart',
  'anonymousKept',
  'usedVolume',
  'volumeRemoved',
  'rejoinedVolume',
  'rejoinedPin',
  'sharedImage',
  'imageCopies',
  'backup.user',
  'copy.policy',
  'move.user',
  'move.drain',
  'restore.user',
  'failover.user',
  'failover.policy',
  'holdFailed',
  'setAside',
  'wipe.emptied',
  'wipe.recreated',
  'wipe.accept',
  'wipe.restore',
  'wipe.failover',
  'wipe.drain',
  'wipe.rollback',
  'restore.recovery',
  'bucket.started',
  'bucket.drain',
  'bucket.rollback',
  'accept.owner',
  'accept.rival',
  'dataAfterRecovery',
  'rejoinedRecord',
  'leftovers.backups',
  'leftovers.copies',
  'leftovers.live',
  'newRepository',
];
const options = { mix: true, events: MIX_EVENTS };

test('the promises hold in mixes of settings, actions and faults', async (t) => {
  const counts = new Map(OCCASIONS.map((name) => [name, 0]));
  for (const seed of [
    ...SEEDS,
    ...DATA_SEEDS,
    ...SWEEP_SEEDS,
    ...OWNER_SEEDS,
    ...RECREATE_SEEDS,
    ...STALL_SEEDS,
  ]) {
    const result = await simulate({ seed, ...options });
    assert.deepEqual(result.problems, [], describeFailure(result, options));
    for (const [name, count] of counts) counts.set(name, count + Number(result.facts[`check.${name}`] ?? 0));
  }
  t.diagnostic(JSON.stringify(Object.fromEntries(counts)));
  for (const [name, count] of counts)
    assert.ok(
      count > 0,
      `no seed has check.${name}; find one with: npm run sim -- --mix --from 1 --seeds 100 --verbose`,
    );
});

for (const broken of Object.keys(dataMutants) as (keyof typeof dataMutants)[])
  test(`the mix catches the defect ${broken}`, async () => {
    for (const seed of DATA_SEEDS) {
      const { problems } = await simulate({ seed, broken, ...options });
      if (problems.some((one) => dataMutants[broken].violation.test(one))) return;
    }
    assert.fail('no seed finds it');
  });

test('a seed repeats its mix exactly', async () => {
  const run = () => simulate({ seed: 1, mix: true, events: 2_000 });
  assert.deepEqual(await run(), await run());
});

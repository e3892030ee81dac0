/** What the update settings, a rollout and an identity resolve to. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultServiceSpec, defaultUpdateConfig } from '../../../src/model/defaults.ts';
import type { UpdateStatus } from '../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { startsFirst, type UpdatePolicy, updatePolicy } from '../../../src/model/workload/update-policy.ts';

const update = { ...defaultUpdateConfig, delayMs: 2_000, monitorMs: 5_000 };
const identity = { start: 'ordered' } as const;
const rollout = { strategy: 'rolling' } as const;
const specWith = (more: Partial<ServiceSpec>): ServiceSpec => ({ ...defaultServiceSpec, update, ...more });

const cases: readonly [name: string, spec: Partial<ServiceSpec>, facts: Partial<UpdatePolicy>][] = [
  [
    "Swarm's settings pause between slots, and on a failure",
    {},
    { pacing: 'parallelism', settlingMs: 0, restMs: 2_000, completionMs: 7_000, failureAction: 'pause' },
  ],
  [
    'a surge replaces the order',
    { update: { ...update, maxSurge: 1 } },
    { pacing: 'availability', overlaps: true, maxUnavailable: 0, awaitsAvailability: false },
  ],
  [
    'a fenced task never overlaps',
    { update: { ...update, order: 'start-first' }, task: { ...defaultServiceSpec.task, whenCutOff: 'stop' } },
    { asksToOverlap: true, overlaps: false },
  ],
  [
    'a member with an identity is monitored before the next one stops',
    { identity },
    { pacing: 'availability', maxUnavailable: 1, slotOrder: 'highest-first', settlingMs: 0, restMs: 5_000 },
  ],
  [
    'a rollout takes the delay as settling time, and never pauses',
    { rollout },
    { settlingMs: 2_000, restMs: 0, failureAction: 'continue', generationsTakeTurns: true },
  ],
  ["a rollout's member settles for the monitor period", { rollout, identity }, { settlingMs: 5_000 }],
  [
    'the generations of a rollout with a surge run side by side',
    { rollout, update: { ...update, maxSurge: '25%' } },
    { keepsOldTasks: true, generationsTakeTurns: false },
  ],
  [
    'recreation stops all slots at once, whatever the order',
    { rollout: { strategy: 'recreate' }, update: { ...update, order: 'start-first' } },
    { pacing: 'parallelism', parallelism: 0, order: 'stop-first', overlaps: false, stopsAllFirst: true },
  ],
];

for (const [name, spec, facts] of cases)
  test(name, () => assert.partialDeepStrictEqual(updatePolicy({ spec: specWith(spec) }), facts));

test("a rollback has its own settings, but drains still follow the update's order", () => {
  const spec = specWith({ update: { ...update, order: 'start-first' } });
  const orderIn = (state: UpdateStatus['state']): string =>
    updatePolicy({ spec, updateStatus: { state, startedAt: 0, message: '' } }).order;
  assert.deepEqual([orderIn('updating'), orderIn('rollback_started')], ['start-first', 'stop-first']);
  assert.ok(startsFirst(spec));
});

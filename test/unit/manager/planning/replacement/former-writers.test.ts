/** A task waits for a removed service's task only if both templates give the same volume. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TaskSpec } from '../../../../../src/model/spec.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';

function writing(source: string): TaskSpec {
  const volume = { driverOptions: { type: 'nfs' } };
  return makeTaskSpec({ container: { mounts: [{ type: 'volume', source, target: '/data', volume }] } });
}

for (const [former, heir, waiting] of [
  ['data', 'data', [1, 2]],
  ['data-{{.Task.Slot}}', 'data-{{.Task.Slot}}', [1]],
  ['data-{{.Task.Slot}}', 'data-{{.Task.Ordinal}}', [2]],
  ['{{.Service.Name}}-data', '{{.Service.Name}}-data', []],
] as const)
  test(`the slots of ${heir} that wait for slot 1 of ${former} are [${waiting.join()}]`, () => {
    const cluster = currentCluster();
    cluster.create({ mode: replicated(1), task: writing(former) });
    cluster.settle();
    cluster.stopsAtOnce = false;
    const { spec } = cluster.service();
    cluster.remove();
    cluster.settle();
    cluster.create({ ...spec, name: 'heir', mode: replicated(2), task: writing(heir) }, 'next');
    cluster.settle();
    const held = [...cluster.store.all('task')].filter(({ desiredState }) => desiredState === 'ready');
    assert.deepEqual(
      held.map(({ slot }) => slot).toSorted((a, b) => a - b),
      waiting,
    );
  });

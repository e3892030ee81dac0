/** Tasks that a user removes, and tasks whose spec waits for something. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultRestartPolicy } from '../../../../../src/model/defaults.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { ServiceMode, ServiceSpec } from '../../../../../src/model/spec.ts';
import { isLive, isUp } from '../../../../../src/model/task-state.ts';
import type { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster } from '../../../../support/fixtures/rollout.ts';

const modes: readonly ServiceMode[] = [
  { kind: 'replicated', replicas: 2 },
  { kind: 'global' },
  { kind: 'replicated-job', maxConcurrent: 2, totalCompletions: 2 },
  { kind: 'global-job' },
];
const WAIT = 'waits for ConfigMap app';

function remove(cluster: FakeCluster, { id }: Task): void {
  cluster.apply([{ kind: 'patch-task', id, patch: { removedAt: cluster.nowMs }, expect: null }]);
  cluster.settle();
}

const waiting = (spec: ServiceSpec): ServiceSpec => ({ ...spec, task: { ...spec.task, waitsFor: WAIT } });

for (const mode of modes) {
  test(`${mode.kind}: a removed task is replaced at once in its slot, whatever the restart policy`, () => {
    const cluster = currentCluster();
    const restart = { ...defaultRestartPolicy, condition: 'none', delayMs: 60_000 } as const;
    cluster.create({ mode, task: makeTaskSpec({ restart }) });
    cluster.settle();
    const old = cluster.tasks()[1] as Task;
    remove(cluster, old);
    const next = cluster.tasks().find(({ origin }) => origin?.taskId === old.id);
    assert.equal(cluster.store.get('task', old.id)?.status.state, 'shutdown');
    assert.deepEqual(
      [next?.slot, next?.origin?.kind, next?.origin?.failures],
      [old.slot, 'removed', undefined],
    );
    assert.equal(cluster.tasks().filter(isUp).length, 2);
  });

  test(`${mode.kind}: tasks stay pending while their spec waits, and start once it does not`, () => {
    const cluster = currentCluster();
    cluster.create({ mode, task: makeTaskSpec({ waitsFor: WAIT }) });
    cluster.advance(60_000);
    const shown = cluster.tasks().map(({ status }) => `${status.state}: ${status.message}`);
    assert.deepEqual(shown, [`pending: ${WAIT}`, `pending: ${WAIT}`]);
    cluster.update((spec) => ({ ...spec, task: makeTaskSpec() }));
    cluster.advance(60_000);
    assert.deepEqual(cluster.tasks().filter(isLive).map(isUp), [true, true]);
  });
}

test('a completed task of a job does not run again when it is removed', () => {
  const cluster = currentCluster();
  cluster.fate = () => 'complete';
  cluster.create({ mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } });
  cluster.settle();
  remove(cluster, cluster.tasks()[0] as Task);
  assert.equal(cluster.tasks().length, 1);
});

for (const settings of [{}, { identity: { start: 'ordered' } }] as const)
  test(`an update to a spec that waits stops no task: ${JSON.stringify(settings)}`, () => {
    const cluster = currentCluster();
    cluster.create({ mode: { kind: 'replicated', replicas: 2 }, ...settings });
    cluster.settle();
    const before = cluster.up();
    cluster.update(waiting);
    cluster.advance(3_600_000);
    assert.equal(before.length, 2);
    assert.deepEqual(cluster.up(), before);
  });

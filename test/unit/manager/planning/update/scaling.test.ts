/** Scaling a service whose update or rollback is unfinished. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import type { FakeCluster, TaskFate } from '../../../../support/fakes/cluster.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';

const scaledTo =
  (replicas: number) =>
  (spec: ServiceSpec): ServiceSpec => ({ ...spec, mode: replicated(replicas) });
const serving = (cluster: FakeCluster): string[] => cluster.up().map(({ spec }) => spec.container.image);

/** Three replicas of `app`, of which an update has replaced the first by `bad`. */
function failing(fate: TaskFate, labels: ServiceSpec['labels'] = { [PROJECT_LABEL]: 'true' }): FakeCluster {
  const cluster = currentCluster(2);
  cluster.create({ mode: replicated(3), labels });
  cluster.advance(60_000);
  cluster.fate = (task) => (task.spec.container.image === 'bad' ? fate : 'run');
  cluster.updateImage('bad');
  cluster.advance(20_000);
  assert.deepEqual(serving(cluster), ['app', 'app']);
  return cluster;
}

for (const [what, change, count] of [
  ['scaling up', scaledTo(4), 3],
  ['scaling down', scaledTo(2), 2],
  ['a label', (spec: ServiceSpec) => ({ ...spec, labels: { ...spec.labels, team: 'a' } }), 2],
] as const)
  test(`${what} does not roll a project's failed release out`, () => {
    const cluster = failing('failed');
    cluster.update(change);
    cluster.advance(120_000);
    assert.deepEqual(serving(cluster), Array<string>(count).fill('app'));
    assert.equal(cluster.service().updateStatus?.state, 'paused');
    cluster.rollback();
    assert.equal(cluster.service().spec.task.container.image, 'app');
  });

test('scaling does not make an update pass a slot that is not up yet', () => {
  const cluster = failing('unhealthy');
  const old = cluster.up().map(({ id }) => id);
  cluster.update(scaledTo(4));
  cluster.advance(60_000);
  assert.ok(new Set(cluster.up().map(({ id }) => id)).isSupersetOf(new Set(old)));
});

test('a corrected release ends the pause, also after scaling', () => {
  const cluster = failing('failed');
  cluster.update(scaledTo(4));
  cluster.advance(20_000);
  cluster.updateImage('fixed');
  cluster.advance(120_000);
  assert.deepEqual(serving(cluster), Array<string>(4).fill('fixed'));
});

for (const labels of [{}, { [PROJECT_LABEL]: 'true' }])
  test(`scaling keeps the way back from a paused rollback, with labels ${JSON.stringify(labels)}`, () => {
    const cluster = currentCluster(2);
    cluster.create({ mode: replicated(3), labels });
    cluster.updateImage('next');
    cluster.advance(120_000);
    cluster.fate = (task) => (task.spec.container.image === 'app' ? 'failed' : 'run');
    cluster.rollback();
    cluster.advance(20_000);
    assert.equal(cluster.service().updateStatus?.state, 'rollback_paused');
    cluster.update(scaledTo(4));
    cluster.rollback();
    const { mode, task } = cluster.service().spec;
    assert.deepEqual([task.container.image, mode], ['next', replicated(4)]);
  });

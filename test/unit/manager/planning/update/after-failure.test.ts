/** What a paused update leaves of the version that works. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';

function paused(replicas: number, order = 'stop-first') {
  const cluster = currentCluster();
  cluster.fate = ({ spec }) => (spec.container.image.startsWith('bad') ? 'unhealthy' : 'run');
  cluster.create({ mode: replicated(replicas), update: { ...defaultUpdateConfig, order } });
  cluster.settle();
  const good = cluster.service().spec.task.container.image;
  const fail = (image: string): void => {
    cluster.updateImage(image);
    cluster.advance(20_000);
    for (const task of cluster.active())
      if (task.spec.container.image === image) cluster.report(task, 'failed');
    cluster.advance(20_000);
    assert.equal(cluster.service().updateStatus.state, 'paused');
  };
  fail('bad1');
  return { cluster, good, fail };
}

for (const [replicas, order] of [
  [2, 'stop-first'],
  [1, 'start-first'],
] as const)
  for (const [event, state, availability] of [
    ['drain', 'ready', 'drain'],
    ['loss', 'down', 'active'],
  ] as const)
    test(`after a failed ${order} update, the task that serves outlasts the ${event} of its node`, () => {
      const { cluster, good } = paused(replicas, order);
      const [{ nodeId }] = cluster.up();
      cluster.setNode(nodeId, state, availability);
      cluster.advance(120_000);
      const moved = cluster.up().filter((task) => task.nodeId !== nodeId);
      assert.deepEqual([...new Set(moved.map(({ spec }) => spec.container.image))], [good]);
    });

for (const replicas of [1, 2])
  test(`with ${replicas} replicas, a rollback after two failed updates returns to the good version`, () => {
    const { cluster, good, fail } = paused(replicas);
    fail('bad2');
    assert.equal(cluster.service().previousSpec.task.container.image, good);
  });

test('a version that has recovered from its pause, and taken over, is the target of a rollback', () => {
  const { cluster } = paused(1);
  cluster.fate = () => 'run';
  for (const task of cluster.active()) cluster.report(task, 'failed');
  cluster.advance(120_000);
  cluster.updateImage('next');
  assert.equal(cluster.service().previousSpec.task.container.image, 'bad1');
});

test('an old task that waits for a drained node comes back, and never beside a version that cannot be pulled', () => {
  const cluster = currentCluster();
  cluster.fate = ({ spec }) => (spec.container.image === 'bad' ? 'rejected' : 'run');
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }] as const;
  const task = makeTaskSpec({ container: { mounts }, placement: { volumeAffinity: 'required' } });
  cluster.create({ mode: replicated(1), task });
  cluster.settle();
  cluster.updateImage('bad');
  cluster.advance(20_000);
  assert.equal(cluster.service().updateStatus.state, 'paused');
  cluster.afterApply = () =>
    assert.ok(cluster.active().filter(({ desiredState }) => desiredState === 'running').length < 2);
  const [{ nodeId }] = cluster.up();
  for (const availability of ['drain', 'active'] as const) {
    cluster.setNode(nodeId, 'ready', availability);
    cluster.advance(60_000);
  }
  assert.deepEqual(
    cluster.up().map(({ spec }) => spec.container.image),
    [task.container.image],
  );
});

/** What a paused update leaves of the version that works. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stoppedAtGoodVersion } from '../../../../../src/manager/planning/update/stopped-trial.ts';
import { stopped } from '../../../../../src/model/stack/stopped.ts';
import { defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';

function paused(replicas: number, order = 'stop-first', labels = {}, task = makeTaskSpec()) {
  const cluster = currentCluster();
  cluster.fate = ({ spec }) => (spec.container.image.startsWith('bad') ? 'unhealthy' : 'run');
  cluster.create({ labels, task, mode: replicated(replicas), update: { ...defaultUpdateConfig, order } });
  cluster.settle();
  const good = cluster.service().spec.task.container.image;
  const fail = (image: string): void => {
    cluster.updateImage(image);
    cluster.advance(20_000);
    for (const one of cluster.active()) if (one.spec.container.image === image) cluster.report(one, 'failed');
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

for (const [act, play] of Object.entries({
  'a retry': (cluster) => cluster.update((spec) => spec),
  'a restart': (cluster) => cluster.update((spec) => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } })),
  'scaling to 0 and back': (cluster) => {
    cluster.scale(0);
    cluster.advance(20_000);
    assert.equal(cluster.service().previousSpec.mode.replicas, 1);
    cluster.scale(1);
  },
}))
  test(`${act} between two failed updates leaves the good version as the target of a rollback`, () => {
    const { cluster, good, fail } = paused(1);
    play(cluster);
    cluster.advance(20_000);
    fail('bad2');
    const { mode, task } = cluster.service().previousSpec;
    assert.deepEqual([task.container.image, mode.replicas], [good, 1]);
  });

test('a resumed update starts no task beside the stand-in for an old one', () => {
  const cluster = currentCluster();
  cluster.fate = ({ spec }) => (spec.container.image === 'bad' ? 'rejected' : 'run');
  cluster.create({ mode: replicated(1) });
  cluster.settle();
  cluster.updateImage('bad');
  cluster.advance(20_000);
  cluster.afterApply = () =>
    assert.ok(cluster.active().filter(({ desiredState }) => desiredState === 'running').length < 2);
  cluster.setNode(cluster.up()[0].nodeId, 'ready', 'drain');
  cluster.advance(60_000);
  assert.equal(cluster.up().length, 1);
  cluster.fate = () => 'run';
  cluster.update((spec) => spec);
  cluster.advance(60_000);
  assert.deepEqual(
    cluster.up().map(({ spec }) => spec.container.image),
    ['bad'],
  );
});

test("stopping a project's service takes a failed update back while an old replica serves", () => {
  const { cluster, good } = paused(2, 'stop-first', { 'swarmd.project': 'true' });
  const service = cluster.service();
  const next = stoppedAtGoodVersion(cluster.store, service, stopped(service.spec), cluster.nowMs);
  assert.equal(next?.spec.task.container.image, good);
});

test('a version that has recovered stays the target of a rollback when it fails much later', () => {
  const { cluster } = paused(1);
  const fail = (): void => cluster.active().forEach((task) => cluster.report(task, 'failed'));
  cluster.fate = () => 'run';
  cluster.update((spec) => spec);
  fail();
  cluster.advance(2 * 86_400_000);
  fail();
  cluster.updateImage('next');
  assert.equal(cluster.service().previousSpec.task.container.image, 'bad1');
});

test('a stop takes no update back whose version has run on data', () => {
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }] as const;
  const task = makeTaskSpec({ container: { mounts } });
  const { cluster } = paused(2, 'stop-first', { 'swarmd.project': 'true' }, task);
  const service = cluster.service();
  assert.equal(stoppedAtGoodVersion(cluster.store, service, stopped(service.spec), cluster.nowMs), null);
});

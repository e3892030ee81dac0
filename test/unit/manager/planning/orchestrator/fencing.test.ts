/** Tasks that must never run twice: their replacement waits until a node that lost all managers has ended them. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { FENCE_MARGIN_MS } from '../../../../../src/model/defaults.ts';
import type { TaskSpec } from '../../../../../src/model/spec.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { LEASE_PERIODS_MAX, RESTART_PERIODS_MAX } from '../../../../../src/model/session/lease.ts';

const FENCE_MS = LEASE_PERIODS_MAX * 1_000 + 10_000 + FENCE_MARGIN_MS;

function clusterWith(whenCutOff: TaskSpec['whenCutOff']): FakeCluster {
  const cluster = new FakeCluster({ nodes: 2 });
  const task = makeTaskSpec(whenCutOff === undefined ? {} : { whenCutOff });
  cluster.create({ task, mode: { kind: 'replicated', replicas: 1 } });
  cluster.settle();
  return cluster;
}

const placeOf = (cluster: FakeCluster): string => cluster.up()[0]?.nodeId ?? '';

test('by default a task of a lost node is replaced at once', () => {
  const cluster = clusterWith(undefined);
  const before = placeOf(cluster);
  cluster.setNode(before, 'down');
  cluster.settle();
  assert.notEqual(placeOf(cluster), '');
  assert.notEqual(placeOf(cluster), before);
});

test('a fenced one is replaced once it has surely ended, and is prepared meanwhile', () => {
  const cluster = clusterWith('stop');
  const before = placeOf(cluster);
  cluster.setNode(before, 'down');
  cluster.advance(FENCE_MS - 1);
  assert.equal(placeOf(cluster), '');
  assert.deepEqual(
    cluster.active().map((task) => [task.status.state, task.nodeId === before]),
    [['ready', false]],
  );
  cluster.advance(1);
  assert.notEqual(placeOf(cluster), '');
});

test('a new leader waits as long as the old one would have', () => {
  const cluster = clusterWith('stop');
  cluster.setNode(placeOf(cluster), 'down');
  cluster.advance(FENCE_MS - 1_000);
  cluster.failOver();
  cluster.advance(999);
  assert.equal(placeOf(cluster), '');
  cluster.advance(1);
  assert.notEqual(placeOf(cluster), '');
});

for (const days of [-3, 3]) {
  test(`the wait begins again when the clock is set by ${days} days: it proves nothing any more`, () => {
    const cluster = clusterWith('stop');
    cluster.setNode(placeOf(cluster), 'down');
    cluster.settle();
    cluster.jump(days * 86_400_000);
    cluster.advance(FENCE_MS - 1);
    assert.equal(placeOf(cluster), '');
    cluster.advance(1);
    assert.notEqual(placeOf(cluster), '');
  });
}

test('removing the node does not shorten the wait', () => {
  const cluster = clusterWith('stop');
  const before = placeOf(cluster);
  cluster.setNode(before, 'down');
  cluster.removeNode(before);
  // Its record no longer says whether it had announced a restart.
  cluster.advance((RESTART_PERIODS_MAX - LEASE_PERIODS_MAX) * 1_000);
  cluster.advance(FENCE_MS - 1);
  assert.equal(placeOf(cluster), '');
  cluster.advance(1);
  assert.notEqual(placeOf(cluster), '');
});

test('a drained node that does not stop its fenced task keeps the replacement waiting, however long', () => {
  const cluster = clusterWith('stop');
  const before = placeOf(cluster);
  cluster.stopsAtOnce = false;
  cluster.setNode(before, 'ready', 'drain');
  cluster.advance(600_000);
  assert.equal(
    cluster.active().filter((task) => task.nodeId !== before && task.status.state === 'running').length,
    0,
  );
  cluster.finishStopping();
  cluster.settle();
  assert.equal(cluster.up().length, 1);
});

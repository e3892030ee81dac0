/** A drain: tasks of a start-first service serve until their successors are up, but never hold the node for good. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultUpdateConfig, UPDATE_START_DEADLINE_MS } from '../../../../../src/model/defaults.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { FakeCluster, type TaskFate } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';

const startFirst = { ...defaultUpdateConfig, order: 'start-first' } as const;

/** One task on n1, which is drained but not planned for yet. Tasks on n2 have the fate. */
function drained(fate: TaskFate, spec: Partial<ServiceSpec> = {}): FakeCluster {
  const cluster = new FakeCluster({ nodes: 2 });
  cluster.fate = ({ nodeId }) => (nodeId === 'n1' ? 'run' : fate);
  cluster.create({ update: startFirst, ...spec });
  cluster.settle();
  cluster.setNode('n1', 'ready', 'drain');
  return cluster;
}

const wanted = (cluster: FakeCluster): string[] =>
  cluster
    .active()
    .map(({ nodeId }) => nodeId)
    .sort();

test('the only task of a start-first service stops once its successor is up', () => {
  const cluster = drained('run');
  cluster.afterApply = () => assert.notDeepEqual(cluster.up(), []);
  cluster.settle();
  assert.deepEqual(wanted(cluster), ['n2']);
  assert.equal(cluster.tasks().length, 2);
});

for (const [title, spec] of [
  ['is stop-first', { update: defaultUpdateConfig }],
  ['must never run twice', { task: makeTaskSpec({ whenCutOff: 'stop' }) }],
] as const) {
  test(`the task of a service that ${title} stops at once`, () => {
    const cluster = drained('hang', spec);
    cluster.turn();
    assert.deepEqual(
      cluster.active().map(({ nodeId, desiredState }) => [nodeId, desiredState]),
      [['n2', 'ready']],
    );
  });
}

test('a successor that never gets up is waited for until the deadline', () => {
  const cluster = drained('unhealthy');
  cluster.advance(UPDATE_START_DEADLINE_MS - 1);
  assert.deepEqual(wanted(cluster), ['n1', 'n2']);
  cluster.advance(1);
  assert.deepEqual(wanted(cluster), ['n2']);
});

test('a successor that fails or cannot be scheduled is not waited for', () => {
  const failing = drained('rejected');
  const placeless = drained('run');
  placeless.setNode('n2', 'ready', 'pause');
  for (const cluster of [failing, placeless]) {
    cluster.settle();
    assert.ok(!wanted(cluster).includes('n1'));
    assert.equal(wanted(cluster).length, 1);
  }
});

test('a drain that is cancelled in time leaves the task in place', () => {
  const cluster = drained('hang');
  cluster.settle();
  cluster.setNode('n1', 'ready', 'active');
  cluster.settle();
  assert.deepEqual(wanted(cluster), ['n1']);
});

test('an update in the midst of a drain ends with one new task, and one is up all the time', () => {
  const cluster = drained('hang');
  cluster.settle();
  cluster.afterApply = () => assert.notDeepEqual(cluster.up(), []);
  cluster.updateImage('next');
  cluster.settle();
  cluster.fate = () => 'run';
  cluster.advance(60_000);
  assert.deepEqual(
    cluster.active().map(({ nodeId, spec }) => [nodeId, spec.container.image]),
    [['n2', 'next']],
  );
  assert.equal(cluster.service().updateStatus?.state, 'completed');
});

test('the successor stays in the zone that the drained node leaves short', () => {
  const cluster = new FakeCluster({ nodes: 0 });
  for (const id of ['a1', 'a2', 'b1', 'b2'])
    cluster.addNode(id, { spec: { labels: { zone: id.charAt(0) } } });
  const task = makeTaskSpec({ placement: { preferences: [{ spread: 'node.labels.zone' }] } });
  cluster.create({ mode: { kind: 'replicated', replicas: 2 }, update: startFirst, task });
  cluster.settle();
  cluster.setNode('b1', 'ready', 'drain');
  cluster.settle();
  assert.deepEqual(wanted(cluster), ['a1', 'b2']);
});

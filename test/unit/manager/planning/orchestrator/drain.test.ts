/** A drain: tasks of a start-first service serve until their successors are up, but never hold the node for good. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { defaultUpdateConfig, UPDATE_START_DEADLINE_MS } from '../../../../../src/model/defaults.ts';
import type { ContainerSpec } from '../../../../../src/model/container-spec.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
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

/** Two tasks on n1, of which one is moving to n2 and does not come up there. */
function moving(): FakeCluster {
  const cluster = new FakeCluster({ nodes: 1 });
  const rebalance = { maxMoves: 1, margin: 2, cooldownMs: 1_000 };
  cluster.create({ mode: { kind: 'replicated', replicas: 2 }, update: startFirst, rebalance });
  cluster.settle();
  cluster.addNode('n2');
  cluster.fate = ({ nodeId }) => (nodeId === 'n2' ? 'hang' : 'run');
  cluster.advance(2_000);
  assert.deepEqual(wanted(cluster), ['n1', 'n1', 'n2']);
  return cluster;
}

test('a move whose target is drained is withdrawn, and creates no further task', () => {
  const cluster = moving();
  const before = cluster.tasks().length;
  cluster.setNode('n2', 'ready', 'drain');
  cluster.settle();
  assert.deepEqual(wanted(cluster), ['n1', 'n1']);
  assert.equal(cluster.tasks().length, before);
});

test('a move whose source is drained goes on as the drain of its slot', () => {
  const cluster = moving();
  const moved = cluster.active().find(({ movedFrom }) => movedFrom !== undefined);
  cluster.afterApply = () => assert.ok(cluster.up().length >= 2);
  cluster.setNode('n1', 'ready', 'drain');
  cluster.settle();
  cluster.fate = () => 'run';
  cluster.settle();
  assert.deepEqual(wanted(cluster), ['n2', 'n2']);
  assert.ok(cluster.up().some(({ id }) => id === moved?.id));
});

/** The drained service, which a dependency holds at the image `bad`, although that change was undone. */
function heldAtUndoneChange(container: Partial<ContainerSpec> = {}): FakeCluster {
  const labels = { [PROJECT_LABEL]: 'true', 'swarmd.safe-update': 'true' };
  const cluster = drained('hang', {
    labels,
    task: makeTaskSpec({ container: { image: 'good', ...container } }),
  });
  cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  const service = cluster.service();
  const released = {
    specVersion: 2,
    task: makeTaskSpec({ container: { image: 'bad' } }),
    endpoint: service.spec.endpoint,
    labels,
  };
  const dependsOn = [{ service: 'missing', condition: 'healthy', required: true, restart: false }] as const;
  const object = {
    ...service,
    spec: { ...service.spec, dependsOn },
    specVersion: 3,
    dependencyStatus: { hold: { released } },
  };
  cluster.apply([{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  for (let turn = 0; turn < 5; turn++) cluster.turn();
  return cluster;
}

const images = (cluster: FakeCluster): string[] =>
  cluster
    .active()
    .map(({ spec }) => spec.container.image)
    .sort();

test('under a hold at an undone change, a successor and a new replica are like the good task', () => {
  const cluster = heldAtUndoneChange();
  assert.deepEqual(images(cluster), ['good', 'good']);
  const service = cluster.service();
  const object = {
    ...service,
    spec: { ...service.spec, mode: { kind: 'replicated', replicas: 2 } },
  } as const;
  cluster.apply([{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  cluster.turn();
  assert.deepEqual(images(cluster), ['good', 'good', 'good']);
});

test('a task that cannot be created again gets only one successor of another generation', () => {
  const configs = [{ id: 'gone', name: 'gone', file: { name: '/c', uid: '0', gid: '0', mode: 0o444 } }];
  assert.deepEqual(images(heldAtUndoneChange({ configs })), ['bad', 'good']);
});

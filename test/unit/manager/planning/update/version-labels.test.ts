/** The service labels of a task that is created with an earlier version's spec. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { asStorable } from '../../../../../src/manager/planning/update/storable.ts';
import { newTask } from '../../../../../src/manager/planning/replacement/task-factory.ts';
import { withSpecOf } from '../../../../../src/manager/planning/replacement/template.ts';
import type { Labels, ServiceSpec } from '../../../../../src/model/spec.ts';
import { oneShotOf } from '../../../../../src/model/workload/one-shot.ts';
import { FakeCluster, withImage } from '../../../../support/fakes/cluster.ts';
import { planContext } from '../../../../support/fixtures/planner.ts';

const SLOW = { 'swarmd.slow-start': 'true', 'swarmd.default-restart': 'true' };
const SOCKET = { 'swarmd.docker-socket': 'engine' };
const CANARY = { canary: { replicas: 1 } };
const HELD: Partial<ServiceSpec> = {
  dependsOn: [{ service: 'db', condition: 'healthy', required: true, restart: false }],
};

function updated(before: Labels, change: Partial<ServiceSpec>, image = 'v2'): FakeCluster {
  const cluster = new FakeCluster();
  cluster.create({ labels: before });
  cluster.settle();
  cluster.update((spec) => ({ ...withImage(spec, image), ...change }));
  return cluster;
}

function oldLabels(cluster: FakeCluster, service = cluster.service()): Labels {
  const task = newTask(cluster.store, service, { slot: 1, nodeId: '' }, planContext());
  assert.equal(task.spec.container.image, 'app');
  return task.serviceAnnotations.labels;
}

function copiedLabels(cluster: FakeCluster): Labels {
  const [task = assert.fail('no task')] = cluster.up();
  return oldLabels(cluster, withSpecOf(cluster.store, cluster.service(), task));
}

for (const [name, change, read] of [
  ['during a hold', HELD, oldLabels],
  ['beside a canary', CANARY, oldLabels],
  ['like an old task', {}, copiedLabels],
] as const) {
  const labelsAfter = (before: Labels, labels: Labels): Labels =>
    read(updated(before, { ...change, labels }));

  test(`a task ${name} has its version's behaviour, and the service's other labels`, () => {
    const latest = { team: 'b', 'swarmd.no-start': 'false' };
    assert.deepEqual(
      labelsAfter({ ...SLOW, team: 'a', tier: 'web' }, { ...latest, 'swarmd.safe-update': 'true' }),
      { ...SLOW, ...latest },
    );
  });

  test(`a task ${name} gets the engine's socket and blank volumes only if both versions do`, () => {
    assert.deepEqual(labelsAfter({}, SOCKET), {});
    assert.deepEqual(labelsAfter(SOCKET, {}), {});
    assert.deepEqual(labelsAfter(SOCKET, SOCKET), SOCKET);
    const blank = (names: string): Labels => ({ 'swarmd.blank-volumes': names });
    assert.deepEqual(labelsAfter(blank('a,b'), blank('b,c')), blank('b'));
  });
}

test('a change of labels alone reaches the next task', () => {
  assert.deepEqual(copiedLabels(updated({}, { labels: SLOW }, 'app')), SLOW);
});

test('a trial that overtakes a held update keeps the labels of the version that runs', () => {
  const cluster = updated(SLOW, { ...HELD, labels: SOCKET });
  cluster.update((spec) => ({ ...withImage(spec, 'v3'), ...CANARY, dependsOn: [] }));
  assert.deepEqual(oldLabels(cluster), SLOW);
  cluster.rollback();
  assert.deepEqual(cluster.service().spec.labels, SLOW);
});

test('a hold stores labels only from feature level 9', () => {
  const cluster = updated(SLOW, { ...HELD, labels: {} });
  const stored = (): Labels => oldLabels(cluster, asStorable(cluster.store, cluster.service()));
  assert.deepEqual(stored(), {});
  cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  assert.deepEqual(stored(), SLOW);
});

test('a task that always restarts is no one-shot, although the next version may be', () => {
  const cluster = updated({}, { ...HELD, labels: SLOW });
  const [old = assert.fail('no task')] = cluster.up();
  const task = { ...old.spec, restart: { ...old.spec.restart, condition: 'on-failure' as const } };
  const next = { ...cluster.service().spec, mode: { kind: 'replicated' as const, replicas: 1 }, task };
  assert.equal(oneShotOf(next, old, false), undefined);
  assert.equal(oneShotOf(next, { ...old, spec: task }, false), 'likely');
});

/** While a safe update fails, the good version outlasts whatever happens to its node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { SAFE_UPDATE_LABEL } from '../../../../../src/model/workload/safe-update.ts';
import type { FakeCluster, TaskFate } from '../../../../support/fakes/cluster.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';

const imageOf = (task: Task): string => task.spec.container.image;
const goodTasks = (cluster: FakeCluster): Task[] => cluster.up().filter((task) => imageOf(task) === 'app');

function deploy(cluster: FakeCluster, image: string): void {
  cluster.updateImage(image);
  cluster.advance(12_000);
}

function failingSite(nodes: number, fate: TaskFate, images: readonly string[]): FakeCluster {
  const cluster = currentCluster(nodes);
  cluster.create({
    mode: replicated(1),
    labels: { [PROJECT_LABEL]: 'shop', [SAFE_UPDATE_LABEL]: 'true' },
    update: { ...defaultUpdateConfig, order: 'start-first' },
  });
  cluster.advance(60_000);
  cluster.fate = (task) => (imageOf(task).startsWith('bad') ? fate : 'run');
  for (const image of images) deploy(cluster, image);
  assert.equal(cluster.service().updateStatus?.state, fate === 'failed' ? 'paused' : 'updating');
  return cluster;
}

function stay(cluster: FakeCluster, { nodeId }: Task, state: 'down' | 'ready', ms: number): void {
  const node = cluster.node(nodeId);
  const object = { ...node, status: { ...node.status, state, since: cluster.nowMs } };
  cluster.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  cluster.advance(ms);
}

const events: Record<string, (cluster: FakeCluster, good: Task) => void> = {
  'a loss': (cluster, good) => {
    cluster.addNode(`spare-${good.nodeId}`);
    stay(cluster, good, 'down', 50_000);
  },
  'a loss just as another bad version comes': (cluster, good) => {
    cluster.addNode(`spare-${good.nodeId}`);
    cluster.updateImage(`bad-${good.nodeId}`);
    stay(cluster, good, 'down', 50_000);
  },
  'a short outage': (cluster, good) => {
    stay(cluster, good, 'down', 15_000);
    stay(cluster, good, 'ready', 10_000);
    assert.equal(goodTasks(cluster)[0]?.id, good.id);
  },
  'a reboot': (cluster, good) => {
    stay(cluster, good, 'down', 50_000);
    stay(cluster, good, 'ready', 0);
    cluster.report(good, 'failed');
    cluster.advance(20_000);
  },
  'a drain': (cluster, good) => {
    cluster.addNode(`spare-${good.nodeId}`);
    cluster.afterApply = () => assert.notEqual(goodTasks(cluster).length, 0);
    cluster.setNode(good.nodeId, 'ready', 'drain');
    cluster.advance(10_000);
    cluster.afterApply = () => {};
    assert.notEqual(goodTasks(cluster)[0]?.nodeId, good.nodeId);
  },
};

for (const [name, happen] of Object.entries(events))
  for (const fate of ['failed', 'unhealthy'] as const)
    for (const nodes of [1, 2])
      test(`the good version outlasts ${name}: new task ${fate}, ${nodes} nodes`, () => {
        for (const images of [['bad'], ['bad', 'bad2']]) {
          const cluster = failingSite(nodes, fate, images);
          for (const image of ['bad3', 'fixed']) {
            happen(cluster, goodTasks(cluster)[0] ?? assert.fail('no good task'));
            assert.equal(goodTasks(cluster).length, 1);
            assert.notEqual(cluster.service().updateStatus?.state, 'completed');
            deploy(cluster, image);
          }
          assert.deepEqual(cluster.active().map(imageOf), ['fixed']);
        }
      });

test('the good version outlasts a loss after an update that went on past its failure', () => {
  const cluster = failingSite(2, 'failed', ['bad']);
  cluster.update((spec) => ({ ...spec, update: { ...spec.update, failureAction: 'continue' } }));
  deploy(cluster, 'bad2');
  assert.equal(cluster.service().updateStatus?.state, 'completed');
  stay(cluster, goodTasks(cluster)[0] ?? assert.fail('no good task'), 'down', 50_000);
  assert.equal(goodTasks(cluster).length, 1);
});

/** Tasks on a node whose engine has stopped responding. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SUPPORTED_FEATURE_LEVEL } from '../../../../../src/base/feature-level.ts';
import { endpointOf } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { planEnforcement } from '../../../../../src/manager/planning/orchestrator/constraint-enforcer.ts';
import type { NodeDescription } from '../../../../../src/model/objects.ts';
import { isDesired } from '../../../../../src/model/task-state.ts';
import {
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  planContext,
} from '../../../../support/fixtures/planner.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

function describe(cluster: StackCluster, change: Partial<NodeDescription>): void {
  const node = cluster.store.get('node', 'n1') ?? assert.fail();
  const object = { ...node, description: { ...node.description, ...change } };
  cluster.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
}

async function withoutEngine(services: string): Promise<StackCluster> {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  describe(cluster, { runsPods: true });
  await cluster.apply(target(`{services: {${services}}, volumes: {data: {}}}`));
  await cluster.run(3);
  describe(cluster, { runtimes: [] });
  await cluster.run(3);
  return cluster;
}

async function addNode(cluster: StackCluster): Promise<void> {
  const resources = { nanoCpus: 1e9, memoryBytes: 150 * 2 ** 20, generic: {} };
  const object = makeNode('n2', {
    description: { featureLevel: SUPPORTED_FEATURE_LEVEL, resources, runsPods: true },
  });
  cluster.log.apply([{ kind: 'create', table: 'node', object }]);
  await cluster.run(10);
}

/** The nodes of the tasks that get traffic. */
function serving({ store }: StackCluster): string {
  return store
    .all('task')
    .flatMap((task) => endpointOf(store, task)?.nodeId ?? [])
    .sort()
    .join(' ');
}

test('tasks keep their traffic until another node has room, and only as many move as fit', async () => {
  const cluster = await withoutEngine(
    'web: {image: a, deploy: {replicas: 2, resources: {reservations: {memory: 100M}}}}',
  );
  assert.equal(serving(cluster), 'n1 n1');
  assert.ok(planEnforcement(cluster.store, planContext()).wakes?.has('n1'));
  await addNode(cluster);
  assert.equal(serving(cluster), 'n1 n2');
});

for (const [what, services, nodes] of [
  ['has a local volume', 'db: {image: a, volumes: ["data:/d"]}', 'n1'],
  [
    "is a project's pod with an anonymous volume",
    'db: {image: a, volumes: [/d], x-sidecars: {side: {image: a}}, deploy: {labels: {swarmd.project: "true"}}}',
    'n1',
  ],
  ['is never restarted', 'db: {image: a, deploy: {restart_policy: {condition: none}}}', 'n1'],
  ['is pinned', 'db: {image: a, deploy: {placement: {constraints: [node.id==n1]}}}', 'n1'],
  ['is global', 'db: {image: a, deploy: {mode: global}}', 'n1 n2'],
  [
    'shares with one that stays',
    'vpn: {image: a}, db: {image: a, volumes: ["data:/d"], pid: "service:vpn"}',
    'n1 n1',
  ],
] as const) {
  test(`a task that ${what} keeps its traffic beside a free node`, async () => {
    const cluster = await withoutEngine(services);
    await addNode(cluster);
    assert.equal(serving(cluster), nodes);
  });
}

for (const [what, mounts, nextNode, stops] of [
  ['its successor is prepared', [], 'n2', true],
  ["its successor's node was removed", [], 'removed', false],
  ['no record tells of its volume', [{ type: 'volume', source: 'data', target: '/d' }], 'n2', false],
  ['its volume is not local', [{ type: 'volume', source: 'nfs', target: '/d' }], 'n2', true],
] as const)
  test(`a task ${stops ? 'stops' : 'stays'} if ${what}`, () => {
    const spec = makeTaskSpec({ container: { mounts } });
    const store = makeStore({
      nodes: [
        makeNode('n1', {
          description: { runtimes: [], volumes: { engineId: 'e', local: [], other: ['nfs'] } },
        }),
        makeNode('n2'),
      ],
      services: [makeService('svc', { spec: { task: spec } })],
      tasks: [
        makeTask('old', { spec, node: 'n1', status: { state: 'running' } }),
        makeTask('successor', { spec, node: nextNode, desiredState: 'ready', status: { state: 'ready' } }),
      ],
    });
    assert.equal(planEnforcement(store, planContext()).actions.length > 0, stops);
  });

test('a successor goes when the engine returns, also while an update is paused', async () => {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  for (const image of ['a', 'crash']) {
    await cluster.apply(target(`services: {web: {image: ${image}, deploy: {replicas: 2}}}`));
    await cluster.run(20);
  }
  assert.equal(cluster.service('shop_web').updateStatus?.state, 'paused');
  await addNode(cluster);
  const wanted = (): string[] =>
    cluster.store
      .all('task')
      .filter((task) => isDesired(task) && task.spec.container.image === 'a')
      .map(({ nodeId }) => nodeId)
      .sort();
  const { runtimes } = cluster.store.get('node', 'n1').description;
  describe(cluster, { runtimes: [] });
  await cluster.run(0.25);
  assert.deepEqual(wanted(), ['n1', 'n2']);
  describe(cluster, { runtimes });
  await cluster.run(5);
  assert.deepEqual(wanted(), ['n1']);
});

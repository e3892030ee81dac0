import assert from 'node:assert/strict';
import test from 'node:test';
import { SUPPORTED_FEATURE_LEVEL } from '../../../../../src/base/feature-level.ts';
import { currentFilters, filters } from '../../../../../src/manager/planning/scheduler/filters.ts';
import { newNodeInfo } from '../../../../../src/manager/planning/scheduler/node-info.ts';
import { NodeOrder } from '../../../../../src/manager/planning/scheduler/node-order.ts';
import { planScheduling } from '../../../../../src/manager/planning/scheduler/scheduler.ts';
import { clusterUsage } from '../../../../../src/manager/planning/scheduler/usage.ts';
import { CLUSTER_IMAGE_PREFIX } from '../../../../../src/model/images/reference.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  planContext,
} from '../../../../support/fixtures/planner.ts';

const nodeAt = (featureLevel: number): ReturnType<typeof makeNode> =>
  makeNode(`n${featureLevel}`, { description: { featureLevel } });

function storeWith(replicas: number): ReturnType<typeof makeStore> {
  const tasks = Array.from({ length: replicas }, (_, slot) => makeTask(`t${slot}`, { slot }));
  return makeStore({ nodes: [nodeAt(SUPPORTED_FEATURE_LEVEL)], services: [makeService('svc')], tasks });
}

test('a task is searched for newer features only while a node is older', (t) => {
  const store = storeWith(1);
  const { mock } = t.mock.method(store.derived(clusterUsage), 'newerObjectOf');
  const searches = (): number => {
    mock.resetCalls();
    assert.equal(planScheduling(store, planContext()).actions.length, 1);
    return mock.callCount();
  };
  assert.equal(searches(), 0);
  const object = nodeAt(SUPPORTED_FEATURE_LEVEL - 1);
  applyAll(store, [{ kind: 'create', table: 'node', object }]);
  assert.equal(searches(), 1);
  applyAll(store, [{ kind: 'delete', table: 'node', id: object.id, expect: null }]);
  assert.equal(searches(), 0);
});

test('each filter that is skipped without older nodes would accept a current node', () => {
  const plain = makeTask('t');
  const port = { protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'host' } as const;
  const container = {
    ...plain.spec.container,
    image: `${CLUSTER_IMAGE_PREFIX}app:1@sha256:${'1'.repeat(64)}`,
  };
  const task = {
    ...plain,
    spec: { ...plain.spec, container, shares: { network: 'other' } },
    endpointPorts: [{ ...port, hostIps: ['127.0.0.1'], dynamic: true }],
    endpointSpec: { mode: 'vip', ports: [], routedPorts: [80] },
  };
  const newerObject = { name: 'a network', level: SUPPORTED_FEATURE_LEVEL };
  const nodes = [1, SUPPORTED_FEATURE_LEVEL].map((level) => newNodeInfo(nodeAt(level)));
  for (const filter of new Set(filters).difference(new Set(currentFilters))) {
    const check = filter.prepare(task, { newerObject }) ?? assert.fail(`the task needs no ${filter.name}`);
    assert.deepEqual(nodes.map(check), [false, true], filter.name);
  }
});

test('further replicas without volumes read no further objects', (t) => {
  const readsFor = (replicas: number): number => {
    const store = storeWith(replicas);
    const { mock } = t.mock.method(store, 'get');
    assert.equal(planScheduling(store, planContext()).actions.length, replicas);
    return mock.callCount();
  };
  assert.equal(readsFor(50), readsFor(2));
});

test('if the best node has room, the room of the others is not read', (t) => {
  const [best, other] = [newNodeInfo(makeNode('a')), newNodeInfo(makeNode('b'))];
  const nodes = new NodeOrder([best, other], 'spread', () => '').classes().get('');
  const { mock } = t.mock.property(other, 'available');
  assert.equal(nodes?.ascending({ nanoCpus: 1, memoryBytes: 1 }).next().value, best);
  assert.equal(mock.accessCount(), 0);
});

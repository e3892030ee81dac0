import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ROUTES_LEVEL } from '../../../../../src/base/feature-level.ts';
import { planAllocation } from '../../../../../src/manager/planning/allocator/allocator.ts';
import { endpointOf } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { newTask } from '../../../../../src/manager/planning/replacement/task-factory.ts';
import { filters } from '../../../../../src/manager/planning/scheduler/filters.ts';
import type { NodeInfo } from '../../../../../src/manager/planning/scheduler/node-info.ts';
import type { Store } from '../../../../../src/manager/state/store.ts';
import { dirtyCheck } from '../../../../../src/manager/planning/update/dirty.ts';
import type { NetworkId, NodeId } from '../../../../../src/model/ids.ts';
import type { Service, Task } from '../../../../../src/model/objects.ts';
import type { PortConfig, TaskSpec } from '../../../../../src/model/spec.ts';
import { isUpToDate } from '../../../../../src/model/task-currency.ts';
import {
  applyAll,
  makeCluster,
  makeNetwork,
  makeNode,
  makeService,
  makeStore,
  makeTaskSpec,
  planContext,
} from '../../../../support/fixtures/planner.ts';

const PUBLISHED: PortConfig = {
  protocol: 'tcp',
  targetPort: 80,
  publishedPort: 8080,
  publishMode: 'ingress',
};

function web(
  targets: readonly number[],
  ports: readonly PortConfig[] = [],
  task: TaskSpec = makeTaskSpec(),
): Service {
  const routes = targets.map(
    (targetPort, index) => ({ scheme: 'http', host: 'a.test', path: `/${index}`, targetPort }) as const,
  );
  return makeService('web', {
    spec: { task, endpoint: { mode: 'vip', ports }, ...(routes.length === 0 ? {} : { routes }) },
  });
}

function allocated(service: Service): { store: Store; task: Task } {
  const created = newTask(makeStore({}), service, { slot: 1, nodeId: '' }, planContext());
  const networks = [makeNetwork('ingress', { ingress: true }), makeNetwork('host', { driver: 'host' })];
  const store = makeStore({
    nodes: [makeNode('n1', { description: { networkRung: 'overlay', featureLevel: ROUTES_LEVEL } })],
    networks,
    services: [service],
    tasks: [created],
  });
  for (let round = 0; round < 2; round++) applyAll(store, planAllocation(store, planContext()).actions);
  return { store, task: store.get('task', created.id) as Task };
}

test('a routed container and the nodes join the ingress network, and nothing is published', () => {
  const { store, task } = allocated(web([80, 81, 80]));
  assert.deepEqual(
    task.networks.map(({ networkId }) => networkId),
    ['ingress'],
  );
  assert.deepEqual(
    store.get('node', 'n1')?.attachments.map(({ networkId }) => networkId),
    ['ingress'],
  );
  assert.deepEqual(
    task.endpointPorts.map(({ targetPort, publishedPort }) => [targetPort, publishedPort]),
    [
      [80, 0],
      [81, 0],
    ],
  );
  assert.deepEqual(store.get('service', 'web')?.endpoint, { ports: [], virtualIps: [] });
});

test('a routed process without networks joins none, and its published ports come first', () => {
  const { task } = allocated(web([81, 80], [PUBLISHED], makeTaskSpec({ runtime: 'process' })));
  assert.deepEqual([task.networks, task.endpointPorts.map(({ targetPort }) => targetPort)], [[], [80, 81]]);
});

test("a routed container on the node's network is reached at the node's address", () => {
  const { store, task } = allocated(
    web([80], [], makeTaskSpec({ networks: [{ target: 'host' as NetworkId, aliases: [] }] })),
  );
  assert.equal(task.status.state, 'pending');
  const running: Task = { ...task, nodeId: 'n1' as NodeId, status: { ...task.status, state: 'running' } };
  assert.deepEqual(endpointOf(store, running)?.ports, [{ protocol: 'tcp', targetPort: 80, hostPort: 80 }]);
});

test('a task is replaced only for a route to a port that it does not have', () => {
  const bound = { ...PUBLISHED, hostIps: ['127.0.0.1'] };
  const cases: [before: Service, after: Service, isReplaced: boolean][] = [
    [web([80]), web([80, 80]), false],
    [web([80, 81]), web([81]), false],
    [web([80]), web([]), false],
    [web([], [PUBLISHED]), web([80], [PUBLISHED]), false],
    [web([], [bound]), web([80], [bound]), true],
    [web([]), web([80]), true],
    [web([80]), web([80, 81]), true],
  ];
  for (const [index, [before, after, isReplaced]] of cases.entries()) {
    const { store, task } = allocated(before);
    const next = { ...after, specVersion: 2 };
    assert.deepEqual(
      [dirtyCheck(store, next)(task), !isUpToDate(next, task)],
      [isReplaced, isReplaced],
      `case ${index}`,
    );
  }
});

test('a routed task is kept off a worker that would not drain it', () => {
  const { task } = allocated(web([80]));
  const checks = filters
    .filter(({ name }) => name === 'settings')
    .flatMap((filter) => filter.prepare(task) ?? []);
  const passes = (featureLevel: number): boolean =>
    checks.every((check) => check({ node: makeNode('n', { description: { featureLevel } }) } as NodeInfo));
  assert.deepEqual([passes(ROUTES_LEVEL - 1), passes(ROUTES_LEVEL)], [false, true]);
});

test('with a choice of ingress nodes, only they and the routers of existing routes join the ingress network', () => {
  const labelled = (id: string) =>
    makeNode(id, {
      spec: { labels: { role: id } },
      description: { networkRung: 'overlay', featureLevel: ROUTES_LEVEL },
    });
  const store = makeStore({
    clusters: [
      makeCluster({
        ingressConstraints: ['node.labels.role==edge'],
        router: { constraints: ['node.labels.role==router'] },
      }),
    ],
    nodes: ['edge', 'router', 'plain'].map(labelled),
    networks: [makeNetwork('ingress', { ingress: true })],
    services: [web([], [PUBLISHED])],
  });
  const attached = (): string[] => {
    for (let round = 0; round < 3; round++) applyAll(store, planAllocation(store, planContext()).actions);
    return [...store.all('node')].flatMap(({ id, attachments }) => (attachments.length > 0 ? id : [])).sort();
  };
  assert.deepEqual(attached(), ['edge']);
  const service = store.get('service', 'web') as Service;
  const object = { ...service, spec: web([80], [PUBLISHED]).spec };
  applyAll(store, [{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  assert.deepEqual(attached(), ['edge', 'router']);
  const { meta } = store.get('service', 'web') as Service;
  // A removed service drains through the routers, and nothing is published any more.
  const removed = { ...web([80]), pendingDelete: true };
  applyAll(store, [{ kind: 'update', table: 'service', object: removed, expect: meta.version }]);
  assert.deepEqual(attached(), ['router']);
});

test('the nodes stay on the ingress network for a route while a process gets its port', () => {
  const { store } = allocated(web([80]));
  const spec = {
    task: makeTaskSpec({ runtime: 'process' }),
    endpoint: { mode: 'vip', ports: [PUBLISHED] },
  } as const;
  applyAll(store, [{ kind: 'create', table: 'service', object: makeService('tool', { spec }) }]);
  assert.deepEqual(
    planAllocation(store, planContext()).actions.map(({ table }) => table),
    ['service'],
  );
});

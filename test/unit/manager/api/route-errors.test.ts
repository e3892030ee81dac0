/** The recent errors of routes, and what keeps routers from their tasks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { endpointOf } from '../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import type { RouteErrorsView } from '../../../../src/model/routes/api.ts';
import type { PortFault } from '../../../../src/model/routes/port-faults.ts';
import { type ErrorCount, recentErrors, type RouteTraffic } from '../../../../src/model/routes/traffic.ts';
import type { RpcConnection } from '../../../../src/rpc/types.ts';
import { aNode } from '../../../support/fixtures/builders.ts';
import { RoutedCluster } from '../../../support/fixtures/routed-cluster.ts';
import { DEPLOYER } from '../../../support/fixtures/ways-out.ts';

const ALL = { stack: null, service: null };

function countersOf(service: string, route: string, ...errors: Partial<ErrorCount>[]): RouteTraffic {
  const usual = { cause: 'timeout', total: 9, recent: 1, agoMs: 0, detail: '' };
  const empty = { statuses: [], durations: [], durationSumMs: 0, inFlight: 0, waiting: 0 };
  return { ...empty, service, route, errors: errors.map((one) => ({ ...usual, ...one })) };
}

test("errors are summed over the routers that answer, for the caller's stacks", async () => {
  const cluster = new RoutedCluster();
  await cluster.create('shop_web', ['http://shop.test=80']);
  await cluster.create('blog_web', ['http://blog.test=80']);
  const { spec, description } = cluster.store.get('node', 'n1') ?? assert.fail();
  for (const hostname of ['n2', 'n3', 'n4']) {
    const object = aNode(hostname, {
      spec: { ...spec, role: 'worker' },
      description: { ...description, hostname },
    });
    cluster.log.apply([{ kind: 'create', table: 'node', object }]);
  }
  const answers: Record<string, unknown> = {
    n1: recentErrors([
      countersOf('shop_web', 'shop.test/', { cause: 'forbidden', recent: 50 }, { agoMs: 900, detail: 'old' }),
      countersOf('blog_web', 'blog.test/', { cause: 'of-a-later-version' }, { recent: 0 }),
      countersOf('removed', 'shop.test/', {}),
    ]),
    n2: recentErrors([countersOf('shop_web', 'shop.test/', { recent: 2, agoMs: 100, detail: 'new' })]),
    n3: [{ cause: 7 }],
  };
  cluster.overrides = {
    connectionOf: (id) =>
      id in answers ? ({ call: () => Promise.resolve(answers[id]) } as unknown as RpcConnection) : null,
  };
  const errorsFor = async (role: 'admin' | 'deployer'): Promise<RouteErrorsView> =>
    (await cluster.as(role === 'admin' ? LOCAL_ADMIN : DEPLOYER, 'route.errors', ALL)) as RouteErrorsView;
  const { errors, missing } = await errorsFor('admin');
  assert.deepEqual(
    errors.map(({ key, cause, count, detail }) => [key, cause, count, detail]),
    [
      ['shop.test/', 'timeout', 3, 'new'],
      ['blog.test/', 'of-a-later-version', 1, ''],
      ['shop.test/', 'forbidden', 50, ''],
    ],
  );
  assert.deepEqual(errors[0]?.nodes, ['n2', description.hostname]);
  assert.deepEqual(
    missing.map(({ message }) => message),
    ['the answer is malformed', 'the node is not connected'],
  );
  assert.deepEqual(
    (await errorsFor('deployer')).errors.map(({ stack }) => stack),
    ['shop', 'shop'],
  );
});

test("a task's port fault reaches the routers and the list of routes", async () => {
  const cluster = new RoutedCluster();
  await cluster.create('web', ['http://a.test=80', 'http://b.test=81']);
  await cluster.run(2);
  const problemsWith = async (fault: PortFault): Promise<unknown> => {
    const [{ id, status } = assert.fail()] = cluster.store.all('task');
    const nodeId = aNode('n1').id;
    cluster.log.apply([{ kind: 'report-task', id, nodeId, status: { ...status, portFaults: [fault] } }]);
    const task = cluster.store.get('task', id) ?? assert.fail();
    assert.deepEqual(endpointOf(cluster.store, task)?.portFaults, [fault]);
    return (await cluster.call('route.list', ALL)).map(({ taskProblem }) => taskProblem);
  };
  const fault: PortFault = { port: 80, cause: 'loopback-only', listensOn: ['127.0.0.1:80'] };
  assert.deepEqual(await problemsWith(fault), [
    'the task listens on 127.0.0.1 only (bound to 127.0.0.1:80); make its server listen on 0.0.0.0',
    undefined,
  ]);
  assert.deepEqual(await problemsWith({ ...fault, isOnHost: true }), [undefined, undefined]);
  const [task = assert.fail()] = cluster.store.all('task');
  const starting = endpointOf(cluster.store, { ...task, status: { ...task.status, state: 'starting' } });
  assert.deepEqual([starting?.serviceId, starting?.names], [`${task.serviceId}.unready`, undefined]);
});

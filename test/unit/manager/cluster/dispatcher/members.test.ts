import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WORKLOADS_LEVEL } from '../../../../../src/base/feature-level.ts';
import { DispatcherCore } from '../../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import { type Service, STACK_LABEL, type Task } from '../../../../../src/model/objects.ts';
import { HEARTBEAT, Mirror } from '../../../../support/fixtures/dispatcher.ts';
import { makeNode, makeService, makeStore, makeTask } from '../../../../support/fixtures/planner.ts';
import { changedMembers, memberOf } from '../../../../../src/manager/cluster/dispatcher/core/members.ts';
import { ONE_OFF_LABEL } from '../../../../../src/model/stack/one-off.ts';

test('nodes that know the kind get the tasks that policies concern, from assignment to end', () => {
  const services = ['db', 'web', 'other'].map((id) => makeService(id));
  const [db, web] = services as [Service, Service];
  const tasks = services.map(({ id, spec }) =>
    makeTask(id, {
      service: id,
      node: 'new',
      status: { state: 'assigned' },
      serviceAnnotations: { name: spec.name, labels: {} },
    }),
  );
  const nodes = [
    makeNode('new', { description: { featureLevel: WORKLOADS_LEVEL } }),
    makeNode('old', { description: { featureLevel: 5 } }),
  ];
  const store = makeStore({ nodes, services, tasks });
  const core = new DispatcherCore(store, HEARTBEAT);
  const mirrors = new Map(nodes.map(({ id }) => [id, new Mirror()]));
  for (const node of nodes)
    for (const message of core.open(store, node, node.id, 0)) mirrors.get(node.id)?.take(message);
  const put = (...objects: (Service | Task)[]): string[][] => {
    const actions = objects.map((object) => {
      const table = 'serviceId' in object ? 'task' : 'service';
      return { kind: 'update', table, object, expect: store.get(table, object.id)?.meta.version } as Action;
    });
    const { result, changes } = store.apply(store.index + 1, { at: 1, actions });
    assert.ok(result.ok);
    core.changed(store, changes);
    for (const { nodeId, messages } of core.flush(store, () => true, true))
      for (const message of messages) mirrors.get(nodeId)?.take(message);
    return [...mirrors.values()].map(({ items }) =>
      [...items.values()].flatMap(({ kind, id }) => (kind === 'member' ? id : [])).sort(),
    );
  };
  const failed = (task: Task): Task => ({ ...task, status: { ...task.status, state: 'failed' } });
  const guarded = {
    ...db,
    spec: { ...db.spec, networkPolicy: { ingress: [{ peers: [{ service: web.spec.name }] }] } },
  };
  const byId = {
    ...db,
    spec: { ...db.spec, networkPolicy: { ingress: [{ peers: [{ service: 'other' }] }] } },
  };
  assert.deepEqual(put(byId), [['db', 'other'], []]);
  assert.deepEqual(put(guarded), [['db', 'web'], []]);
  assert.deepEqual(put(failed(tasks[1] as Task)), [['db'], []]);
  assert.deepEqual(put(db, failed(tasks[0] as Task)), [[], []]);
});

test('a one-off is a member under the name of its origin, if that is of its stack', () => {
  const db = makeService('db');
  const tasks = ['app', 'other'].map((stack) =>
    makeTask(stack, {
      service: stack,
      node: 'n',
      status: { state: 'assigned' },
      serviceAnnotations: {
        name: `${stack}_job`,
        labels: { [STACK_LABEL]: stack, [ONE_OFF_LABEL]: 'app_web' },
      },
    }),
  );
  const store = makeStore({
    nodes: [makeNode('n')],
    services: [db, makeService('app'), makeService('other')],
    tasks,
  });
  const object = {
    ...db,
    spec: { ...db.spec, networkPolicy: { ingress: [{ peers: [{ service: 'app_web' }] }] } },
  };
  const action = {
    kind: 'update',
    table: 'service',
    object,
    expect: store.get('service', db.id)?.meta.version,
  } as Action;
  const { changes } = store.apply(store.index + 1, { at: 1, actions: [action] });
  assert.deepEqual(
    changedMembers(store, changes).map(({ id }) => id),
    ['app'],
  );
  assert.deepEqual(
    tasks.map((task) => memberOf(store, task)).map((item) => item?.kind === 'member' && item.value.service),
    ['app_web', false],
  );
});

test('a new policy concerns the running task of a peer that is being removed', () => {
  const store = makeStore({
    services: [makeService('web-id', { pendingDelete: true, spec: { name: 'web' } })],
    tasks: [
      makeTask('t', {
        service: 'web-id',
        node: 'n',
        status: { state: 'running' },
        serviceAnnotations: { name: 'web', labels: {} },
      }),
    ],
  });
  const object = makeService('db', {
    spec: { networkPolicy: { ingress: [{ peers: [{ service: 'web' }] }] } },
  });
  const { changes } = store.apply(store.index + 1, {
    at: 1,
    actions: [{ kind: 'create', table: 'service', object }],
  });
  assert.deepEqual(
    changedMembers(store, changes).map((task) => memberOf(store, task)?.id),
    ['t'],
  );
});

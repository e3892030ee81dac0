import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { DispatcherCore } from '../../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import { completeSet } from '../../../../support/fixtures/needed-records.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { Store } from '../../../../../src/manager/state/store.ts';
import type { NetworkId, NodeId, SecretId, TaskId } from '../../../../../src/model/ids.ts';
import type { ClusterNode, Task } from '../../../../../src/model/objects.ts';
import type { AssignmentItem, AssignmentMessage } from '../../../../../src/model/session/messages.ts';
import { hasEnded } from '../../../../../src/model/task-state.ts';
import { aNetwork, aService, aTask, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import {
  clusterOf,
  created,
  HEARTBEAT,
  Mirror,
  node,
  normal,
} from '../../../../support/fixtures/dispatcher.ts';

describe('dispatcher: sessions', () => {
  it('uses the heartbeat period that a node was last sent', () => {
    const store = clusterOf(node('n1'));
    const core = new DispatcherCore(store, HEARTBEAT);
    core.open(store, store.get('node', 'n1') as ClusterNode, 'session-1', 0);
    core.setHeartbeat(200);
    assert.deepEqual(core.expire(2_900), []);
    assert.ok(core.heartbeat('n1' as NodeId, 'session-1', 2_900) !== null);
    assert.deepEqual(core.expire(3_400), []);
    assert.deepEqual(core.expire(3_500), ['n1']);
  });

  it('expires a node after three missed heartbeats, once', () => {
    const store = clusterOf(node('n1'));
    const core = new DispatcherCore(store, HEARTBEAT);
    core.open(store, store.get('node', 'n1') as ClusterNode, 'session-1', 0);
    assert.ok(core.heartbeat('n1' as NodeId, 'session-1', 2_000) !== null);
    assert.equal(core.nextExpiryMs(0), 5_000);
    assert.deepEqual(core.expire(4_999), []);
    assert.deepEqual(core.expire(5_000), ['n1']);
    assert.deepEqual(core.expire(9_000), []);
    assert.equal(core.heartbeat('n1' as NodeId, 'session-1', 9_000), null);
  });

  it('a newer session ends the older one', () => {
    const store = clusterOf(node('n1'));
    const core = new DispatcherCore(store, HEARTBEAT);
    const object = store.get('node', 'n1') as ClusterNode;
    core.open(store, object, 'old', 0);
    core.open(store, object, 'new', 1);
    assert.equal(core.heartbeat('n1' as NodeId, 'old', 2), null);
    assert.equal(core.isCurrent('n1' as NodeId, 'new'), true);
  });
});

/** A running task with an endpoint, whose desired state is shutdown. */
function leavingTask(store: Store, id: string): Action {
  const task = store.get('task', id) as Task;
  return {
    kind: 'update',
    table: 'task',
    object: { ...task, desiredState: 'shutdown' },
    expect: task.meta.version,
  };
}

describe('dispatcher: routes to stopping tasks', () => {
  const endpointPorts = [
    { protocol: 'tcp', targetPort: 80, publishedPort: 8_080, publishMode: 'ingress' },
  ] as const;
  const running = (id: string): Action =>
    created(aTask(id, 'web', 'running', { nodeId: 'n1' as NodeId, endpointPorts }));

  function openAll(core: DispatcherCore, store: Store, ...ids: string[]): void {
    for (const id of ids) core.open(store, store.get('node', id) as ClusterNode, id, 0);
  }

  /** What `core` sends each node now: the withdrawal to confirm, and the tasks that may stop. */
  function flushed(core: DispatcherCore, store: Store): Record<string, unknown> {
    return Object.fromEntries(
      core.flush(store).map(({ nodeId, messages }) => {
        const { withdrawal, unrouted } = messages.at(-1) as AssignmentMessage;
        return [nodeId, { ...(withdrawal && { withdrawal }), ...(unrouted && { unrouted }) }];
      }),
    );
  }

  it('the task is reported as unrouted when the last node has confirmed', () => {
    const store = clusterOf(node('n1'), node('n2'), node('n3'), running('t1'), running('t2'));
    const core = new DispatcherCore(store, HEARTBEAT);
    openAll(core, store, 'n1', 'n2', 'n3');
    core.changed(store, store.apply(2, { at: 2, actions: [leavingTask(store, 't1')] }).changes);
    assert.deepEqual(flushed(core, store), {
      n1: { withdrawal: 1 },
      n2: { withdrawal: 1 },
      n3: { withdrawal: 1 },
    });
    core.changed(store, store.apply(3, { at: 3, actions: [leavingTask(store, 't2')] }).changes);
    assert.deepEqual(Object.keys(flushed(core, store)), ['n1', 'n2', 'n3']);
    // One node is two steps behind, and confirms both at once.
    assert.equal(core.confirm('n1' as NodeId, 1), false);
    assert.equal(core.confirm('n2' as NodeId, 2), false);
    assert.equal(core.confirm('n3' as NodeId, 2), true);
    assert.deepEqual(flushed(core, store), { n1: { unrouted: ['t1'] } });
    assert.equal(core.confirm('n1' as NodeId, 2), true);
    assert.deepEqual(flushed(core, store), { n1: { unrouted: ['t2'] } });
    assert.deepEqual(flushed(core, store), {});
  });

  it('an unreachable or removed node is not waited for', () => {
    const store = clusterOf(node('n1'), node('n2'), node('n3'), running('t1'));
    const core = new DispatcherCore(store, HEARTBEAT);
    openAll(core, store, 'n1', 'n2', 'n3');
    core.changed(store, store.apply(2, { at: 2, actions: [leavingTask(store, 't1')] }).changes);
    core.flush(store);
    core.confirm('n1' as NodeId, 1);
    core.heartbeat('n1' as NodeId, 'n1', 3_000);
    core.heartbeat('n2' as NodeId, 'n2', 3_000);
    assert.deepEqual(core.expire(3_000), ['n3']);
    assert.deepEqual(flushed(core, store), {});
    const gone: Action = { kind: 'delete', table: 'node', id: 'n2', expect: null };
    core.changed(store, store.apply(3, { at: 3, actions: [gone] }).changes);
    assert.deepEqual(flushed(core, store), { n1: { unrouted: ['t1'] } });
  });

  it('a new leader waits for every node again, and a new session receives what the last one missed', () => {
    const store = clusterOf(node('n1'), node('n2'), running('t1'));
    store.apply(2, { at: 2, actions: [leavingTask(store, 't1')] });
    const core = new DispatcherCore(store, HEARTBEAT);
    openAll(core, store, 'n1', 'n2');
    assert.equal(core.confirm('n1' as NodeId, 1), false);
    assert.equal(core.confirm('n2' as NodeId, 1), true);
    const [message] = core.open(store, store.get('node', 'n1') as ClusterNode, 'again', 1);
    assert.deepEqual([message?.withdrawal, message?.unrouted], [0, ['t1']]);
  });
});

describe('dispatcher: assignments', () => {
  it('sends a task only once its node is on the task’s networks', () => {
    const store = clusterOf(node('n1'), { kind: 'create', table: 'network', object: aNetwork('net1') });
    const core = new DispatcherCore(store, HEARTBEAT);
    core.open(store, store.get('node', 'n1') as ClusterNode, 's', 0);
    const networks = [{ networkId: 'net1' as NetworkId, address: '10.0.1.5/24', aliases: [] }];
    const task = aTask('t1', 'web', 'assigned', { nodeId: 'n1' as NodeId, networks });
    core.changed(store, store.apply(2, { at: 2, actions: [created(task)] }).changes);
    assert.deepEqual(core.flush(store), []);
    const current = store.get('node', 'n1') as ClusterNode;
    const object = { ...current, attachments: [{ networkId: 'net1' as NetworkId, address: '10.0.1.2/24' }] };
    const action: Action = { kind: 'update', table: 'node', object, expect: current.meta.version };
    core.changed(store, store.apply(3, { at: 3, actions: [action] }).changes);
    const [update] = core.flush(store);
    assert.deepEqual(
      update?.messages.flatMap(({ put }) => put.map((item) => item.kind)),
      ['peer', 'network', 'task'],
    );
  });

  it('sends a secret to the nodes of its tasks only, and takes it back', () => {
    const container = {
      ...aTaskSpec().container,
      secrets: [
        { id: 'sec' as SecretId, name: 'sec', file: { name: 'sec', uid: '0', gid: '0', mode: 0o400 } },
      ],
    };
    const secret: Action = {
      kind: 'create',
      table: 'secret',
      object: {
        id: 'sec' as SecretId,
        meta: { version: 0, createdAt: 0, updatedAt: 0 },
        spec: { name: 'sec', labels: {}, data: 'eA==' },
      },
    };
    const store = clusterOf(node('n1'), node('n2'), secret);
    const core = new DispatcherCore(store, HEARTBEAT);
    for (const id of ['n1', 'n2']) core.open(store, store.get('node', id) as ClusterNode, id, 0);
    const task = aTask('t1', 'web', 'assigned', { nodeId: 'n1' as NodeId, spec: aTaskSpec({ container }) });
    core.changed(store, store.apply(2, { at: 2, actions: [created(task)] }).changes);
    const kinds = core
      .flush(store)
      .map(({ nodeId, messages }) => [nodeId, messages[0]?.put.map((item) => item.kind)]);
    assert.deepEqual(kinds, [['n1', ['secret', 'task']]]);
    core.changed(
      store,
      store.apply(3, { at: 3, actions: [{ kind: 'delete', table: 'task', id: 't1', expect: null }] }).changes,
    );
    const [update] = core.flush(store);
    assert.deepEqual(update?.messages[0]?.remove.map((item) => item.kind).sort(), ['secret', 'task']);
  });

  it('cuts a large set into messages of which only the last is complete', () => {
    const tasks = Array.from({ length: 1_000 }, (_, i) =>
      created(aTask(`t${i}`, 'web', 'assigned', { nodeId: 'n1' as NodeId })),
    );
    const store = clusterOf(node('n1'), ...tasks);
    const core = new DispatcherCore(store, HEARTBEAT);
    const messages = core.open(store, store.get('node', 'n1') as ClusterNode, 's', 0);
    assert.ok(messages.length > 1);
    assert.deepEqual(
      messages.map((message) => message.more),
      messages.map((_, i) => i < messages.length - 1),
    );
    assert.equal(
      messages.reduce((sum, message) => sum + message.put.length, 0),
      1_000,
    );
  });
});

const nodeIds = ['n1', 'n2', 'n3'];
const attachments = fc
  .uniqueArray(fc.constantFrom('net1', 'net2'), { maxLength: 2 })
  .map((ids) => ids.map((id, i) => ({ networkId: id as NetworkId, address: `10.0.${i}.2/24` })));
/** One step of a cluster's life: each is a batch the managers might really write. */
const step = fc.oneof(
  fc.record({
    kind: fc.constant('task' as const),
    id: fc.nat(4),
    nodeId: fc.constantFrom(...nodeIds),
    net: fc.option(fc.constantFrom('net1', 'net2')),
  }),
  fc.record({
    kind: fc.constant('report' as const),
    id: fc.nat(4),
    state: fc.constantFrom('running' as const, 'failed' as const),
    healthy: fc.boolean(),
  }),
  fc.record({
    kind: fc.constant('desired' as const),
    id: fc.nat(4),
    desired: fc.constantFrom('running' as const, 'shutdown' as const),
  }),
  fc.record({ kind: fc.constant('delete' as const), id: fc.nat(4) }),
  fc.record({
    kind: fc.constant('node' as const),
    nodeId: fc.constantFrom(...nodeIds),
    down: fc.boolean(),
    networkRung: fc.constantFrom('overlay', 'host-ports'),
    address: fc.constantFrom('10.9.0.1', '10.9.0.2'),
    attachments,
  }),
  fc.record({ kind: fc.constant('service' as const), id: fc.nat(2), gone: fc.boolean() }),
  fc.record({ kind: fc.constant('flush' as const), tellsAll: fc.boolean() }),
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

function actionsOf(store: Store, one: Step, next: number): Action[] {
  switch (one.kind) {
    case 'task': {
      const networks =
        one.net === null ? [] : [{ networkId: one.net as NetworkId, address: '10.0.0.9/24', aliases: [] }];
      const spec = aTaskSpec({ runtime: one.id < 2 ? 'docker' : 'process' });
      // Ids are never reused, as in a real cluster.
      return [
        created(
          aTask(`t${one.id}-${next}`, 's0', 'assigned', { nodeId: one.nodeId as NodeId, networks, spec }),
        ),
      ];
    }
    case 'report':
    case 'desired':
    case 'delete': {
      const task = [...store.all('task')].find((candidate) => candidate.id.startsWith(`t${one.id}-`));
      if (task === undefined) return [];
      if (one.kind === 'delete') return [{ kind: 'delete', table: 'task', id: task.id, expect: null }];
      if (one.kind === 'desired')
        return [{ kind: 'patch-task', id: task.id, patch: { desiredState: one.desired }, expect: null }];
      const status = { state: one.state, at: 1, message: '', error: '', healthy: one.healthy };
      return [{ kind: 'report-task', id: task.id as TaskId, nodeId: task.nodeId as NodeId, status }];
    }
    case 'node': {
      const current = store.get('node', one.nodeId) as ClusterNode;
      const status = {
        state: one.down ? ('down' as const) : ('ready' as const),
        message: '',
        address: one.address,
      };
      return [
        {
          kind: 'update',
          table: 'node',
          object: {
            ...current,
            status,
            description: { ...current.description, networkRung: one.networkRung },
            attachments: one.attachments,
          },
          expect: current.meta.version,
        },
      ];
    }
    case 'service': {
      const current = store.get('service', `s${one.id}`);
      if (current === undefined)
        return [{ kind: 'create', table: 'service', object: aService(`s${one.id}`) }];
      if (one.gone) return [{ kind: 'delete', table: 'service', id: current.id, expect: null }];
      return [
        {
          kind: 'update',
          table: 'service',
          object: { ...current, specVersion: next },
          expect: current.meta.version,
        },
      ];
    }
    case 'flush':
      return [];
  }
}

describe('dispatcher: property', () => {
  it('the differences add up to what a fresh session would be sent', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
        const store = clusterOf(
          ...nodeIds.map((id) => node(id)),
          { kind: 'create', table: 'network', object: aNetwork('net1') },
          { kind: 'create', table: 'network', object: aNetwork('net2') },
        );
        const core = new DispatcherCore(store, HEARTBEAT);
        const mirrors = new Map(nodeIds.map((id) => [id, new Mirror()]));
        const deliver = (nodeId: string, messages: AssignmentMessage[]): void =>
          messages.forEach((message) => mirrors.get(nodeId)?.take(message));
        for (const id of nodeIds) deliver(id, core.open(store, store.get('node', id) as ClusterNode, id, 0));
        let index = 1;
        for (const one of [...steps, { kind: 'flush' as const, tellsAll: true }]) {
          index += 1;
          core.changed(
            store,
            store.apply(index, { at: index, actions: actionsOf(store, one, index) }).changes,
          );
          if (one.kind === 'flush')
            for (const { nodeId, messages } of core.flush(store, undefined, one.tellsAll))
              deliver(nodeId, messages);
        }
        for (const id of nodeIds) {
          const expected = withoutDetached(store, completeSet(store, store.get('node', id) as ClusterNode));
          assert.deepEqual(
            normal(withoutDetached(store, [...(mirrors.get(id)?.items.values() ?? [])])),
            normal(expected),
            `node ${id}`,
          );
          const fresh = core.open(store, store.get('node', id) as ClusterNode, 'fresh', 0);
          assert.deepEqual(
            normal(fresh.flatMap(({ put }) => put)),
            normal(expected),
            `a new session of ${id}`,
          );
        }
      }),
      { numRuns: 500 },
    );
  });
});

/**
 * A task that was sent stays with its worker when the node is detached from its network (the worker is running it),
 * while a fresh session would wait: the one intended difference. An ended task is always sent.
 */
function withoutDetached(store: Store, items: AssignmentItem[]): AssignmentItem[] {
  return items.filter((item) => {
    if (item.kind !== 'task' || hasEnded(store.get('task', item.id) ?? item.value)) return true;
    const owner = store.get('node', item.value.nodeId);
    return item.value.networks.every((network) =>
      owner?.attachments.some((own) => own.networkId === network.networkId),
    );
  });
}

it('credentials go to nodes that run the service, and again when they changed', () => {
  const service = aService('s1');
  const task = (id: string, nodeId: string) =>
    created(aTask(id, service.id, 'assigned', { nodeId: nodeId as NodeId }));
  const object = { id: service.id, meta: service.meta, auths: { 'docker.io': 'first' } };
  const store = clusterOf(
    node('n1'),
    node('n2'),
    { kind: 'create', table: 'service', object: service },
    { kind: 'create', table: 'credential', object },
    task('t1', 'n1'),
  );
  const core = new DispatcherCore(store, HEARTBEAT);
  const mirrors = ['n1', 'n2'].map((id) => {
    const mirror = new Mirror();
    for (const message of core.open(store, store.get('node', id) as ClusterNode, `s-${id}`, 0))
      mirror.take(message);
    return mirror;
  });
  const auths = () => mirrors.map(({ items }) => items.get(`credential/${service.id}`)?.value);
  assert.deepEqual(auths(), [{ auths: object.auths }, undefined]);
  const next = { ...object, auths: { 'docker.io': 'second' } };
  const { changes } = store.apply(2, {
    at: 2,
    actions: [{ kind: 'update', table: 'credential', object: next, expect: 1 }],
  });
  core.changed(store, changes);
  for (const { nodeId, messages } of core.flush(store)) {
    for (const message of messages) mirrors[nodeId === 'n1' ? 0 : 1]?.take(message);
  }
  assert.deepEqual(auths(), [{ auths: next.auths }, undefined]);
});

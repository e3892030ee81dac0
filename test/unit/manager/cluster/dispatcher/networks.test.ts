import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DispatcherCore } from '../../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import { aNetwork, aTask } from '../../../../support/fixtures/builders.ts';
import { clusterOf, created, HEARTBEAT, Mirror, node } from '../../../../support/fixtures/dispatcher.ts';

test('a removed network leaves a node that is still attached to it', () => {
  const attachments = [{ networkId: 'old', address: '10.0.0.254/24' }];
  const store = clusterOf(
    { kind: 'create', table: 'network', object: aNetwork('old', { subnet: '10.0.0.0/24', vni: 4097 }) },
    node('n', { attachments }),
  );
  const [core, mirror] = [new DispatcherCore(store, HEARTBEAT), new Mirror()];
  const networks = () => [...mirror.items.values()].flatMap(({ kind, id }) => (kind === 'network' ? id : []));
  for (const message of core.open(store, store.get('node', 'n'), 'session', 0)) mirror.take(message);
  assert.deepEqual(networks(), ['old']);
  const expect = store.get('network', 'old').meta.version;
  const actions = [{ kind: 'delete', table: 'network', id: 'old', expect }];
  core.changed(store, store.apply(store.index + 1, { at: 1, actions }).changes);
  for (const { messages } of core.flush(store, () => true, true))
    for (const message of messages) mirror.take(message);
  assert.deepEqual(networks(), []);
});

test('a node that is not attached to a network gets only its ended tasks there, until their records go', () => {
  const placed = { nodeId: 'n', networks: [{ networkId: 'back', address: '10.0.0.2/24', aliases: [] }] };
  const store = clusterOf(
    { kind: 'create', table: 'network', object: aNetwork('back', { subnet: '10.0.0.0/24', vni: 4097 }) },
    node('n'),
    created(aTask('ended', 'job', 'complete', placed)),
    created(aTask('waiting', 'job', 'assigned', placed)),
    created(aTask('lost', 'job', 'orphaned', placed)),
  );
  const [core, mirror] = [new DispatcherCore(store, HEARTBEAT), new Mirror()];
  const assigned = () => [...mirror.items.keys()].filter((key) => /^(task|network)\//.test(key));
  const commit = (action) => {
    core.changed(store, store.apply(store.index + 1, { at: 1, actions: [action] }).changes);
    for (const { messages } of core.flush(store, () => true, true))
      for (const message of messages) mirror.take(message);
  };
  for (const message of core.open(store, store.get('node', 'n'), 'session', 0)) mirror.take(message);
  assert.deepEqual(assigned(), ['task/ended']);

  const waiting = store.get('task', 'waiting');
  const object = { ...waiting, status: { ...waiting.status, state: 'rejected' } };
  commit({ kind: 'update', table: 'task', object, expect: waiting.meta.version });
  assert.deepEqual(assigned(), ['task/ended', 'task/waiting']);

  commit({ kind: 'delete', table: 'task', id: 'ended', expect: store.get('task', 'ended').meta.version });
  assert.deepEqual(assigned(), ['task/waiting']);
});

/** Who is on a network, from the leader's state to the workers' tables. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { DispatcherCore } from '../../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import type { NetworkId } from '../../../../../src/model/ids.ts';
import type { ClusterNode } from '../../../../../src/model/objects.ts';
import type { AssignmentMessage } from '../../../../../src/model/session/messages.ts';
import { type Assignments, noAssignments, receive } from '../../../../../src/worker/core/assignments.ts';
import { aNetwork, aNode } from '../../../../support/fixtures/builders.ts';
import { makeStore } from '../../../../support/fixtures/planner.ts';

const on = (id: string, ...networks: string[]): Pick<ClusterNode, 'attachments'> => ({
  attachments: networks.map((name) => ({ networkId: name as NetworkId, address: `${name}-${id}` })),
});

/** A leader and its workers, all on network `a`. The one named `old` is of a version without items for peers. */
function cluster(...ids: string[]) {
  const store = makeStore({
    nodes: ids.map((id) => aNode(id, on(id, 'a'))),
    networks: [aNetwork('a'), aNetwork('b')],
  });
  const core = new DispatcherCore(store, { heartbeatMs: 1_000, nowMs: 0 });
  const workers = new Map<string, Assignments>();
  const deliver = (id: string, messages: readonly AssignmentMessage[]): void => {
    for (const message of messages) {
      if (id === 'old') assert.ok([...message.put, ...message.remove].every(({ kind }) => kind !== 'peer'));
      const received = receive(workers.get(id) ?? noAssignments(), message, id);
      assert.ok(received.ok);
      workers.set(id, received.value.assignments);
    }
  };
  const open = (id: string): void =>
    deliver(id, core.open(store, store.get('node', id) as ClusterNode, id, 0, id !== 'old'));
  ids.forEach(open);
  return {
    store,
    open,
    networksAt: (id: string) => (workers.get(id) as Assignments).tables.network,
    change(id: string, over: Partial<ClusterNode>, tellsAll = true) {
      // Out of the log every part of it is a new object.
      const object = structuredClone({ ...(store.get('node', id) as ClusterNode), ...over });
      const actions = [{ kind: 'update', table: 'node', object, expect: object.meta.version }] as const;
      core.changed(store, store.apply(store.index + 1, { at: 1, actions }).changes);
      const sets = core.flush(store, undefined, tellsAll);
      for (const { nodeId, messages } of sets) deliver(nodeId, messages);
      return sets;
    },
  };
}

test('a changed node label is sent to no node', () => {
  const spec = { ...aNode('n1').spec, labels: { zone: 'z1' } };
  assert.deepEqual(cluster('n1', 'n2', 'old').change('n1', { spec }), []);
});

test('a lost node is one item, the same for all others', () => {
  const status = { ...aNode('n1').status, state: 'down' } as const;
  const sets = cluster('n1', 'n2', 'n3').change('n1', { status });
  const items = new Set(sets.flatMap(({ messages }) => messages.flatMap(({ put }) => put)));
  assert.equal(sets.length, 3);
  assert.deepEqual(
    [...items].map(({ kind, id }) => [kind, id]),
    [['peer', 'n1/a']],
  );
});

test('a node that joins another network leaves the networks of a worker as they are', () => {
  const { change, networksAt } = cluster('n1', 'n2');
  const before = networksAt('n2');
  change('n1', on('n1', 'a', 'b'));
  assert.equal(networksAt('n2'), before);
});

test('every worker, new or old, comes to know exactly the others on each of its networks', async () => {
  const ids = ['n1', 'n2', 'old'];
  const step = fc.record({
    id: fc.constantFrom(...ids),
    networks: fc.subarray(['a', 'b']),
    state: fc.constantFrom('ready', 'down'),
    address: fc.constantFrom('', '10.9.0.1', '10.9.0.2'),
    tellsAll: fc.boolean(),
    reopens: fc.subarray(ids, { maxLength: 1 }),
  });
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      const { store, change, open, networksAt } = cluster(...ids);
      for (const { id, networks, state, address, tellsAll, reopens } of steps) {
        change(id, { ...on(id, ...networks), status: { state, address, message: '' } }, tellsAll);
        reopens.forEach(open);
      }
      change('n1', {});
      const membersOf = (network: string) =>
        store
          .all('node')
          .filter(({ status }) => status.address !== '')
          .filter(({ attachments }) => attachments.some(({ networkId }) => networkId === network));
      // A node that is down gives way to this node, or one that is up, at the same address.
      const isReplaced = ({ status }: ClusterNode, network: string, own: string): boolean =>
        status.state === 'down' &&
        membersOf(network).some(
          (other) =>
            other.status.address === status.address && (other.id === own || other.status.state !== 'down'),
        );
      const othersOn = (network: string, own: string): object[] =>
        membersOf(network)
          .filter((node) => node.id !== own && !isReplaced(node, network, own))
          .map(({ id, status: { address, state } }) => ({
            nodeId: id,
            address,
            gateway: `${network}-${id}`,
            ...(state === 'down' && { down: true }),
          }));
      for (const { id, attachments } of store.all('node')) {
        assert.deepEqual(
          new Map([...networksAt(id)].map(([network, { peers }]) => [network, peers])),
          new Map(attachments.map(({ networkId }) => [networkId, othersOn(networkId, id)])),
        );
      }
    }),
    { numRuns: 300 },
  );
});

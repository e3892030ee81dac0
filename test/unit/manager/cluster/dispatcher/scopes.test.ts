/** Each node learns what it needs and nothing else, at a cost that does not depend on the other nodes. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { NodeId } from '../../../../../src/model/ids.ts';
import { withPeers } from '../../../../../src/model/network/peers.ts';
import type { ClusterNode } from '../../../../../src/model/objects.ts';
import type { AssignmentItem } from '../../../../../src/model/session/messages.ts';
import { IngressTable } from '../../../../../src/ingress/table.ts';
import { noAssignments, receive, routingOf } from '../../../../../src/worker/core/assignments.ts';
import { aTask } from '../../../../support/fixtures/builders.ts';
import { normal } from '../../../../support/fixtures/dispatcher.ts';
import { completeSet } from '../../../../support/fixtures/needed-records.ts';
import {
  Bed,
  crowd,
  EDGE,
  NODES,
  nodeOn,
  ROUTER_KINDS,
  serviceOn,
  step,
  taskOn,
} from '../../../../support/fixtures/scoped-cluster.ts';

describe('what a node learns', () => {
  it('has nothing of another network, not even in the records that both have', () => {
    const bed = new Bed([nodeOn('na', ['a']), nodeOn('both', ['a', 'b']), nodeOn('idle', [])]);
    bed.put('service', serviceOn('web', ['a', 'b']), serviceOn('db', ['b']));
    bed.put('task', taskOn('web1', 'web', 'both', ['a', 'b']), taskOn('db1', 'db', 'both', ['b']));
    assert.deepEqual(bed.keysAt('na'), ['endpoint/web1', 'peer/both/a', 'peer/na/a', 'service/web']);
    assert.doesNotMatch(JSON.stringify(bed.itemsAt('na')), /"b"|on-b/);
    assert.deepEqual(bed.keysAt('idle'), []);
  });

  it('gets the records of a network with its first task there, and loses them when it is detached', () => {
    const bed = new Bed([nodeOn('n1', ['a']), nodeOn('n2', [])]);
    bed.put('service', serviceOn('web', ['a']), serviceOn('db', ['a']));
    bed.put('task', taskOn('db1', 'db', 'n1', ['a']));
    const task = taskOn('web1', 'web', 'n2', ['a'], { status: { ...aTask('', '', 'assigned').status } });
    bed.apply(bed.writing('task', task), bed.writing('node', nodeOn('n2', ['a'])));
    assert.deepEqual(bed.flush(false), ['n2']);
    assert.deepEqual(bed.keysAt('n2'), [
      'endpoint/db1',
      'peer/n1/a',
      'peer/n2/a',
      'service/db',
      'service/web',
    ]);
    bed.put('node', nodeOn('n2', []));
    assert.deepEqual(bed.keysAt('n2'), []);
  });

  it('has the names of a service without endpoints, while the update that leaves the network is held', () => {
    const bed = new Bed([nodeOn('n1', ['a'])]);
    const { task, endpoint } = serviceOn('web', ['a']).spec;
    const dependencyStatus = { hold: { released: { specVersion: 1, task, endpoint } } };
    bed.put('service', { ...serviceOn('web', []), dependencyStatus });
    const record = bed.itemsAt('n1').find((item) => item.kind === 'service');
    assert.equal(record?.value.networkNames?.[0]?.networkId, 'a');
    bed.put('service', serviceOn('web', []));
    assert.deepEqual(bed.keysAt('n1'), ['peer/n1/a']);
  });

  it('opens a published port only if it is selected, whatever its version', () => {
    const nodes = [
      nodeOn('edge', ['ingress'], true),
      nodeOn('n1', ['a', 'ingress']),
      nodeOn('n2', ['ingress']),
      nodeOn('old', [], false, { featureLevel: 1 }),
    ];
    const bed = new Bed(nodes, EDGE);
    bed.put('service', serviceOn('web', ['a', 'ingress'], true));
    bed.put('task', taskOn('web1', 'web', 'n1', ['a', 'ingress']));
    const portsAt = (nodeId: string): string[] => {
      const set = {
        type: 'complete',
        sequence: 1,
        more: false,
        put: bed.itemsAt(nodeId),
        remove: [],
      } as const;
      const received = receive(noAssignments(), { kind: 'assignments', ...set }, nodeId);
      assert.ok(received.ok);
      const table = new IngressTable({
        nodeId,
        overlay: true,
      }).update(routingOf(received.value.assignments.tables));
      return Array.from(
        table,
        ([port, { backends }]) => `${port} ${backends.map(({ host }) => host).join()}`,
      );
    };
    assert.deepEqual(
      nodes.map(({ id }) => portsAt(id)),
      [['tcp/8080 address-on-ingress'], [], [], []],
    );
    assert.doesNotMatch(JSON.stringify(bed.itemsAt('edge')), /"a"|on-a/);
    assert.deepEqual(bed.keysAt('n2'), ['peer/edge/ingress', 'peer/n2/ingress']);
  });

  it("has, as a router, the policy of a service behind a selector service's route", () => {
    const bed = new Bed([nodeOn('edge', ['ingress'], true), nodeOn('n1', ['a', 'ingress'])]);
    const networkPolicy = { ingress: [{ peers: [{ service: 'tunnel' }] }] };
    const selector = { labels: { app: 'web' }, ports: [] };
    const routes = [{ scheme: 'http', host: 'a.test', path: '/', targetPort: 80 }] as const;
    bed.put('service', serviceOn('web', ['a'], false, { networkPolicy }));
    bed.put('service', serviceOn('front', ['a'], false, { selector, routes }));
    bed.put('task', taskOn('web1', 'web', 'n1', ['a', 'ingress']));
    const record = () => bed.itemsAt('edge').find((item) => item.kind === 'service' && item.id === 'web');
    assert.partialDeepStrictEqual(record(), { value: { networkPolicy } });
    bed.put('service', serviceOn('front', ['a'], false, { selector }));
    assert.equal(record(), undefined);
  });

  it('has no peer at its own address after an entry node has joined again without its label', () => {
    const at = (node: ClusterNode, state: 'ready' | 'down'): ClusterNode => ({
      ...node,
      status: { ...node.status, state, address: '192.0.2.1' },
    });
    const nodes = [at(nodeOn('former', ['ingress'], true), 'down'), at(nodeOn('n1', ['ingress']), 'ready')];
    const records = new Bed(nodes, EDGE).itemsAt('n1');
    const network = records.find((item) => item.kind === 'network');
    const peers = records.flatMap((item) => (item.kind === 'peer' ? item.value : []));
    assert.ok(network !== undefined && peers.some(({ nodeId }) => nodeId === 'former'));
    assert.deepEqual(withPeers(network.value, peers, 'n1').peers, []);
  });

  it('has every name if it serves DNS to its host, or is too old to say', () => {
    const bed = new Bed([
      nodeOn('n1', ['a']),
      nodeOn('dns', [], false, { servesHostDns: true }),
      nodeOn('old', [], false, { featureLevel: 6 }),
    ]);
    bed.put('service', serviceOn('web', ['a']));
    bed.put('task', taskOn('web1', 'web', 'n1', ['a']));
    for (const id of ['dns', 'old']) assert.deepEqual(bed.keysAt(id), ['endpoint/web1', 'service/web']);
  });

  it('shares the lists of a large network with its other nodes', () => {
    const bed = new Bed([nodeOn('n1', ['a']), nodeOn('n2', ['a'])]);
    bed.put('task', ...Array.from({ length: 100 }, (_, at) => taskOn(`t${at}`, 'web', 'n1', ['a'])));
    const [first, second] = Array.from(
      bed.store.all('node'),
      (node) => bed.core.open(bed.store, node, 'next', 0)[0]?.put,
    );
    assert.equal(first?.length, 100);
    assert.equal(first, second);
    bed.put('task', taskOn('elsewhere', 'db', 'n1', ['b']));
    assert.equal(
      bed.core.open(bed.store, bed.store.get('node', 'n1') as ClusterNode, 'last', 0)[0]?.put,
      first,
    );
    bed.apply(...crowd(bed, ['a']));
    const lists = bed.core.flush(bed.store).map(({ messages }) => messages[0]?.put);
    assert.deepEqual([lists.length, new Set(lists).size, lists[0]?.length], [2, 1, 20]);
  });
});

describe('the cost of a change', () => {
  for (const others of [0, 300]) {
    it(`is that of the nodes it concerns, beside ${others} others`, () => {
      const unrelated = Array.from({ length: others }, (_, at) => nodeOn(`other${at}`, ['b', 'ingress']));
      const bed = new Bed(
        [nodeOn('edge', ['ingress'], true), nodeOn('n1', ['a']), nodeOn('n2', ['a']), ...unrelated],
        EDGE,
      );
      assert.deepEqual(bed.put('service', serviceOn('db', ['a'])), ['n1', 'n2']);
      assert.deepEqual(bed.put('task', taskOn('db1', 'db', 'n1', ['a'])), ['n1', 'n2']);
      assert.deepEqual(bed.put('node', nodeOn('new', [])), []);
      assert.deepEqual(bed.put('node', nodeOn('new', ['ingress'])), ['edge']);
      assert.deepEqual(bed.put('service', serviceOn('web', ['ingress'], true)), ['edge']);
      assert.deepEqual(bed.put('task', taskOn('db1', 'db', 'n1', ['a'], { desiredState: 'shutdown' })), [
        'n1',
        'n2',
      ]);
      assert.deepEqual(
        ['n1', 'n2'].map((id) => bed.core.confirm(id as NodeId, 1)),
        [false, true],
      );
    });
  }

  it('does not make a task wait for a node of another network', () => {
    const bed = new Bed([nodeOn('na', ['a']), nodeOn('nb', ['b'])]);
    const tasks = [taskOn('ta', 'sa', 'na', ['a']), taskOn('tb', 'sb', 'nb', ['b'])];
    bed.put('task', ...tasks);
    bed.put('task', ...tasks.map((task) => ({ ...task, desiredState: 'shutdown' as const })));
    assert.equal(bed.core.confirm('na' as NodeId, 1), true);
    const sent = bed.core.flush(bed.store).map(({ nodeId, messages }) => [nodeId, messages[0]?.unrouted]);
    assert.deepEqual(sent, [['na', ['ta']]]);
  });
});

it('after any changes, each session has exactly what its node needs', async () => {
  // A worker keeps a task when its node is detached, and the router's own items are tested elsewhere.
  const shared = (items: AssignmentItem[]): unknown =>
    normal(items.filter(({ kind }) => kind !== 'task' && !ROUTER_KINDS.includes(kind)));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const bed = new Bed([
        nodeOn('n1', ['a', 'b', 'local', 'ingress']),
        nodeOn('n2', ['a', 'ingress'], true),
        nodeOn('n3', []),
      ]);
      bed.put('service', serviceOn('s1', ['a']), serviceOn('s2', []));
      const check = (ids: readonly string[]): void => {
        for (const id of ids)
          assert.deepEqual(
            shared(bed.itemsAt(id)),
            shared(completeSet(bed.store, bed.store.get('node', id) as ClusterNode)),
            id,
          );
      };
      for (const { crowds, writes, flush, busy, reopens } of steps) {
        const actions = writes.flatMap((one) => one(bed) ?? []);
        const byObject = new Map(
          actions.map((one) => ['object' in one ? one.object.id : 'id' in one && one.id, one]),
        );
        bed.apply(...byObject.values(), ...(crowds === null ? [] : crowd(bed, crowds)));
        if (reopens !== null) bed.open(reopens);
        const free = NODES.filter((id) => !busy.includes(id));
        for (const id of free) bed.core.acceptsAgain(id as NodeId);
        if (flush === 'own') bed.flush(false, new Set(busy));
        if (flush !== 'all') continue;
        // As the server does, which sets no timer unless the core is behind.
        bed.flush(bed.core.isBehind, new Set(busy));
        check(free);
      }
    }),
    { numRuns: 150 },
  );
});

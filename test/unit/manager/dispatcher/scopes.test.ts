/** Each node learns what it needs and nothing else, at a cost that does not depend on the other nodes. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { SCHEDULING_LEVEL } from '../../../../src/base/feature-level.ts';
import { DispatcherCore } from '../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import type { Action } from '../../../../src/manager/state/actions.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { NetworkId, NodeId } from '../../../../src/model/ids.ts';
import { withPeers } from '../../../../src/model/network/peers.ts';
import type { ClusterNode, Service, Tables, Task } from '../../../../src/model/objects.ts';
import type { AssignmentItem, AssignmentMessage } from '../../../../src/model/session/messages.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { IngressTable } from '../../../../src/ingress/table.ts';
import { noAssignments, receive, routingOf } from '../../../../src/worker/core/assignments.ts';
import {
  aCluster,
  aNetwork,
  aNode,
  aService,
  aServiceSpec,
  aTask,
  aTaskSpec,
} from '../../../support/fixtures/builders.ts';
import { clusterOf, HEARTBEAT, Mirror, normal } from '../../../support/fixtures/dispatcher.ts';
import { completeSet } from '../../../support/fixtures/needed-records.ts';

const PORT = { protocol: 'tcp', targetPort: 80, publishedPort: 8_080, publishMode: 'ingress' } as const;
const ROUTE = { scheme: 'http', host: 'shop.test', path: '/', targetPort: 80 } as const;
const EDGE = ['node.labels.edge==true'];
const ROUTER_KINDS = ['router', 'routedService', 'certificate'];

const on = (networks: readonly string[]) =>
  networks.map((id) => ({ networkId: id as NetworkId, address: `address-on-${id}`, aliases: [] }));

function nodeOn(
  id: string,
  networks: readonly string[],
  edge = false,
  more: Partial<ClusterNode['description']> = {},
) {
  const description = { ...aNode(id).description, featureLevel: SCHEDULING_LEVEL, ...more };
  return aNode(id, { attachments: on(networks), description, spec: { labels: { edge: String(edge) } } });
}

function taskSpecOn(networks: readonly string[], labels = {}): Task['spec'] {
  const targets = networks
    .filter((id) => id !== 'ingress')
    .map((id) => ({ target: id as NetworkId, aliases: [] }));
  return aTaskSpec({ networks: targets, container: { ...aTaskSpec().container, labels } });
}

function serviceOn(
  id: string,
  networks: readonly string[],
  isPublished = false,
  spec: Partial<ServiceSpec> = {},
): Service {
  return aService(id, {
    spec: aServiceSpec(id, { task: taskSpecOn(networks), ...spec }),
    endpoint: { ports: isPublished ? [PORT] : [], virtualIps: on(networks) },
  });
}

function taskOn(
  id: string,
  service: string,
  nodeId: string,
  networks: readonly string[],
  over: Partial<Task> = {},
): Task {
  const spec = taskSpecOn(networks, { app: service });
  return aTask(id, service, 'running', { nodeId: nodeId as NodeId, networks: on(networks), spec, ...over });
}

/** A leader with the networks `a`, `b`, `local` and `ingress`, and a session for each node. */
class Bed {
  readonly store: Store;
  readonly core: DispatcherCore;
  readonly #mirrors = new Map<string, Mirror>();

  constructor(nodes: readonly ClusterNode[], ingressConstraints?: readonly string[]) {
    const { spec } = aNetwork('');
    const networks = [
      aNetwork('a'),
      aNetwork('b'),
      aNetwork('local', { spec: { ...spec, name: 'local', driver: 'bridge' } }),
      aNetwork('ingress', { spec: { ...spec, name: 'ingress', ingress: true } }),
    ];
    this.store = clusterOf(
      { kind: 'create', table: 'cluster', object: aCluster(ingressConstraints && { ingressConstraints }) },
      ...networks.map((object): Action => ({ kind: 'create', table: 'network', object })),
      ...nodes.map((object): Action => ({ kind: 'create', table: 'node', object })),
    );
    this.core = new DispatcherCore(this.store, HEARTBEAT);
    for (const { id } of nodes) this.open(id);
  }

  open(id: string): void {
    this.#take(id, this.core.open(this.store, this.store.get('node', id) as ClusterNode, id, 0));
  }

  /** The action that creates or replaces an object. */
  writing<T extends keyof Tables>(table: T, object: Tables[T]): Action {
    const expect = this.store.get(table, object.id)?.meta.version;
    return (
      expect === undefined ? { kind: 'create', table, object } : { kind: 'update', table, object, expect }
    ) as Action;
  }

  apply(...actions: Action[]): void {
    const { result, changes } = this.store.apply(this.store.index + 1, { at: 1, actions });
    assert.ok(result.ok);
    this.core.changed(this.store, changes);
  }

  /** Writes the objects and broadcasts. Returns the nodes that the flush considered. */
  put<T extends keyof Tables>(table: T, ...objects: Tables[T][]): string[] {
    this.apply(...objects.map((object) => this.writing(table, object)));
    return this.flush();
  }

  flush(broadcast = true, busy: ReadonlySet<string> = new Set()): string[] {
    const visited: string[] = [];
    const accepts = (id: string): boolean => visited.push(id) > 0 && !busy.has(id);
    for (const { nodeId, messages } of this.core.flush(this.store, accepts, broadcast))
      this.#take(nodeId, messages);
    return visited.sort();
  }

  itemsAt(id: string): AssignmentItem[] {
    return [...(this.#mirrors.get(id)?.items.values() ?? [])];
  }

  /** The shared records of a node, as `kind/id`. */
  keysAt(id: string): string[] {
    const shared = this.itemsAt(id).filter(({ kind }) =>
      ['service', 'endpoint', 'member', 'peer'].includes(kind),
    );
    return shared.map((item) => `${item.kind}/${item.id}`).sort();
  }

  #take(id: string, messages: readonly AssignmentMessage[]): void {
    const [put, remove] = [messages.flatMap((one) => one.put), messages.flatMap((one) => one.remove)];
    const removed = new Set(remove.map((one) => `${one.kind}/${one.id}`));
    assert.ok(!put.some((one) => removed.has(`${one.kind}/${one.id}`)), 'a set puts what it removes');
    this.#mirrors.getOrInsert(id, new Mirror()).take({ ...(messages[0] as AssignmentMessage), put, remove });
  }
}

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

const NODES = ['n1', 'n2', 'n3'];
const [someNode, someService] = [fc.constantFrom(...NODES), fc.constantFrom('s1', 's2', 's3')];
const someNetworks = fc.subarray(['a', 'b', 'local', 'ingress']);
const rarely = fc.constantFrom(false, false, true);

/** Each write is a function of the state, and yields null if its object is absent. */
const write = fc.oneof(
  fc
    .tuple(someNode, someNetworks, fc.boolean(), rarely, rarely)
    .map(([id, networks, edge, isDown, dns]) => (bed: Bed) => {
      const node = nodeOn(id, networks, edge, dns ? { servesHostDns: true } : {});
      return bed.writing('node', { ...node, status: { ...node.status, state: isDown ? 'down' : 'ready' } });
    }),
  fc.tuple(fc.boolean(), fc.boolean()).map(
    ([ports, routes]) =>
      (bed: Bed) =>
        bed.writing(
          'cluster',
          aCluster({
            ...(ports && { ingressConstraints: EDGE }),
            ...(routes && { router: { constraints: EDGE } }),
          }),
        ),
  ),
  fc
    .tuple(
      someService,
      someNetworks,
      fc.boolean(),
      rarely,
      fc.option(someService, { freq: 2 }),
      fc.option(someService, { freq: 2 }),
    )
    .map(
      ([id, networks, isPublished, isRouted, peer, selected]) =>
        (bed: Bed) =>
          bed.writing(
            'service',
            serviceOn(id, networks, isPublished, {
              ...(isRouted && { routes: [ROUTE] }),
              ...(peer !== null && { networkPolicy: { ingress: [{ peers: [{ service: peer }] }] } }),
              // Only this service can be a selector service, since a service with tasks never becomes one.
              ...(id === 's3' &&
                selected !== null && {
                  selector: { labels: { app: selected }, ports: [], includeUnready: isRouted },
                }),
            }),
          ),
    ),
  fc
    .tuple(
      fc.nat(3),
      fc.constantFrom('s1', 's2'),
      someNode,
      someNetworks,
      fc.constantFrom('assigned', 'running', 'running', 'failed'),
      rarely,
    )
    .map(([at, service, nodeId, networks, state, stops]) => (bed: Bed) => {
      const task = bed.store.get('task', `t${at}`) ?? taskOn(`t${at}`, service, nodeId, networks);
      return bed.writing('task', {
        ...task,
        status: { ...task.status, state },
        desiredState: stops ? 'shutdown' : 'running',
      });
    }),
  fc.constantFrom(['service', 's3'], ['task', 't0'], ['task', 't1']).map(
    ([table, id]) =>
      (bed: Bed): Action | null =>
        bed.store.get(table, id) === undefined ? null : { kind: 'delete', table, id, expect: null },
  ),
);

/** Enough tasks at once for lists that nodes share: creates them, or deletes them if they exist. */
function crowd(bed: Bed, networks: readonly string[]): Action[] {
  return Array.from({ length: 20 }, (_, at) =>
    bed.store.get('task', `many${at}`) === undefined
      ? bed.writing('task', taskOn(`many${at}`, 's1', 'n1', networks))
      : { kind: 'delete', table: 'task', id: `many${at}`, expect: null },
  );
}

const step = fc.record({
  crowds: fc.constantFrom(null, null, null, null, null, ['a'], ['b'], ['a', 'b']),
  writes: fc.array(write, { maxLength: 3 }),
  flush: fc.constantFrom('none', 'own', 'all'),
  busy: fc.subarray(NODES),
  reopens: fc.constantFrom(null, null, null, ...NODES),
});

it('after any changes, each session has exactly what its node needs', () => {
  // A worker keeps a task when its node is detached, and the router's own items are tested elsewhere.
  const shared = (items: AssignmentItem[]): unknown =>
    normal(items.filter(({ kind }) => kind !== 'task' && !ROUTER_KINDS.includes(kind)));
  fc.assert(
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

import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { planAllocation, planAttachments } from '../../../../../src/manager/planning/allocator/allocator.ts';
import {
  blocksOverlap,
  lastAddress,
  parseAttachmentAddress,
  parseBlock,
} from '../../../../../src/manager/planning/allocator/ipv4.ts';
import { Leases, leasesOf } from '../../../../../src/manager/planning/allocator/leases.ts';
import { portsAgree } from '../../../../../src/manager/planning/allocator/port-allocation.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import { Store } from '../../../../../src/manager/state/store.ts';
import { waitingTasks } from '../../../../../src/manager/state/waiting-tasks.ts';
import type { NetworkId } from '../../../../../src/model/ids.ts';
import type { ClusterNode, Network, Service, Task } from '../../../../../src/model/objects.ts';
import type { PortConfig } from '../../../../../src/model/spec.ts';
import { isTerminalState } from '../../../../../src/model/task-state.ts';
import {
  applyAll,
  makeCluster,
  makeNetwork,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  planContext,
} from '../../../../support/fixtures/planner.ts';

const networkIds = ['app', 'db', 'tiny', 'ingress'] as const;

type Step =
  | { readonly kind: 'network'; readonly pick: number; readonly subnet: string | null }
  | {
      readonly kind: 'service';
      readonly pick: number;
      readonly ports: readonly PortConfig[];
      readonly networks: readonly string[];
    }
  | { readonly kind: 'node'; readonly node: number; readonly networks: readonly string[] }
  | { readonly kind: 'task'; readonly service: number; readonly networks: readonly string[] }
  | { readonly kind: 'assign'; readonly pick: number; readonly node: number }
  | { readonly kind: 'end'; readonly pick: number }
  | { readonly kind: 'forget'; readonly pick: number }
  | { readonly kind: 'failover' };

const port = fc.record({
  protocol: fc.constantFrom<PortConfig['protocol']>('tcp', 'udp'),
  targetPort: fc.integer({ min: 1, max: 3 }),
  publishedPort: fc.constantFrom(0, 0, 80, 81, 30_000),
  publishMode: fc.constantFrom<PortConfig['publishMode']>('ingress', 'ingress', 'host'),
});

const step: fc.Arbitrary<Step> = fc.oneof(
  fc.record({
    kind: fc.constant('network' as const),
    pick: fc.nat({ max: 3 }),
    subnet: fc.constantFrom(null, '10.0.0.0/24', '10.0.0.0/29', '10.0.1.0/16', 'bad'),
  }),
  fc.record({
    kind: fc.constant('service' as const),
    pick: fc.nat({ max: 3 }),
    networks: fc.subarray(['app', 'tiny']),
    ports: fc.uniqueArray(port, {
      maxLength: 3,
      selector: (item) => `${item.protocol}/${item.publishedPort}/${item.targetPort}`,
    }),
  }),
  fc.record({
    kind: fc.constant('task' as const),
    service: fc.nat({ max: 3 }),
    networks: fc.subarray(['app', 'db', 'tiny']),
  }),
  fc.record({ kind: fc.constant('assign' as const), pick: fc.nat(), node: fc.nat({ max: 2 }) }),
  fc.record({
    kind: fc.constant('node' as const),
    node: fc.nat({ max: 2 }),
    networks: fc.subarray(['tiny']),
  }),
  fc.record({ kind: fc.constant('end' as const), pick: fc.nat() }),
  fc.record({ kind: fc.constant('forget' as const), pick: fc.nat() }),
  fc.record({ kind: fc.constant('failover' as const) }),
);

function specOn(networks: readonly string[]): Task['spec'] {
  return makeTaskSpec({ networks: networks.map((id) => ({ target: id as NetworkId, aliases: [] })) });
}

function pickTask(store: Store, pick: number, wanted: (task: Task) => boolean): Task | null {
  const tasks = [...store.all('task')].filter(wanted);
  return tasks.length === 0 ? null : (tasks[pick % tasks.length] as Task);
}

function patchState(
  task: Task,
  state: Task['status']['state'],
  rest: Partial<Pick<Task, 'nodeId'>> = {},
): Action {
  return {
    kind: 'patch-task',
    id: task.id,
    expect: null,
    patch: { ...rest, status: { ...task.status, state } },
  };
}

/** The actions of one step of churn. Only what other parts of the manager could do. */
function actionsOf(store: Store, item: Step, serial: number): readonly Action[] {
  switch (item.kind) {
    case 'network': {
      const id = networkIds[item.pick] ?? 'app';
      const inUse = [...store.all('task')].some((task) =>
        task.spec.networks.some(({ target }) => target === id),
      );
      const isJoined = store.all('node').some((node) => node.containers?.some((one) => one.networkId === id));
      // A service that waits for a port keeps all that it had.
      const isKept = store
        .all('service')
        .some((one) => !portsAgree(one) && one.endpoint.virtualIps.length > 0);
      if (store.get('network', id) !== undefined)
        return inUse || isKept || isJoined || id === 'ingress'
          ? []
          : [{ kind: 'delete', table: 'network', id, expect: null }];
      const spec = { ingress: id === 'ingress', ...(item.subnet === null ? {} : { subnet: item.subnet }) };
      return [{ kind: 'create', table: 'network', object: makeNetwork(id, spec) }];
    }
    case 'service': {
      const id = `s${item.pick}`;
      const endpoint = { mode: 'vip', ports: item.ports } as const;
      const task = specOn(item.networks);
      const current = store.get('service', id);
      if (current === undefined)
        return [{ kind: 'create', table: 'service', object: makeService(id, { spec: { endpoint, task } }) }];
      const object: Service = { ...current, spec: { ...current.spec, endpoint, task } };
      return [{ kind: 'update', table: 'service', object, expect: current.meta.version }];
    }
    case 'node': {
      const node = store.get('node', `n${item.node}`) as ClusterNode;
      const containers = item.networks.map((id) => ({
        container: `c${serial}`,
        networkId: id as NetworkId,
        address: '',
      }));
      return [{ kind: 'update', table: 'node', object: { ...node, containers }, expect: node.meta.version }];
    }
    case 'task': {
      const spec = specOn(item.networks);
      const object = makeTask(`t${serial}`, { service: `s${item.service}`, spec, status: { state: 'new' } });
      return [{ kind: 'create', table: 'task', object }];
    }
    case 'assign': {
      const task = pickTask(store, item.pick, (one) => one.status.state === 'pending');
      const node = store.get('node', `n${item.node}`) as ClusterNode;
      return task === null ? [] : [patchState(task, 'running', { nodeId: node.id })];
    }
    case 'end': {
      const task = pickTask(store, item.pick, (one) => !isTerminalState(one.status.state));
      return task === null ? [] : [patchState(task, 'failed')];
    }
    case 'forget': {
      const task = pickTask(store, item.pick, (one) => isTerminalState(one.status.state));
      return task === null ? [] : [{ kind: 'delete', table: 'task', id: task.id, expect: null }];
    }
    case 'failover':
      return [];
  }
}

function assertUnique(items: readonly string[], what: string): void {
  assert.equal(new Set(items).size, items.length, `${what}: ${items.toSorted().join(' ')}`);
}

function lastingAddresses(store: Store): Set<string> {
  const gateways = store.all('node').flatMap(({ attachments }) => attachments);
  const virtual = store.all('service').flatMap(({ endpoint }) => endpoint.virtualIps);
  return new Set([...gateways, ...virtual].map(({ address }) => address));
}

function assertSound(store: Store): void {
  const allocated = [...store.all('network')].filter((network) => network.subnet !== '');
  assertUnique(
    allocated.map((network) => `${network.vni}`),
    'identifiers',
  );
  const blocks = allocated.map((network) => {
    const block = parseBlock(network.subnet);
    assert.ok(block.ok);
    return { network, block: block.value };
  });
  for (const [index, a] of blocks.entries()) {
    for (const b of blocks.slice(index + 1))
      assert.ok(!blocksOverlap(a.block, b.block), `${a.network.subnet} ${b.network.subnet}`);
  }
  const held: string[] = [];
  const note = (networkId: string, text: string): void => {
    held.push(`${networkId}/${text}`);
    const entry = blocks.find(({ network }) => network.id === networkId);
    const address = parseAttachmentAddress(text);
    assert.ok(entry !== undefined && address !== null);
    assert.ok(address > entry.block.first && address < lastAddress(entry.block), 'inside, and neither end');
  };
  for (const task of store.all('task')) {
    if (isTerminalState(task.status.state)) continue;
    for (const { networkId, address } of task.networks) note(networkId, address);
    if (task.status.state === 'new') assert.ok(task.networks.length === 0);
  }
  for (const node of store.all('node')) {
    assertUnique(
      node.attachments.map(({ networkId }) => networkId),
      'one gateway a node and network',
    );
    for (const { networkId, address } of node.attachments) note(networkId, address);
    for (const { networkId, address } of node.containers ?? []) if (address !== '') note(networkId, address);
  }
  for (const { endpoint } of store.all('service'))
    for (const { networkId, address } of endpoint.virtualIps) note(networkId, address);
  assertUnique(held, 'addresses');
  const ports = [...store.all('service')].flatMap((service) =>
    service.endpoint.ports
      .filter(({ publishMode }) => publishMode === 'ingress')
      .map(({ protocol, publishedPort }) => `${protocol}/${publishedPort}`),
  );
  assertUnique(ports, 'ingress ports');
  assert.ok(!ports.some((text) => text.endsWith('/0')));
}

test('under churn and failovers nothing is allocated twice, and allocations are stable', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
      let store = makeStore({
        clusters: [makeCluster({ defaultAddressPool: ['10.0.0.0/22'], subnetSize: 24 })],
        nodes: ['n0', 'n1', 'n2'].map((id) => makeNode(id)),
        networks: [makeNetwork('tiny', { subnet: '10.8.0.0/29' })],
      });
      for (const [serial, item] of steps.entries()) {
        if (item.kind === 'failover') {
          const next = new Store();
          next.load(store.contents());
          store = next;
        }
        const actions = actionsOf(store, item, serial);
        if (actions.length > 0) applyAll(store, actions);
        if (item.kind === 'assign') applyAll(store, planAttachments(store).actions);
        const before = new Map<string, Network>(
          [...store.all('network')].map((network) => [network.id, network]),
        );
        const lasting = lastingAddresses(store);
        applyAll(store, planAllocation(store, planContext()).actions);
        assertSound(store);
        // An address that a plan releases from a node or service is reallocated only by a later plan.
        if (!lasting.isSubsetOf(lastingAddresses(store))) {
          applyAll(store, planAllocation(store, planContext()).actions);
          assertSound(store);
        }
        for (const network of store.all('network')) {
          const old = before.get(network.id);
          if (old !== undefined && old.subnet !== '') assert.equal(network.subnet, old.subnet);
        }
        assert.deepEqual(
          planAllocation(store, planContext()).actions,
          [],
          'a second plan has nothing to add',
        );
      }
    }),
    { numRuns: 200 },
  );
});

test('the same state gives the same plan', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
      const store = makeStore({ nodes: ['n0', 'n1', 'n2'].map((id) => makeNode(id)) });
      for (const [serial, item] of steps.entries()) {
        const actions = actionsOf(store, item, serial);
        if (actions.length > 0) applyAll(store, actions);
      }
      assert.deepEqual(planAllocation(store, planContext()), planAllocation(store, planContext()));
    }),
    { numRuns: 50 },
  );
});

/** The same state on a new leader, with rows in another order. Waiting tasks keep their order. */
function atNewLeader(store: Store): Store {
  const { tables, ...rest } = store.contents();
  const waiting = store.derived(waitingTasks).new;
  const task = [...tables.task.filter(({ id }) => !waiting.has(id)).reverse(), ...waiting.values()];
  const next = new Store();
  next.load({
    ...rest,
    tables: { ...tables, task, node: tables.node.toReversed(), service: tables.service.toReversed() },
  });
  return next;
}

test('a leader that followed every change plans as a new one does, whatever became of its plans', async () => {
  const fate = fc.constantFrom('applied', 'applied', 'applied', 'lost', 'taken back');
  await fc.assert(
    fc.property(fc.array(fc.tuple(step, fate), { maxLength: 120, size: 'max' }), (steps) => {
      const store = makeStore({
        nodes: ['n0', 'n1', 'n2'].map((id) => makeNode(id)),
        networks: [makeNetwork('tiny', { subnet: '10.8.0.0/29' }), makeNetwork('app'), makeNetwork('db')],
      });
      const plan = (): readonly Action[] => {
        const planned = planAllocation(store, planContext());
        assert.deepEqual(planned, planAllocation(atNewLeader(store), planContext()));
        return planned.actions;
      };
      for (const [serial, [item, end]] of steps.entries()) {
        const actions = actionsOf(store, item, serial);
        if (end === 'taken back') {
          store.tentatively(serial, (apply) => {
            apply(actions);
            apply(plan());
            plan();
            // As if a task had been placed on each node.
            planAttachments(store, new Map(['n0', 'n1', 'n2'].map((id) => [id, new Set(['app'])])));
          });
        } else applyAll(store, actions, serial >> 2);
        const planned = plan();
        if (end === 'applied') applyAll(store, planned);
      }
    }),
    { numRuns: 100 },
  );
});

function leasesIn(store: Store, index: Leases): unknown[] {
  return store.all('network').map(({ id, subnet }) => {
    const block = parseBlock(subnet);
    if (!block.ok) return null;
    const [leases, range] = [index.on(id), { first: block.value.first, last: lastAddress(block.value) }];
    const held = Array.from({ length: range.last - range.first }, (_, at) => leases.isHeld(range.first + at));
    const { unplaced, gateways, nodesNeedingGateway } = leases;
    const order = [leases.freedIn(range), leases.lastAllocatedIn(range)];
    return { held, unplaced, gateways, nodesNeedingGateway, order };
  });
}

test('leases that are first read long after their index was built equal those that followed every change', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
      const store = makeStore({
        nodes: ['n0', 'n1', 'n2'].map((id) => makeNode(id)),
        networks: [makeNetwork('tiny', { subnet: '10.8.0.0/29' }), makeNetwork('app'), makeNetwork('db')],
      });
      const followed = store.derived(leasesOf);
      const later: Leases[] = [];
      for (const [serial, item] of steps.entries()) {
        if (serial % 8 === 7) later.push(store.derived((view) => new Leases(view)));
        const actions = actionsOf(store, item, serial);
        store.tentatively(serial, (apply) => void apply(actions));
        applyAll(store, actions, serial >> 2);
        applyAll(store, planAllocation(store, planContext()).actions);
      }
      for (const index of later) assert.deepEqual(leasesIn(store, index), leasesIn(store, followed));
    }),
    { numRuns: 100 },
  );
});

test('the first allocation reads no address of the tasks on other networks', () => {
  let reads = 0;
  const attachment = {
    networkId: 'db' as NetworkId,
    aliases: [],
    get address(): string {
      reads++;
      return '10.9.0.2/24';
    },
  };
  const store = makeStore({ tasks: [makeTask('t', { networks: [attachment] })] });
  store.derived(leasesOf).on('app');
  assert.equal(reads, 0);
  assert.equal(store.derived(leasesOf).on('db').unplaced, 1);
});

test('allocating for one more task does not scan other nodes, tasks and services', (context) => {
  const task = specOn(['app']);
  const store = makeStore({
    nodes: [makeNode('n0')],
    networks: [makeNetwork('app')],
    services: [makeService('s0', { spec: { task } })],
  });
  const addTask = (serial: number): void => {
    applyAll(store, actionsOf(store, { kind: 'task', service: 0, networks: ['app'] }, serial));
    applyAll(store, planAllocation(store, planContext()).actions);
  };
  addTask(0);
  const listed = context.mock.method(store, 'all');
  const visited = context.mock.method(store, 'tasksOfNode');
  addTask(1);
  assert.equal(store.get('task', 't1')?.networks.length, 1);
  assert.deepEqual(
    listed.mock.calls.map((call) => call.arguments[0]),
    ['network'],
  );
  assert.equal(visited.mock.callCount(), 0);
});

test("attaching a node for a new task reads none of the node's other tasks", (context) => {
  const store = makeStore({ nodes: [makeNode('n0')], networks: [makeNetwork('app'), makeNetwork('db')] });
  applyAll(store, planAllocation(store, planContext()).actions);
  const visited = context.mock.method(store, 'tasksOfNode');
  const attachedAfter = (action: Action): string[] | undefined => {
    applyAll(store, [action]);
    applyAll(store, planAttachments(store).actions);
    return store.get('node', 'n0')?.attachments.map(({ networkId }) => networkId);
  };
  const create = (id: string, networkId: string): Action => {
    const networks = [{ networkId, address: '', aliases: [] }] as never;
    return {
      kind: 'create',
      table: 'task',
      object: makeTask(id, { node: 'n0', networks, status: { state: 'assigned' } }),
    };
  };
  const remove = (id: string): Action => ({ kind: 'delete', table: 'task', id, expect: null });
  assert.deepEqual(attachedAfter(create('a', 'app')), ['app']);
  assert.deepEqual(attachedAfter(create('b', 'app')), ['app']);
  assert.deepEqual(attachedAfter(create('c', 'db')), ['app', 'db']);
  assert.deepEqual(attachedAfter(remove('a')), ['app', 'db']);
  assert.deepEqual(attachedAfter(remove('b')), ['db']);
  assert.equal(visited.mock.callCount(), 0);
});

import assert from 'node:assert/strict';
import test from 'node:test';
import { planAllocation } from '../../../../../src/manager/planning/allocator/allocator.ts';
import { creationRefusals } from '../../../../../src/manager/planning/allocator/network-allocation.ts';
import { Store } from '../../../../../src/manager/state/store.ts';
import type { NetworkId } from '../../../../../src/model/ids.ts';
import type { ClusterNode, NetworkAttachment, Service, Task } from '../../../../../src/model/objects.ts';
import type { NetworkAttachmentConfig, ServiceSpec } from '../../../../../src/model/spec.ts';
import {
  applyAll,
  makeNetwork,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  planContext,
} from '../../../../support/fixtures/planner.ts';

const on = (...networks: readonly (string | Partial<NetworkAttachmentConfig>)[]) =>
  makeTaskSpec({
    networks: networks.map((network) => ({
      aliases: [],
      ...(typeof network === 'string'
        ? { target: network as NetworkId }
        : { target: 'app' as NetworkId, ...network }),
    })),
  });

function allocate(store: Store): void {
  const { actions } = planAllocation(store, planContext());
  if (actions.length > 0) applyAll(store, actions);
}

const virtualIps = (store: Store, id: string): readonly NetworkAttachment[] =>
  (store.get('service', id) as Service).endpoint.virtualIps;
const taskOf = (store: Store, id: string): Task => store.get('task', id) as Task;

function respecify(store: Store, id: string, spec: Partial<ServiceSpec>): void {
  const service = store.get('service', id) as Service;
  const object: Service = { ...service, spec: { ...service.spec, ...spec } };
  applyAll(store, [{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  allocate(store);
}

test('a service has one stable VIP per network and one on ingress, freed with the service', () => {
  const ports = [{ protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'ingress' }] as const;
  let store = makeStore({
    networks: [makeNetwork('ingress', { ingress: true }), makeNetwork('app'), makeNetwork('db')],
    services: [
      makeService('web', { spec: { task: on('app'), endpoint: { mode: 'vip', ports } } }),
      makeService('api', { spec: { task: on('app') } }),
      makeService('rr', { spec: { task: on('app'), endpoint: { mode: 'dnsrr', ports: [] } } }),
    ],
  });
  allocate(store);
  const before = virtualIps(store, 'web');
  assert.deepEqual(before, [
    { networkId: 'app', address: '10.0.1.253/24' },
    { networkId: 'ingress', address: '10.0.0.254/24' },
  ]);
  assert.deepEqual(virtualIps(store, 'api'), [{ networkId: 'app', address: '10.0.1.254/24' }]);
  assert.deepEqual(virtualIps(store, 'rr'), []);

  respecify(store, 'web', { task: on('app', 'db') });
  assert.deepEqual(virtualIps(store, 'web').slice(0, 2), before, 'an update keeps them');
  assert.equal(virtualIps(store, 'web').length, 3);
  const successor = new Store();
  successor.load(store.contents());
  store = successor;
  assert.deepEqual(planAllocation(store, planContext()).actions, [], 'another leader keeps them');

  respecify(store, 'web', { task: on('db'), endpoint: { mode: 'vip', ports: [] } });
  assert.deepEqual(
    virtualIps(store, 'web').map(({ networkId }) => networkId),
    ['db'],
  );
  applyAll(store, [
    { kind: 'delete', table: 'service', id: 'api', expect: null },
    { kind: 'create', table: 'service', object: makeService('next', { spec: { task: on('app') } }) },
  ]);
  allocate(store);
  assert.deepEqual(virtualIps(store, 'next'), [{ networkId: 'app', address: '10.0.1.254/24' }]);
});

test("without a free VIP, the service's tasks carry the reason until there is one", () => {
  const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
  const store = makeStore({
    networks: [makeNetwork('app', { subnet: '10.0.0.0/29' })],
    services: ids.map((id) => makeService(id, { spec: { task: on('app') } })),
    tasks: [makeTask('t', { service: 'g', spec: on('app'), status: { state: 'new' } })],
  });
  allocate(store);
  assert.match(
    taskOf(store, 't').status.error,
    /service g has no virtual address: no free address on network app/,
  );
  assert.deepEqual(planAllocation(store, planContext()).actions, []);
  applyAll(store, [
    { kind: 'delete', table: 'service', id: 'a', expect: null },
    { kind: 'delete', table: 'service', id: 'b', expect: null },
  ]);
  allocate(store);
  assert.equal(taskOf(store, 't').status.state, 'pending');
});

test('10,000 successive tasks share six addresses without leaking one', () => {
  const store = makeStore({
    nodes: [makeNode('n1')],
    networks: [makeNetwork('app', { subnet: '10.0.0.0/29' })],
    services: [makeService('web', { spec: { task: on('app') } })],
  });
  const spec = on('app');
  let last: string | null = null;
  for (let serial = 0; serial < 10_000; serial++) {
    const id = `t${serial}`;
    const before = last === null ? undefined : taskOf(store, last);
    applyAll(store, [
      {
        kind: 'create',
        table: 'task',
        object: makeTask(id, { service: 'web', spec, status: { state: 'new' } }),
      },
      ...(before === undefined
        ? []
        : [
            {
              kind: 'patch-task' as const,
              id: before.id,
              expect: null,
              patch: { status: { ...before.status, state: 'shutdown' as const, at: serial } },
            },
          ]),
      // The history keeps three ended tasks.
      ...(serial < 4
        ? []
        : [{ kind: 'delete' as const, table: 'task' as const, id: `t${serial - 4}`, expect: null }]),
    ]);
    allocate(store);
    assert.equal(taskOf(store, id).status.state, 'pending', `task ${serial}`);
    last = id;
  }
  assert.equal(virtualIps(store, 'web').length, 1);
});

test("an IP range limits allocation, and the network's gateway is never allocated", () => {
  const store = makeStore({
    networks: [makeNetwork('app', { subnet: '10.0.0.0/24', ipRange: '10.0.0.64/30', gateway: '10.0.0.65' })],
    services: [makeService('web', { spec: { task: on('app') } })],
    tasks: ['a', 'b', 'c'].map((id) =>
      makeTask(id, { service: 'web', spec: on('app'), status: { state: 'new' } }),
    ),
  });
  allocate(store);
  assert.deepEqual(virtualIps(store, 'web'), [{ networkId: 'app', address: '10.0.0.67/24' }]);
  assert.deepEqual(
    ['a', 'b'].map((id) => taskOf(store, id).networks[0]?.address),
    ['10.0.0.64/24', '10.0.0.66/24'],
  );
  assert.match(taskOf(store, 'c').status.error, /range 10\.0\.0\.64\/30/);
});

test('a requested address is allocated once it is free, anywhere in the subnet', () => {
  const asked = (id: string, config: Partial<NetworkAttachmentConfig>) =>
    makeTask(id, { spec: on(config), status: { state: 'new' } });
  const store = makeStore({
    networks: [makeNetwork('app', { subnet: '10.0.0.0/24', ipRange: '10.0.0.64/30' })],
    services: [makeService('svc', { spec: { endpoint: { mode: 'dnsrr', ports: [] } } })],
    tasks: [
      asked('a', { ipv4Address: '10.0.0.9' }),
      asked('b', { ipv4Address: '10.0.0.9' }),
      asked('c', { ipv4Address: '10.0.1.9' }),
      asked('d', { ipv6Address: 'fd00::9' }),
    ],
  });
  allocate(store);
  assert.equal(taskOf(store, 'a').networks[0]?.address, '10.0.0.9/24');
  assert.match(taskOf(store, 'b').status.error, /10\.0\.0\.9 is in use/);
  assert.match(taskOf(store, 'c').status.error, /not in the subnet/);
  assert.match(taskOf(store, 'd').status.error, /has no IPv6 subnet/);
  const a = taskOf(store, 'a');
  applyAll(store, [
    { kind: 'patch-task', id: a.id, expect: null, patch: { status: { ...a.status, state: 'failed' } } },
  ]);
  allocate(store);
  assert.equal(taskOf(store, 'b').networks[0]?.address, '10.0.0.9/24');
});

test('a standalone container gets an address, and its node a gateway', () => {
  const networkId = 'app' as NetworkId;
  const containers = [
    { container: 'tool', networkId, address: '' },
    { container: 'box', networkId, address: '', asked: '10.0.0.7' },
  ];
  const store = makeStore({
    nodes: [{ ...makeNode('n1'), containers }],
    networks: [makeNetwork('app', { subnet: '10.0.0.0/24', attachable: true })],
  });
  allocate(store);
  const node = store.get('node', 'n1');
  assert.deepEqual(node?.attachments, [{ networkId, address: '10.0.0.254/24' }]);
  assert.deepEqual(
    node?.containers?.map(({ container, address }) => `${container} ${address}`),
    ['tool 10.0.0.1/24', 'box 10.0.0.7/24'],
  );
  assert.deepEqual(planAllocation(store, planContext()).actions, []);

  const describe = (goneContainers: readonly string[]): void => {
    const object = store.get('node', 'n1') as ClusterNode;
    const description = { ...object.description, goneContainers };
    const change = { ...object, description };
    applyAll(store, [{ kind: 'update', table: 'node', object: change, expect: object.meta.version }]);
  };
  describe(['box']);
  allocate(store);
  const left = store.get('node', 'n1');
  assert.deepEqual(
    left?.containers?.map(({ container }) => container),
    ['tool'],
  );
  assert.equal(left?.attachments.length, 1);
  describe(['box', 'tool']);
  allocate(store);
  assert.deepEqual(store.get('node', 'n1')?.containers, []);
  assert.deepEqual(store.get('node', 'n1')?.attachments, [], 'nothing needs the gateway any more');
});

test('dual stack: subnets, tasks and VIPs get IPv6 addresses too', () => {
  const store = makeStore({
    networks: [
      makeNetwork('app', { subnet: '10.0.0.0/24', ipv6: true, subnet6: 'fd00:1::/64' }),
      makeNetwork('own', { ipv6: true }),
      makeNetwork('own2', { ipv6: true }),
    ],
    services: [makeService('web', { spec: { task: on('app') } })],
    tasks: [
      makeTask('a', { service: 'web', spec: on('app'), status: { state: 'new' } }),
      makeTask('b', { service: 'web', spec: on({ ipv6Address: 'fd00:1::20' }), status: { state: 'new' } }),
      makeTask('c', {
        service: 'web',
        spec: on({ ipv4Address: '10.0.0.5', ipv6Address: 'fd00:1::20' }),
        status: { state: 'new' },
      }),
    ],
  });
  allocate(store);
  assert.deepEqual(virtualIps(store, 'web'), [
    { networkId: 'app', address: '10.0.0.254/24', address6: 'fd00:1::fe/64' },
  ]);
  assert.equal(taskOf(store, 'a').networks[0]?.address6, 'fd00:1::1/64');
  assert.equal(taskOf(store, 'b').networks[0]?.address, '10.0.0.32/24');
  assert.match(taskOf(store, 'c').status.error, /do not go together: .* is fd00:1::5/);
  const own = ['own', 'own2'].map((id) => store.get('network', id)?.subnet6 ?? '');
  assert.notEqual(own[0], own[1]);
  for (const subnet of own) assert.match(subnet, /^fd[0-9a-f:]+::\/64$/);
});

test('a network that could not be allocated is refused with the reason', () => {
  const store = makeStore({
    networks: [
      makeNetwork(
        'app',
        { ipv6: true, subnet6: 'fd00:1::/64' },
        { subnet: '10.0.0.0/24', vni: 4096, subnet6: 'fd00:1::/64' },
      ),
    ],
  });
  const refusal = (spec: Parameters<typeof makeNetwork>[1]): string =>
    [...creationRefusals(store, [makeNetwork('next', spec)]).values()].join();
  assert.equal(refusal({}), '');
  assert.match(refusal({ subnet: '10.0.0.0/16' }), /overlaps 10\.0\.0\.0\/24 of network app/);
  assert.match(refusal({ ipv6: true, subnet6: 'fd00::/16' }), /overlaps that of network app/);
  assert.match(refusal({ ipv6: true, subnet6: 'fd00:2::/125' }), /too small/);
});

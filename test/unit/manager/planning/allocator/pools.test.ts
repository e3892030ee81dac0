/** Changing the address pool, and pools and networks that overlap the networks of the nodes' machines. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { initialActions } from '../../../../../src/manager/cluster/initial-state.ts';
import { sizeChecks } from '../../../../../src/manager/api/size-checks.ts';
import { planners } from '../../../../../src/manager/planning/planners.ts';
import { planNetworks } from '../../../../../src/manager/planning/allocator/network-allocation.ts';
import {
  joinAddressRefusal,
  networkOverlaps,
} from '../../../../../src/manager/planning/allocator/pool-checks.ts';
import type { ApiResult } from '../../../../../src/model/api.ts';
import type { ClusterId, NetworkId, NodeId } from '../../../../../src/model/ids.ts';
import type { ClusterNode } from '../../../../../src/model/objects.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { aNetwork, aNode, aService, aTask } from '../../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../../support/fixtures/manager.ts';

const { signal } = new AbortController();

/** A cluster whose first machine is 192.168.1.5 in 192.168.0.0/23. */
function init(pool = '10.0.0.0/8'): MemoryLog {
  const log = new MemoryLog();
  const first = {
    clusterId: 'cluster' as ClusterId,
    nodeId: 'm1' as NodeId,
    raftId: 1,
    hostname: 'm1',
    address: '192.168.1.5',
    hostNetworks: ['192.168.0.0/23'],
    managerAddress: '192.168.1.5:2377',
    rootCertificatePem: '',
    rootKeyPem: '',
    labels: {},
    availability: 'active' as const,
    spec: { defaultAddressPool: [pool] },
  };
  log.apply(initialActions(first, seededRandom(7)));
  return log;
}

/** The subnets by network, once all are allocated. */
function subnets(log: MemoryLog): Record<string, string> {
  log.apply(planNetworks(log.store).actions);
  return Object.fromEntries([...log.store.all('network')].map(({ spec, subnet }) => [spec.name, subnet]));
}

function addNetwork(log: MemoryLog, name: string): string | undefined {
  log.apply([{ kind: 'create', table: 'network', object: aNetwork(name, { subnet: '', vni: 0 }) }]);
  return subnets(log)[name];
}

function addNode(log: MemoryLog, address: string, network: string): void {
  const { description, status, ...rest } = aNode('w1');
  const object: ClusterNode = {
    ...rest,
    status: { ...status, address },
    description: { ...description, hostNetworks: [network] },
  };
  log.apply([{ kind: 'create', table: 'node', object }]);
}

async function setPool(log: MemoryLog, ...defaultAddressPool: string[]): Promise<string> {
  const [cluster] = log.store.all('cluster');
  const params = { version: cluster?.meta.version, spec: { ...cluster?.spec, defaultAddressPool } };
  const result = await runMethod(apiContext(log, []), 'cluster.update', params, signal);
  return (result as ApiResult<'cluster.update'>).addressWarnings?.join('\n') ?? '';
}

test('a new pool serves new networks; the others keep their subnets and are named', async () => {
  const log = init();
  addNetwork(log, 'old');
  const ingress = [...log.store.all('network')].find(({ spec }) => spec.ingress);
  const networks = [{ networkId: ingress?.id as NetworkId, address: '10.0.0.5/24', aliases: [] }];
  log.apply([{ kind: 'create', table: 'task', object: aTask('t', 'web', 'running', { networks }) }]);
  const warnings = await setPool(log, '172.28.0.0/16');
  assert.match(warnings, /network old keeps its subnet 10\.0\.1\.0\/24, .*create it again/);
  assert.match(warnings, /network ingress keeps its subnet 10\.0\.0\.0\/24, .*remove the published ports/);
  addNetwork(log, 'new');
  assert.deepEqual(subnets(log), { ingress: '10.0.0.0/24', old: '10.0.1.0/24', new: '172.28.0.0/24' });

  log.apply([{ kind: 'delete', table: 'task', id: 't', expect: null }]);
  assert.doesNotMatch(await setPool(log, '172.28.0.0/16'), /ingress/);
  assert.equal(subnets(log)['ingress'], '172.28.1.0/24', 'an unused ingress network moves');
});

test("a pool within a machine's network is refused by name, at init and later", async () => {
  const cause = /pool 192\.168\.0\.0\/24 overlaps 192\.168\.0\.0\/23, a network of node m1/;
  assert.throws(() => init('192.168.0.0/24'), cause);
  const log = init();
  const before = subnets(log);
  await assert.rejects(setPool(log, '172.28.0.0/16', '192.168.0.0/24'), cause);
  await assert.rejects(setPool(log, '172.28.0.1/16'), /host bits set; the subnet is 172\.28\.0\.0\/16/);
  assert.deepEqual(subnets(log), before);
});

test("networks avoid the part of a pool that is a machine's network", async () => {
  assert.deepEqual(subnets(init('192.168.0.0/16')), { ingress: '192.168.2.0/24' });
  const log = init();
  assert.match(
    await setPool(log, '192.168.0.0/16'),
    /overlaps 192\.168\.0\.0\/23, a network of node m1; new/,
  );
});

test("a later node's network is avoided, and the networks that it overlaps are named", () => {
  const log = init();
  subnets(log);
  assert.match(
    joinAddressRefusal(log.store, '10.0.0.9') ?? '',
    /subnet 10\.0\.0\.0\/24 of the cluster's network ingress/,
  );
  assert.equal(joinAddressRefusal(log.store, '10.0.5.9'), null);
  addNode(log, '10.0.5.9', '10.0.0.0/16');
  assert.equal(addNetwork(log, 'app'), '10.1.0.0/24');
  assert.deepEqual(
    networkOverlaps(log.store).map(({ message }) => message),
    ['the subnet 10.0.0.0/24 of network ingress overlaps 10.0.0.0/16, a network of node w1'],
  );
});

test('a node whose network covers the pool does not stop the allocation', () => {
  const log = init('10.8.0.0/16');
  addNode(log, '10.8.0.9', '10.8.0.0/14');
  assert.deepEqual(subnets(log), { ingress: '10.8.1.0/24' });
});

/** Adds nodes up to this number, and runs one iteration of the planners. */
function growTo(log: MemoryLog, nodes: number): string | undefined {
  const { store } = log;
  while (store.count('node') < nodes)
    log.apply([{ kind: 'create', table: 'node', object: aNode(`n${store.count('node')}`) }]);
  const context = { nowMs: 0, random: seededRandom(store.index + 100) };
  log.apply(
    store.tentatively(0, (apply) => {
      for (const { plan } of planners) assert.equal(apply(plan(store, context).actions), null);
    }),
  );
  return store.byName('network', 'ingress')?.subnet;
}

function publish(log: MemoryLog): void {
  const web = aService('web');
  const ports = [
    { name: '', protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'ingress' },
  ] as const;
  const spec = { ...web.spec, endpoint: { ...web.spec.endpoint, ports } };
  log.apply([{ kind: 'create', table: 'service', object: { ...web, spec } }]);
}

test("networks get larger subnets at the pool's end from 50 nodes on, unless the pool is small", async () => {
  const log = init();
  subnets(log);
  growTo(log, 49);
  assert.equal(addNetwork(log, 'early'), '10.0.1.0/24');
  growTo(log, 50);
  assert.deepEqual([addNetwork(log, 'a'), addNetwork(log, 'b')], ['10.255.240.0/20', '10.255.224.0/20']);
  await setPool(log, '172.28.0.0/16');
  assert.equal(addNetwork(log, 'tight'), '172.28.1.0/24');
  assert.equal(growTo(log, 191), '172.28.0.0/24');
});

test('a cluster that grows and then publishes a port has an ingress address for every node', () => {
  const log = init();
  subnets(log);
  assert.deepEqual([growTo(log, 190), growTo(log, 191)], ['10.0.0.0/24', '10.255.128.0/17']);
  growTo(log, 300);
  publish(log);
  assert.equal(growTo(log, 300), '10.255.128.0/17');
  assert.equal(log.store.all('node').filter(({ attachments }) => attachments.length === 1).length, 299);
  const object = aNetwork('app', { subnet: '', vni: 0, spec: { ...aNetwork('app').spec, subnetSize: 24 } });
  log.apply([{ kind: 'create', table: 'network', object }]);
  assert.equal(subnets(log)['app'], '10.0.1.0/24', 'the former ingress subnet stays free');
});

test('an ingress network in use stays, and doctor names it', () => {
  const log = init();
  subnets(log);
  publish(log);
  assert.deepEqual([growTo(log, 2), growTo(log, 191)], ['10.0.0.0/24', '10.0.0.0/24']);
  assert.match(sizeChecks(log.store)[0]?.remedy ?? '', /network create --ingress ingress$/);
});

test('a large ingress network avoids machines at the end of the pool', () => {
  const log = init();
  subnets(log);
  addNode(log, '10.255.0.9', '10.255.0.0/16');
  assert.equal(growTo(log, 191), '10.254.128.0/17');
});

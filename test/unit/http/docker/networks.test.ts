/** An overlay is one network throughout Docker's API, and the engine network that carries it never shows. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, test } from 'node:test';
import type { Container } from '../../../../src/http/docker/networks/descriptions.ts';
import { withClusterEvents } from '../../../../src/http/docker/networks/events.ts';
import type { EngineNetwork } from '../../../../src/http/docker/networks/lookup.ts';
import { assignedNetworkOf } from '../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { clusterUsage } from '../../../../src/manager/planning/scheduler/usage.ts';
import { NO_NETWORKS, type NodeNetworks } from '../../../../src/model/network/node-networks.ts';
import type { AssignedNetwork } from '../../../../src/model/session/messages.ts';
import { withCarried } from '../../../../src/network/carried-networks.ts';
import { engineNetworkName } from '../../../../src/network/plan/networks.ts';
import { type ApiNode, startApiNode } from '../../../support/api-node.ts';
import { aNode, aServiceSpec } from '../../../support/fixtures/builders.ts';
import { STACK_LABEL } from '../../../../src/model/meta.ts';
import { removeNetwork } from '../../../../src/http/docker/routes/networks.ts';
import { PROJECT_LABEL } from '../../../../src/model/stack/project.ts';

let directory: string;
let engine: Server;
let node: ApiNode;
let local: EngineNetwork[];
let containers: Map<string, Container>;
let lastId = 0;

/** What the node's worker would have applied. */
function assigned(): AssignedNetwork[] {
  node.plan();
  return node.log.store
    .all('node')
    .flatMap((one) =>
      one.attachments
        .flatMap(({ networkId }) => assignedNetworkOf(node.log.store, networkId, one) ?? [])
        .map((network) => ({ ...network, peers: [] })),
    );
}

function networks(): NodeNetworks {
  const all = assigned();
  return {
    ...NO_NETWORKS,
    networks: new Map(all.map((one) => [one.id, one])),
    carried: withCarried(new Map(), all),
  };
}

/** The engine's response; undefined for a 404. */
function respond(method: string, { pathname, searchParams }: URL, body: string): unknown {
  const [kind, ref = ''] = pathname.split('/').slice(2);
  const carriers = assigned().map((one) => ({
    Id: `e-${one.id}`,
    Name: engineNetworkName(one),
    Labels: { 'swarmd.network': one.id },
    Containers: Object.fromEntries((one.containers ?? []).map(({ container }) => [container, {}])),
  }));
  if (kind === 'networks') {
    const all = searchParams.get('filters')?.includes('swarmd.network') ? carriers : [...local, ...carriers];
    return ref === '' ? all : all.find(({ Id, Name }) => [Id, Name].includes(ref));
  }
  if (ref === 'json') return [JSON.parse(searchParams.get('filters') ?? '{}')];
  if (ref === 'create') {
    const { HostConfig = {}, Labels = {} } = JSON.parse(body) as Container;
    const Id = String(++lastId);
    containers.set(Id, { Id, HostConfig, Config: { Labels, Hostname: 'host' } });
    return { Id };
  }
  if (method === 'DELETE') return containers.delete(ref);
  const endpoint = { IPAMConfig: { IPv4Address: 'allocated' } };
  const joined = carriers.filter(({ Containers }) => ref in Containers);
  const NetworkSettings = { Networks: Object.fromEntries(joined.map(({ Name }) => [Name, endpoint])) };
  return (
    containers.get(ref) && {
      ...containers.get(ref),
      Name: `/c${ref}`,
      State: { Running: false },
      NetworkSettings,
    }
  );
}

async function ok<T>(method: string, path: string, body?: object): Promise<T> {
  const response = await node.send(method, path, body && JSON.stringify(body));
  assert.ok(response.status < 300, JSON.stringify(response.body));
  return response.body as T;
}

async function refused(expected: RegExp, method: string, path: string, body?: object): Promise<void> {
  const response = await node.send(method, path, body && JSON.stringify(body));
  assert.match(`${response.status} ${JSON.stringify(response.body)}`, expected);
}

const filtered = (path: string, filters: object): string =>
  `${path}?filters=${encodeURIComponent(JSON.stringify(filters))}`;
const overlay = (Name: string, more = {}): Promise<EngineNetwork> =>
  ok('POST', '/networks/create', { Name, Driver: 'overlay', Attachable: true, ...more });
const service = (Name: string, Networks: object[], Ports: object[] = []): object => ({
  Name,
  TaskTemplate: { ContainerSpec: { Image: 'app' }, Networks },
  EndpointSpec: { Ports },
});

async function create(HostConfig: object | undefined, EndpointsConfig: unknown = {}): Promise<Container> {
  const { Id } = await ok<Container>('POST', '/containers/create', {
    HostConfig,
    NetworkingConfig: { EndpointsConfig },
  });
  return await ok('GET', `/containers/${Id}/json`);
}

beforeEach(async () => {
  local = [
    { Id: 'e1', Name: 'plain' },
    { Id: 'e2', Name: 'conf', ConfigOnly: true },
  ];
  containers = new Map();
  directory = await mkdtemp(join(tmpdir(), 'swarmd-engine-'));
  engine = createServer((from, to) => {
    const { method = '', url = '' } = from;
    void text(from).then((body) => {
      const found = respond(method, new URL(url, 'http://docker'), body);
      const status = found === undefined ? 404 : ({ POST: 201, DELETE: 204 }[method] ?? 200);
      return to.writeHead(status, { 'Content-Type': 'application/json' }).end(JSON.stringify(found ?? {}));
    });
  }).listen(join(directory, 'sock'));
  await once(engine, 'listening');
  node = await startApiNode({ engineHost: `unix://${directory}/sock`, networks });
});
afterEach(async () => {
  await node.close();
  engine.close().closeAllConnections();
  await rm(directory, { recursive: true, force: true });
});

test('an overlay shows its containers to admins, and its carrier to nobody', async () => {
  const { Id } = await overlay('back');
  const container = await create({ NetworkMode: 'back' });
  const [carrier] = networks().carried.keys();
  const shown = await ok<EngineNetwork & { Services: object }>('GET', '/networks/back?verbose=1');
  assert.deepEqual(shown.Containers, { [container.Id]: {} });
  assert.deepEqual(Object.keys(shown.Services), ['']);
  for (const ref of ['back', Id.slice(0, 6)])
    assert.deepEqual(await ok('GET', filtered('/containers/json', { network: [ref] })), [
      { network: [ref, carrier] },
    ]);
  await refused(/in use by c\d+ on vm;/, 'DELETE', '/networks/back');
  await refused(/^404/, 'GET', '/networks/back?scope=local');
  for (const ref of [carrier, `e-${Id}`]) {
    for (const method of ['GET', 'DELETE']) await refused(/^404/, method, `/networks/${ref}`);
    await refused(/^404.*not found/, 'POST', `/networks/${ref}/disconnect`, { Container: container.Id });
    await refused(/^400.*not found/, 'POST', '/containers/create', { HostConfig: { NetworkMode: ref } });
  }
  node.caller = { ...node.caller, role: 'viewer' };
  assert.doesNotMatch(
    JSON.stringify(await ok('GET', '/networks/back?verbose=1')),
    /"Containers":\{|Peers|Services/,
  );
});

test("a container's description creates its like, beside the original", async () => {
  const [back, front] = [await overlay('back'), await overlay('front')];
  const HostConfig = { NetworkMode: back.Id, Dns: ['192.0.2.53'], DnsOptions: ['ndots:2'] };
  const first = await create(HostConfig, { back: { Aliases: ['db', 'host'] }, front: {} });
  const second = await create(first.HostConfig, first.NetworkSettings?.Networks);
  for (const one of [first, second]) {
    assert.deepEqual([one.HostConfig, one.Config?.Labels], [HostConfig, {}]);
    assert.deepEqual(one.NetworkSettings?.Networks, {
      back: { NetworkID: back.Id, IPAMConfig: {}, Aliases: ['db', 'host'] },
      front: { NetworkID: front.Id, IPAMConfig: {} },
    });
  }
  assert.equal((await create(undefined, { back: {} })).HostConfig?.NetworkMode, 'back');
});

test('connecting a created container again replaces its settings, or keeps them if it is refused', async () => {
  await overlay('back', { IPAM: { Config: [{ Subnet: '10.9.0.0/24' }] } });
  const fixed = { IPAMConfig: { IPv4Address: '10.9.0.7' } };
  const holder = await create({ NetworkMode: 'back' }, { back: fixed });
  assert.deepEqual(holder.NetworkSettings?.Networks?.['back']?.IPAMConfig, fixed.IPAMConfig);
  const { Id } = await create({ NetworkMode: 'back', Dns: ['192.0.2.53'] });
  const path = '/networks/back/connect';
  await ok('POST', path, { Container: Id, EndpointConfig: { Aliases: ['db'] } });
  await refused(/^400.*10\.9\.0\.7 is in use/, 'POST', path, { Container: Id, EndpointConfig: fixed });
  const { names, nameservers } = assigned()[0]?.containers?.at(-1) ?? {};
  assert.deepEqual([names, nameservers], [[`c${Id}`, 'host', 'db'], ['192.0.2.53']]);
  containers.delete(holder.Id);
  await ok('POST', path, { Container: Id, EndpointConfig: fixed });
});

test('prune and the filters tell used networks from unused ones', async () => {
  for (const name of ['idle', 'idle2', 'joined', 'served', 'former', 'outer'])
    await overlay(name, { Labels: { name } });
  await create({ NetworkMode: 'joined' });
  await ok('POST', '/services/create', service('web', [{ Target: 'former' }]));
  const version = node.log.store.byName('service', 'web')?.meta.version;
  await ok('POST', `/services/web/update?version=${version}`, service('web', [{ Target: 'served' }]));
  const none = { secrets: [], configs: [] };
  const labels = { [STACK_LABEL]: 'shop' };
  for (const external of [['outer'], []]) {
    const services = [{ ...aServiceSpec(`shop_v${external.length}`), labels }];
    const definition = {
      name: 'shop',
      services,
      networks: [{ name: 'shop_own', labels }],
      ...none,
      external: { ...none, networks: external },
      versioned: none,
    };
    await ok('POST', '/swarmd/v1/stack.apply', { stack: 'shop', definition });
  }
  const list = async (filters: object): Promise<string[]> =>
    (await ok<EngineNetwork[]>('GET', filtered('/networks', { ...filters, scope: ['swarm'] })))
      .map(({ Name }) => Name)
      .sort();
  assert.deepEqual(await list({ dangling: ['true'] }), ['idle', 'idle2']);
  assert.deepEqual(await list({ name: ['^idle$|j.*d'] }), ['idle', 'joined']);
  for (const filters of [{ name: ['idle'] }, { until: ['soon'] }])
    await refused(/^400/, 'POST', filtered('/networks/prune', filters));
  assert.deepEqual(await ok('POST', filtered('/networks/prune', { until: ['1000'] })), {
    NetworksDeleted: null,
  });
  assert.deepEqual(await ok('POST', filtered('/networks/prune', { 'label!': ['name=idle2'] })), {
    NetworksDeleted: ['plain', 'idle'],
  });
});

test("an overlay takes no name of the engine's, and is not removed in place of a namesake", async () => {
  for (const Name of ['plain', 'bridge'])
    await refused(/^409/, 'POST', '/networks/create', { Name, Driver: 'overlay' });
  const { Id } = await overlay('twin');
  local.push({ Id: 'e3', Name: 'twin' }, { Id: 'e4', Name: Id.slice(0, 2) });
  await refused(/^400.*ambiguous/, 'DELETE', '/networks/twin');
  await ok('DELETE', `/networks/${Id.slice(0, 2)}`);
  assert.equal((await ok<EngineNetwork>('GET', '/networks/twin?scope=swarm')).Id, Id);
});

test('events name the overlay, and leave out the creation of its carrier', () => {
  const line = (Action: string, ID: string, name: string, type = 'bridge'): string =>
    `{"Type":"network","Action":"${Action}","Actor":${JSON.stringify({ ID, Attributes: { name, type } })},"timeNano":1800000000000000001}\n`;
  const carried = new Map([['sw-back-0a1b2c3d', { id: 'n1', name: 'back', driver: 'overlay' }]]);
  const other = line('create', 'e2', 'sw-my-frontend');
  const lines = Buffer.from(
    ['create', 'connect'].map((action) => line(action, 'e1', 'sw-back-0a1b2c3d')).join('') + other,
  );
  const shown = (filters: Record<string, string[]>): string =>
    withClusterEvents(lines, new Map(Object.entries(filters)), { ...NO_NETWORKS, carried }).toString();
  assert.equal(shown({}), line('connect', 'n1', 'back', 'overlay') + other);
  assert.equal(shown({ network: ['back'] }), line('connect', 'n1', 'back', 'overlay'));
});

test('an admin replaces the ingress network while nothing needs it', async () => {
  const web = service('web', [], [{ TargetPort: 80 }]);
  const ingress = { Name: 'other', Driver: 'overlay', Ingress: true };
  await refused(/^409.*already present/, 'POST', '/networks/create', ingress);
  const admin = node.caller;
  node.caller = { ...admin, role: 'deployer' };
  await refused(/^403/, 'DELETE', '/networks/ingress');
  node.caller = admin;
  await ok('DELETE', '/networks/ingress');
  await refused(/^400.*no ingress network is present/, 'POST', '/services/create', web);
  await ok('POST', '/networks/create', ingress);
  await ok('POST', '/services/create', web);
  await refused(/^400.*service \w+ depends on it"/, 'DELETE', '/networks/other');
  assert.deepEqual(
    assigned().map(({ name }) => name),
    ['other'],
  );
  const version = node.log.store.byName('service', 'web')?.meta.version;
  await ok('POST', `/services/web/update?version=${version}`, service('web', []));
  await refused(/wait until the old tasks of web/, 'DELETE', '/networks/other');
});

test('the engine configures `bridge` and a network from a config-only one, for admins and on new workers', async () => {
  const lan = { Name: 'lan', Driver: 'macvlan', Scope: 'swarm', ConfigFrom: { Network: 'conf' } };
  await refused(/^404/, 'POST', '/networks/create', { ...lan, ConfigFrom: { Network: 'plain' } });
  for (const bad of [{ Driver: 'overlay' }, { Options: { parent: 'eth0' } }])
    await refused(/^400.*configFrom/, 'POST', '/networks/create', { ...lan, ...bad });
  assert.match(
    JSON.stringify(await ok('POST', '/networks/create', { ...lan, Attachable: true })),
    /not manually attachable/,
  );
  for (const Target of ['lan', 'bridge']) await ok('POST', '/services/create', service(Target, [{ Target }]));
  node.plan();
  const { store } = node.log;
  const attachments = store.all('task').flatMap((task) => task.networks);
  const received = attachments.flatMap(
    ({ networkId }) => assignedNetworkOf(store, networkId, { ...aNode('n'), attachments }) ?? [],
  );
  const tasks = store
    .all('task')
    .map((task) => [task.networks[0]?.address, store.derived(clusterUsage).newerObjectOf(task)?.level]);
  assert.deepEqual(tasks, [
    ['', 9],
    ['', 9],
  ]);
  assert.deepEqual(received.map((one) => one.configFrom ?? engineNetworkName({ ...one, peers: [] })).sort(), [
    'bridge',
    'conf',
  ]);
  const context = {
    swarm: { call: async () => null },
    engine: { json: async () => null, find: async () => local[1] },
    request: { params: { id: 'e2' } },
    node: () => ({ networks: new Map(received.map((one) => [one.id, one])) }),
  };
  await assert.rejects(removeNetwork(context as never), /"conf" is in use by network lan/);
  node.caller = { ...node.caller, role: 'deployer' };
  await refused(/^403/, 'POST', '/networks/create', { ...lan, Name: 'own', Driver: 'bridge' });
  const own = { ...service('shop_own', [{ Target: 'bridge' }]), Labels: { [STACK_LABEL]: 'shop' } };
  await refused(/^403.*network-driver=default-bridge/, 'POST', '/services/create', own);
});

test("an option of Docker's without meaning is returned, with a warning", async () => {
  const Options = { 'com.docker.network.driver.overlay.vxlanid_list': '257' };
  assert.match(JSON.stringify(await overlay('back', { Options })), /no effect in swarmd: .*vxlanid_list/);
  node.plan();
  assert.deepEqual((await ok<{ Options: object }>('GET', '/networks/back')).Options, Options);
  await refused(/^400.*unknown option/, 'POST', '/networks/create', {
    Name: 'typo',
    Driver: 'overlay',
    Options: { encrypt: '' },
  });
});

test('a forged echo shows no option that has a meaning', async () => {
  const dockerEcho = JSON.stringify({
    Options: { encrypted: '', parent: 'eth0', 'com.docker.network.driver.mtu': '9' },
  });
  await ok('POST', '/swarmd/v1/network.create', { spec: { name: 'forged', dockerEcho } });
  assert.doesNotMatch(JSON.stringify(await ok('GET', '/networks/forged')), /encrypted|parent|mtu/);
});

test("a container joins a project's network with its options, and is warned of those without effect", async () => {
  await overlay('back', { Attachable: false, Labels: { [PROJECT_LABEL]: 'true' } });
  const body = (back: object): object => ({ NetworkingConfig: { EndpointsConfig: { back } } });
  const DriverOpts = { 'com.docker.network.endpoint.ifname': 'lan0' };
  const unused = { MacAddress: '02:11:11:11:11:11', IPAMConfig: { IPv6Address: 'fd00::9' } };
  const used = { Links: ['db:sql'], DriverOpts, GwPriority: 5 };
  const { Warnings } = await ok<{ Warnings: string[] }>(
    'POST',
    '/containers/create',
    body({ ...used, ...unused }),
  );
  assert.match(Warnings.join('\n'), /^the MAC address .*\nthe address fd00::9 .*$/);
  assert.deepEqual(assigned()[0]?.containers?.[0]?.options, {
    links: ['db:sql'],
    driverOptions: DriverOpts,
    gatewayPriority: 5,
  });
  for (const bad of [{ Links: [1] }, { Links: ['x'.repeat(9_000)] }, { MacAddress: 1 }])
    await refused(/^400/, 'POST', '/containers/create', body(bad));
});

test("a container's events name no carrier", () => {
  const line = (Attributes: object): Buffer =>
    Buffer.from(`${JSON.stringify({ Type: 'container', Actor: { Attributes } })}\n`);
  const own = line({ 'swarmd.network': 'sw-back-0a1b2c3d', 'swarmd.requested': '{}' });
  assert.deepEqual(withClusterEvents(own, new Map(), NO_NETWORKS), line({ 'swarmd.network': 'back' }));
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterNode, Task } from '../../../src/model/objects.ts';
import { endpointNames } from '../../../src/model/network/endpoint-names.ts';
import {
  editEngineResolvConf,
  parseEngineDns,
  parseResolvConf,
  type ResolverConfig,
} from '../../../src/model/network/resolv-conf.ts';
import type { AssignedNetwork } from '../../../src/model/session/messages.ts';
import { dnsClients, dnsGateways, withResolverConfig } from '../../../src/network/plan/resolvers.ts';
import { taskNetworking } from '../../../src/network/task-networking.ts';
import { resolvConfFiles } from '../../../src/worker/runtime/docker/resolv-conf.ts';
import { withoutResolveModule } from '../../../src/worker/runtime/process/sandbox/etc.ts';
import type { TaskNetworking } from '../../../src/worker/types.ts';
import { network, routing } from '../../support/fixtures/routing.ts';
import { makeTask, plainDescription } from '../../support/fixtures/worker.ts';

const NONE: ResolverConfig = { nameservers: [], search: [], options: [] };
const open = network('open', 4097);
const closed = network('closed', 4098, { internal: true });
const { networks } = routing({ networks: [open, closed] });

function taskOn(
  joined: readonly AssignedNetwork[],
  dns: Partial<ResolverConfig> = {},
  runtime: 'docker' | 'process' = 'docker',
): Task {
  return makeTask({
    spec: { runtime },
    container: { dns: { ...NONE, ...dns } },
    networks: joined.map(({ id, subnet }) => ({
      networkId: id,
      address: subnet.replace('.0/', '.5/'),
      aliases: [],
    })),
  });
}

function configured(task: Task, host = '', engine = ''): TaskNetworking {
  const networking = taskNetworking(task, [open, closed], {
    overlay: true,
    gatewayDns: true,
    mtuOf: () => 1_450,
  });
  return withResolverConfig(networking, task, {
    host: parseResolvConf(host),
    engine: parseEngineDns(engine),
  });
}

test('resolv.conf is read as the C library reads it, also with a BOM and CRLF', () => {
  const text =
    '\uFEFFnameserver 10.0.0.1\r\n# nameserver 9.9.9.9\r\nsearch a b\r\n nameserver\t::1 # local\r\nnameserver bad.name\r\ndomain c\r\noptions ndots:2 rotate\r\noptions edns0';
  assert.deepEqual(parseResolvConf(text), {
    nameservers: ['10.0.0.1', '::1'],
    search: ['c'],
    options: ['ndots:2', 'rotate', 'edns0'],
  });
  for (const invalid of ['', '{', 'null', '{"dns":[7,"x"]}']) assert.deepEqual(parseEngineDns(invalid), NONE);
});

test('the engine never sees an ndots option, wherever it is set, and the application still does', () => {
  const cases = [
    configured(taskOn([open], { options: ['ndots:2', 'rotate'] }), 'search corp\noptions ndots:5'),
    configured(taskOn([open], { options: ['ndots:2 rotate'] }), 'search corp'),
    configured(taskOn([open]), 'search corp\noptions ndots:2 rotate'),
    configured(taskOn([open]), 'search lan', '{"dns-opts":["ndots:2","rotate"],"dns-search":["corp"]}'),
  ];
  for (const { dnsOptions, resolvConf } of cases) {
    assert.deepEqual(dnsOptions, ['rotate']);
    assert.equal(resolvConf, 'nameserver 127.0.0.11\nsearch corp\noptions ndots:2 rotate\n');
  }
  for (const host of ['', 'options ndots:0']) {
    const { dnsOptions, resolvConf } = configured(taskOn([open]), host);
    assert.deepEqual([dnsOptions, resolvConf], [['attempts:2'], undefined]);
  }
  assert.equal(configured(taskOn([]), 'options ndots:2').dnsOptions, undefined, 'not on our networks');
});

test("a service's own resolv.conf is not replaced", () => {
  const task = taskOn([open], { options: ['ndots:1'] });
  assert.deepEqual(
    resolvConfFiles(task, configured(task)).map(({ path }) => path),
    ['/etc/resolv.conf'],
  );
  const mount = {
    type: 'bind',
    source: '/srv/resolv.conf',
    target: '/etc//resolv.conf',
    readOnly: true,
  } as const;
  assert.deepEqual(resolvConfFiles(makeTask({ container: { mounts: [mount] } }), configured(task)), []);
});

test('a process queries its gateway first, whatever servers its service names', () => {
  const task = taskOn([open], { nameservers: ['192.0.2.53', '127.0.0.1'] }, 'process');
  assert.equal(
    configured(task, 'nameserver 127.0.0.53\nsearch corp').namespace?.resolvConf,
    'nameserver 10.16.1.2\nnameserver 127.0.0.1\nsearch corp\noptions ndots:0\n',
  );
  assert.equal(
    withoutResolveModule('passwd: files\nhosts: files resolve [!UNAVAIL=return] dns\n'),
    'passwd: files\nhosts: files dns\n',
  );
  assert.equal(withoutResolveModule('hosts: files dns # not resolve\n'), null);
});

test('who resolves outside names for a task', () => {
  const upstreams = (task: Task, engine: readonly string[] = []): unknown =>
    dnsClients([task], networks, engine)[0]?.upstreams;
  assert.equal(upstreams(taskOn([open])), 'host');
  assert.equal(upstreams(taskOn([closed, open])), 'host');
  assert.equal(upstreams(taskOn([closed]), ['192.0.2.9']), 'none');
  assert.deepEqual(upstreams(taskOn([open]), ['192.0.2.9']), ['192.0.2.9']);
  assert.equal(upstreams(taskOn([open], {}, 'process'), ['192.0.2.9']), 'host');
  assert.deepEqual(
    upstreams(taskOn([open], { nameservers: ['192.0.2.1', '192.0.2.2'] })),
    [],
    'the engine does',
  );
  const nameservers = ['127.0.0.1', '192.0.2.1', '10.16.2.53'];
  assert.deepEqual(upstreams(taskOn([open, closed], { nameservers })), ['192.0.2.1', '10.16.2.53']);
  assert.deepEqual(upstreams(taskOn([open], { nameservers })), ['192.0.2.1'], 'not on that network');
  assert.deepEqual(upstreams(taskOn([closed], { nameservers }, 'process')), ['10.16.2.53']);
});

test('an attached container is one client with all its networks', () => {
  const attached = [open, closed].map((one, index) => ({
    ...one,
    containers: [{ container: 'c1', address: `10.16.${index + 1}.9/24` }],
  }));
  assert.deepEqual(dnsClients([], routing({ networks: attached }).networks, []), [
    {
      addresses: ['10.16.1.9', '10.16.2.9'],
      networkIds: [open.id, closed.id],
      stack: '',
      upstreams: 'host',
      namespaceLink: '/run/swarmd-containers/c1',
    },
  ]);
});

test("gateways are on the cluster's own networks, with an MTU that their containers can receive", () => {
  const small = network('small', 4099, { options: { 'com.docker.network.driver.mtu': '1200' } });
  const all = routing({ networks: [open, small, network('lan', 0, { driver: 'macvlan' })] }).networks;
  assert.deepEqual(
    dnsGateways(all, { onBridge: true, onHost: false, pathMtu: 1_500 }).map(({ port }) => port),
    [
      { bridge: 'sw4097', mac: '02:5e:0a:10:01:02', mtu: 1_350 },
      { bridge: 'sw4099', mac: '02:5e:0a:10:03:02', mtu: 1_200 },
    ],
  );
});

test("an endpoint carries its task's expanded host name and short container id", () => {
  const node = { description: { ...plainDescription, hostname: 'h2' } } as ClusterNode;
  const task = makeTask({
    spec: { runtime: 'docker' },
    container: { hostname: '{{.Node.Hostname}}-{{.Task.Slot}}' },
    networks: taskOn([open]).networks,
    status: {
      state: 'running',
      at: 0,
      message: '',
      error: '',
      container: { containerId: '0123456789abcdef', pid: 1 },
    },
  });
  assert.deepEqual(endpointNames(task, node), { names: ['h2-1', '0123456789ab'] });
  assert.deepEqual(endpointNames({ ...task, networks: [] }, node), {});
});

test("an edit of the engine's resolv.conf can be repeated, changed and undone", () => {
  const original = '# Generated\nsearch lan\nnameserver 127.0.0.11\noptions edns0 ndots:0\n';
  const edited = editEngineResolvConf(original, ['10.0.1.1', '127.0.0.11'], null);
  assert.deepEqual(parseResolvConf(edited), {
    ...parseResolvConf(original),
    nameservers: ['10.0.1.1', '127.0.0.11'],
  });
  assert.equal(editEngineResolvConf(edited, ['10.0.1.1', '127.0.0.11'], null), edited);
  assert.deepEqual(parseResolvConf(editEngineResolvConf(edited, ['10.0.2.1'], null)).nameservers, [
    '10.0.2.1',
  ]);
  assert.equal(editEngineResolvConf(edited, [], null), original);
  assert.equal(editEngineResolvConf(original, [], 5), original.replace('ndots:0', 'ndots:5'));
});

test("a resolv.conf that does not name the engine's resolver is not edited", () => {
  for (const text of ['', 'nameserver 192.0.2.1\noptions ndots:0\n', 'nameserver 127.0.0.110\n'])
    assert.equal(editEngineResolvConf(text, ['10.0.1.1'], 5), text);
});

test("a pod with dnsPolicy None asks only its own servers, unless it searches the cluster's domain", () => {
  const serversOf = (search: string, labels: Record<string, string>): readonly string[] => {
    const task = taskOn([open], { nameservers: ['192.0.2.53'], search: [search], options: ['ndots:2'] });
    const spec = { ...task.spec, container: { ...task.spec.container, labels } };
    return parseResolvConf(configured({ ...task, spec }).resolvConf ?? '').nameservers;
  };
  const pod = { 'swarmd.namespace': 'shop', 'swarmd.own-dns': 'true' };
  assert.deepEqual(serversOf('example.com', { 'swarmd.namespace': 'shop' }), ['127.0.0.11']);
  assert.deepEqual(serversOf('example.com', pod), ['192.0.2.53']);
  assert.deepEqual(serversOf('svc.cluster.local', pod), ['127.0.0.11']);
  assert.deepEqual(serversOf('example.com', {}), ['127.0.0.11']);
});

/** A Compose project's networks, names and mount options, from its file to what tasks get. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { STACK_LABEL, type Task } from '../../../src/model/objects.ts';
import type { StackTarget } from '../../../src/model/stack/api.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { changed, StackCluster, target } from '../../support/fixtures/stack-cluster.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';
import { applyAll, makeService, makeStore, makeTask } from '../../support/fixtures/planner.ts';
import { plainSetup } from '../../support/fixtures/worker.ts';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../src/base/feature-level.ts';
import { refuse } from '../../../src/base/result.ts';
import { recordTypes, resolveName } from '../../../src/dns/resolve.ts';
import { NameTable } from '../../../src/dns/table.ts';
import { taskSpecFromDocker, taskSpecToDocker } from '../../../src/http/docker/convert/task-spec.ts';
import {
  servesWhileStarting,
  startingSiblings,
} from '../../../src/manager/cluster/dispatcher/core/starting-endpoints.ts';
import { PROJECT_LABEL } from '../../../src/model/stack/project.ts';
import { withoutShortOptions } from '../../../src/model/workload/mount-options.ts';
import { dnsClients } from '../../../src/network/plan/resolvers.ts';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import { loadStack, type StackPlan } from '../../../src/stacks/compose/load-stack.ts';
import { rejectTmpfsPath } from '../../../src/worker/runtime/docker/channels.ts';
import { containerCreateOptions } from '../../../src/worker/runtime/docker/container-options.ts';
import { features } from '../../../src/manager/state/features.ts';
import { bridgeConflict } from '../../../src/network/plan/subnet.ts';
import { hasOneAddress } from '../../../src/model/network/lasting-addresses.ts';
import { fitEarlierVersions } from '../../../src/compat/stacks/earlier-versions.ts';

const labels = { [PROJECT_LABEL]: 'true', [STACK_LABEL]: 'shop' };

function load(text: string, stack = 'shop'): StackPlan {
  return loadStack({
    sources: [{ file: 'c.yml', text }],
    stack,
    isProject: true,
    environment: () => undefined,
    readFile: () => refuse('none'),
    directory: '/',
    home: undefined,
  });
}

function project(text: string, stack = 'shop'): StackTarget {
  return { stack, definition: toDefinition(load(text, stack)), revision: null, prune: false };
}

async function deployed(...targets: StackTarget[]): Promise<StackCluster> {
  const cluster = new StackCluster(LEVEL_0_3);
  for (const one of targets) await cluster.apply(one);
  await cluster.run(2);
  return cluster;
}

function running(cluster: StackCluster, name: string): Task[] {
  return [...cluster.store.tasksOfService(cluster.service(name).id)].filter(
    ({ status }) => status.state === 'running',
  );
}

const addresses = (cluster: StackCluster, name: string): string[] =>
  running(cluster, name)
    .flatMap(({ networks }) => networks.map(({ address }) => address))
    .sort();

function levelOf(cluster: StackCluster, name: string): number {
  const action = { kind: 'create', table: 'service', object: cluster.service(name) } as const;
  return Math.max(...features.filter((one) => one.isUsedBy(action)).map(({ level }) => level));
}

const BRIDGE = `
services:
  app: {image: a, networks: [back], deploy: {replicas: 2}}
  low: {image: a, networks: {back: {ipv4_address: 172.28.0.2}}}
  top: {image: a, networks: {back: {ipv4_address: 172.28.0.254}}}
networks:
  back: {driver: bridge, ipam: {config: [{subnet: 172.28.0.0/24}]}}`;

test('no task, node or virtual IP takes a fixed address, and the node has the first one', async () => {
  const cluster = await deployed(project(BRIDGE));
  assert.deepEqual(
    ['app', 'low', 'top'].flatMap((key) => addresses(cluster, `shop_${key}`)),
    [3, 4, 2, 254].map((last) => `172.28.0.${last}/24`),
  );
  assert.equal(cluster.store.get('node', 'n1')?.attachments[0]?.address, '172.28.0.1/24');
  assert.equal(cluster.service('shop_app').endpoint.virtualIps[0]?.address, '172.28.0.253/24');
  assert.deepEqual(cluster.service('shop_low').endpoint.virtualIps, []);
});

test('a small subnet holds as many containers as under Compose', async () => {
  const cluster = await deployed(
    project(BRIDGE.replace('/24', '/29').replace('.254', '.6').replace('replicas: 2', 'replicas: 3')),
  );
  assert.deepEqual(addresses(cluster, 'shop_app'), ['172.28.0.3/29', '172.28.0.4/29', '172.28.0.5/29']);
});

test('a deployed bridge is succeeded by an overlay once, and a rollback returns to it', async () => {
  const cluster = await deployed(target(BRIDGE));
  assert.deepEqual(changed(await cluster.apply(project(BRIDGE))), [
    'create shop_back.v2',
    'update shop_app',
    'update shop_low',
    'update shop_top',
  ]);
  await cluster.run(20);
  assert.deepEqual(addresses(cluster, 'shop_low'), ['172.28.0.2/24']);
  const again = await cluster.apply(project(BRIDGE));
  assert.deepEqual([changed(again), again.warnings], [[], []]);
  await cluster.rollBack(1);
  await cluster.run(20);
  assert.deepEqual(addresses(cluster, 'shop_low'), ['']);
});

test('services stay on a bridge that another stack uses, or whose subnet is taken', async () => {
  for (const [other, warning, expected] of [
    ['{external: true, name: shop_back}', /should join shop_back.v2/, ['', '172.28.0.2/24']],
    ['{ipam: {config: [{subnet: 172.28.0.0/16}]}}', /a subnet that no other network has/, ['']],
  ] as const) {
    const cluster = await deployed(
      target(BRIDGE),
      target(`services: {a: {image: a}}\nnetworks: {default: ${other}}`, {}, 'other'),
    );
    assert.match((await cluster.apply(project(BRIDGE))).warnings.join(), warning);
    await cluster.run(20);
    assert.deepEqual(addresses(cluster, 'shop_low'), expected);
  }
});

test('what an overlay cannot do is a warning', () => {
  const { warnings, networks } = load(`
services: {a: {image: a, networks: {n: {ipv4_address: 172.28.0.10, ipv6_address: "fd00::10"}}}}
networks:
  n:
    driver_opts: {com.docker.network.bridge.name: br0, com.docker.network.bridge.enable_icc: "true", com.docker.network.driver.mtu: 1300}
    ipam: {config: [{subnet: 172.28.0.0/24, gateway: 172.28.0.9}, {subnet: "fd00::/64"}]}`);
  assert.deepEqual(
    warnings.map(({ key }) => key),
    ['networks.n.driver_opts', 'networks.n.ipam', 'services.a.networks'],
  );
  assert.deepEqual(networks[0]?.driverOptions, { 'com.docker.network.driver.mtu': '1300' });
});

test("a task resolves its own names before it is listed, and others by Compose's container names", () => {
  const back = network('back', 4097);
  const task = makeTask('t', {
    slot: 2,
    serviceAnnotations: { name: 'shop_web', labels },
    networks: [{ networkId: back.id, address: '10.16.1.6/24', aliases: ['Site'] }],
  });
  const [client = null] = dnsClients([task], new Map([[back.id, back]]), []);
  const lookUp = (name: string, slots: number[]): string => {
    const table = new NameTable();
    const endpoints = slots.map((slot) =>
      endpoint('shop_web', slot, { on: [[back, `10.16.1.${4 + slot}`]] }),
    );
    table.update(
      routing({ networks: [back], services: [service('shop_web', { stack: 'shop' })], endpoints }),
    );
    const asker = { kind: 'container', networkId: back.id, address: '10.16.1.6', client } as const;
    const found = resolveName(table, asker, { name, type: recordTypes.A }, seededRandom(1));
    return found.kind === 'answer'
      ? found.records
          .flatMap((one) => ('address' in one ? one.address : []))
          .sort()
          .join()
      : found.kind;
  };
  for (const name of ['web', 'shop_web', 'site', 'web.back', 'shop-web-2'])
    assert.equal(lookUp(name, [1]), '10.16.1.6', name);
  assert.equal(lookUp('web', [1, 2]), '10.16.1.5,10.16.1.6');
  assert.equal(lookUp('shop-web-1', [1]), '10.16.1.5');
  assert.equal(lookUp('shop-web-1.back', [1, 2]), '10.16.1.5');
  assert.equal(lookUp('shop-web-1.example.com', [1]), 'forward');
});

test("a project's starting task is an endpoint only while its service has no ready one", () => {
  const common = {
    service: 'web',
    desiredState: 'running',
    serviceAnnotations: { name: 'web', labels },
  } as const;
  const starting = makeTask('new', { ...common, status: { state: 'starting' } });
  const ready = makeTask('old', { ...common, status: { state: 'running' } });
  const services = [makeService('web', { spec: { labels } })];
  const alone = makeStore({ services, tasks: [starting] });
  assert.equal(servesWhileStarting(alone, starting), true);
  assert.equal(
    servesWhileStarting(alone, { ...starting, serviceAnnotations: { name: 'web', labels: {} } }),
    false,
  );
  assert.equal(servesWhileStarting(makeStore({ services, tasks: [starting, ready] }), starting), false);
  const others = [ready, makeTask('older', { ...common, status: { state: 'running' } })];
  for (const object of others) applyAll(alone, [{ kind: 'create', table: 'task', object }]);
  for (const { id } of others) {
    assert.equal(servesWhileStarting(alone, starting), false);
    applyAll(alone, [{ kind: 'delete', table: 'task', id, expect: null }]);
  }
  assert.equal(servesWhileStarting(alone, starting), true);
  const removal = { table: 'task', id: ready.id, before: ready, after: null } as const;
  assert.deepEqual(
    startingSiblings(alone, [removal]).map(({ id }) => id),
    ['new'],
  );
});

test('replicas that become ready one by one cost one look at each sibling in all', (t) => {
  const common = { service: 'web', node: 'n', serviceAnnotations: { name: 'web', labels } };
  const tasks = Array.from({ length: 50 }, (_, slot) =>
    makeTask(`t${slot}`, { ...common, slot, status: { state: 'starting' } }),
  );
  const store = makeStore({ services: [makeService('web', { spec: { labels } })], tasks });
  const scans = t.mock.method(store, 'tasksOfService');
  const report = (from: number, to: number, state: 'running' | 'failed'): boolean[] => {
    const actions = tasks
      .slice(from, to)
      .map(
        ({ id, status }) =>
          ({ kind: 'patch-task', id, expect: null, patch: { status: { ...status, state } } }) as const,
      );
    const { changes } = store.apply(store.index + 1, { at: 0, actions });
    return startingSiblings(store, changes).map((task) => servesWhileStarting(store, task));
  };
  assert.deepEqual(report(0, 2, 'running'), Array(48).fill(false));
  for (let at = 2; at < 49; at++) assert.deepEqual(report(at, at + 1, 'running'), []);
  assert.deepEqual(report(0, 47, 'failed'), []);
  assert.deepEqual(report(47, 49, 'failed'), [true]);
  assert.equal(scans.mock.callCount(), 0);
});

test('expose, tmpfs options and SELinux labels reach the engine, and outlast an update through its API', async () => {
  const text = `services: {a: {image: a, expose: [80, 53-54/udp], tmpfs: "/t:exec,size=1k,uid=7", volumes: ["/aa:/a:ro,z", {source: /b, target: /b, bind: {selinux: Z}}]}}`;
  assert.deepEqual(load(text).warnings, []);
  const cluster = await deployed(project(text));
  const [task] = running(cluster, 'shop_a');
  assert.ok(task);
  const { ExposedPorts = {}, HostConfig = {} } = containerCreateOptions(task, plainSetup, {
    nodeId: 'n',
    clusterId: 'c',
  }).body;
  assert.deepEqual(Object.keys(ExposedPorts), ['53/udp', '54/udp', '80/tcp']);
  assert.deepEqual(HostConfig.Binds, ['/aa:/a:ro,z', '/b:/b:rw,Z']);
  assert.deepEqual(HostConfig.Tmpfs, { '/t': 'rw,size=1024,exec,uid=7' });
  assert.throws(() => rejectTmpfsPath({ Mounts: [], HostConfig }, '/t/file'), /in memory/);
  const { mounts } = task.spec.container;
  const sent = taskSpecToDocker({ ...task.spec, container: { ...task.spec.container, image: 'b' } });
  assert.deepEqual(taskSpecFromDocker(sent, undefined, task.spec).container.mounts, mounts);
  assert.deepEqual(
    mounts.map(withoutShortOptions),
    target(text).definition?.services[0]?.task.container.mounts,
  );
  assert.equal(levelOf(cluster, 'shop_a'), LEVEL_0_3);
});

test("the project's name does not count towards the length of its objects' names", async () => {
  const stack = 'p'.repeat(160);
  const long = project('services: {web: {image: a, configs: [site]}}\nconfigs: {site: {content: a}}', stack);
  const cluster = await deployed(long);
  assert.equal(running(cluster, `${stack}_web`).length, 1);
  assert.equal(levelOf(cluster, `${stack}_web`), LEVEL_0_3);
});

test('a bracket may close below its key after "---", and an empty name is no name', () => {
  const { services, networks } = load(
    '--- # a\nservices:\n  a:\n    image: a\n    command: [\n      x\n    ]\nnetworks: {default: {name: ""}}',
  );
  assert.deepEqual([services[0]?.task.container.args, networks[0]?.name], [['x'], 'shop_default']);
});

test('a node says how to free a subnet that the engine gave to a bridge', () => {
  const bridges = [{ name: 'old', driver: 'bridge', subnet: '172.18.0.0/16' }];
  assert.match(
    bridgeConflict({ name: 'new', subnet: '172.18.5.0/24' }, bridges) ?? '',
    /bridge old .*compose stop/,
  );
  assert.equal(bridgeConflict({ name: 'new', subnet: '172.19.0.0/24' }, bridges), null);
});

test('a changed subnet is refused before it stops the tasks with fixed addresses', async () => {
  const cluster = await deployed(project(BRIDGE));
  await assert.rejects(
    cluster.apply(project(BRIDGE.replaceAll('172.28', '172.29'))),
    /lacks the fixed address 172.29.0.2,/,
  );
  await cluster.run(2);
  assert.deepEqual(addresses(cluster, 'shop_low'), ['172.28.0.2/24']);
});

const MARKED = `deploy: {labels: [${PROJECT_LABEL}=true]}`;

/** A service of 0.3.0 in an upgraded cluster. `up` tells whether its first task stays. */
async function upgraded(earlier = '', others = '') {
  const file = (keys: string, more = '') =>
    project(`services: {old: {image: a, ${earlier} ${MARKED}, ${keys}}, ${others} ${more}}`);
  const cluster = await deployed(file(''));
  await cluster.run(30);
  for (const node of [...cluster.store.all('node')]) {
    const object = { ...node, description: { ...node.description, featureLevel: LEVEL_0_4 } };
    applyAll(cluster.store, [{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  }
  applyAll(cluster.store, [{ kind: 'raise-level', level: LEVEL_0_4 }]);
  const [{ id }] = running(cluster, 'shop_old');
  const up = async (keys: string) => {
    const { warnings } = await cluster.apply(file(keys));
    await cluster.run(30);
    const tasks = running(cluster, 'shop_old');
    const has = tasks.every(({ spec }) => JSON.stringify(spec).includes('a.test'));
    const warning = keys.includes('domainname') ? /domainname with its next container/ : /next stop or start/;
    return { stays: tasks.some((one) => one.id === id), has, warns: warning.test(warnings.join()) };
  };
  const taskIds = () => [...cluster.store.all('task')].map((one) => one.id).sort();
  return { cluster, up, file, taskIds };
}

const FOLLOWERS = `app: {image: a, depends_on: {old: {condition: service_started, restart: true}}, ${MARKED}},
  sharer: {image: a, network_mode: "service:old", ${MARKED}},`;

for (const [key, earlier] of [
  ['domainname: a.test'],
  ['pre_stop: [{command: a.test}]'],
  ['post_start: [{command: a.test}]', 'x-domainname: x.test,'],
]) {
  test(`${key} restarts no service of an earlier release, and its next container has it`, async () => {
    for (const first of [key, `${key}, scale: 2`]) {
      const { cluster, up } = await upgraded(earlier);
      assert.deepEqual(await up(first), { stays: true, has: true, warns: true });
      assert.deepEqual(await up(`${key}, scale: 3`), { stays: true, has: true, warns: false });
      await cluster.update('shop_old', (spec) => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } }));
      assert.deepEqual(await up(key), { stays: false, has: true, warns: false });
    }
  });

  test(`adopting ${key} restarts no dependant or sharer, but removing it does`, async () => {
    const { cluster, up, taskIds } = await upgraded(earlier, FOLLOWERS);
    const [before, [app]] = [taskIds(), running(cluster, 'shop_app')];
    await up(key);
    assert.deepEqual(taskIds(), before);
    assert.equal((await up('')).stays, false);
    assert.notEqual(running(cluster, 'shop_app')[0].id, app.id);
  });

  test(`a rollback keeps an adopted ${key}, but undoes an edit`, async () => {
    for (const isChanged of [false, true]) {
      const { cluster, up, file, taskIds } = await upgraded(earlier, FOLLOWERS);
      const has = () => JSON.stringify(cluster.service('shop_old').spec).includes('a.test');
      if (isChanged)
        await cluster.update('shop_old', (spec) => ({ ...spec, labels: { ...spec.labels, a: 'b' } }));
      const before = taskIds();
      await cluster.elect();
      await cluster.apply(file(key, 'bad: {image: crash}'), { atomicTimeoutMs: 10_000 });
      await cluster.run(40);
      assert.equal(cluster.store.get('stack', 'shop')?.atomic?.state, 'rolled-back');
      assert.deepEqual([taskIds(), has()], [before, true]);
      const { revision } = await cluster.apply(file(''));
      await up(key);
      await cluster.rollBack(revision);
      assert.equal(has(), false);
    }
  });

  test(`${key} applies at once with another change, or if it is known to be an edit`, async () => {
    const applied = { stays: false, has: true, warns: false };
    assert.deepEqual(await (await upgraded(earlier)).up(`${key}, user: other`), applied);
    for (const first of [earlier ? '' : 'domainname: ""', key.replace('a.test', 'b.test')]) {
      const { up } = await upgraded(earlier);
      assert.equal((await up(first)).stays, true);
      assert.deepEqual(await up(key), applied);
    }
  });
}

test('endpoint_mode: vip asks for the virtual IP', () => {
  const { services } = load('services: {a: {image: a}, b: {image: a, deploy: {endpoint_mode: vip}}}');
  assert.deepEqual(
    services.map((spec) => hasOneAddress({ ...spec, labels: { ...spec.labels, ...labels } })),
    [true, false],
  );
});

test('an older leader gets no new domainname for a deployed service', () => {
  const plan = toDefinition(load('services: {a: {image: a, domainname: a.test}}'));
  const deployed = load('services: {a: {image: a}}').services.map((spec) => ({ spec }));
  const facts = { deployed, nodes: [], tasks: [], networks: [], inventory: { nodes: [] } };
  const domainAt = (level: number): unknown =>
    fitEarlierVersions(plan, { ...facts, level } as never).plan.services[0]?.task.container.domainname;
  assert.deepEqual([LEVEL_0_3, LEVEL_0_4].map(domainAt), [undefined, 'a.test']);
});

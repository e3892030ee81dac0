/** `up` and `down -v` on two nodes, `vm` and `far`, whose engines are lists in memory. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { LEVEL_0_3, LEVEL_0_5 } from '../../../../src/base/feature-level.ts';
import { planImages, UNUSED_NAMED_MS } from '../../../../src/manager/controllers/images/plan.ts';
import { Store } from '../../../../src/manager/state/store.ts';
import { newVolume } from '../../../../src/manager/controllers/volumes/core/adoption.ts';
import { automaticRollback } from '../../../../src/manager/planning/update/start.ts';
import { mayOverlap } from '../../../../src/manager/planning/replacement/replace.ts';
import { OFFER_METHOD, SYNC_METHOD } from '../../../../src/model/images/messages.ts';
import { STACK_LABEL } from '../../../../src/model/objects.ts';
import {
  CREATE_DIRECTORY_METHOD,
  INVENTORY_METHOD,
  isOfProject,
  pinsOf,
  reportedInventory,
} from '../../../../src/model/stack/project.ts';
import { isDesired } from '../../../../src/model/task-state.ts';
import { hostUses, recordHostUses } from '../../../../src/worker/runtime/docker/host-uses.ts';
import {
  engineInventory,
  type EngineRequest,
  removeEngineVolume,
} from '../../../../src/worker/runtime/docker/inventory.ts';
import { recordUsedImage, usedImages } from '../../../../src/worker/runtime/docker/used-images.ts';
import { aCaller } from '../../../support/access/scene.ts';
import { NODE_LABEL } from '../../../../src/worker/runtime/docker/container-options.ts';
import { aNode } from '../../../support/fixtures/builders.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';
import { aConnection } from '../../../support/fixtures/manager.ts';
import { TASK_LABEL } from '../../../../src/model/slots/kept-container.ts';
import { policyFor } from '../../../../src/model/workload/update-policy.ts';

function anEngine() {
  /** Their labels, by name. */
  const volumes = new Map<string, Record<string, string>>();
  const containers: object[] = [];
  const images = new Map<string, object>();
  const request: EngineRequest = async (method, path) => {
    const [, kind, name] = path.split('/');
    const all = Array.from(volumes, ([Name, Labels]) => ({ Name, Labels, Driver: 'local' }));
    if (kind === 'containers')
      return JSON.stringify(containers.find((one) => 'Id' in one && one.Id === name) ?? containers);
    if (name === undefined) return JSON.stringify({ Volumes: all });
    const found = kind === 'images' ? images.get(name) : all.find(({ Name }) => Name === name);
    if (found === undefined) throw new SwarmdError('NOT_FOUND', path);
    if (method === 'DELETE') volumes.delete(name);
    return JSON.stringify(found);
  };
  const run = (name: string, volume: string, Labels = {}) =>
    containers.push({ Names: [`/${name}`], Labels, Mounts: [{ Name: volume, RW: true }] });
  /** The node's answers to the leader's calls about images and directories. */
  const answers = new Map<string, object | boolean | null>([[SYNC_METHOD, null]]);
  const build = (name: string, digit: string, atMs: number): void => {
    const digest = `sha256:${digit.repeat(64)}`;
    images.set(name, { RootFS: { Layers: [digest] }, Created: new Date(atMs).toISOString() });
    answers.set(OFFER_METHOD, {
      digest,
      name,
      platform: { os: 'linux', architecture: 'amd64' },
      sizeBytes: 1,
    });
  };
  return { volumes, containers, images, answers, build, request, run };
}

async function site(t: TestContext, featureLevel = LEVEL_0_3) {
  const cli = await ManagedCli.start(t);
  cli.cwd = mkdtempSync(join(tmpdir(), 'swarmd-project-'));
  t.after(() => rmSync(cli.cwd, { recursive: true }));
  const { log, nodeId, connections } = cli.node;
  const { store } = log;
  log.apply([{ kind: 'create', table: 'node', object: aNode('far') }]);
  const [vm, far] = [anEngine(), anEngine()];
  for (const node of Array.from(store.all('node'))) {
    const object = { ...node, description: { ...node.description, featureLevel } };
    log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
    const { request, answers } = node.id === nodeId ? vm : far;
    const call = async (method: string, params: unknown) => {
      if (answers.has(method)) return answers.get(method);
      if (method.startsWith('image')) throw new Error('unreachable');
      if (method !== INVENTORY_METHOD) return await removeEngineVolume(request, node.id, params as never);
      const used = await usedImages(join(cli.cwd, node.id), params as never);
      return await engineInventory(request, node.id, params as never, used);
    };
    connections.set(node.id, { ...aConnection(null), call });
  }
  const run = async (exitCode: number, ...args: string[]): Promise<string> => {
    const result = await cli.run(...args);
    assert.equal(result.exitCode, exitCode, result.stdout + result.stderr);
    return result.stdout + result.stderr;
  };
  const write = (
    services: Record<string, object>,
    volumes: object = { data: {} },
    networks: object = {},
  ): void => {
    const entries = Object.entries(services).map(([name, keys]) => [name, { image: 'x', ...keys }]);
    writeFileSync(
      join(cli.cwd, 'compose.yaml'),
      JSON.stringify({ name: 'shop', services: Object.fromEntries(entries), volumes, networks }),
    );
  };
  /** Starts the tasks that are placed. */
  const start = (): void => {
    cli.node.plan();
    const status = { state: 'running', at: log.nowMs, message: '', error: '' } as const;
    log.apply(
      Array.from(store.all('task'), ({ id, nodeId: on }) => ({
        kind: 'report-task',
        id,
        nodeId: on as typeof nodeId,
        status,
      })),
    );
    cli.node.plan();
  };
  const down = (exitCode: number, ...args: string[]): Promise<string> => {
    cli.interceptors.set('task.list', (call) => {
      log.apply(
        Array.from(store.all('task'), ({ id }) => ({ kind: 'delete', table: 'task', id, expect: null })),
      );
      return call();
    });
    return run(exitCode, 'down', ...args);
  };
  const homes = () =>
    Object.fromEntries(
      Array.from(store.all('service'), ({ spec }) => [
        spec.name.replace('shop_', ''),
        pinsOf(spec).join().replace(nodeId, 'vm'),
      ]),
    );
  const up = (exitCode = 0) => run(exitCode, 'up', '--no-wait', '--resolve-image', 'never');
  const deploy = (name = 'shop') =>
    run(0, 'stack', 'deploy', '--resolve-image', 'never', '-c', 'compose.yaml', name);
  /** Gives the service an anonymous volume on `far`, as its image would, and returns the name. */
  const holdAnonymous = (service: string): string => {
    const name = `swarmd-anonymous-${store.byName('service', service)?.id}-1-ab`;
    far.volumes.set(name, OWN);
    const node = store.get('node', 'far');
    assert.ok(node !== undefined);
    const description = { ...node.description, volumes: { engineId: 'e', local: [name], other: [] } };
    log.apply([
      { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
    ]);
    return name;
  };
  return { holdAnonymous, cli, store, vm, far, run, write, start, down, homes, up, deploy };
}

const DATA = { volumes: ['data:/data'] };
const OWN = { [STACK_LABEL]: 'shop' };
const on = (host: string) => ({ deploy: { placement: { constraints: [`node.hostname==${host}`] } } });

test('whatever ties a service to a machine keeps it there, with all that shares it', async (t) => {
  const { cli, far, write, up, homes } = await site(t, LEVEL_0_5);
  far.answers.set(CREATE_DIRECTORY_METHOD, true);
  write({
    socket: { volumes: ['/var/run/docker.sock:/s'] },
    device: { devices: ['/dev/null:/dev/x'] },
    bind: { volumes: [`${cli.cwd}/new:/d`] },
    free: {},
    agent: { volumes: ['/proc:/p:ro'], deploy: { mode: 'global' } },
    db: { ...DATA, ...on('far') },
    dump: { volumes: ['data:/data', `${cli.cwd}/dumps:/out`] },
    upload: { volumes: [`${cli.cwd}/dumps/daily:/in:ro`] },
    vpn: { network_mode: 'service:upload' },
  });
  const output = await up();
  assert.doesNotMatch(output, /warning/);
  assert.match(output, /Created directory .*\/dumps\n/);
  assert.deepEqual(homes(), {
    socket: 'vm',
    device: 'vm',
    bind: 'vm',
    free: '',
    agent: '',
    db: 'far',
    dump: 'far',
    upload: 'far',
    vpn: 'far',
  });
  assert.deepEqual(
    ['new', 'dumps'].map((name) => existsSync(join(cli.cwd, name))),
    [true, false],
  );
  assert.doesNotMatch(await up(), /^[~+-] /m);
});

test('replicas share one volume, unless the file spreads them', async (t) => {
  const { far, write, up, homes } = await site(t);
  far.volumes.set('shop_data', {});
  write({ web: { ...DATA, deploy: { replicas: 2 } } });
  await up();
  assert.deepEqual(homes(), { web: 'far' });
  write({ web: { ...DATA, deploy: { replicas: 2, placement: { max_replicas_per_node: 1 } } } });
  assert.match(await up(), /warning: volume shop_data is not shared between nodes/);
  assert.deepEqual(homes(), { web: '' });
});

test('a replica that service scale adds gets the volume of the first', async (t) => {
  const { cli, store, write, up, start, run } = await site(t);
  write({ web: DATA });
  await up();
  start();
  await run(0, 'service', 'scale', '--detach', 'shop_web=3');
  cli.node.plan();
  const nodes = Array.from(store.all('task'), ({ nodeId }) => nodeId);
  assert.deepEqual(nodes, ['far', 'far', 'far']);
});

test('a missing external volume, and data that the service cannot reach, are errors', async (t) => {
  const { far, write, up, homes } = await site(t);
  write({ db: { volumes: ['data:/data', './conf:/conf'] } }, { data: { external: true } });
  assert.match(await up(1), /no node has the external volume data/);
  far.volumes.set('data', {});
  assert.match(await up(1), /shop_db needs: the project's directory \(vm\), volume data \(far\)/);
  assert.deepEqual(homes(), {});
});

test('other writers are found on any node, and named only to admins', async (t) => {
  const { cli, far, write, up, homes } = await site(t);
  write({ db: DATA });
  far.volumes.set('shop_data', {});
  far.run('shop-db-1', 'shop_data', {
    'com.docker.compose.project': 'shop',
    'com.docker.compose.config-hash': '1',
  });
  assert.match(await up(1), /Docker Compose runs the project shop on node far/);
  far.containers.pop();
  far.run('by-hand', 'shop_data');
  assert.match(await up(1), /shop_data is in use on node far by container by-hand/);
  cli.node.caller = aCaller('deployer');
  assert.match(await up(1), /by container \(hidden\)/);
  assert.deepEqual(homes(), {});
  far.volumes.set('bank_data', {});
  const { body } = await cli.node.send(
    'POST',
    '/swarmd/v1/volume.inventory',
    JSON.stringify({ stack: 'shop', volumes: ['bank_data', 'shop_data'] }),
  );
  assert.match(JSON.stringify(body), /shop_data/);
  assert.doesNotMatch(JSON.stringify(body), /bank_data/);
});

test('services that an earlier deployment split keep their data, with a warning', async (t) => {
  const { cli, vm, far, write, up, deploy, start, homes } = await site(t);
  const services = {
    back: DATA,
    front: { volumes: ['data:/data', './conf:/conf'] },
    files: { volumes: [`${cli.cwd}/files:/files`] },
  };
  write({
    back: { ...DATA, ...on('far') },
    front: { ...services.front, ...on('vm') },
    files: { ...services.files, ...on('far') },
  });
  await deploy();
  start();
  for (const { volumes } of [vm, far]) volumes.set('shop_data', OWN);
  write(services);
  const output = await up();
  assert.match(output, /warning: volume shop_data is not shared .*shop_back \(far\), shop_front \(vm\)/);
  assert.match(output, /node\.id==far/);
  assert.deepEqual(homes(), { back: 'far', front: 'vm', files: 'far' });
});

test('an anonymous volume of an earlier deployment keeps its service on its node', async (t) => {
  const { store, far, write, up, deploy, start, homes } = await site(t);
  const db = { volumes: ['/proc:/p:ro'] };
  write({ db: { ...db, ...on('far') } });
  await deploy();
  start();
  const name = 'a'.repeat(64);
  far.volumes.set(name, {});
  far.run('shop_db.1', name, {
    ...OWN,
    'swarmd.task': 't',
    'com.docker.swarm.node.id': 'far',
    'com.docker.swarm.service.id': store.byName('service', 'shop_db')?.id,
  });
  write({ db });
  assert.match(await up(), /warning: shop_db: stopping the service deletes its anonymous volumes/);
  assert.deepEqual(homes(), { db: 'far' });
});

test('a volume that moved while the project was down is found; one that vanished under it is awaited', async (t) => {
  const { cli, store, vm, write, up, start, down } = await site(t);
  write({ db: { ...DATA, ...on('far') } });
  await up();
  start();
  await up();
  assert.equal(store.get('volume', 'shop_data/shop_db/1')?.required, true);
  await down(0);
  vm.volumes.set('shop_data', {});
  write({ db: DATA });
  assert.match(await up(), /warning: volume shop_data was deleted from node far/);
  cli.node.plan();
  assert.deepEqual(
    Array.from(store.all('task'), ({ nodeId }) => nodeId),
    [cli.node.nodeId],
  );
});

test("an image that only a worker has is shared without its name, and only by an admin's up", async (t) => {
  const { cli, store, far, run, write, up, homes } = await site(t);
  far.build('mine', 'a', 0);
  far.images.set('pulled', { Id: 'a', RepoDigests: ['pulled@b'] });
  write({ a: { image: 'mine' }, b: { image: 'pulled' } });
  assert.match(await run(0, 'up', '--dry-run'), /would share the image mine of node far/);
  assert.equal(
    (await cli.runAs(aCaller('operator'), 'up', '--no-wait', '--resolve-image', 'never')).exitCode,
    0,
  );
  assert.equal(store.count('image'), 0);
  await up();
  assert.deepEqual(homes(), { a: '', b: '' });
  assert.match(
    store.byName('service', 'shop_a')?.spec.task.container.image ?? '',
    /^swarmd.internal\/mine:latest@sha256:a+$/,
  );
  assert.deepEqual(
    Array.from(store.all('image'), ({ names }) => names),
    [[]],
  );
});

test("a non-admin's up says who can share an image that no registry has", async (t) => {
  const { cli, run, write } = await site(t);
  write({ a: { image: 'mine' }, b: { image: 'yours' } });
  const { stderr } = await cli.runAs(aCaller('deployer'), 'up', '--no-wait');
  assert.match(stderr, /warning: mine, yours: .* an admin runs "swarmd up" or "swarmd image push"/);
  assert.doesNotMatch(await run(0, 'up', '--no-wait'), /an admin/);
});

test('a shared image outlasts its replacement, a drain of its node and a restore, for a rollback', async (t) => {
  const { cli, store, far, run, write, up, start } = await site(t);
  const { log, nodeId } = cli.node;
  far.build('mine', 'a', 0);
  for (const image of ['mine', 'other']) {
    write({ a: { image } });
    await up();
  }
  await run(0, 'node', 'update', '--availability', 'drain', 'far');
  for (let day = 0; day < 3; day++) {
    log.nowMs += UNUSED_NAMED_MS;
    const restored = new Store();
    restored.load(structuredClone(store.contents()));
    log.apply(planImages(restored, log.nowMs, () => false).actions);
  }
  assert.equal(store.count('image'), 1);
  const { exitCode, stderr } = await cli.runAs(
    aCaller('deployer'),
    'service',
    'rollback',
    '--detach',
    'shop_a',
  );
  assert.equal(exitCode, 0, stderr);
  start();
  assert.deepEqual(
    [...store.all('task')].filter(isDesired).map((task) => [task.nodeId, task.spec.container.image]),
    [[nodeId, `swarmd.internal/mine:latest@sha256:${'a'.repeat(64)}`]],
  );
});

test("a worker's image stays there if a registry has its name, or if no manager can fetch it", async (t) => {
  const { cli, store, vm, far, write, up, homes } = await site(t);
  far.build('x', 'a', 0);
  write({ a: {} });
  cli.interceptors.set('image.lookup', async () => ({ image: `x@sha256:${'f'.repeat(64)}` }));
  await up();
  assert.deepEqual([homes(), store.count('image')], [{ a: 'far' }, 0]);
  vm.answers.clear();
  assert.match(await up(), /warning: cannot share x, .*unreachable \(node vm\)/);
  assert.deepEqual(homes(), { a: 'far' });
});

test("this node's image runs whatever its date, unless another node has given the name to a newer one", async (t) => {
  const { cli, store, vm, far, write, up, run } = await site(t);
  const running = () => store.byName('service', 'shop_a')?.spec.task.container.image.at(-1);
  for (const engine of [vm, far]) engine.build('x', 'a', 0);
  write({ a: {} });
  await up();
  assert.equal(running(), 'a');
  assert.doesNotMatch(await up(), /^[~+-] /m);
  vm.build('x', 'b', 0);
  assert.match(await run(0, 'up', '--dry-run'), /^~ service shop_a/m);
  await up();
  assert.equal(running(), 'b');
  far.images.set('x', { RepoTags: [`swarmd.internal/x:${'b'.repeat(64)}`], Created: new Date(1) });
  vm.build('x', 'c', 0);
  assert.match(await up(), /x on vm is older than the cluster's/);
  assert.equal(running(), 'b');
  vm.build('x', 'd', cli.node.log.nowMs + 1);
  await up();
  assert.equal(running(), 'd');
  await run(0, 'service', 'rollback', '--detach', 'shop_a');
  assert.equal(running(), 'b');
});

test("another manager's later build replaces this node's, unless a registry has the name", async (t) => {
  const { cli, store, vm, far, write, up } = await site(t);
  const running = () => store.byName('service', 'shop_a')?.spec.task.container.image.at(-1);
  const markShared = ({ images }: typeof vm, digit: string) =>
    images.set('x', { ...images.get('x'), RepoTags: [`swarmd.internal/x:${digit.repeat(64)}`] });
  vm.build('x', 'a', 0);
  far.build('x', 'f', 1);
  write({ a: {} });
  assert.match(await up(), /x on far is newer, .* this node has its own/);
  markShared(vm, 'a');
  assert.doesNotMatch(await up(), /newer|^[~+-] /m);
  far.build('x', 'b', ++cli.node.log.nowMs);
  assert.match(await up(), /x on far is newer, .* this node has its own/);
  const worker = store.get('node', 'far');
  const object = { ...worker, spec: { ...worker.spec, role: 'manager' } };
  cli.node.log.apply([{ kind: 'update', table: 'node', object, expect: worker.meta.version }]);
  cli.askEngine = () => ({ status: 200, body: {} });
  assert.match(await up(), /x on far is newer, .* a registry has that name/);
  assert.equal(running(), 'a');
  cli.askEngine = () => ({ status: 404, body: {} });
  for (const digit of ['b', 'c']) {
    far.build('x', digit, ++cli.node.log.nowMs);
    assert.match(await up(), /Sharing the image x of node far/);
    markShared(far, digit);
    assert.doesNotMatch(await up(), /^[~+-] /m);
    assert.equal(running(), digit);
  }
});

test('a service can keep its image out of the store, and then stays on the node that has it', async (t) => {
  const { cli, store, far, write, up, start } = await site(t);
  far.build('x', 'a', cli.node.log.nowMs);
  write({ a: { deploy: { replicas: 2, labels: { 'swarmd.share-image': 'false' } } } });
  assert.doesNotMatch(await up(), /sharing/);
  start();
  const placed = Array.from(store.all('task'), ({ nodeId, spec }) => `${spec.container.image} on ${nodeId}`);
  assert.deepEqual(placed, ['x on far', 'x on far']);
  write({ a: {} });
  assert.match(await up(), /Sharing the image x of node far/);
});

for (const role of ['admin', 'deployer'] as const)
  test(`a service that runs a bare name is replaced by the ${role}'s up only once the name has moved`, async (t) => {
    const { cli, store, vm, far, write, up, start } = await site(t);
    const { log, nodeId } = cli.node;
    write({ a: on('vm') });
    await up();
    start();
    const [{ id, status } = assert.fail()] = store.all('task');
    log.apply([
      {
        kind: 'report-task',
        id,
        nodeId,
        status: { ...status, container: { containerId: 'c', pid: 1, exitCode: null } },
      },
    ]);
    if (role !== 'admin') cli.node.caller = aCaller(role);
    const deployed = () => store.byName('service', 'shop_a')?.spec.task;
    const before = deployed();
    for (const engine of [vm, far]) engine.build('x', 'a', 0);
    await up();
    assert.deepEqual(deployed(), before);
    const Labels = { ...OWN, [TASK_LABEL]: id, [NODE_LABEL]: nodeId };
    vm.containers.push({ Id: 'c', Labels, Mounts: [], Image: 'old', ImageID: 'old', Config: { Image: 'x' } });
    if (role !== 'admin') {
      const flags = ['up', '--no-wait', '--resolve-image', 'never'];
      assert.match((await cli.run(...flags, '--dry-run')).stderr, /would replace the containers of shop_a/);
      assert.match((await cli.run(...flags, '--atomic')).stderr, /shop_a keeps its former image/);
      assert.deepEqual(deployed(), before);
    }
    await up();
    assert.deepEqual(
      [deployed()?.container.image.at(-1), deployed()?.forceUpdate],
      role === 'admin' ? ['a', 0] : ['x', 1],
    );
  });

test('on the containerd store an image is shared if no registry has it, but an outage changes nothing', async (t) => {
  const { cli, store, vm, write, run } = await site(t);
  const digestOf = (digit: string) => `sha256:${digit.repeat(64)}`;
  const runs = async (held: string, atMs: number, status: number) => {
    vm.build('x', held, atMs);
    vm.images.set('x', { ...vm.images.get('x'), Id: digestOf(held), RepoDigests: [`x@${digestOf(held)}`] });
    const body = { Descriptor: { digest: digestOf('2') } };
    cli.askEngine = (path) => ({ status: path.startsWith('/distribution/') ? status : 404, body });
    await run(0, 'up', '--no-wait');
    return store.byName('service', 'shop_a')?.spec.task.container.image;
  };
  write({ a: {} });
  assert.equal(await runs('1', 0, 200), `x@${digestOf('2')}`);
  assert.equal(await runs('1', 0, 500), `x@${digestOf('2')}`);
  const laterMs = cli.node.log.nowMs + 1;
  assert.equal(await runs('2', laterMs, 500), `x@${digestOf('2')}`);
  assert.equal(await runs('3', laterMs, 404), `swarmd.internal/x:latest@${digestOf('3')}`);
});

test('a mounted image, and one that the command does not build, are also their content', async (t) => {
  const { store, vm, write, run } = await site(t);
  write({
    a: { image: undefined, build: '.', volumes: [{ type: 'image', source: 'shop-a', target: '/a' }] },
  });
  for (const digit of ['a', 'b']) {
    vm.build('shop-a', digit, 0);
    await run(0, 'up', '--no-wait', '--no-build');
    const { image, mounts } = store.byName('service', 'shop_a')?.spec.task.container ?? assert.fail();
    assert.ok(image.endsWith(digit.repeat(64)));
    assert.equal(mounts[0]?.source, image);
  }
});

test('a new routed service starts first for as long as nothing is in the way', async (t) => {
  const { store, write, up, deploy } = await site(t);
  const routed = (name: string) => ({ 'x-routes': [`http://${name}.test=80`] });
  const orderOf = (name: string) => store.byName('service', `shop_${name}`)?.spec.update.order;
  write({ old: routed('old') });
  await deploy();
  const orders = async (keys: object, old: object = {}) => {
    write({ web: { ...routed('web'), ...keys }, old: { ...routed('old'), ...old }, plain: {} });
    await up();
    return ['web', 'old', 'plain'].filter((name) => orderOf(name) === 'start-first');
  };
  assert.deepEqual(await orders({}), ['web']);
  assert.doesNotMatch(await up(), /^[~+-] /m);
  for (const keys of [
    DATA,
    { volumes: ['/data'] },
    { volumes: ['/run/x.sock:/s:ro'] },
    { devices: ['/dev/null:/dev/x'] },
    { ports: [{ target: 80, published: 81, mode: 'host' }] },
    { pid: 'service:plain' },
    { deploy: { update_config: { order: 'stop-first' } } },
    { deploy: { update_config: { parallelism: 0 } } },
  ])
    assert.deepEqual(await orders(keys), [], JSON.stringify(keys));
  assert.deepEqual(await orders({ volumes: ['data:/data:ro'], tmpfs: ['/tmp'], ports: ['81:80'] }), ['web']);
  assert.deepEqual(await orders({}, { deploy: { labels: { 'swarmd.safe-update': 'true' } } }), [
    'web',
    'old',
  ]);
});

for (const [host, keys] of [
  ['vm', {}],
  ['far', on('far')],
] as const)
  test(`new single replicas with data go to one node, ${host}`, async (t) => {
    const { store, write, up, start } = await site(t);
    const anonymous = { volumes: ['/data'] };
    write({ a: anonymous, b: anonymous, db: { ...DATA, ...keys } });
    await up();
    start();
    const hosts = Array.from(
      store.all('task'),
      ({ nodeId }) => store.get('node', nodeId)?.description.hostname,
    );
    assert.deepEqual(hosts, [host, host, host]);
    assert.doesNotMatch(await up(), /^[~+-] /m);
  });

test('no node is preferred for a service that is deployed, has no data or is spread by its file', async (t) => {
  const { store, write, up, deploy } = await site(t);
  write({ old: DATA });
  await deploy();
  const spread = { volumes: ['/data'], deploy: { placement: { 'x-strategy': 'spread' } } };
  write({ old: DATA, spread, plain: {} });
  await up();
  for (const { spec } of store.all('service'))
    assert.equal(spec.task.placement.preferredConstraints, undefined);
});

test("a file's own preference for a node can be removed again", async (t) => {
  const { store, write, up } = await site(t);
  write({ db: { ...DATA, deploy: { placement: { 'x-preferred-constraints': ['node.id==far'] } } } });
  await up();
  write({ db: DATA });
  await up();
  assert.equal(store.byName('service', 'shop_db')?.spec.task.placement.preferredConstraints, undefined);
});

test('a safe update pauses only if its file says so', async (t) => {
  const { store, write, up } = await site(t);
  for (const action of [undefined, 'pause']) {
    write({
      web: { 'x-routes': ['http://web.test=80'], deploy: { update_config: { failure_action: action } } },
    });
    await up();
    const { spec } = store.byName('service', 'shop_web') ?? assert.fail();
    assert.equal(policyFor(spec, 'update').undoesFailure, action === undefined);
  }
});

test('--monitor sets the period of the services that change, and leaves the others alone', async (t) => {
  const { store, write, up, run } = await site(t);
  const again = (exitCode: number, period: string) => run(exitCode, 'up', '--no-wait', '--monitor', period);
  write({ a: {}, b: {} });
  await up();
  write({ a: {}, b: { command: 'new' }, c: {} });
  await again(0, '1s');
  assert.deepEqual(
    ['a', 'b', 'c'].map((key) => store.byName('service', `shop_${key}`)?.spec.update.monitorMs),
    [5_000, 1_000, 1_000],
  );
  assert.doesNotMatch(await again(0, '0'), /^[~+-] /m);
  assert.match(await again(125, 'soon'), /--monitor/);
});

test("down -v names and deletes only the project's own volumes, and forgets their records", async (t) => {
  const { cli, store, vm, far, run, write, up, start, down, homes } = await site(t);
  for (const name of ['shop_data', 'outer', 'shop_lent', 'shop_old', 'swarmd-anonymous-gone-1-ab'])
    far.volumes.set(name, OWN);
  far.volumes.set('theirs', { [STACK_LABEL]: 'bank' });
  vm.volumes.set('shop_data', {});
  vm.volumes.set('shop_two_data', {});
  write(
    { db: { volumes: ['data:/a', 'outer:/b', 'lent:/c', 'theirs:/d'] } },
    { data: {}, outer: { external: true }, lent: {}, theirs: { name: 'theirs' } },
  );
  await up();
  start();
  assert.match(
    (await cli.runAs(aCaller('deployer'), 'down', '-v')).stderr,
    /role operator; nothing was removed/,
  );
  const { body } = await cli.node.send(
    'POST',
    '/swarmd/v1/volume.remove',
    JSON.stringify({ stack: 'shop', name: 'shop_data', node: 'far' }),
  );
  assert.match(JSON.stringify(body), /service shop_db mounts it/);
  assert.deepEqual(homes(), { db: 'far' });
  await run(
    0,
    'service',
    'create',
    '-d',
    '--name',
    'other',
    '--replicas',
    '0',
    '--mount',
    'source=shop_lent,target=/l',
    'x',
  );
  const managed = newVolume(store, 'shop_data', store.get('node', 'far'), 0, { uint32: () => 7 });
  const copy = {
    snapshot: 's',
    at: 1,
    sizeBytes: 1,
    operationId: 'o',
    nodeId: cli.node.nodeId,
    epoch: managed.epoch,
  };
  cli.node.log.apply([{ kind: 'create', table: 'managedVolume', object: { ...managed, copies: [copy] } }]);
  assert.match(
    await down(0, '-v'),
    /Will delete volume shop_data on far, and its standby copy on vm[^]*Removing service[^]*Deleted volume shop_data on far/,
  );
  assert.deepEqual(
    [...far.volumes.keys(), ...vm.volumes.keys()],
    ['outer', 'shop_lent', 'shop_old', 'theirs', 'shop_two_data'],
  );
  assert.deepEqual(Array.from(store.all('volume'), ({ name = '' }) => name).sort(), [
    'outer',
    'shop_lent',
    'theirs',
  ]);
});

test('down -v fails for a volume that a container uses, keeps it protected, and can be repeated', async (t) => {
  const { store, far, write, up, start, down } = await site(t);
  far.volumes.set('shop_data', OWN);
  write({ db: DATA });
  await up();
  start();
  far.run('backup', 'shop_data');
  assert.match(await down(1, '-v'), /cannot delete volume shop_data on far: container backup uses it/);
  assert.deepEqual([far.volumes.size, store.count('volume')], [1, 1]);
  far.containers.pop();
  await down(0, '-v');
  assert.deepEqual([far.volumes.size, store.count('volume')], [0, 0]);
});

test("down -v keeps the volume of another machine's Compose project of the same name", async (t) => {
  const { vm, far, write, up, start, down } = await site(t);
  for (const { volumes } of [vm, far]) volumes.set('shop_data', { 'com.docker.compose.project': 'shop' });
  write({ db: { ...DATA, ...on('far') } });
  await up();
  start();
  assert.match(await down(0, '-v'), /Keeping volume shop_data on vm: Docker Compose created it/);
  assert.deepEqual([vm.volumes.size, far.volumes.size], [1, 0]);
});

test('with older managers, up keeps services together and says what it cannot check', async (t) => {
  const { cli, write, up, run, homes } = await site(t);
  const older = async (): Promise<object> => {
    cli.interceptors.set('cluster.inspect', older);
    return { featureLevel: LEVEL_0_3 - 1 };
  };
  cli.interceptors.set('cluster.inspect', older);
  write({ a: DATA, b: DATA }, { data: { external: true } });
  assert.match(await up(), /cannot check that the external volume data exists/);
  assert.match(await run(1, 'down', '-v'), /upgrade the managers first; nothing was removed/);
  assert.deepEqual(homes(), { a: 'vm', b: 'vm' });
});

test("a volume without the stack's label or prefix is deleted only if the stack has adopted it", async (t) => {
  const { cli, vm, far, write, down } = await site(t);
  const [adopted, stray] = ['a'.repeat(64), 'b'.repeat(64)];
  vm.volumes.set('pgdata', OWN);
  far.volumes.set('swarmd-anonymous-gone-1-ab', { ...OWN, 'swarmd.adopted-volume': adopted });
  for (const name of ['pgdata', adopted, stray]) far.volumes.set(name, {});
  write({ db: DATA }, { data: { name: 'pgdata' } });
  assert.match(await down(0, '-v'), /Keeping volume pgdata on far: it was not created for shop/);
  const remove = async (name: string) =>
    JSON.stringify(
      (
        await cli.node.send(
          'POST',
          '/swarmd/v1/volume.remove',
          JSON.stringify({ stack: 'shop', name, node: 'far' }),
        )
      ).body,
    );
  assert.match(await remove('pgdata'), /it was not created for shop/);
  assert.match(await remove(stray), /"isRemoved":false/);
  assert.deepEqual([...vm.volumes.keys(), ...far.volumes.keys()], ['pgdata', stray]);
});

test('anonymous volumes are closed to deployers, and those of a locked service to operators too', async (t) => {
  const { cli, write, up, holdAnonymous } = await site(t);
  write({ locked: { cap_add: ['SYS_ADMIN'] }, plain: {} });
  await up();
  const mount = (role: 'deployer' | 'operator', service: string) => {
    write({ reader: DATA }, { data: { external: true, name: holdAnonymous(service) } });
    return cli.runAs(
      aCaller(role),
      'stack',
      'deploy',
      '--resolve-image',
      'never',
      '-c',
      'compose.yaml',
      'shop',
    );
  };
  assert.match((await mount('deployer', 'shop_plain')).stderr, /does not start with shop_/);
  assert.match((await mount('operator', 'shop_locked')).stderr, /host access that is not granted uses/);
  assert.equal((await mount('operator', 'shop_plain')).exitCode, 0);
});

test('rollbacks keep a service with its anonymous volumes; stack deploy says that it does not', async (t) => {
  const { store, run, write, up, deploy, start, homes, holdAnonymous } = await site(t);
  const db = { volumes: ['/proc:/p:ro'] };
  write({ db: { ...db, ...on('vm') }, web: {} });
  await deploy();
  start();
  write({ db, web: {} });
  await up();
  holdAnonymous('shop_db');
  const service = () => store.byName('service', 'shop_db') ?? assert.fail();
  assert.ok(isOfProject(automaticRollback(service(), 't', 0)?.spec ?? assert.fail()));
  for (const [kind, name] of [
    ['stack', 'shop'],
    ['service', 'shop_db'],
  ] as const) {
    await run(0, kind, 'rollback', '--detach', name);
    assert.deepEqual([isOfProject(service().spec), homes()], [true, { db: '', web: '' }]);
    assert.deepEqual((await deploy()).match(/\w+(?= is no longer part of a Compose project)/g), ['shop_db']);
    await up();
    assert.deepEqual(homes(), { db: 'far', web: '' });
  }
});

for (const [kind, name] of [
  ['stack', 'shop'],
  ['service', 'shop_db'],
] as const)
  test(`${kind} rollback says that it leaves anonymous volumes`, async (t) => {
    const { run, write, up, deploy, start, holdAnonymous } = await site(t);
    const db = { volumes: ['/proc:/p:ro'] };
    write({ db: { ...db, ...on('vm') } });
    await deploy();
    start();
    write({ db });
    await up();
    holdAnonymous('shop_db');
    assert.match(await run(0, kind, 'rollback', '--detach', name), /its anonymous volumes stay on far/);
  });

test('a start-first update never runs two writers on anonymous volumes, and up says so', async (t) => {
  const { store, write, up, start, holdAnonymous } = await site(t);
  const web = { deploy: { update_config: { order: 'start-first' } } };
  write({ db: web, cache: { ...web, volumes: ['/data'] }, web });
  await up();
  start();
  holdAnonymous('shop_db');
  assert.match(await up(), /warning: shop_(db|cache), shop_(db|cache): updates are stop-first/);
  const overlapping = [...store.all('service')].filter((one) =>
    [...store.tasksOfService(one.id)].some((task) => mayOverlap(store, one, task, 'update')),
  );
  assert.deepEqual(
    overlapping.map(({ spec }) => spec.name),
    ['shop_web'],
  );
});

test('a group follows its machine to a new node id, but neither a namesake nor a clone', async (t) => {
  const { cli, store, write, up, homes, holdAnonymous } = await site(t);
  const { log } = cli.node;
  write({ a: { ...DATA, ...on('far') }, b: DATA });
  await up();
  holdAnonymous('shop_a');
  const node = store.get('node', 'far') ?? assert.fail();
  const object = { ...node, status: { ...node.status, state: 'down' } } as const;
  log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  for (const [id, hostname, engineId, home] of [
    ['blank', 'far', 'other', 'far'],
    ['clone', 'copy', 'e', 'far'],
    ['again', 'far', 'e', 'again'],
  ] as const) {
    log.nowMs += 1_000;
    const description = { ...node.description, hostname, volumes: { engineId, local: [], other: [] } };
    log.apply([{ kind: 'create', table: 'node', object: { ...aNode(id), description } }]);
    cli.node.plan();
    assert.deepEqual(homes(), { a: home, b: home });
  }
});

test("a bridge stays while the project's containers occupy the subnet of its overlay", async (t) => {
  const { store, far, write, up, deploy } = await site(t);
  write({ a: {} }, {}, { default: { driver: 'bridge', ipam: { config: [{ subnet: '172.18.5.0/24' }] } } });
  await deploy();
  far.containers.push({
    Labels: { ...OWN, 'swarmd.task': 't', 'com.docker.swarm.node.id': 'far' },
    Mounts: [],
    NetworkSettings: { Networks: { old: { IPAddress: '172.18.0.2', IPPrefixLen: 16 } } },
  });
  assert.match(await up(), /occupy its subnet, so run "swarmd compose stop"/);
  assert.equal(store.byName('network', 'shop_default.v2'), undefined);
  far.containers.pop();
  await up();
  assert.equal(store.byName('network', 'shop_default.v2')?.spec.subnet, '172.18.5.0/24');
});

test('a service stays on a node that cannot be asked for its anonymous volumes', async (t) => {
  const { cli, write, up, deploy, start, homes } = await site(t);
  const db = { volumes: ['/proc:/p:ro'] };
  write({ db: { ...db, ...on('far') } });
  await deploy();
  start();
  cli.node.connections.clear();
  write({ db });
  await up();
  assert.deepEqual(homes(), { db: 'far' });
});

test('the first up of an unchanged file replaces no task on an older node, which would delete its anonymous volumes', async (t) => {
  const { cli, store, write, up, deploy, start } = await site(t);
  write({ db: { expose: [5432], ...on('far') }, web: on('vm') }, {}, { default: { driver: 'bridge' } });
  await deploy();
  start();
  const node = store.get('node', 'far');
  assert.ok(node !== undefined);
  const object = { ...node, description: { ...node.description, featureLevel: LEVEL_0_3 - 1 } };
  cli.node.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  const taskOf = (name: string) => store.byName('service', name)?.spec.task;
  const before = taskOf('shop_db');
  assert.match(await up(), /until all nodes are upgraded: .*exit code 0 still restarts shop_db\n/);
  assert.deepEqual(taskOf('shop_db'), before);
  assert.equal(taskOf('shop_web')?.restart.condition, 'on-failure');
});

test('ps lists a new container that starts beside the old one, but gives scripts one id', async (t) => {
  const { cli, store, write, up, start, run } = await site(t, LEVEL_0_5);
  const deploy = { update_config: { order: 'start-first' } };
  write({ web: { deploy } });
  await up();
  start();
  write({ web: { deploy, image: 'y' } });
  await up();
  cli.node.plan();
  const { id, nodeId } = [...store.all('task')].find(({ spec }) => spec.container.image.startsWith('y'));
  const status = { state: 'starting', at: cli.node.log.nowMs, message: '', error: '' } as const;
  cli.node.log.apply([{ kind: 'report-task', id, nodeId, status }]);
  assert.match(
    await run(0, 'compose', 'ps', '--format', '{{.Image}} {{.State}}'),
    /^x\S* running\ny\S* running\n$/,
  );
  assert.match(await run(0, 'compose', 'ps', '-q'), /^\w+\n$/);
});

test('a service whose directory is lost is not restarted', async (t) => {
  const { cli, store, write, up, start, run } = await site(t, LEVEL_0_5);
  write({ db: { volumes: ['./data:/data'] } });
  await up();
  start();
  const node = store.get('node', cli.node.nodeId);
  const lost = [{ name: 'shop_bind.data', path: `${cli.cwd}/data`, loss: 'emptied' }];
  const description = { ...node.description, volumes: { engineId: 'e', local: [], other: [], lost } };
  cli.node.log.apply([
    { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
  ]);
  const { index } = store;
  assert.match(await run(1, 'compose', 'restart'), /was deleted, so nothing was restarted; .* put it back/);
  assert.equal(store.index, index);
});

test('services are joined through a directory only if one of the two writes it', async (t) => {
  const { cli, write, up, homes } = await site(t);
  const bind = (path: string, mode: string) => ({ volumes: [`${cli.cwd}/${path}:/d:${mode}`] });
  write({
    writer: { ...bind('a/b', 'rw'), ...on('far') },
    parent: bind('a', 'ro'),
    sibling: bind('a/c', 'ro'),
    namesake: bind('a/bb', 'ro'),
  });
  await up();
  assert.deepEqual(homes(), { writer: 'far', parent: 'far', sibling: 'vm', namesake: 'vm' });
});

for (const scale of [1, 2])
  test(`a new relative bind does not take one of ${scale} tasks from its anonymous volumes`, async (t) => {
    const { store, vm, write, up, start, homes, holdAnonymous } = await site(t);
    write({ db: { scale, ...(scale === 1 && on('far')) } });
    await up();
    start();
    assert.equal(new Set(Array.from(store.all('task'), ({ nodeId }) => nodeId)).size, scale);
    const name = holdAnonymous('shop_db');
    if (scale === 2) vm.volumes.set(name.replace('-1-', '-2-'), OWN);
    const db = { scale, volumes: ['./conf:/conf'] };
    write({ db });
    assert.match(await up(1), /shop_db would move to vm and leave its anonymous volumes on far/);
    assert.deepEqual(homes(), { db: '' });
    write({ db: { ...db, deploy: { placement: { 'x-volume-affinity': 'preferred' } } } });
    assert.match(await up(), /its anonymous volumes stay on far; .* node\.hostname==far /);
    assert.deepEqual(homes(), { db: 'vm' });
  });

test('a constraint that takes one of two replicas from its anonymous volumes warns once', async (t) => {
  const { vm, run, write, up, start, holdAnonymous } = await site(t);
  write({ db: { scale: 2 } });
  await up();
  start();
  vm.volumes.set(holdAnonymous('shop_db').replace('-1-', '-2-'), OWN);
  write({ db: { scale: 2, ...on('vm') } });
  for (const flags of [['--dry-run'], []])
    assert.equal(
      (await run(0, 'up', '--no-wait', '--resolve-image', 'never', ...flags)).match(
        /its anonymous volumes stay on far/g,
      )?.length,
      1,
    );
});

test('volumes that a service of an inactive profile shares start on one node', async (t) => {
  const { write, up, homes } = await site(t);
  const backup = { profiles: ['tools'], volumes: ['va:/a:ro'], volumes_from: ['b'] };
  const users = Object.fromEntries(['a', 'b', 'c'].map((name) => [name, { volumes: [`v${name}:/data`] }]));
  write({ ...users, backup }, { va: {}, vb: {}, vc: {} });
  await up();
  assert.deepEqual(homes(), { a: 'vm', b: 'vm', c: '' });
  write({ ...users, backup: { ...backup, env_file: 'missing' } }, { va: {}, vb: {}, vc: {} });
  await up();
  assert.deepEqual(homes(), { a: 'vm', b: 'vm', c: '' });
});

test('a tag that has moved upgrades a service only after a pull, on request, or through the shortcut', async (t) => {
  const { cli, store, far, write, run } = await site(t);
  const digestOf = (version: string) => `sha256:${version.repeat(64)}`;
  const versions = () =>
    Array.from(store.all('service'), ({ spec }) => spec.task.container.image.at(-1)).join('');
  const up = (version: string, ...args: string[]) => {
    const body = { Descriptor: { digest: digestOf(version) } };
    cli.askEngine = (path) => ({ status: path.startsWith('/distribution/') ? 200 : 404, body });
    return run(0, ...args, '--no-wait');
  };
  write({ db: {} });
  cli.node.caller = aCaller('deployer');
  await up('1', 'compose', 'up');
  write({ db: {}, tool: {} });
  assert.match(await up('2', 'compose', 'up'), /keeping the deployed x;/);
  assert.equal(versions(), '11');
  far.images.set(`x@${digestOf('2')}`, { RepoDigests: [`x@${digestOf('2')}`] });
  await up('2', 'compose', 'up');
  assert.equal(versions(), '22');
  await up('3', 'compose', 'up', '--pull', 'always');
  assert.equal(versions(), '33');
  assert.match(await up('4', 'up'), /warning: upgrading to the registry's newer x;/);
  assert.equal(versions(), '44');
  write({ db: {}, tool: { pull_policy: 'always' } });
  await up('5', 'compose', 'up');
  assert.equal(versions(), '45');
});

test('after down, a tag means the image that the nodes hold', async (t) => {
  const { cli, store, vm, far, write, run, down } = await site(t);
  const imageOf = (version: string) => `x@sha256:${version.repeat(64)}`;
  const body = { Descriptor: { digest: imageOf('3').slice(2) } };
  cli.askEngine = (path) => ({ status: path.startsWith('/distribution/') ? 200 : 404, body });
  const runs = async (version: string, ...args: string[]): Promise<string> => {
    const output = await run(0, ...args, '--no-wait');
    assert.equal(store.byName('service', 'shop_db')?.spec.task.container.image, imageOf(version), output);
    await down(0);
    cli.node.plan();
    return output;
  };
  write({ db: { volumes: ['data:/data'] } });
  const unknown = /^warning: cannot tell which version of x last ran on the existing volumes/m;
  assert.doesNotMatch(await run(0, 'compose', 'up', '--dry-run'), unknown);
  far.volumes.set('shop_data', OWN);
  assert.match(await runs('3', 'compose', 'up'), unknown);
  far.images.set('x', { RepoDigests: [imageOf('3')] });
  assert.doesNotMatch(await runs('3', 'compose', 'up'), unknown);
  far.images.set('x', { RepoDigests: [imageOf('1')] });
  vm.images.set('x', { RepoDigests: [imageOf('3')], Created: '2020-01-01' });
  assert.match(await runs('1', 'compose', 'up'), /keeping the nodes' x;/);
  const admin = cli.node.caller;
  cli.node.caller = aCaller('deployer');
  assert.match(await runs('3', 'compose', 'up'), unknown);
  cli.node.caller = admin;

  const task = { id: 't', serviceAnnotations: { labels: OWN }, spec: { container: { image: imageOf('2') } } };
  await recordUsedImage(join(cli.cwd, 'far'), task as never);
  assert.match(await runs('3', 'compose', 'up'), /warning: upgrading .* last ran x@sha256:2/);
  far.images.set(imageOf('2'), {});
  await runs('2', 'compose', 'up');
  cli.node.caller = aCaller('deployer');
  await runs('2', 'compose', 'up');
  await runs('2', 'compose', 'up', '--pull', 'missing');
  await runs('3', 'compose', 'up', '--pull', 'always');
  assert.match(
    await runs('3', 'up'),
    /warning: upgrading .* x; to keep the current version, deploy with "swarmd compose up"/,
  );
  vm.images.set(imageOf('3'), {});
  assert.match(await runs('3', 'compose', 'up'), /which a node has pulled/);
  cli.askEngine = (path) => ({ status: path.startsWith('/distribution/') ? 500 : 404, body: null });
  cli.node.caller = admin;
  for (const command of [['compose', 'up'], ['up']]) {
    const output = await runs('2', ...command);
    assert.match(output, /note: using the version of x that the project last ran/);
    assert.doesNotMatch(output, /newer/);
  }
  cli.node.caller = aCaller('deployer');
  await runs('2', 'compose', 'up');
  await runs('2', 'up');
});

test('a new tag on existing data gets no warning, also after down', async (t) => {
  const { cli, far, write, run, down } = await site(t);
  const digest = `sha256:${'3'.repeat(64)}`;
  cli.askEngine = (path) => ({
    status: path.startsWith('/distribution/') ? 200 : 404,
    body: { Descriptor: { digest } },
  });
  const warns = async (image: string): Promise<boolean> => {
    write({ db: { image, volumes: ['data:/data'] } });
    return (await run(0, 'up', '--no-wait')).includes('cannot tell which version');
  };
  far.volumes.set('shop_data', OWN);
  assert.deepEqual([await warns('shop:3'), await warns('shop:4')], [true, false]);
  const task = {
    id: 't',
    serviceAnnotations: { labels: OWN },
    spec: { container: { image: `shop:4@${digest}` } },
  };
  await recordUsedImage(join(cli.cwd, 'far'), task as never);
  await down(0);
  cli.node.plan();
  assert.equal(await warns('shop:5'), false);
});

test('ports are not published from internal networks, unless they were deployed so', async (t) => {
  const { store, write, up, deploy } = await site(t);
  const networks = { int: { internal: true } };
  const at = (port: number, ...more: string[]) => ({ ports: [`${port}:80`], networks: ['int', ...more] });
  write({ old: at(81), moved: at(82, 'default') }, {}, networks);
  await deploy();
  const services = { old: at(81), moved: at(82), added: at(83), edge: at(84, 'default') };
  write(services, {}, networks);
  const output = await up();
  assert.match(output, /warning: shop_added, shop_moved: as under Compose, ports are not published/);
  assert.match(output, /warning: shop_old: unlike under Compose, ports stay published/);
  const counts = Object.keys(services).map(
    (key) => store.byName('service', `shop_${key}`)?.spec.endpoint.ports.length,
  );
  assert.deepEqual(counts, [1, 0, 0, 1]);
});

test('up names the services that must listen on all addresses', async (t) => {
  const { write, up } = await site(t);
  write({ web: { ports: ['80:80'] }, dns: { ports: ['53:53/udp'] } });
  assert.match(await up(), /warning: shop_dns: a published UDP port/);
});

test('host-gateway keeps a service on this node, and up names what may be on another', async (t) => {
  const { write, up, homes } = await site(t);
  const client = { extra_hosts: ['host.docker.internal:host-gateway'] };
  const ports = [{ target: 80, published: 80, mode: 'host' }];
  write({ near: client, away: { ...client, ports, ...on('far') } });
  const output = await up();
  assert.deepEqual(homes(), { near: 'vm', away: 'far' });
  assert.match(output, /warning: shop_away: host-gateway is the node of the task/);
  assert.match(output, /warning: shop_away: ports in host mode answer only/);
});

test('down names the services of inactive profiles that it removes, and -v keeps their volumes', async (t) => {
  const { store, far, write, up, down } = await site(t);
  for (const flags of [[], ['-v']]) {
    write({ web: {}, db: {} });
    await up();
    const id = store.byName('service', 'shop_db')?.id ?? assert.fail();
    const name = `swarmd-anonymous-${id}-1-ab`;
    far.volumes.set(name, OWN);
    write({ web: {}, db: { profiles: ['t'] } });
    const output = await down(0, ...flags);
    assert.match(output, /inactive profiles are removed too: shop_db\n/);
    assert.equal(output.includes(`${name} on far: its service has no active profile`), flags.length > 0);
    assert.ok(far.volumes.has(name));
  }
});

test("up warns when a sidecar's tag starts on an existing volume", async (t) => {
  const { far, write, run } = await site(t);
  write({ db: { 'x-sidecars': { cache: { image: 'y', volumes: ['data:/data'] } } } });
  far.volumes.set('shop_data', OWN);
  assert.match(await run(0, 'compose', 'up', '--no-wait'), /cannot tell which version of y last ran/);
  assert.doesNotMatch(await run(0, 'compose', 'up', '--no-wait'), /cannot tell which version/);
});

test('up warns when an unknown version starts on a used bind or a templated volume', async (t) => {
  const { cli, far, write, run } = await site(t);
  const body = { Descriptor: { digest: `sha256:${'3'.repeat(64)}` } };
  cli.askEngine = (path) => ({ status: path.startsWith('/distribution/') ? 200 : 404, body });
  const warns = async (source: string): Promise<boolean> => {
    write({ db: { volumes: [`${source}:/data`] } }, { data: { name: 'db-{{.Task.Slot}}' } });
    return (await run(0, 'compose', 'up', '--dry-run')).includes('cannot tell which version of x');
  };
  far.volumes.set('other-1', OWN);
  assert.equal(await warns('data'), false);
  far.volumes.set('db-1', OWN);
  assert.equal(await warns('data'), true);
  far.answers.set(INVENTORY_METHOD, { ...reportedInventory(aNode('far'), []), boundPaths: ['/srv/db'] });
  assert.deepEqual(
    [await warns('/srv/db'), await warns('/srv/db/a'), await warns('/srv/db2')],
    [true, true, false],
  );
});

test('up says once that a task waits for an operation on its volume', async (t) => {
  const { cli, store, write, up, run } = await site(t);
  write({ db: {} });
  await up();
  cli.node.plan();
  const message = 'waiting for its volume: the move of shop_data is in progress';
  const tasks = Array.from(store.all('task'), (one) => ({
    ...one,
    status: { ...one.status, state: 'pending', message },
  }));
  const list = (): Promise<unknown> => {
    cli.interceptors.set('task.list', list);
    return Promise.resolve(tasks);
  };
  cli.interceptors.set('task.list', list);
  const output = await run(1, 'up', '--resolve-image', 'never', '--timeout', '100ms');
  assert.deepEqual(output.match(/^shop_db: waiting.*/gm), [`shop_db: ${message}`], output);
});

test("the container of an ended task goes with a volume, and a stranger's protects it", async () => {
  const { volumes, containers, request } = anEngine();
  const deleted: string[] = [];
  const recording: EngineRequest = (method, path) => {
    if (method === 'DELETE') deleted.push(path);
    return request(method, path);
  };
  const remove = (State: string, Labels: object = { [TASK_LABEL]: 't', [NODE_LABEL]: 'n' }) => {
    containers[0] = { Id: 'c', Names: ['/c'], State, Labels, Mounts: [{ Name: 'data' }] };
    return removeEngineVolume(recording, 'n', { stack: null, name: 'data' });
  };
  volumes.set('data', {});
  await assert.rejects(remove('exited', {}), /container c uses it/);
  assert.deepEqual([await remove('running'), await remove('created'), deleted], [false, false, []]);
  assert.deepEqual([await remove('exited'), deleted], [true, ['/containers/c', '/volumes/data']]);
});

for (const host of ['vm', 'far'])
  test(`scaling down to one task keeps the first with its anonymous volumes on ${host}`, async (t) => {
    const { cli, store, vm, far, write, up, start, homes } = await site(t);
    write({ db: on(host) });
    await up();
    start();
    write({ db: { scale: 2 } });
    await up();
    start();
    for (const { serviceId, slot, nodeId } of store.all('task'))
      (nodeId === 'far' ? far : vm).volumes.set(`swarmd-anonymous-${serviceId}-${slot}-ab`, OWN);
    assert.deepEqual([vm.volumes.size, far.volumes.size], [1, 1]);
    write({ db: {} });
    assert.doesNotMatch((await cli.run('up', '--dry-run', '--resolve-image', 'never')).stderr, /moves to/);
    write({ db: { devices: ['/dev/null:/dev/x'] } });
    await up();
    assert.deepEqual(homes(), { db: host });
  });

test('up says at once that a task waits for the node with its data', async (t) => {
  const { cli, store, write, up, run, start } = await site(t);
  write({ db: { ...DATA, ...on('far') }, web: on('vm') });
  await up();
  start();
  const node = store.get('node', 'far') ?? assert.fail();
  const object = { ...node, status: { ...node.status, state: 'down' as const } };
  cli.node.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  assert.match(
    await run(1, 'up', '--resolve-image', 'never', '--timeout', '2s'),
    /^shop_db: waiting for its node, which is down/m,
  );
});

test('a global service requires its named volumes too', async (t) => {
  const { write, up } = await site(t);
  const deploy = { mode: 'global' };
  write({ agent: { ...DATA, deploy: { ...deploy, placement: { 'x-volume-affinity': 'required' } } } });
  await up();
  write({ agent: { ...DATA, deploy } });
  assert.doesNotMatch(await up(), /^[~+-] /m);
});

test('a renamed service also replaces one whose volume is named after its node', async (t) => {
  const { write, up, start } = await site(t);
  const service = { ...DATA, volumes: ['own:/data'] };
  const volumes = { own: { name: 'data-{{.Node.Hostname}}' } };
  write({ db: service }, volumes);
  await up();
  start();
  write({ database: service }, volumes);
  assert.match(await up(), /shop_db is removed: it has left the file, and shop_database takes over its data/);
});

test('a renamed service replaces the old one, and starts once that has stopped', async (t) => {
  const { cli, store, write, up, start } = await site(t);
  write({ db: DATA, dump: { image: 'other', volumes: ['data:/in'] } });
  await up();
  start();
  write({ database: DATA });
  const output = await up();
  assert.match(output, /shop_db is removed: it has left the file, and shop_database takes over its data/);
  assert.match(output, /not in your files: shop_dump;/);
  const tasksOf = (name: string) =>
    [...store.all('task')].filter((one) => one.serviceAnnotations.name === name);
  cli.node.plan();
  assert.deepEqual(
    tasksOf('shop_database').map(({ desiredState }) => desiredState),
    ['ready'],
  );
  const [{ id, nodeId }] = tasksOf('shop_db');
  const status = { state: 'shutdown', at: cli.node.log.nowMs, message: '', error: '' };
  cli.node.log.apply([{ kind: 'report-task', id, nodeId, status }]);
  cli.node.plan();
  assert.deepEqual(
    tasksOf('shop_database').map(({ desiredState }) => desiredState),
    ['running'],
  );
});

test('a constraint on the node of another copy is not answered with a move onto that copy', async (t) => {
  const { vm, far, write, up, start, down, run, homes } = await site(t);
  write({ db: { ...DATA, ...on('vm') } });
  await up();
  start();
  for (const engine of [vm, far]) engine.volumes.set('shop_data', OWN);
  write({ db: { ...DATA, ...on('far') } });
  assert.match(await up(1), /far has a copy of its own; .*"swarmd volume abandon shop_data --node vm"/);
  await down(0);
  await run(0, 'volume', 'abandon', 'shop_data', '--node', 'vm');
  await up();
  assert.deepEqual(homes(), { db: 'far' });
});

test('a renamed volume is refused, until it has the old name or an empty one is wanted', async (t) => {
  const { vm, write, up, start } = await site(t);
  write({ db: DATA });
  await up();
  start();
  vm.volumes.set('shop_data', OWN);
  const renamed = { volumes: ['rows:/data'] };
  write({ db: renamed }, { rows: {} });
  assert.match(
    await up(1),
    /a new volume shop_rows, while the earlier data is in volume shop_data.*"name: shop_data"/,
  );
  write({ db: renamed }, { rows: { name: 'shop_data' } });
  await up();
  write({ db: { ...renamed, deploy: { placement: { 'x-volume-affinity': 'preferred' } } } }, { rows: {} });
  await up();
});

test('a renamed project is refused, also after down, unless a flag names it', async (t) => {
  const { cli, store, vm, write, up, down, start, run } = await site(t);
  write({ db: { ...DATA, ...on('vm') } });
  await up();
  start();
  vm.volumes.set('shop_data', OWN);
  const node = store.get('node', cli.node.nodeId);
  const description = { ...node.description, volumes: { engineId: 'e', local: ['shop_data'], other: [] } };
  cli.node.log.apply([
    { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
  ]);
  const file = join(cli.cwd, 'compose.yaml');
  writeFileSync(file, readFileSync(file, 'utf8').replace('"shop"', '"store"'));
  assert.match(await up(1), /have run as project shop, whose data is in volume shop_data/);
  await down(0, '-p', 'shop');
  assert.match(await up(1), /set "name: shop"/);
  await run(0, 'up', '--no-wait', '--resolve-image', 'never', '-p', 'store');
  await up();
});

for (const isDown of [false, true])
  test(`the rename of a project without marks is noticed too${isDown ? ', after down' : ''}`, async (t) => {
    const { cli, store, vm, write, up, down, start } = await site(t);
    write({ db: { ...DATA, ...on('vm') } });
    await up();
    start();
    vm.volumes.set('shop_data', OWN);
    const node = store.get('node', cli.node.nodeId);
    const description = { ...node.description, volumes: { engineId: 'e', local: ['shop_data'], other: [] } };
    const { checkouts: _checkouts, deployedFrom: _from, ...stack } = store.get('stack', 'shop');
    cli.node.log.apply([
      { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
      { kind: 'update', table: 'stack', object: stack, expect: stack.meta.version },
    ]);
    if (isDown) await down(0, '-p', 'shop');
    const file = join(cli.cwd, 'compose.yaml');
    const text = readFileSync(file, 'utf8');
    writeFileSync(file, text.replace('"shop"', '"store"'));
    assert.match(await up(), /project shop has data for the same service in volume shop_data.*"name: shop"/);
    writeFileSync(file, text.replace('"shop"', '"wiki"').replace('"db"', '"pages"'));
    assert.doesNotMatch(await up(), /renamed/);
  });

test('down marks a project that no up has marked, so that its rename is refused', async (t) => {
  const { cli, store, vm, write, up, down, start, run } = await site(t);
  write({ db: { ...DATA, ...on('vm') } });
  await run(0, 'up', '--no-wait', '--resolve-image', 'never', '-p', 'shop');
  start();
  vm.volumes.set('shop_data', OWN);
  const node = store.get('node', cli.node.nodeId);
  const description = { ...node.description, volumes: { engineId: 'e', local: ['shop_data'], other: [] } };
  cli.node.log.apply([
    { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
  ]);
  await down(0);
  const file = join(cli.cwd, 'compose.yaml');
  writeFileSync(file, readFileSync(file, 'utf8').replace('"shop"', '"store"'));
  assert.match(await up(1), /have run as project shop, whose data is in volume shop_data/);
});

test('an up that changes nothing marks the checkout once, without a revision', async (t) => {
  const { store, write, up, run } = await site(t);
  write({ db: DATA });
  await run(0, 'up', '--no-wait', '--resolve-image', 'never', '-p', 'shop');
  assert.equal(store.get('stack', 'shop').checkouts, undefined);
  await up();
  const marked = store.get('stack', 'shop');
  assert.ok(marked.checkouts.length > 0);
  assert.equal(marked.revision, 1);
  await up();
  assert.equal(store.get('stack', 'shop'), marked);
});

test('a project behind a link has the name of the link, unless it is deployed under that of the target', async (t) => {
  const { cli, store, up } = await site(t);
  const root = cli.cwd;
  const enter = (release: string, link: string): void => {
    mkdirSync(join(root, release), { recursive: true });
    writeFileSync(join(root, release, 'compose.yaml'), 'services: { web: { image: x } }');
    if (link !== release) symlinkSync(release, join(root, link));
    [cli.cwd, cli.env['PWD']] = [join(root, release), join(root, link)];
  };
  for (const [release, link] of [
    ['r1', 'current'],
    ['old', 'old'],
    ['old', 'alias'],
  ]) {
    enter(release, link);
    await up();
  }
  cli.cwd = root;
  assert.deepEqual(Array.from(store.all('stack'), ({ id }) => id).sort(), ['current', 'old']);
});

test('up warns of a deleted bind of data, but not of the checkout or a file of settings', async (t) => {
  const { cli, write, up, start } = await site(t, LEVEL_0_5);
  const without = async (bind: string): Promise<string> => {
    write({ db: { volumes: [bind] } });
    await up();
    start();
    write({ db: {} });
    return await up();
  };
  mkdirSync(join(cli.cwd, 'data'));
  for (const file of ['data/dump.rdb', 'data/.gitkeep', 'redis.conf', 'app.db'])
    writeFileSync(join(cli.cwd, file), 'x');
  assert.match(await without('./data:/data'), /shop_db would no longer have \S+\/data at \/data/);
  assert.match(await without('./app.db:/app.db'), /would no longer have \S+\/app\.db at/);
  assert.doesNotMatch(await without('./redis.conf:/redis.conf'), /no longer/);
  assert.doesNotMatch(await without('.:/app'), /no longer/);
  mkdirSync(join(cli.cwd, 'web'));
  writeFileSync(join(cli.cwd, 'web/package.json'), '{}');
  for (const args of [
    ['init', '-q'],
    ['add', 'web', 'data/.gitkeep'],
  ])
    execFileSync('git', args, { cwd: cli.cwd });
  assert.match(await without('./data:/data'), /no longer/);
  assert.doesNotMatch(await without('./web:/app'), /no longer/);
});

test('stack deploy warns of a volume that is no longer at its path', async (t) => {
  const { write, run, start } = await site(t);
  const deploy = (db: object): Promise<string> => {
    write({ db });
    return run(0, 'stack', 'deploy', '--resolve-image', 'never', '-c', 'compose.yaml', 'shop');
  };
  await deploy(DATA);
  start();
  assert.doesNotMatch(await deploy({ ...DATA, environment: ['A=1'] }), /no longer/);
  assert.match(await deploy({ volumes: ['data:/date'] }), /shop_db no longer has volume shop_data at \/data/);
  assert.match(await deploy({}), /no longer has volume shop_data at \/date/);
  await deploy({ volumes: ['/srv/pg:/data'] });
  assert.match(
    await deploy({ volumes: ['/srv/gp:/data'] }),
    /gets \/srv\/gp at \/data, and its data stays in/,
  );
  assert.match(await deploy({ volumes: ['/srv/gp:/date'] }), /no longer has \/srv\/gp at \/data/);
});

test('so it does of a tmpfs or another subpath in its place, also after stack rm', async (t) => {
  const { cli, store, write, run, start, deploy } = await site(t);
  for (const node of [...store.all('node')]) {
    const object = { ...node, description: { ...node.description, engineVersion: '28.0.0' } };
    cli.node.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  }
  const at = (subpath: string) => ({
    volumes: [{ type: 'volume', source: 'data', target: '/data', volume: { subpath } }],
  });
  const plan = (db: object): Promise<string> => {
    write({ db });
    return run(0, 'stack', 'deploy', '--dry-run', '--resolve-image', 'never', '-c', 'compose.yaml', 'shop');
  };
  write({ db: at('pg') });
  await deploy();
  start();
  for (const isRemoved of [false, true]) {
    if (isRemoved) await run(0, 'stack', 'rm', '--detach', 'shop');
    start();
    assert.doesNotMatch(await plan(at('pg')), /no longer|another subpath/);
    assert.match(await plan(DATA), /shop_db gets another subpath of volume shop_data at \/data/);
    assert.match(await plan({ tmpfs: ['/data'] }), /shop_db no longer has volume shop_data at \/data/);
  }
});

test('so it does after stack rm, and of a renamed volume', async (t) => {
  const { write, run, start } = await site(t);
  const deploy = ['stack', 'deploy', '--resolve-image', 'never', '-c', 'compose.yaml', 'shop'];
  write({ db: DATA });
  await run(0, ...deploy);
  start();
  await run(0, 'stack', 'rm', '--detach', 'shop');
  start();
  assert.doesNotMatch(await run(0, ...deploy, '--dry-run'), /no longer|its data stays/);
  write({ db: { volumes: ['data:/date'] } });
  assert.match(await run(0, ...deploy, '--dry-run'), /shop_db no longer has volume shop_data at \/data/);
  write({ db: { volumes: ['rows:/data'] } }, { rows: {} });
  assert.match(await run(0, ...deploy), /gets volume shop_rows at \/data, and its data stays in shop_data/);
});

for (const way of ['up', 'deploy'] as const)
  for (const command of [
    'stack rollback --detach shop',
    'service rollback --detach shop_db',
    'service update --detach --mount-rm /data shop_db',
  ])
    test(`"${command}" after ${way} warns of the volume that it takes away`, async (t) => {
      const { write, run, start, [way]: deploy } = await site(t);
      for (const db of [{ tmpfs: ['/data'] }, DATA]) {
        write({ db });
        await deploy();
        start();
      }
      const output = await run(0, ...command.split(' '));
      assert.equal(output.match(/shop_db no longer has volume shop_data at \/data/g)?.length, 1, output);
    });

test('a rollback or an update that keeps the volume says nothing of it', async (t) => {
  const { write, run, start, up } = await site(t);
  for (const image of ['x:1', 'x:2']) {
    write({ db: { ...DATA, image } });
    await up();
    start();
  }
  const update = ['service', 'update', '--detach', 'shop_db'];
  assert.doesNotMatch(await run(0, 'stack', 'rollback', '--detach', 'shop'), /no longer/);
  assert.doesNotMatch(await run(0, ...update, '--env-add', 'A=1'), /no longer/);
  assert.match(
    await run(0, ...update, '--mount-rm', '/data', '--mount-add', 'source=rows,target=/data'),
    /shop_db no longer has volume shop_data at \/data/,
  );
});

test('after stack rm, the nodes tell how a service had its host paths', async (t) => {
  const { cli, far, write, run, start, deploy } = await site(t, LEVEL_0_5);
  write({ db: { volumes: ['/srv/pg:/data'] } });
  await deploy();
  start();
  const [task] = cli.node.log.store.all('task');
  await recordHostUses(cli.cwd, task);
  await run(0, 'stack', 'rm', '--detach', 'shop');
  start();
  const after = async (...volumes: string[]): Promise<string> => {
    far.answers.set(INVENTORY_METHOD, {
      ...(await engineInventory(far.request, 'far', { stack: 'shop', volumes: [], images: [] }, [])),
      hostUses: await hostUses(cli.cwd, 'shop', async () => []),
    });
    write({ db: { volumes } });
    return await run(
      0,
      'stack',
      'deploy',
      '--dry-run',
      '--resolve-image',
      'never',
      '-c',
      'compose.yaml',
      'shop',
    );
  };
  assert.doesNotMatch(await after('/srv/pg:/data', '/srv/logs:/logs'), /no longer|its data stays/);
  assert.match(await after('/srv/pg:/date'), /shop_db no longer has \/srv\/pg at \/data/);
  assert.match(
    await after('/srv/gp:/data'),
    /shop_db gets \/srv\/gp at \/data, and its data stays in \/srv\/pg/,
  );
  await recordHostUses(cli.cwd, {
    ...task,
    spec: { ...task.spec, container: { ...task.spec.container, mounts: [] } },
  });
  assert.doesNotMatch(await after('/srv/gp:/data'), /its data stays/);
});

test('only data that is not required may start on another node', async (t) => {
  const { cli, store, write, run, start, up, deploy } = await site(t, LEVEL_0_5);
  const warning = /starts on another node/;
  const dryRun = ['stack', 'deploy', '--dry-run', '--resolve-image', 'never', '-c', 'compose.yaml', 'shop'];
  write({ db: DATA });
  assert.match(await run(0, ...dryRun), warning);
  await up();
  start();
  assert.doesNotMatch(await run(0, ...dryRun), warning);
  const create = (name: string, ...flags: string[]) =>
    run(
      0,
      'service',
      'create',
      '-d',
      '--name',
      name,
      '--mount',
      'source=shop_data,target=/in',
      ...flags,
      'x',
    );
  assert.doesNotMatch(await create('one'), warning);
  assert.match(await create('two', '--replicas', '2'), warning);
  await run(0, 'service', 'rm', 'one', 'two');
  await run(0, 'stack', 'rm', '--detach', 'shop');
  start();
  for (const node of Array.from(store.all('node'))) {
    const description = {
      ...node.description,
      volumes: { engineId: node.id, local: ['shop_data'], other: [] },
    };
    cli.node.log.apply([
      { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
    ]);
  }
  write({ db: DATA, cache: { volumes: ['rows:/data'] } }, { data: {}, rows: {} });
  assert.match(await deploy(), /stays on one node: shop_cache \(shop_rows\)\. If/);
});

test("a stack of Docker's client is not taken for the earlier name of a new project", async (t) => {
  const { cli, store, vm, write, up, start, run } = await site(t);
  const mount = ['--mount', 'source=crm_data,target=/data', '--constraint', 'node.hostname==vm'];
  await run(0, 'service', 'create', '-d', '--name', 'crm_db', '-l', `${STACK_LABEL}=crm`, ...mount, 'x');
  start();
  vm.volumes.set('crm_data', {});
  const node = store.get('node', cli.node.nodeId);
  const description = { ...node.description, volumes: { engineId: 'e', local: ['crm_data'], other: [] } };
  cli.node.log.apply([
    { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
  ]);
  write({ db: DATA });
  assert.doesNotMatch(await up(), /crm/);
});

/** compose.yaml has `db` with the volume `data` and an anonymous one. tools.yaml has `browse`, which mounts `data` too. */
async function twoFiles(t: TestContext) {
  const all = await site(t, LEVEL_0_5);
  const { cli, store, far, run, write, up, holdAnonymous } = all;
  const writeOther = (file: string, services: object): void =>
    writeFileSync(
      join(cli.cwd, file),
      JSON.stringify({ name: 'shop', services, volumes: { data: {}, cache: {} } }),
    );
  write({ db: DATA });
  writeOther('tools.yaml', { browse: { image: 'x', volumes: ['data:/data:ro', 'cache:/cache'] } });
  await up();
  const anonymous = holdAnonymous('shop_db');
  for (const name of ['shop_data', 'shop_cache']) far.volumes.set(name, OWN);
  return {
    ...all,
    writeOther,
    ofDb: [anonymous, 'shop_data'],
    upWith: (...files: string[]) =>
      run(0, 'up', '--no-wait', '--resolve-image', 'never', ...files.flatMap((file) => ['-f', file])),
    left: () =>
      Array.from(store.all('service'))
        .flatMap(({ spec, pendingDelete }) => (pendingDelete ? [] : spec.name.replace('shop_', '')))
        .sort(),
  };
}

for (const way of ['-f', '-p', 'COMPOSE_FILE'])
  test(`down -v of a second file keeps the other services and their data (${way})`, async (t) => {
    const { cli, far, down, upWith, left, ofDb } = await twoFiles(t);
    await upWith('tools.yaml');
    if (way === '-p') await upWith();
    if (way === 'COMPOSE_FILE') cli.env['COMPOSE_FILE'] = 'tools.yaml';
    const flags = { '-f': ['-f', 'tools.yaml'], '-p': ['-p', 'shop', '-f', 'tools.yaml'] }[way] ?? [];
    assert.match(await down(0, '-v', ...flags), /^note: keeping shop_db, .*--remove-orphans.*$/m);
    assert.deepEqual([left(), [...far.volumes.keys()]], [['db'], ofDb]);
  });

test('down of a file that is not deployed, does not load or does not exist removes nothing else', async (t) => {
  const { far, down, upWith, left, ofDb, writeOther } = await twoFiles(t);
  await down(0, '-f', 'tools.yaml');
  await down(0, '-p', 'shop', '-f', 'mistyped.yaml');
  await down(0, '-p', 'shop', '-f', 'tools.yaml', '-v');
  assert.deepEqual([left(), [...far.volumes.keys()]], [['db'], ofDb]);
  await upWith('tools.yaml');
  writeOther('tools.yaml', { browse: { image: '${UNSET:?}' } });
  await down(0, '-f', 'tools.yaml');
  assert.deepEqual(left(), ['db']);
});

test('down -v of a second file keeps the anonymous volumes that other services have left', async (t) => {
  const { far, down, upWith, ofDb } = await twoFiles(t);
  await down(0);
  await upWith('tools.yaml');
  assert.match(
    await down(0, '-v', '-f', 'tools.yaml'),
    /^Keeping volume swarmd-anonymous.*--remove-orphans/m,
  );
  assert.deepEqual([...far.volumes.keys()], [ofDb[0]]);
  await down(0, '-v', '-f', 'tools.yaml', '--remove-orphans');
  assert.equal(far.volumes.size, 0);
});

for (const way of ['-f', 'COMPOSE_FILE', 'no variables', 'mistyped'])
  test(`rm -v of a second file offers to remove only its services (${way})`, async (t) => {
    const { cli, run, upWith, writeOther } = await twoFiles(t);
    await upWith('tools.yaml');
    if (way === 'no variables') writeOther('tools.yaml', { browse: { image: '${UNSET:?}' } });
    if (way === 'COMPOSE_FILE') cli.env['COMPOSE_FILE'] = 'tools.yaml';
    const files = way === 'COMPOSE_FILE' ? [] : ['-f', way === 'mistyped' ? 'tool.yaml' : 'tools.yaml'];
    const output = await run(0, 'compose', '-p', 'shop', ...files, 'rm', '-sv');
    assert.match(output, way === 'mistyped' ? /^No stopped containers/m : /^Remove shop_browse\? /m);
    assert.doesNotMatch(output, /shop_db|Will delete/);
    assert.equal(output.includes('do not load'), way === 'mistyped' || way === 'no variables');
  });

test('-v deletes nothing if an --env-file is missing, or names a file that is', async (t) => {
  const { cli, far, run, down, left, ofDb } = await twoFiles(t);
  writeFileSync(join(cli.cwd, 'tools.env'), 'COMPOSE_FILE=tool.yaml\n');
  for (const file of ['tools.env', 'missing.env']) {
    assert.match(await down(1, '-v', '-p', 'shop', '--env-file', file), /tool\.yaml|missing\.env/);
    await run(1, 'compose', '-p', 'shop', '--env-file', file, 'rm', '-sv');
  }
  assert.deepEqual([left(), [...far.volumes.keys()]], [['db'], [...ofDb, 'shop_cache']]);
});

test('down keeps the services of an override, of an earlier up, and those that have moved to another file', async (t) => {
  const { down, upWith, left, write, writeOther } = await twoFiles(t);
  writeOther('compose.override.yaml', { mail: { image: 'x', depends_on: ['db'] } });
  await upWith('tools.yaml');
  write({ db: DATA, job: {} });
  await upWith();
  write({ db: DATA });
  writeOther('compose.override.yaml', { mail: { image: 'x' }, job: { image: 'x' } });
  await down(0, '-f', 'compose.yaml');
  assert.deepEqual(left(), ['browse', 'job', 'mail']);
});

for (const flags of ['', '-p shop', '-f tools.yaml --remove-orphans'])
  test(`"down ${flags}" removes the whole stack, with a service that has left its file`, async (t) => {
    const { store, down, upWith, left, write } = await twoFiles(t);
    write({ db: DATA, old: {} });
    await upWith();
    write({ db: DATA, web: {} });
    await upWith();
    await upWith('tools.yaml');
    assert.doesNotMatch(await down(0, ...flags.split(' ').filter(Boolean)), /keeping/);
    assert.deepEqual([left(), store.count('stack')], [[], 0]);
  });

test('down with all files removes the whole stack', async (t) => {
  const { store, down, upWith, left } = await twoFiles(t);
  await upWith('tools.yaml');
  assert.doesNotMatch(await down(0, '-f', 'compose.yaml', '-f', 'tools.yaml'), /keeping/);
  assert.deepEqual([left(), store.count('stack')], [[], 0]);
});

test('down of a file keeps a service that the file only amends', async (t) => {
  const { down, upWith, left, writeOther } = await twoFiles(t);
  writeOther('tools.yaml', { db: { environment: { A: '1' } }, browse: { image: 'x', depends_on: ['db'] } });
  await upWith('compose.yaml', 'tools.yaml');
  await down(0, '-f', 'tools.yaml');
  assert.deepEqual(left(), ['db']);
});

test('down keeps a chain of services whose containers a remaining one shares', async (t) => {
  const { down, upWith, left, write, writeOther } = await twoFiles(t);
  write({ db: DATA, vpn: {}, proxy: { volumes_from: ['vpn'] } });
  writeOther('tools.yaml', { browse: { image: 'x', volumes_from: ['proxy'] } });
  await upWith('compose.yaml', 'tools.yaml');
  await down(0, '-f', 'compose.yaml');
  assert.deepEqual(left(), ['browse', 'proxy', 'vpn']);
});

test('down -f keeps a service that has left the file, and removes a stack that the file has in full', async (t) => {
  const { store, write, deploy, down } = await site(t);
  write({ web: {}, old: {} });
  await deploy();
  write({ web: {} });
  assert.match(await down(0, '-f', 'compose.yaml'), /Removed shop_web\n.*keeping shop_old/s);
  write({ old: {} });
  await down(0, '-f', 'compose.yaml');
  assert.equal(store.count('stack'), 0);
});

test('down -f in a subdirectory keeps the services of the file of the same name above it', async (t) => {
  const { cli, down, left, writeOther } = await twoFiles(t);
  const { cwd } = cli;
  cli.cwd = join(cwd, 'tools');
  mkdirSync(cli.cwd);
  try {
    writeOther('compose.yaml', { browse: { image: 'x' } });
    await down(0, '-p', 'shop', '-f', 'compose.yaml', '-v');
  } finally {
    cli.cwd = cwd;
  }
  assert.deepEqual(left(), ['db']);
});

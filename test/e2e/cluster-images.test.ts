/**
 * An image that one node builds runs on the others without a registry, in both image stores, and outlives its builder.
 * @needs images
 */
import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { busyboxEntries, importImage, rootEntries } from '../../examples/voting/lib/node-image.ts';
import { systemClock } from '../../src/base/clock.ts';
import { silentLogger } from '../../src/base/log.ts';
import { imageEngine } from '../../src/worker/images/engine.ts';
import { EngineCopier } from '../../src/worker/images/engine-copier.ts';
import { ImageStore } from '../../src/worker/images/store.ts';
import { waitFor } from '../support/wait.ts';
import { type EngineNode, startEngineCluster } from './lib/engine-cluster.ts';
import { makeTestBed } from './lib/hosts.ts';

const bed = await makeTestBed({ hosts: 3 });
after(() => bed.remove());

const containerd = { features: { 'containerd-snapshotter': true } };
const nodes = await startEngineCluster(bed.hosts, [
  { role: 'manager' },
  { role: 'manager', engineConfig: containerd },
  { role: 'manager' },
]);
const [builder, second, third] = nodes as [EngineNode, EngineNode, EngineNode];
const project = join(builder.host.directory, 'project');
const write = (name: string, text: string): void => writeFileSync(join(project, name), text);
const makeBase = ({ engine }: EngineNode, name: string) =>
  importImage(engine.socketPath, name, [...rootEntries(), ...busyboxEntries()], {
    command: ['/bin/sh', '-c', 'echo plain; exec sleep 3600'],
    environment: { PATH: '/bin' },
  });
const deploy = (...flags: string[]) =>
  builder.daemon.cli(['stack', 'deploy', ...flags, '-c', join(project, 'compose.yml'), 'shop'], {
    timeoutMs: 120_000,
    env: { DOCKER_BUILDKIT: '0' },
  });
const waitForOutput = (node: EngineNode, service: string, line: string, count: number) =>
  waitFor(`${count} tasks to print ${line}`, async () => {
    const logs = await node.daemon.run('service', 'logs', '--raw', service);
    return logs.split('\n').filter((one) => one === line).length >= count;
  });
const stored = ({ daemon }: EngineNode): string[] => readdirSync(join(daemon.dataDir, 'images/configs'));
const temporaryNames = async ({ docker }: EngineNode): Promise<string[]> =>
  (await docker('images', '--digests')).split('\n').filter((line) => line.startsWith('127.0.0.1:'));
/** The ways in which images have entered or left an engine since a time. */
const transfers = async ({ docker }: EngineNode, sinceMs: number): Promise<string[]> => {
  const period = [`--since=${sinceMs / 1_000}`, `--until=${Date.now() / 1_000}`];
  const actions = (await docker('events', ...period, '--filter=type=image', '--format={{.Action}}')).split(
    '\n',
  );
  return ['save', 'push', 'load', 'pull'].filter((action) => actions.includes(action));
};

await makeBase(builder, 'base');
// The containerd store keeps this layer compressed, as it does a layer from a registry.
await makeBase(second, 'base');
mkdirSync(project);
write('.dockerignore', 'private\n');
write('private', '');
write('version', 'one');
write('Dockerfile', 'FROM base\nARG WORD\nENV WORD=$WORD\nCOPY version* private* /app/\n');
write(
  'compose.yml',
  `services:
  web:
    build: {context: ., args: {WORD: hello}}
    command: [sh, -c, 'echo $$WORD $$(cat /app/version) $$(ls /app); exec sleep 3600']
    stop_signal: KILL
    network_mode: none
    deploy: {mode: global, update_config: {parallelism: 0, monitor: 1ms}}
`,
);

test('a service that has only a build needs --build', async () => {
  const { code, stderr } = await deploy();
  assert.equal(code, 1);
  assert.match(stderr, /compose\.yml:3: services\.web\.build: .*--build/);
});

test('a built image runs on every node', async () => {
  const { code, stderr } = await deploy('--build');
  assert.equal(code, 0, stderr);
  await builder.daemon.waitForRunning('shop_web', 3, 90_000);
  await waitForOutput(builder, 'shop_web', 'hello one version', 3);
});

test('an unchanged build, no build and a failing build change nothing', async () => {
  const version = async () => (await builder.daemon.call('service.inspect', { ref: 'shop_web' })).specVersion;
  const before = await version();
  for (const flags of [['--build'], []]) assert.equal((await deploy(...flags)).code, 0);
  write('Dockerfile', 'FROM base\nCOPY missing /\n');
  const { code, stderr } = await deploy('--build');
  assert.equal(code, 1);
  assert.match(stderr, /compose\.yml:3: services\.web\.build: the build failed.*missing/);
  assert.equal(await version(), before);
  assert.equal((await builder.daemon.call('image.list', {})).length, 1);
});

test('a changed build updates the service, and the first image is kept for a rollback', async () => {
  write('Dockerfile', 'FROM base\nARG WORD\nENV WORD=$WORD\nCOPY version* private* /app/\n');
  write('version', 'two');
  const startMs = Date.now();
  assert.equal((await deploy('--build')).code, 0);
  await waitForOutput(builder, 'shop_web', 'hello two version', 3);
  const usesContainerd = (await second.docker('info', '-f', '{{.DriverStatus}}')).includes('snapshotter');
  assert.deepEqual(await Promise.all(nodes.map((node) => transfers(node, startMs))), [
    ['push'],
    [usesContainerd ? 'pull' : 'load'],
    ['load'],
  ]);
  assert.deepEqual(await Promise.all(nodes.map(temporaryNames)), [[], [], []]);
  const images = await builder.daemon.call('image.list', {});
  assert.deepEqual(
    images.map(({ names, usedBy }) => [names, usedBy]),
    [
      [[], ['shop/1', 'shop_web']],
      [['shop-web:latest'], ['shop/2', 'shop_web']],
    ],
  );
});

test('the same files keep their image on an engine without the cache, until --no-cache', async () => {
  const up = async ({ daemon, host }: EngineNode, ...first: string[]): Promise<string> => {
    const file = join(host.directory, 'same/compose.yml');
    mkdirSync(dirname(file), { recursive: true });
    const build = { context: '.', dockerfile_inline: 'FROM scratch\nCOPY compose.yml /' };
    writeFileSync(file, JSON.stringify({ services: { web: { build, deploy: { replicas: 0 } } } }));
    if (first.length > 0) await daemon.run('compose', '-f', file, 'build', ...first);
    await daemon.run('stack', 'deploy', '--build', '-c', file, 'same');
    return (await daemon.call('service.inspect', { ref: 'same_web' })).spec.task.container.image;
  };
  const image = await up(third);
  assert.deepEqual([await up(second), await up(builder)], [image, image]);
  assert.notEqual(await up(second, '--no-cache'), image);
});

test("a directory's mode, and an edit that keeps the size and mtime, reach the image", async () => {
  const directory = join(builder.host.directory, 'unseen');
  const [compose, file] = [join(directory, 'compose.yml'), join(directory, 'src/sub/file')];
  mkdirSync(dirname(file), { recursive: true, mode: 0o755 });
  const build = { context: '.', dockerfile_inline: 'FROM base\nCOPY src /src' };
  writeFileSync(compose, JSON.stringify({ services: { web: { image: 'unseen', build } } }));
  const built = async (text: string, mode: number): Promise<string> => {
    writeFileSync(file, text);
    utimesSync(file, 1, 1);
    chmodSync(dirname(file), mode);
    await builder.daemon.run('compose', '-f', compose, 'build');
    const script = 'echo $(cat /src/sub/file) $(stat -c %a /src/sub)';
    return (await builder.docker('run', '--rm', '--network=none', 'unseen', 'sh', '-c', script)).trim();
  };
  assert.deepEqual(
    [await built('a', 0o755), await built('b', 0o755), await built('b', 0o700)],
    ['a 755', 'b 755', 'b 700'],
  );
});

test('a pushed image starts on a node that never had it after its source is lost', async () => {
  await makeBase(builder, 'solo:1');
  await builder.daemon.run('image', 'push', 'solo:1');
  const { holders } = await builder.daemon.call('image.inspect', { ref: 'solo:1' });
  assert.equal(holders.length, 2);
  const other = [second, third].find(({ id }) => !holders.some((one) => one === id)) ?? assert.fail();
  await builder.daemon.kill();
  await waitFor('a new leader', () => other.daemon.call('cluster.inspect', {}));
  const flags = ['--network', 'none', '--stop-signal', 'KILL', '--constraint', `node.id==${other.id}`];
  await other.daemon.run('service', 'create', '-d', '--name', 'solo', ...flags, 'solo:1');
  const [task] = await other.daemon.waitForRunning('solo', 1, 90_000);
  assert.match(task?.spec.container.image ?? '', /^swarmd\.internal\/solo:1@sha256:/);
});

test("a removed image leaves every node, and the user's own tag stays", async () => {
  await makeBase(second, 'spare:1');
  const startMs = Date.now();
  await second.daemon.run('image', 'push', 'spare:1');
  assert.deepEqual(await transfers(second, startMs), ['push']);
  const hex = (await second.daemon.call('image.inspect', { ref: 'spare:1' })).id.slice('sha256:'.length);
  assert.ok(stored(third).includes(hex));
  await second.daemon.run('image', 'rm', 'spare:1');
  await waitFor('the copies to go', () => ![...stored(second), ...stored(third)].includes(hex));
  const tags = (await second.docker('images', '--format', '{{.Repository}}')).split('\n');
  assert.deepEqual(
    tags.filter((tag) => tag.includes('spare')),
    ['spare'],
  );
});

test('a node removes the temporary name that a crash left in its engine', async () => {
  await builder.docker('tag', 'base', `127.0.0.1:40000/swarmd-${builder.id}:transfer`);
  await builder.daemon.start('daemon');
  await waitFor('the name to go', async () => (await temporaryNames(builder)).length === 0);
  await builder.docker('image', 'inspect', 'base');
});

test('an engine in another network namespace exports an archive', async () => {
  const engine = imageEngine(`unix://${third.engine.socketPath}`);
  const store = new ImageStore(join(bed.directory, 'outside'));
  const copier = new EngineCopier(engine, {
    keepsGzip: () => false,
    nodeId: 'outside',
    store,
    clock: systemClock(),
    log: silentLogger,
  });
  const signal = AbortSignal.timeout(60_000);
  const startMs = Date.now();
  const tag = (await engine.names(signal)).find((name) => name.includes('shop-web')) ?? assert.fail();
  const image = (await engine.inspect(tag, signal)) ?? assert.fail();
  assert.ok(store.isWhole(await copier.copyIn(image, () => 'far:1', signal)));
  assert.deepEqual([await transfers(third, startMs), await temporaryNames(third)], [['save'], []]);
});

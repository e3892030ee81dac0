import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeView } from '../../../src/model/api/views.ts';
import { aNode } from '../../support/fixtures/builders.ts';
import { TestCli } from '../../support/cli.ts';

const DIGEST = `sha256:${'0'.repeat(64)}`;

function cliWith(answers: Readonly<Record<string, { status: number; body: unknown }>>): TestCli {
  const cli = new TestCli();
  cli.askEngine = (path) => answers[path] ?? { status: 404, body: { message: 'none' } };
  return cli;
}

const imageOf = (cli: TestCli): string | undefined => cli.api.services[0]?.spec.task.container.image;

test('an image is pinned to the current digest of its tag', async () => {
  const found = { status: 200, body: { Descriptor: { digest: DIGEST } } };
  const cli = cliWith({ '/distribution/app:1/json': found, '/distribution/app:2/json': found });
  await cli.run('service', 'create', '--name', 'web', 'app:1');
  assert.equal(imageOf(cli), `app:1@${DIGEST}`);
  await cli.run('service', 'update', '--replicas', '2', 'web');
  assert.equal(imageOf(cli), `app:1@${DIGEST}`);
  await cli.run('service', 'update', '--image', 'app:2', '--no-resolve-image', 'web');
  assert.equal(imageOf(cli), 'app:2');
});

test('a failed lookup keeps the tag and warns, except for a local build', async () => {
  const missing = cliWith({});
  const { stderr } = await missing.run('service', 'create', 'app:1');
  assert.match(stderr, /cannot resolve the digest of app:1/);
  assert.equal(imageOf(missing), 'app:1');
  const local = cliWith({ '/images/app:1/json': { status: 200, body: { RepoDigests: [] } } });
  assert.equal((await local.run('service', 'create', 'app:1')).stderr, '');
});

test('a node without an engine causes no warning, unlike an unavailable registry', async () => {
  const warningFor = async (body: object): Promise<string> => {
    const cli = cliWith({ '/distribution/app:1/json': { status: 503, body } });
    return (await cli.run('service', 'create', 'app:1')).stderr;
  };
  assert.equal(await warningFor({ message: 'any wording', reason: 'no-engine' }), '');
  assert.equal(await warningFor({ message: 'this node has no container engine: …' }), '', 'version 0.1.0');
  assert.match(await warningFor({ message: 'service unavailable' }), /cannot resolve the digest/);
});

test('a stack is pinned at every deploy, or where its file names another image; an outage changes nothing', async () => {
  let digest = DIGEST;
  const asked: string[] = [];
  const cli = new TestCli();
  cli.askEngine = (path) => {
    if (!path.startsWith('/distribution/')) return { status: 404, body: null };
    asked.push(path);
    return digest === '' ? { status: 500, body: null } : { status: 200, body: { Descriptor: { digest } } };
  };
  const deploy = async (image: string, ...flags: readonly string[]): Promise<string> => {
    cli.stdin = `services: {a: {image: "${image}"}, b: {image: "${image}"}}`;
    asked.length = 0;
    const { exitCode, stderr } = await cli.run('stack', 'deploy', '-c', '-', ...flags, 'shop');
    assert.equal(exitCode, 0, stderr);
    return stderr;
  };
  await deploy('app:1');
  assert.equal(imageOf(cli), `app:1@${DIGEST}`);
  assert.equal(asked.length, 1, 'once for both services');
  const moved = `sha256:${'1'.repeat(64)}`;
  digest = moved;
  for (const mode of ['changed', 'never']) {
    await deploy('app:1', '--resolve-image', mode);
    assert.equal(imageOf(cli), `app:1@${DIGEST}`);
    assert.deepEqual(asked, []);
  }
  await deploy('app:1');
  assert.equal(imageOf(cli), `app:1@${moved}`);
  digest = '';
  assert.match(await deploy('app:1'), /cannot resolve the digest of app:1/);
  assert.equal(imageOf(cli), `app:1@${moved}`);
  await deploy('app:2', '--resolve-image', 'never');
  assert.equal(imageOf(cli), 'app:2');
  digest = DIGEST;
  await deploy('app:3', '--resolve-image', 'changed');
  assert.equal(imageOf(cli), `app:3@${DIGEST}`);
});

const platformsOf = (cli: TestCli) => cli.api.services[0]?.spec.task.placement.platforms;

function published(digest: string, ...platforms: readonly string[]) {
  const Platforms = platforms.map((text) => {
    const [os, architecture, variant] = text.split('/');
    return { os, architecture, variant };
  });
  return { status: 200, body: { Descriptor: { digest }, Platforms } };
}

test("an image's platforms go into the placement, and leave with it", async () => {
  const cli = cliWith({
    '/distribution/app:1/json': published(DIGEST, 'linux/arm/v6', 'linux/arm/v7', 'unknown/unknown'),
    [`/distribution/app@${DIGEST}/json`]: published(DIGEST, 'linux/amd64'),
  });
  await cli.run('service', 'create', '--name', 'web', 'app:1');
  assert.deepEqual(platformsOf(cli), [{ os: 'linux', architecture: 'arm' }]);
  await cli.run('service', 'update', '--replicas', '2', 'web');
  assert.deepEqual(platformsOf(cli), [{ os: 'linux', architecture: 'arm' }]);
  await cli.run('service', 'update', '--image', `app@${DIGEST}`, 'web');
  assert.deepEqual(
    [imageOf(cli), platformsOf(cli)],
    [`app@${DIGEST}`, [{ os: 'linux', architecture: 'amd64' }]],
  );
  await cli.run('service', 'update', '--image', 'app:2', '--no-resolve-image', 'web');
  assert.deepEqual(platformsOf(cli), []);
});

test("a stack keeps its images' platforms while it keeps their versions; the file's platform wins", async () => {
  const cli = cliWith({ '/distribution/app:1/json': published(DIGEST, 'linux/arm64') });
  cli.stdin = 'services: {a: {image: "app:1"}}';
  await cli.run('stack', 'deploy', '-c', '-', 'shop');
  const { stdout } = await cli.run('stack', 'deploy', '-c', '-', '--resolve-image', 'never', 'shop');
  assert.match(stdout, /up to date/);
  assert.deepEqual(platformsOf(cli), [{ os: 'linux', architecture: 'arm64' }]);
  cli.stdin = 'services: {a: {image: "app:1", platform: linux/amd64}}';
  await cli.run('stack', 'deploy', '-c', '-', 'shop');
  assert.deepEqual(platformsOf(cli), [{ os: 'linux', architecture: 'amd64' }]);
});

test('with the containerd image store, only an image that the registry has is replaced by a newer one', async () => {
  const id = `sha256:${'b'.repeat(64)}`;
  const engine = {
    '/images/app:1/json': { status: 200, body: { Id: id, RepoDigests: [`app@${id}`] } },
    '/distribution/app:1/json': published(DIGEST),
  };
  const built = cliWith(engine);
  assert.match((await built.run('service', 'create', 'app:1')).stderr, /app:1 is not pinned/);
  assert.equal(imageOf(built), 'app:1');
  const pulled = cliWith({ ...engine, [`/distribution/docker.io/library/app@${id}/json`]: published(id) });
  assert.equal((await pulled.run('service', 'create', 'app:1')).stderr, '');
  assert.equal(imageOf(pulled), `app:1@${DIGEST}`);
});

test('a local build replaces the pinned image of a stack', async () => {
  const answers = { '/distribution/app:1/json': published(DIGEST) };
  const cli = cliWith(answers);
  cli.stdin = 'services: {a: {image: "app:1"}}';
  await cli.run('stack', 'deploy', '-c', '-', 'shop');
  Object.assign(answers, { '/images/app:1/json': { status: 200, body: { RepoDigests: [] } } });
  await cli.run('stack', 'deploy', '-c', '-', 'shop');
  assert.equal(imageOf(cli), 'app:1');
});

test('a service does not change because the platform of its image could be read, or could not', async () => {
  for (const order of [
    [[], ['linux/arm64']],
    [['linux/arm64'], []],
  ]) {
    const answers = {};
    const cli = cliWith(answers);
    cli.stdin = 'services: {a: {image: "app:1"}}';
    let output = '';
    for (const platforms of order) {
      Object.assign(answers, { '/distribution/app:1/json': published(DIGEST, ...platforms) });
      output = (await cli.run('stack', 'deploy', '-c', '-', 'shop')).stdout;
    }
    assert.match(output, /up to date/);
  }
});

/** A single OCI manifest for arm64, which an engine runs under emulation. */
const single = (digest: string) => ({
  status: 200,
  body: { Descriptor: { digest }, ConfigPlatform: { os: 'linux', architecture: 'arm64' } },
});

test('an image without an index is not kept from a node that emulates its platform', async () => {
  for (const emulates of [[], ['aarch64']]) {
    const cli = cliWith({ '/distribution/app:1/json': single(DIGEST) });
    const node = aNode('n1');
    cli.api.nodes = [{ ...node, description: { ...node.description, emulates } } as NodeView];
    await cli.run('service', 'create', 'app:1');
    assert.deepEqual(platformsOf(cli), emulates.length > 0 ? [] : [{ os: 'linux', architecture: 'arm64' }]);
  }
});

test('a service that runs without a platform may go on using an emulator that no node reports', async () => {
  const next = `sha256:${'2'.repeat(64)}`;
  const cli = cliWith({
    '/distribution/app:1/json': published(DIGEST),
    '/distribution/app:2/json': single(next),
    '/distribution/app:3/json': single(DIGEST),
  });
  for (const tag of [1, 2]) {
    cli.stdin = `services: {a: {image: "app:${tag}"}}`;
    await cli.run('stack', 'deploy', '-c', '-', 'shop');
  }
  assert.deepEqual([imageOf(cli), platformsOf(cli)], [`app:2@${next}`, []]);
  await cli.run('service', 'update', '-d', '--image', 'app:3', 'shop_a');
  assert.deepEqual([imageOf(cli), platformsOf(cli)], [`app:3@${DIGEST}`, []]);
});

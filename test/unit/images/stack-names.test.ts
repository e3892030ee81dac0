/** Two stacks whose files name the same image never get each other's builds. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { clusterDigest, clusterReference, engineImage } from '../../../src/model/images/reference.ts';
import { withoutBuilds } from '../../../src/stacks/plan/project/local-images.ts';
import { startSite, writeFiles } from '../../support/fixtures/project-ways.ts';

const BUILT = 'services: {web: {build: ., image: backend}, worker: {image: backend}}';
const PULLED = 'services: {web: {image: backend}, worker: {image: backend}}';
const UP = ['up', '--no-wait'];

async function twoStacks() {
  const site = await startSite();
  /** Runs a command in a checkout of the stack that has this code. */
  const run = async (stack: string, code: string, args: string[], files = {}) => {
    site.cli.cwd = join(site.root, stack);
    const all = { 'compose.yaml': BUILT, Dockerfile: 'FROM scratch', app: `source:${code} `, ...files };
    writeFiles(site.cli.cwd, all);
    const { exitCode, stderr } = await site.cli.run(...args, '-H', `unix://${site.cli.node.socketPath}`);
    assert.equal(exitCode, 0, stderr);
    return stderr;
  };
  const imageOf = (name: string) => site.store.byName('service', name)?.spec.task.container.image;
  const digests = (stack: string) =>
    ['web', 'worker'].map((key) => clusterDigest(imageOf(`${stack}_${key}`)));
  return { ...site, run, imageOf, digests };
}

for (const command of [
  ['compose', 'up', '-d', '--no-wait'],
  [...UP, '--no-build'],
  [...UP, 'worker'],
  ['stack', 'deploy', '-c', 'compose.yaml', 'production'],
  ['service', 'update', '-d', '--image', 'backend', 'production_web'],
])
  test(`production keeps its build in "${command.join(' ')}"`, async () => {
    await using site = await twoStacks();
    await site.run('production', 'main', UP);
    const before = site.digests('production');
    await site.run('staging', 'next', UP);
    await site.run('production', 'main', command);
    assert.deepEqual(site.digests('production'), before);
    assert.notEqual(site.digests('staging')[0], before[0]);
  });

test("a build between another's build and push does not replace that image", async () => {
  await using site = await twoStacks();
  await site.run('control', 'main', UP);
  const { beforePush } = site.hooks;
  site.hooks.beforePush = () => {
    site.hooks.beforePush = beforePush;
    return site.run('staging', 'next', UP);
  };
  await site.run('production', 'main', UP);
  assert.deepEqual(site.digests('production'), site.digests('control'));
  assert.deepEqual([...site.tags.keys()], ['backend:latest']);
});

test('a new stack builds its own image, although another stack has built that name', async () => {
  await using site = await twoStacks();
  await site.run('staging', 'next', UP);
  await site.run('production', 'main', ['compose', 'up', '-d', '--no-wait']);
  assert.notEqual(site.digests('production')[0], site.digests('staging')[0]);
});

test('each stack deploys what "compose build" has last built for it', async () => {
  await using site = await twoStacks();
  const files = { 'compose.yaml': 'services: {web: {build: ., image: backend}, worker: {build: .}}' };
  await site.run('production', 'old', UP, files);
  await site.run('production', 'main', ['compose', 'build'], files);
  const built = site.tags.get('backend:latest');
  await site.run('staging', 'next', ['compose', 'build'], {
    'compose.yaml': PULLED.replace('{image', '{build: ., image'),
  });
  await site.run('production', 'main', [...UP, '--no-build'], files);
  assert.deepEqual(site.digests('production'), [built, built]);
});

test('a build leaves its name to a stack that only runs that image, until someone pushes it', async () => {
  await using site = await twoStacks();
  const deploy = () =>
    site.run('production', '', [...UP, '--resolve-image', 'never'], { 'compose.yaml': PULLED });
  await deploy();
  assert.match(await site.run('staging', 'next', UP), /this build of backend is only for staging/);
  await deploy();
  assert.deepEqual([site.imageOf('production_web'), site.tags.size], ['backend', 0]);
  await site.run('staging', 'next', ['compose', 'build']);
  await site.run('staging', 'next', ['image', 'push', '--detach', 'backend']);
  await site.run('production', '', UP, { 'compose.yaml': PULLED });
  assert.deepEqual(site.digests('production'), site.digests('staging'));
});

test("a new stack is told that its image is another stack's build", async () => {
  await using site = await twoStacks();
  await site.run('staging', 'next', UP);
  assert.match(
    await site.run('production', '', UP, { 'compose.yaml': PULLED }),
    /backend is another stack's build/,
  );
});

test('"compose build" still builds for "stack deploy" under another name', async () => {
  await using site = await twoStacks();
  for (const code of ['one', 'two']) {
    await site.run('checkout', code, ['compose', 'build']);
    await site.run('checkout', code, ['stack', 'deploy', '-c', 'compose.yaml', 'shop']);
    assert.equal(site.digests('shop')[0], site.tags.get('backend:latest'));
  }
});

test('an image is built on the exact image of its base', async () => {
  await using site = await twoStacks();
  await site.run('shop', 'one', UP, {
    'compose.yaml': 'services: {web: {build: web}, worker: {build: ., image: base}}',
    'web/Dockerfile': 'FROM base',
    'web/Dockerfile.dockerignore': 'private',
    'web/private': 'hidden',
    'web/app': 'source:web ',
  });
  assert.ok(site.archives[1].includes(`FROM ${engineImage(site.imageOf('shop_worker'))}`));
  assert.doesNotMatch(site.archives[1], /hidden/);
});

test("an engine's tag counts unless it is another stack's build, or older than the stack's own", () => {
  const build = (digit: string, stack: string) => ({
    id: `sha256:${digit.repeat(64)}`,
    names: [],
    builtFor: [{ stack, name: 'app:latest', builtAt: 5 }],
  });
  const pushed = [build('a', 'production'), build('b', 'staging')];
  const counts = (changedAt: number, of?: { id: string }): boolean => {
    const clusterTags = of ? [engineImage(clusterReference('app', of.id))] : [];
    const inventory = { nodes: [{ images: [{ name: 'app', changedAt, clusterTags }] }] };
    return withoutBuilds(inventory as never, pushed as never, 'production').nodes[0].images.length > 0;
  };
  assert.deepEqual(
    [counts(9), counts(9, pushed[0]), counts(9, pushed[1]), counts(1)],
    [true, true, false, false],
  );
});

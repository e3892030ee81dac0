/** `npm run test:slow -- build-guards`: what BuildKit gives the commits of two deployers on one engine. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { makeTestBed } from '../../e2e/lib/hosts.ts';
import { createRepository, type Files, writeFiles } from './gitea.ts';
import { BASE_IMAGE, PATIENT, REGISTRY, startScene } from './scene.ts';

const bed = await makeTestBed({ hosts: 1 });
after(() => bed.remove());
const { home } = await startScene(bed);
const FROM = `FROM ${BASE_IMAGE}\n`;

/** Follows a new commit as the stack's deployer. It rejects with the command's output. */
type Deploy = (
  dockerfile: string,
  build?: object,
  more?: { services?: object; files?: Files },
) => Promise<void>;

async function deployerOf(stack: string): Promise<Deploy> {
  const repository = await createRepository(bed.router, stack);
  const token = await home.daemon.run(
    'token',
    'create',
    '--name',
    stack,
    '--role',
    'deployer',
    '--stack',
    stack,
  );
  const env = { SWARMD_HOST: 'tcp://127.0.0.1:2376', SWARMD_TOKEN: /SWMAPI-[\w-]+/.exec(token)?.[0] ?? '' };
  return async (Dockerfile, build = {}, { services, files } = {}) => {
    const app = { image: 'taken:1', build: { context: '.', ...build }, command: 'sleep 9999', init: true };
    const compose = { services: { app, ...services }, secrets: { key: { environment: 'KEY' } } };
    await repository.push('Edit', { Dockerfile, 'compose.yaml': JSON.stringify(compose), ...files });
    const up = [
      'up',
      '--follow',
      repository.url,
      '--remove-orphans',
      '--monitor',
      '1s',
      '-e',
      `KEY=key-of-${stack}`,
    ];
    const { code, stdout, stderr } = await home.daemon.cli(up, { ...PATIENT, env });
    if (code !== 0) throw new Error(stdout + stderr);
  };
}

const resultOf = (stack: string): Promise<string> =>
  home.daemon.run('exec', `${stack}_app`, 'cat', '/result');
const [red, blue] = [await deployerOf('red'), await deployerOf('blue')];
await home.docker('tag', BASE_IMAGE, 'taken:1');
await home.docker('tag', BASE_IMAGE, `${REGISTRY}/private:1`);

test('with the grant, a deployer builds and runs an image, which takes no name', async () => {
  const commit = (): Promise<void> => red(`${FROM}RUN echo built >/result`, { tags: [BASE_IMAGE] });
  const ids = (): Promise<string> => home.docker('inspect', '-f', '{{.Id}}', 'taken:1', BASE_IMAGE);
  const before = await ids();
  await assert.rejects(commit, /swarmd grant add red build/);
  await home.daemon.run('grant', 'add', '*', 'build');
  await commit();
  assert.equal(await resultOf('red'), 'built\n');
  assert.equal(await ids(), before);
  assert.deepEqual(
    (await home.daemon.call('image.list', {})).flatMap(({ names }) => names),
    [],
  );
});

test('the same Dockerfile gets neither the secret nor the cache mount of another stack', async () => {
  const steps =
    'RUN --mount=type=secret,id=key cp /run/secrets/key /key\nRUN --mount=type=cache,target=/c cat /key >>/c/all; cp /c/all /result';
  for (const deploy of [red, blue]) await deploy(FROM + steps, { secrets: ['key'] });
  assert.deepEqual([await resultOf('red'), await resultOf('blue')], ['key-of-red', 'key-of-blue']);
});

test('a build starts from another image of its commit', async () => {
  const base = { build: { context: 'base' }, command: 'sleep 9999', init: true };
  const files = { 'base/Dockerfile': `${FROM}RUN echo base >/result` };
  for (const word of ['first', 'second']) {
    await red(`FROM red-base\nRUN echo ${word} >>/result`, {}, { services: { base }, files });
    assert.equal(await resultOf('red'), `base\n${word}\n`);
  }
});

test("the policy admits an image that must be pulled, a digest, and Docker's frontend", async () => {
  const make = async (image: string, step: string): Promise<void> => {
    writeFiles(`${home.host.directory}/image`, { Dockerfile: FROM + step });
    await home.docker('build', '-t', image, `${home.host.directory}/image`);
  };
  const image = `${REGISTRY}/public`;
  await make(image, 'RUN echo public >/result');
  const digest = /sha256:\w+/.exec(await home.docker('push', image))?.[0];
  await home.docker('rmi', image);
  await red(
    `FROM ${image}\nCOPY --from=${image}@${digest} /result /a\nCOPY --from=${image}:latest@${digest} /result /b`,
  );
  assert.equal(await resultOf('red'), 'public\n');
  // The hosts cannot reach Docker Hub. This stand-in shows that BuildKit starts the image.
  await make('docker/dockerfile:1', 'ENTRYPOINT ["sh", "-c", "exit 42"]');
  await assert.rejects(
    red(`# syntax=docker/dockerfile:1\n${FROM}`),
    /exit code: 42|frontend grpc server closed/,
  );
});

test('an image that only the engine has needs a grant, however the build names it', async () => {
  const held = `${REGISTRY}/private:1`;
  const [built] = (
    await home.docker('images', '--format', '{{.Repository}}:{{.Tag}}', 'swarmd.internal/red-base')
  ).split('\n');
  const context = `${home.host.directory}/onbuild`;
  writeFiles(context, { Dockerfile: `${FROM}ONBUILD COPY --from=${held} /etc/passwd /result` });
  await home.docker('build', '-t', `${REGISTRY}/onbuild:1`, context);
  await home.docker('push', `${REGISTRY}/onbuild:1`);
  const cases: Parameters<Deploy>[] = [
    [`FROM ${held}`],
    [`FROM ${built}`],
    [`${FROM}COPY --from=${held} /etc/passwd /result`],
    [`${FROM}RUN --mount=from=${held},target=/m true`],
    [`FROM ${REGISTRY}/onbuild:1`],
    ['FROM other', { additional_contexts: { other: `docker-image://${held}` } }],
  ];
  for (const one of cases) await assert.rejects(blue(...one), /denied by policy, because/, one[0]);
  await assert.rejects(blue(`# syntax=${held}\n${FROM}`), /frontend/);
  assert.equal(await resultOf('blue'), 'key-of-blue');
  await home.daemon.run('grant', 'add', 'blue', `base-image=${held}`);
  await blue(`FROM ${held}\nRUN echo granted >/result`);
  assert.equal(await resultOf('blue'), 'granted\n');
});

test("a build gets no file of the node, and the node's network only with a grant", async () => {
  const outside = `${home.host.directory}/outside`;
  writeFiles(outside, { Dockerfile: FROM });
  const cases: [object, RegExp][] = [
    [{ context: outside }, /repository/],
    [{ dockerfile: `${outside}/Dockerfile` }, /repository/],
    [{ additional_contexts: { a: outside } }, /repository/],
    [{ additional_contexts: { a: `oci-layout://${outside}` } }, /oci-layout|repository/],
    [{ ssh: ['default'] }, /ssh/],
    [{ network: 'host' }, /host-namespace=network/],
  ];
  for (const [build, reason] of cases) await assert.rejects(blue(FROM, build), reason, JSON.stringify(build));
  await assert.rejects(blue(`${FROM}RUN --network=host true`), /network.host is not allowed/);
  await home.daemon.run('grant', 'add', 'blue', 'host-namespace=network');
  await blue(`${FROM}RUN ip address >/result`, { network: 'host' });
  assert.ok((await resultOf('blue')).includes(home.host.address));
});

test('once the grant is removed, the next commit is refused', async () => {
  await home.daemon.run('grant', 'rm', '*', 'build');
  await assert.rejects(red(`${FROM}RUN echo late >/result`), /swarmd grant add red build/);
});

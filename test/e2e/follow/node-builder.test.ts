/**
 * A node builds what the leader sends with both real builders, ends a build that is cancelled, and leaves nothing.
 * @needs images buildx
 */
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it, type TestContext } from 'node:test';
import { busyboxEntries, importImage, rootEntries } from '../../../examples/voting/lib/node-image.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { NodeBuilder } from '../../../src/builds/node/builder.ts';
import { buildPaths } from '../../../src/builds/node/disks.ts';
import { buildLimits } from '../../../src/model/images/builds.ts';
import { encodeLogin } from '../../../src/registry/docker-config.ts';
import { readOrEmpty } from '../../../src/system/read-or-empty.ts';
import { imageEngine, requestText } from '../../../src/worker/images/engine.ts';
import { ADMIN_RIGHTS, filesOf, packProject, sendingLeader } from '../../support/fixtures/builds.ts';
import { waitFor } from '../../support/wait.ts';
import { Engine } from '../lib/engine.ts';
import { makeTestBed } from '../lib/hosts.ts';

const bed = await makeTestBed({ hosts: 1 });
after(() => bed.remove());
const [host] = bed.hosts;
const engine = new Engine(host, []);
await engine.start();
await importImage(engine.socketPath, 'base', [...rootEntries(), ...busyboxEntries()], {
  command: ['/bin/sh'],
  environment: { PATH: '/bin' },
});
const engineHost = `unix://${engine.socketPath}`;
const directory = join(host.directory, 'builds');
const never = new AbortController().signal;
const images = { ensure: async () => {}, offer: (image) => imageEngine(engineHost).inspect(image, never) };
/** What the node's credential helper has. */
const helper = { login: async () => null };
const builder = await NodeBuilder.open({
  askHelper: () => helper.login(),
  engineHost,
  directory,
  images,
  clock: systemClock(),
  log: silentLogger,
});

async function build(
  Dockerfile: string,
  { settings = '', signal = never, order = {}, onPacked = () => {}, more = {} } = {},
) {
  const compose = `services: {web: {build: {network: none, ${settings}}}}\nsecrets: {key: {file: key}}`;
  const files = filesOf({ Dockerfile, app: 'hello', key: 'hunter2', '.dockerignore': 'key', ...more });
  const packs = mkdtempSync(join(host.directory, 'pack-'));
  const [packed] = await packProject(packs, files, compose);
  onPacked();
  const whole = { ...packed, rights: ADMIN_RIGHTS, registryAuths: [], sendsChanges: true, ...order };
  const leader = sendingLeader(whole, packs);
  const received = [];
  const stream = {
    [Symbol.asyncIterator]: () => leader.messages,
    write: async (one) => ('wanted' in one ? leader.ask(one.wanted) : received.push(one)),
  };
  await builder.serve(whole, stream, signal);
  return { ...received.at(-1), log: received.map(({ output }) => output).join('') };
}

/** Builds an image whose file /name has the given name. */
async function buildAs(t: TestContext, name: string): Promise<void> {
  const { tag, untag } = imageEngine(engineHost);
  t.mock.method(images, 'offer', (image) => tag(image, name, never), { times: 1 });
  await build(`FROM base\nRUN echo ${name} >/name`);
  t.after(() => untag(name, never));
}

const CONFINED = { ...ADMIN_RIGHTS, isConfined: true, hasHostNetwork: false, baseImages: ['base'] };
const SECONDS = `600.${process.pid}`;
const sleeps = (): boolean =>
  readdirSync('/proc').some((pid) => readOrEmpty(`/proc/${pid}/cmdline`) === `sleep\0${SECONDS}\0`);
const { PATH } = process.env;

for (const hasBuildx of [true, false]) {
  describe(hasBuildx ? 'BuildKit' : 'the classic builder', () => {
    before(() => (process.env.PATH = hasBuildx ? PATH : directory));
    after(() => (process.env.PATH = PATH));

    it('builds from the files that are not ignored', async () => {
      const { built, log } = await build(
        '\uFEFFFROM base\r\nCOPY . /src\r\nRUN echo $(cat /src/app) $(ls /src)',
      );
      assert.match(log, /hello Dockerfile app\n/);
      assert.ok(built.id);
    });

    it('sees a change that keeps the size, and a removal, also from a leader of 0.4.0', async () => {
      const Dockerfile = 'FROM base\nCOPY . /src\nRUN echo got $(cat /src/app /src/new*)';
      for (const [more, sendsChanges, expected] of [
        [{ app: 'a', new1: '1' }, true, /got a1\n/],
        [{ app: 'b', new2: '2' }, true, /got b2\n/],
        [{ app: 'c', new3: '3' }, undefined, /got c3\n/],
      ])
        assert.match((await build(Dockerfile, { more, order: { sendsChanges } })).log, expected);
    });

    it('passes a secret, or leaves the build to another node', async () => {
      const result = build('FROM base\nRUN --mount=type=secret,id=key cat /run/secrets/key', {
        settings: 'secrets: [key]',
      });
      if (hasBuildx) assert.match((await result).log, /hunter2/);
      else await assert.rejects(result, { code: 'FAILED_PRECONDITION', message: /needs BuildKit/ });
    });

    it('distinguishes a faulty Dockerfile from a registry that is down', async () => {
      for (const text of ['FORM base', 'FROM base\nCOPY app /\nRUN false', 'FROM 127.0.0.1:1/app']) {
        const { isTransient, fault } = await build(text);
        assert.equal(isTransient, text.includes('127'), fault);
      }
    });

    it("starts from the commit's own image, and leaves the engine's image of that name", async (t) => {
      const hex = 'a'.repeat(64);
      await buildAs(t, `swarmd.internal/base:${hex}`);
      const held = await imageEngine(engineHost).inspect('base', never);
      for (const rights of hasBuildx ? [ADMIN_RIGHTS, CONFINED] : [ADMIN_RIGHTS]) {
        const order = { rights, bases: [{ image: 'base', tags: [], digest: `sha256:${hex}` }] };
        const { log } = await build('FROM base AS base\nRUN echo got $(cat /name)', { order });
        assert.match(log, /got swarmd.internal/);
      }
      assert.deepEqual(await imageEngine(engineHost).inspect('base', never), held);
    });

    it('ends a cancelled build, and leaves no file and no name', async () => {
      const abort = new AbortController();
      const result = build(`FROM base\nRUN ["sleep", "${SECONDS}"]`, { signal: abort.signal });
      await waitFor('the command to run', sleeps);
      abort.abort(new Error('superseded'));
      await assert.rejects(result, /superseded/);
      await waitFor('the command to end', () => !sleeps());
      assert.doesNotMatch(readdirSync(directory).join(), /job-/);
      assert.doesNotMatch((await imageEngine(engineHost).names(never)).join(), /swarmd-build/);
    });
  });
}

it('the unnamed images of failed builds are removed past the limit', async (t) => {
  const count = async () => JSON.parse(await requestText(engineHost, 'GET', '/images/json', never)).length;
  assert.equal(await count(), 2);
  t.mock.property(buildLimits, 'cachedStages', 0);
  process.env.PATH = directory;
  t.after(() => (process.env.PATH = PATH));
  await build('FROM base\nRUN false');
  await waitFor('the removal', async () => (await count()) === 1);
});

it("refuses the node's keys and files", async () => {
  for (const settings of ['ssh: [default]', `additional_contexts: {a: "oci-layout://${directory}"}`])
    await assert.rejects(build('FROM base', { settings }), {
      code: 'COMPOSE',
      message: /no SSH agent|keys of the node/,
    });
});

describe('a confined build', () => {
  let [address, locked] = ['', ''];
  before(async () => {
    const script = `
      const { Registry } = await import('${import.meta.resolve('../../support/docker/registry.ts')}');
      const registry = await Registry.start();
      await registry.add('public', '1');
      const locked = await Registry.start();
      await locked.add('private', '1', 'user:secret');
      console.log(registry.address, locked.address);`;
    const server = host.spawn([process.execPath, '--input-type=module', '-e', script], 'registry');
    [, address, locked] = await waitFor(
      'the registries',
      () => /(127\S+) (127\S+)\n/.exec(server.output()) ?? undefined,
    );
  });

  it("gets the registry's image, although the engine has another image of that name", async (t) => {
    const image = `${address}/public:1`;
    await buildAs(t, image);
    const steps = [`FROM ${image} AS a`, 'FROM base', 'COPY --from=a /name /a', 'COPY --from=b /name /b'];
    const { log } = await build([...steps, 'RUN echo got $(cat /a) $(cat /b)'].join('\n'), {
      settings: `additional_contexts: {b: "docker-image://${image}"}`,
      order: { rights: CONFINED },
    });
    assert.match(log, /got public:1 public:1/);
  });

  it("asks the node's credential helper for a private base image, or else names the flag", async (t) => {
    const attempt = (rights) => build(`FROM ${locked}/private:1`, { order: { rights } });
    for (const rights of [ADMIN_RIGHTS, CONFINED])
      assert.match((await attempt(rights)).fault, /--with-registry-auth/);
    const registryAuth = encodeLogin({ username: 'user', password: 'secret' }, locked);
    t.mock.method(helper, 'login', async () => ({ helper: 'test', registryAuth }));
    for (const rights of [ADMIN_RIGHTS, CONFINED]) assert.ok((await attempt(rights)).built);
  });

  it("adds a URL only with the grant of the node's network", async () => {
    const add = (url: string, rights = CONFINED) =>
      build(`FROM base\nADD ${url} /file`, { order: { rights } });
    for (const url of [`http://${address}/v2/`, `http://${address}/a.git`])
      assert.match((await add(url)).fault, /grant add shop host-namespace=network/);
    assert.ok((await add(`http://${address}/v2/`, { ...CONFINED, hasHostNetwork: true })).built);
  });
});

it('fails a build that takes too long, or whose image is too large', async (t) => {
  t.mock.property(buildLimits, 'imageBytes', 1);
  await assert.rejects(build('FROM base'), { code: 'COMPOSE', message: /image is larger/ });
  t.mock.property(buildLimits, 'timeMs', 200);
  await assert.rejects(build('FROM base\nRUN sleep 600'), { code: 'COMPOSE', message: /took more than/ });
});

it('ends a build when a disk gets full, and starts no build on a full disk', async (t) => {
  assert.ok((await buildPaths(engineHost, directory, never)).includes(join(host.directory, 'engine/data')));
  const result = build(`FROM base\nRUN ["sleep", "${SECONDS}"]`);
  await waitFor('the command to run', sleeps);
  const { freeBytes } = buildLimits;
  t.mock.property(buildLimits, 'freeBytes', Infinity);
  assert.equal((await result).filledDisk, true);
  await waitFor('the command to end', () => !sleeps());
  await assert.rejects(build('FROM base'), /the leader's disk has no room/);
  buildLimits.freeBytes = freeBytes;
  const onPacked = () => (buildLimits.freeBytes = Infinity);
  await assert.rejects(build('FROM base', { onPacked }), {
    code: 'RESOURCE_EXHAUSTED',
    message: /free on the disk of/,
  });
});

it('refuses a build at once if its queue is full', async () => {
  const abort = new AbortController();
  const { runningPerNode, waitingPerNode } = buildLimits;
  const results = Array.from({ length: runningPerNode + waitingPerNode + 1 }, () =>
    build('FROM base\nRUN sleep 600', { signal: abort.signal }),
  );
  await assert.rejects(Promise.race(results), { code: 'RESOURCE_EXHAUSTED' });
  abort.abort();
  await Promise.allSettled(results);
});

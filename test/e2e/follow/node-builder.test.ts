/**
 * A node builds what the leader sends with both real builders, ends a build that is cancelled, and leaves nothing.
 * @needs images buildx
 */
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { busyboxEntries, importImage, rootEntries } from '../../../examples/voting/lib/node-image.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { NodeBuilder } from '../../../src/builds/node/builder.ts';
import { trimStages } from '../../../src/builds/node/cache.ts';
import { archivesOf, buildLimits } from '../../../src/model/images/builds.ts';
import { readOrEmpty } from '../../../src/system/read-or-empty.ts';
import { imageEngine, requestText } from '../../../src/worker/images/engine.ts';
import { ADMIN_RIGHTS, filesOf, packProject } from '../../support/fixtures/builds.ts';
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
const images = { offer: (image) => imageEngine(engineHost).inspect(image, never) };
const builder = await NodeBuilder.open({
  engineHost,
  directory,
  images,
  clock: systemClock(),
  log: silentLogger,
});

async function build(Dockerfile: string, { settings = '', signal = never } = {}) {
  const compose = `services: {web: {build: {network: none, ${settings}}}}\nsecrets: {key: {file: key}}`;
  const files = filesOf({ Dockerfile, app: 'hello', key: 'hunter2', '.dockerignore': 'key' });
  const packs = mkdtempSync(join(host.directory, 'pack-'));
  const [packed] = await packProject(packs, files, compose);
  const messages = archivesOf(packed.recipe).flatMap((id) => [readFileSync(join(packs, id)), null]);
  const received = [];
  const stream = {
    [Symbol.asyncIterator]: () => messages.values(),
    write: async (one) => received.push(one),
  };
  await builder.serve({ ...packed, rights: ADMIN_RIGHTS, registryAuths: [] }, stream, signal);
  return { ...received.at(-1), log: received.map(({ output }) => output).join('') };
}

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

    it('passes a secret, or leaves the build to another node', async () => {
      const result = build('FROM base\nRUN --mount=type=secret,id=key cat /run/secrets/key', {
        settings: 'secrets: [key]',
      });
      if (hasBuildx) assert.match((await result).log, /hunter2/);
      else await assert.rejects(result, { code: 'FAILED_PRECONDITION', message: /needs BuildKit/ });
    });

    it('distinguishes a faulty Dockerfile from a registry that is down', async () => {
      for (const text of ['FORM base', 'FROM base\nCOPY app /\nRUN false', 'FROM 127.0.0.1:1/app']) {
        const { isPassing, fault } = await build(text);
        assert.equal(isPassing, text.includes('127'), fault);
      }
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
  await trimStages(engineHost, directory, [], never);
  assert.equal(await count(), 1);
});

it("refuses the node's keys and files", async () => {
  for (const settings of ['ssh: [default]', `additional_contexts: {a: "oci-layout://${directory}"}`])
    await assert.rejects(build('FROM base', { settings }), {
      code: 'COMPOSE',
      message: /no SSH agent|keys of the node/,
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

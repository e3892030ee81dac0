/** A node's credential helpers: real programs, and an engine whose registry takes one password. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { askHelper } from '../../../src/registry/credential-helpers.ts';
import { withImageLookup } from '../../../src/daemon/engine-lookup.ts';
import { EngineProxy } from '../../../src/http/docker/engine-proxy.ts';
import { RESOLVE_IMAGE_METHOD } from '../../../src/manager/controllers/follow/image-lookup.ts';
import { encodeLogin } from '../../../src/registry/docker-config.ts';
import { DockerEngine } from '../../../src/worker/runtime/docker/engine.ts';
import { DockerImages } from '../../../src/worker/runtime/docker/image.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { joinLogins } from '../../../src/model/images/logins.ts';

const { signal } = new AbortController();
const IMAGE = 'r.example/app:1';
const DIGEST = `sha256:${'c'.repeat(64)}`;
const PATH = process.env['PATH'];
const gives = (secret: string): string => `echo '{"Username":"node","Secret":"${secret}"}'`;
const stored = (password: string): string => encodeLogin({ username: 'ann', password }, 'r.example');

/** Configures this process as a daemon with a helper. Returns a function that lists what the helper was asked. */
function useHelper(
  t: TestContext,
  script: string | null,
  config: unknown = { credHelpers: { 'r.example': 'test' } },
) {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-helper-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const asked = join(directory, 'asked');
  writeFileSync(join(directory, 'config.json'), typeof config === 'string' ? config : JSON.stringify(config));
  if (script !== null)
    writeFileSync(
      join(directory, 'docker-credential-test'),
      `#!/bin/sh\necho "$1 $(cat)" >>${asked}\n${script}\n`,
      { mode: 0o755 },
    );
  Object.assign(process.env, { DOCKER_CONFIG: directory, PATH: `${directory}:${PATH}` });
  return () => (existsSync(asked) ? readFileSync(asked, 'utf8').trim().split('\n') : []);
}

async function listen(t: TestContext, server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return server.address().port;
}

async function startEngine(
  t: TestContext,
  { refusal = 'unauthorized: token expired', hasImage = false } = {},
) {
  const passwords: (string | null)[] = [];
  const server = createServer(({ url = '', headers }, response) => {
    const reply = (status: number, body: object) =>
      response.writeHead(status, { 'Content-Type': 'application/json' }).end(JSON.stringify(body));
    if (!/images\/create|distribution/.test(url))
      return hasImage
        ? reply(200, { Id: 'sha256:b', RepoDigests: [`r.example/app@${DIGEST}`] })
        : reply(404, { message: 'No such image' });
    const { password = null } = JSON.parse(
      Buffer.from(String(headers['x-registry-auth'] ?? 'e30='), 'base64url').toString(),
    );
    passwords.push(password);
    return password === 'fresh'
      ? reply(200, { Descriptor: { digest: DIGEST } })
      : reply(500, { message: refusal });
  });
  const host = `tcp://127.0.0.1:${await listen(t, server)}`;
  const clock = new ManualClock();
  const engine = new DockerEngine(host, {
    clock,
    log: silentLogger,
    labels: [],
    onEvent() {},
    onConnected() {},
  });
  const images = new DockerImages(engine, clock, askHelper);
  return { host, passwords, pull: (auth?: string) => images.ensure(IMAGE, signal, auth) };
}

test("a pull tries the service's credentials, and asks the helper only if they fail", async (t) => {
  const asked = useHelper(t, gives('fresh'));
  const { pull, passwords } = await startEngine(t);
  await pull(stored('fresh'));
  assert.deepEqual(asked(), []);
  await pull(stored('expired'));
  await pull();
  assert.deepEqual(passwords, ['fresh', 'expired', 'fresh', null, 'fresh']);
  assert.deepEqual(asked(), ['get r.example', 'get r.example']);
});

test('the helper is asked after any response of the registry, but not if it is unreachable', async (t) => {
  const asked = useHelper(t, gives('fresh'));
  const refusals = [
    'error from registry: Your authorization token has expired',
    'manifest unknown',
    'toomanyrequests',
  ];
  for (const refusal of refusals) await (await startEngine(t, { refusal })).pull();
  await assert.rejects((await startEngine(t, { refusal: 'connection refused' })).pull(), {
    code: 'UNAVAILABLE',
  });
  assert.equal(asked().length, refusals.length);
});

for (const [what, script, cause] of [
  ['is missing', null, /not in the daemon's PATH/],
  ['fails', 'echo PLANTED; echo PLANTED >&2; exit 3', /exited with code 3; try "echo r.example \| /],
  ['prints garbage', 'echo \'{"Secret": PLANTED\'', /output is not JSON/],
  ['prints other JSON', 'echo \'["PLANTED"]\'', /output is not JSON/],
  ['prints without end', 'yes PLANTED', /printed more than/],
  ['has a wrong password', gives('PLANTED'), /registry refuses the login/],
] as const)
  test(`the error of a pull names a helper that ${what}, without its output`, async (t) => {
    useHelper(t, script);
    const error = await (await startEngine(t)).pull().catch((failure) => failure);
    assert.equal(error.code, 'PERMISSION_DENIED');
    for (const part of [/docker-credential-test/, cause, /token expired/]) assert.match(error.message, part);
    assert.doesNotMatch(error.message, /PLANTED/);
  });

test('a helper that hangs is given up, also if a process in another session has its output', async (t) => {
  // The loop ends when the pipe is closed.
  useHelper(t, `setsid sh -c 'while echo; do sleep 0.1; done' & sleep 600`);
  await assert.rejects(
    askHelper(IMAGE, signal, undefined, 300),
    /docker-credential-test: it did not respond within 0.3 s/,
  );
});

test("with a helper that fails, tasks start from the node's copy, and only the first waits", async (t) => {
  const asked = useHelper(t, 'exit 1');
  const { pull } = await startEngine(t, { hasImage: true });
  for (const _ of [1, 2])
    assert.match((await pull()).note ?? '', /uses this node's copy.*docker-credential-test/);
  assert.equal(asked().length, 1);
});

test("only a helper's logins are used, and only for its registry", async (t) => {
  const asked = useHelper(t, gives('fresh'), {
    credHelpers: { 'r.example': 'test' },
    auths: { 'b.example': { auth: btoa('root:pw') } },
  });
  assert.equal(await askHelper('b.example/app', signal), null);
  assert.deepEqual(asked(), []);
  useHelper(t, 'echo credentials not found in native keychain; exit 1', { credsStore: 'test' });
  assert.equal(await askHelper('nginx', signal), null);
  useHelper(t, null, '{"password": PLANTED}');
  await assert.rejects(askHelper(IMAGE, signal), /Docker configuration: \S+config\.json is not valid JSON$/);
});

test('a helper has a home directory although the daemon has no such variable', async (t) => {
  useHelper(t, `echo '{"Username":"<token>","Secret":"'$HOME'"}'`);
  const { HOME: _, ...env } = process.env;
  const login = await askHelper(IMAGE, signal, { env, home: '/home/of-root' });
  assert.equal(login?.registryAuth, encodeLogin({ identitytoken: '/home/of-root' }, 'r.example'));
});

test("the leader's lookups use the helper, and name it if it fails", async (t) => {
  const { host } = await startEngine(t);
  const resolve = withImageLookup({ calls: {}, streams: {} }, host).calls[RESOLVE_IMAGE_METHOD];
  const lookUp = () =>
    resolve({ image: IMAGE, registryAuth: stored('expired'), keepsLocal: false }, { signal });
  useHelper(t, gives('fresh'));
  assert.equal((await lookUp()).image, `${IMAGE}@${DIGEST}`);
  useHelper(t, 'exit 1');
  await assert.rejects(lookUp(), /docker-credential-test: it exited with code 1/);
});

test("a client's lookup uses the helper, and its pull does not", async (t) => {
  const proxy = new EngineProxy((await startEngine(t)).host, askHelper);
  const server = createServer(
    (from, to) => void proxy.forward(from, Buffer.alloc(0), from.url ?? '', to, 44),
  );
  const origin = `http://127.0.0.1:${await listen(t, server)}`;
  const lookUp = async () => await (await fetch(`${origin}/distribution/${IMAGE}/json`)).json();
  useHelper(t, gives('fresh'));
  assert.deepEqual(await lookUp(), { Descriptor: { digest: DIGEST } });
  assert.equal((await fetch(`${origin}/images/create?fromImage=${IMAGE}`, { method: 'POST' })).status, 500);
  useHelper(t, 'exit 1');
  assert.deepEqual(await lookUp(), { message: 'unauthorized: token expired' });
});

test("a pull tries each of the service's logins before the helper", async (t) => {
  const asked = useHelper(t, gives('fresh'));
  const { pull, passwords } = await startEngine(t);
  await pull(joinLogins(['expired', 'fresh', 'spare'].map((password) => ({ username: 'ann', password }))));
  assert.deepEqual([passwords, asked()], [['expired', 'fresh'], []]);
});

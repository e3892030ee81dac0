import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { errorMessage } from '../../../../../src/base/errors.ts';
import { imageOrigin } from '../../../../../src/model/image-origin.ts';
import { silentLogger } from '../../../../../src/base/log.ts';
import { DockerEngine } from '../../../../../src/worker/runtime/docker/engine.ts';
import { pullError } from '../../../../../src/worker/runtime/docker/errors.ts';
import {
  DockerImages,
  REFRESH_BACKOFF_MS,
  REFRESH_TIMEOUT_MS,
} from '../../../../../src/worker/runtime/docker/image.ts';
import { makeTask } from '../../../../support/fixtures/worker.ts';
import { waitFor } from '../../../../support/wait.ts';

const ID = `sha256:${'b'.repeat(64)}`;
const PULLED = { Id: ID, RepoDigests: [`r.example/app@sha256:${'c'.repeat(64)}`] };
const CONTAINERD = { Id: ID, RepoDigests: [`r.example/app@${ID}`] };

type Response = readonly [status: number, body: object] | 'silence';

/** An engine that has one image, or none, and counts its requests to the registry. */
async function engineWith(t: TestContext, image: object | null) {
  const registry = {
    pull: [200, { status: 'Downloaded' }] as Response,
    manifest: [404, { message: 'manifest unknown' }] as Response,
    requests: [] as string[],
  };
  const server = createServer(({ url = '' }, response) => {
    const kind = url.includes('/images/create') ? 'pull' : url.includes('/distribution/') ? 'manifest' : null;
    if (kind !== null) registry.requests.push(kind);
    const local: Response = image === null ? [404, { message: 'No such image' }] : [200, image];
    const reply = kind === null ? local : registry[kind];
    if (reply !== 'silence')
      response.writeHead(reply[0], { 'Content-Type': 'application/json' }).end(JSON.stringify(reply[1]));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const clock = new ManualClock();
  const engine = new DockerEngine(`tcp://127.0.0.1:${(server.address() as AddressInfo).port}`, {
    clock,
    log: silentLogger,
    labels: [],
    onEvent: () => {},
    onConnected: () => {},
  });
  const images = new DockerImages(engine, clock);
  const ensure = (name = 'r.example/app:1', policy?: string) =>
    images.ensure(name, new AbortController().signal, undefined, undefined, policy);
  return { registry, clock, ensure, images };
}

test('a container that must not be root needs a user whose number shows it', async (t) => {
  const outcome = async (User: string, user?: string): Promise<string> => {
    const { images } = await engineWith(t, { ...PULLED, Config: { User } });
    const task = makeTask({ container: { image: 'app:1', nonRoot: true, ...(user && { user }) } });
    return await images.runnable(task, t.signal).then(() => 'runs', errorMessage);
  };
  for (const root of ['', '0', '00:5', 'root']) assert.match(await outcome(root), /app:1 would run as root;/);
  assert.match(await outcome('nginx'), /as "nginx", which cannot be told from root/);
  assert.match(await outcome('1000', '0'), /as root/);
  assert.deepEqual([await outcome('1000:0'), await outcome('', '7')], ['runs', 'runs']);
});

test('an unpinned tag is pulled for each task, a pinned image is not', async (t) => {
  const { registry, ensure } = await engineWith(t, PULLED);
  assert.deepEqual([await ensure(), await ensure()], [{ isNew: false }, { isNew: false }]);
  await ensure(`r.example/app:1@${ID}`);
  assert.deepEqual(registry.requests, ['pull', 'pull']);
});

test('an image that was built or tagged on the node is not replaced', async (t) => {
  for (const RepoDigests of [[], null, [`nginx@${ID}`]]) {
    const { registry, ensure } = await engineWith(t, { Id: ID, RepoDigests });
    assert.deepEqual(await ensure(), { isNew: false });
    assert.deepEqual(registry.requests, []);
  }
});

test('with the containerd store, the registry decides whether the image is a local build', async (t) => {
  const { registry, ensure } = await engineWith(t, CONTAINERD);
  assert.match((await ensure()).note ?? '', /its registry does not have that image/);
  registry.manifest = [200, { Descriptor: { digest: ID } }];
  assert.deepEqual([await ensure(), await ensure()], [{ isNew: false }, { isNew: false }]);
  assert.deepEqual(registry.requests, ['manifest', 'manifest', 'pull', 'pull']);

  const known = await engineWith(t, { ...CONTAINERD, Identity: { Pull: [{ Repository: 'r.example/app' }] } });
  await known.ensure();
  assert.deepEqual(known.registry.requests, ['pull']);
});

test("a silent registry delays one task; the node's copy is used and reported", async (t) => {
  const { registry, clock, ensure } = await engineWith(t, PULLED);
  registry.pull = 'silence';
  const first = ensure();
  await waitFor('the pull', () => registry.requests.length === 1);
  clock.advance(REFRESH_TIMEOUT_MS);
  assert.match((await first).note ?? '', /^uses this node's copy of r\.example\/app:1: .*no answer/);
  assert.match((await ensure()).note ?? '', /^uses this node's copy/);
  assert.equal(registry.requests.length, 1);
  registry.pull = [200, {}];
  clock.advance(REFRESH_BACKOFF_MS);
  assert.deepEqual(await ensure(), { isNew: false });
});

test("a registry's 429, 502 and 503 are retried, by whichever status the engine reports them", async (t) => {
  const { registry, ensure } = await engineWith(t, null);
  const failures: Response[] = [
    [500, { message: 'received unexpected HTTP status: 502 Bad Gateway' }],
    [503, { message: 'received unexpected HTTP status: 503 Service Unavailable' }],
    [403, { message: 'denied: pull rate limit exceeded' }],
    [429, { message: 'error from registry: You have reached your unauthenticated pull rate limit.' }],
    [
      200,
      {
        error:
          'unexpected status from GET request to https://r.example/v2/app/blobs/x: 503 Service Unavailable',
      },
    ],
  ];
  for (const failure of failures) {
    registry.pull = failure;
    await assert.rejects(ensure(), { code: 'UNAVAILABLE', message: /^the registry of image .* is busy/ });
  }
});

test("an image's name does not decide what its error means", () => {
  const refused = 'Get "https://r.example/v2/forbidden/manifests/1": connection refused';
  assert.equal(pullError('r.example/forbidden:1', refused).code, 'UNAVAILABLE');
  assert.equal(pullError('toomanyrequests:1', 'manifest for toomanyrequests:1 not found').code, 'NOT_FOUND');
  assert.equal(pullError('a', 'no basic auth credentials').code, 'PERMISSION_DENIED');
});

test('the policies missing and never use the copy that the node has, and never pulls nothing', async (t) => {
  const present = await engineWith(t, PULLED);
  for (const policy of ['missing', 'never']) await present.ensure(undefined, policy);
  assert.deepEqual(present.registry.requests, []);
  const absent = await engineWith(t, null);
  await assert.rejects(absent.ensure(undefined, 'never'), {
    code: 'NOT_FOUND',
    message: /pull policy is never/,
  });
  assert.deepEqual(await absent.ensure(undefined, 'missing'), { isNew: true });
  assert.deepEqual(absent.registry.requests, ['pull']);
});

test('the policy always replaces a local build, and fails with the registry', async (t) => {
  const { registry, ensure } = await engineWith(t, { Id: ID, RepoDigests: [] });
  await ensure(undefined, 'always');
  assert.deepEqual(registry.requests, ['pull']);
  registry.pull = [404, { message: 'manifest unknown' }];
  await assert.rejects(ensure(undefined, 'always'), { code: 'NOT_FOUND' });
});

test('a periodic policy pulls once per period, and a failed pull does not start one', async (t) => {
  const { registry, clock, ensure } = await engineWith(t, PULLED);
  const pullsAfter = async (ms: number): Promise<number> => {
    clock.advance(ms);
    await ensure(undefined, 'every_1h30m');
    return registry.requests.length;
  };
  assert.deepEqual([await pullsAfter(0), await pullsAfter(5_399_999), await pullsAfter(1)], [1, 1, 2]);
  registry.pull = [404, { message: 'manifest unknown' }];
  assert.deepEqual([await pullsAfter(5_400_000), await pullsAfter(0)], [3, 4]);
});

test('Engine 29 names the origin of an image without the port of its registry', () => {
  const originOf = (Repository: string): string =>
    imageOrigin('127.0.0.1:5050/shop:stable', {
      Id: ID,
      RepoDigests: [`127.0.0.1:5050/shop@${ID}`],
      Identity: { Pull: [{ Repository }] },
    });
  const recorded = ['127.0.0.1/shop', '127.0.0.1:5050/shop', '127.0.0.1/other', '127.0.0.2/shop'];
  assert.deepEqual(recorded.map(originOf), ['registry', 'registry', 'unknown', 'unknown']);
});

/** Repeated lookups, with a registry on loopback that demands a login. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { createServer } from 'node:http';
import { test, type TestContext } from 'node:test';
import type { DistributionInfo } from '../../../src/model/image-origin.ts';
import { LookupCache, originsOf } from '../../../src/registry/lookup-cache.ts';
import { listen } from '../../support/router/rig.ts';

const ANN = btoa(JSON.stringify({ username: 'ann', password: 'secret' }));
const BASIC = `Basic ${btoa('ann:secret')}`;

async function setUp(t: TestContext, scheme: string, realm?: string) {
  const state = { digest: 'sha256:1', pulls: 0, isDown: false };
  const registry = createServer(({ method, url, headers: { host, authorization } }, response) => {
    if (state.isDown) return void response.destroy();
    if (url === '/token?service=hub&scope=repository%3Ashop%2Fweb%3Apull')
      return void response.end(JSON.stringify({ token: authorization === BASIC ? 'ann' : 'anyone' }));
    const isAnn = authorization === (scheme === 'Basic' ? BASIC : 'Bearer ann');
    response
      .writeHead(isAnn && `${method} ${url}` === 'HEAD /v2/shop/web/manifests/latest' ? 200 : 401, {
        'docker-content-digest': state.digest,
        'www-authenticate': `${scheme} realm="${realm ?? `http://${host}/token`}",service="hub"`,
      })
      .end();
  });
  const image = `127.0.0.1:${await listen(t, registry)}/shop/web`;
  const cache = new LookupCache(async () => ({ RegistryConfig: {} }));
  const lookUp = (auth: string | null = ANN) => {
    const ask = async () => {
      if (auth !== ANN || state.isDown) return { status: 403, body: null };
      state.pulls += 1;
      return { status: 200, body: { Descriptor: { digest: state.digest } } };
    };
    return cache.lookUp(image, auth, ask, t.signal);
  };
  return { state, lookUp };
}

for (const scheme of ['Bearer', 'Basic'])
  test(`${scheme}: a result is repeated only while the registry confirms it to the caller`, async (t) => {
    const { state, lookUp } = await setUp(t, scheme);
    assert.deepEqual(await lookUp(), await lookUp());
    assert.equal(state.pulls, 1);
    state.digest = 'sha256:2';
    assert.deepEqual((await lookUp()).body, { Descriptor: { digest: 'sha256:2' } });
    for (const auth of [null, 'nonsense', btoa('null')]) assert.equal((await lookUp(auth)).status, 403);
    assert.deepEqual([(await lookUp()).status, state.pulls], [200, 2]);
    state.isDown = true;
    assert.equal((await lookUp()).status, 403);
  });

test('no password goes to another server without TLS', async (t) => {
  let calls = 0;
  const port = await listen(
    t,
    createServer((_, response) => response.end(String(++calls))),
  );
  const { state, lookUp } = await setUp(t, 'Bearer', `http://127.0.0.1:${port}/token`);
  assert.deepEqual(await lookUp(), await lookUp());
  assert.deepEqual([calls, state.pulls], [0, 2]);
});

test('a registry is asked only in the way that the engine asks it', () => {
  const RegistryConfig = { IndexConfigs: { 'a.test:5000': { Secure: false } } };
  assert.deepEqual(
    ['nginx', 'a.test/web', 'a.test:5000/web', '127.a.test/web'].map((image) =>
      originsOf(image, { RegistryConfig }),
    ),
    [
      ['https://registry-1.docker.io'],
      ['https://a.test'],
      ['https://a.test:5000', 'http://a.test:5000'],
      ['https://127.a.test'],
    ],
  );
  for (const info of [
    null,
    {},
    { RegistryConfig, HttpsProxy: 'p.test' },
    { RegistryConfig: { Mirrors: ['m.test'] } },
  ])
    assert.deepEqual(originsOf('nginx', info), []);
});

/** A registry with one OCI manifest, whose configuration is behind a redirect. Returns the platforms of two lookups. */
async function platformsOf(t: TestContext, config: string, served = config) {
  const digestOf = (text: string): string => `sha256:${hash('sha256', text)}`;
  const manifest = JSON.stringify({ config: { digest: digestOf(config) } });
  const reads: string[] = [];
  const registry = createServer(({ method, url = '', headers: { authorization } }, response) => {
    if (url === '/storage') return void response.end(authorization === undefined ? served : '');
    if (authorization !== BASIC) return void response.writeHead(401, { 'www-authenticate': 'Basic x' }).end();
    if (method === 'GET') reads.push(url);
    if (url.includes('/blobs/')) response.writeHead(307, { location: '/storage' }).end();
    else response.writeHead(200, { 'docker-content-digest': digestOf(manifest) }).end(manifest);
  });
  const image = `127.0.0.1:${await listen(t, registry)}/shop/web`;
  const cache = new LookupCache(async () => ({ RegistryConfig: {} }));
  const Descriptor = { digest: digestOf(manifest), mediaType: 'application/vnd.oci.image.manifest.v1+json' };
  const ask = async () => ({ status: 200, body: { Descriptor, Platforms: null } });
  const first = await cache.lookUp(image, ANN, ask, t.signal);
  assert.deepEqual(await cache.lookUp(image, ANN, ask, t.signal), first);
  assert.equal(reads.length, 2, 'the manifest and the configuration, once');
  return (first.body as DistributionInfo).ConfigPlatform ?? null;
}

test('the platform of an OCI manifest without an index is read from its configuration', async (t) => {
  const arm = { os: 'linux', architecture: 'arm64' };
  assert.deepEqual(await platformsOf(t, JSON.stringify(arm)), arm);
  assert.equal(await platformsOf(t, '{}', JSON.stringify(arm)), null, 'content with another digest');
  for (const config of ['null', 'nonsense', '{"os":"linux","architecture":["arm64"]}'])
    assert.equal(await platformsOf(t, config), null);
});

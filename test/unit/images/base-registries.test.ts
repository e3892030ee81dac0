/** A confined build costs a registry as few pulls as possible. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { registryDigest } from '../../../src/builds/node/base-registries.ts';
import { isRefusedPull } from '../../../src/builds/node/faults.ts';
import { LookupCache } from '../../../src/registry/lookup-cache.ts';
import { Registry } from '../../support/docker/registry.ts';

/** @param problem what the engine reports instead of the digest. */
async function aNode(t: TestContext, problem?: string) {
  const registry = await Registry.start();
  t.after(() => registry.stop());
  const { image, digest } = await registry.add('base', '1');
  const pulls: string[] = [];
  const engine = createServer((request, response) => {
    pulls.push(request.url ?? '');
    const body = problem === undefined ? { Descriptor: { digest } } : { message: problem };
    response.writeHead(problem === undefined ? 200 : 500, { connection: 'close' }).end(JSON.stringify(body));
  });
  await once(engine.listen(0, '127.0.0.1'), 'listening');
  t.after(() => engine.close());
  const site = {
    engineHost: `tcp://127.0.0.1:${(engine.address() as AddressInfo).port}`,
    lookups: new LookupCache(async () => ({ RegistryConfig: {} })),
  };
  const user = { registryAuth: null, signal: new AbortController().signal };
  return { registry, digest, pulls, lookUp: () => registryDigest(site, user, image, []) };
}

test('only the first build fetches the manifest of an unchanged base image', async (t) => {
  const { digest, pulls, lookUp } = await aNode(t);
  assert.deepEqual([await lookUp(), await lookUp(), pulls.length], [digest, digest, 1]);
});

test('a registry that limits pulls still gives the digest', async (t) => {
  const { digest, lookUp, registry } = await aNode(
    t,
    'toomanyrequests: You have reached your pull rate limit',
  );
  assert.deepEqual([await lookUp(), registry.requests], [digest, ['HEAD /v2/base/manifests/1']]);
});

test('a registry that has refused the engine is not asked again', async (t) => {
  const { lookUp, registry } = await aNode(t, 'unauthorized: authentication required');
  assert.deepEqual([await lookUp(), registry.requests], [null, []]);
});

test("a refused pull is told from a step's own words", () => {
  const step = 'process "/bin/sh -c echo unauthorized" did not complete successfully: exit code: 1';
  assert.deepEqual(['failed to authorize: 401 Unauthorized', step].map(isRefusedPull), [true, false]);
});

/** The versions of Docker's API, in front of engines of several ages. */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { test, type TestContext } from 'node:test';
import { startApiNode } from '../../../support/api-node.ts';
import { listen } from '../../../support/router/rig.ts';

async function start(t: TestContext, range: { min: number; max: number }) {
  const engine = createServer(({ url = '' }, response) => {
    const asked = Number(/^\/v1\.(\d+)/.exec(url)?.[1] ?? range.max);
    response
      .setHeader('Content-Type', 'application/json')
      .writeHead(asked < range.min || asked > range.max ? 400 : 200, { 'Api-Version': `1.${range.max}` })
      .end(JSON.stringify({ MinAPIVersion: `1.${range.min}`, asked }));
  });
  const node = await startApiNode({ engineHost: `tcp://127.0.0.1:${await listen(t, engine)}` });
  t.after(() => node.close());
  return node;
}

test('the offer follows the engine, also through an upgrade', async (t) => {
  const range = { min: 0, max: 0 };
  const node = await start(t, range);
  for (const [min, max, MinAPIVersion, ApiVersion] of [
    [12, 41, '1.24', '1.50'],
    [24, 51, '1.24', '1.51'],
    [44, 52, '1.44', '1.52'],
    [40, 60, '1.40', '1.55'],
  ]) {
    Object.assign(range, { min, max });
    assert.partialDeepStrictEqual((await node.send('GET', '/v1.24/version')).body, {
      MinAPIVersion,
      ApiVersion,
    });
    assert.equal((await node.send('HEAD', '/_ping')).headers['api-version'], ApiVersion);
  }
});

test('clients of every age are served in front of Engine 29', async (t) => {
  const node = await start(t, { min: 44, max: 55 });
  for (const [path, asked] of Object.entries({ '/v1.55/system/df': 55, '/system/df': 50, '/v1.24/info': 44 }))
    assert.partialDeepStrictEqual(await node.send('GET', path), { status: 200, body: { asked } });
  assert.equal((await node.send('GET', '/v1.24/services')).status, 200);
  for (const [version, type] of [
    [51, 'application/json'],
    [53, 'application/jsonl'],
  ])
    assert.equal((await node.send('GET', `/v1.${version}/events?until=1`)).headers['content-type'], type);
});

test('only a client that knows the swap settings removes them by omission', async (t) => {
  const node = await start(t, { min: 44, max: 55 });
  const Limits = { MemoryBytes: 2 ** 30 };
  const all = { Limits, SwapBytes: 0, MemorySwappiness: 0 };
  const spec = (Resources: object): string =>
    JSON.stringify({ Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'web' }, Resources } });
  const read = async () =>
    (await node.send('GET', '/services/web')).body as {
      Version: { Index: number };
      Spec: { TaskTemplate: { Resources: object } };
    };
  await node.send('POST', '/v1.52/services/create', spec(all));
  for (const [version, sent, stored] of [
    [51, { Limits }, all],
    [52, all, all],
    [52, { Limits }, { Limits }],
  ] as const) {
    const path = `/v1.${version}/services/web/update?version=${(await read()).Version.Index}`;
    assert.equal((await node.send('POST', path, spec(sent))).status, 200);
    assert.deepEqual((await read()).Spec.TaskTemplate.Resources, stored);
  }
});

/** A scaling changes a workload's service, but not its stored document. */
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { resources } from '../../../src/manager/controllers/kubernetes/schema/resources.ts';
import type { Call } from '../../../src/kubernetes/server/call.ts';
import { hasReason } from '../../../src/kubernetes/server/failures.ts';
import { patch } from '../../../src/kubernetes/server/writes.ts';
import { LOCAL_ADMIN } from '../../../src/model/access/caller.ts';
import { ReadCluster, running } from '../../support/fixtures/kubernetes-reader.ts';

/** Scales to 5 between the patch's read and its write. Returns the outcome and the count afterwards. */
async function overtaken(body: (resourceVersion: string) => object, subresource = '') {
  const cluster = new ReadCluster();
  await cluster.put(running('Deployment', 'web', 'app:1', { replicas: 2 }));
  const { signal } = new AbortController();
  const target = { kind: 'Deployment', namespace: 'shop', name: 'web', subresource };
  const { items } = await cluster.reader.list(target, signal, LOCAL_ADMIN);
  const text = JSON.stringify(body(items[0]?.metadata.resourceVersion ?? ''));
  const headers = { 'content-type': 'application/merge-patch+json' };
  const { id: ref, meta, spec } = cluster.service('shop_web');
  const update = { ref, version: meta.version, spec: { ...spec, mode: { ...spec.mode, replicas: 5 } } };
  let scaling: Promise<unknown> | undefined;
  const call = async (method: 'kubernetes.write', params: object) => {
    await (scaling ??= cluster.as(LOCAL_ADMIN, 'service.update', update));
    return await cluster.as(LOCAL_ADMIN, method, params);
  };
  const outcome = await patch({
    request: Object.assign(Readable.from([Buffer.from(text)]), { headers }),
    query: new URLSearchParams(),
    target,
    resource: resources.find(({ kind }) => kind === 'Deployment'),
    caller: LOCAL_ADMIN,
    signal,
    reader: cluster.reader,
    endpoint: { call },
  } as unknown as Call).then(
    () => 'written',
    (error: unknown) => (hasReason(error, 'Conflict') ? 'Conflict' : error),
  );
  const { mode } = cluster.service('shop_web').spec;
  return [outcome, mode.kind === 'replicated' && mode.replicas];
}

test('a patch of another field keeps a scaling that overtakes it', async () => {
  assert.deepEqual(await overtaken(() => ({ metadata: { labels: { a: 'b' } } })), ['written', 5]);
});

test('a new count overwrites a scaling only if it names no version', async () => {
  const spec = { replicas: 3 };
  for (const subresource of ['', 'scale']) {
    assert.deepEqual(await overtaken(() => ({ spec }), subresource), ['written', 3]);
    const versioned = (resourceVersion: string) => ({ metadata: { resourceVersion }, spec });
    assert.deepEqual(await overtaken(versioned, subresource), ['Conflict', 5]);
  }
});

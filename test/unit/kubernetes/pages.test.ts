/** Lists with `limit` and `continue`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HISTORY_MS, Catalog } from '../../../src/manager/controllers/kubernetes/views/catalog.ts';
import { textAt } from '../../../src/manager/controllers/kubernetes/views/fields.ts';
import { listAt } from '../../../src/model/kubernetes/document.ts';
import { object } from '../../support/fixtures/kubernetes.ts';
import { ApiCluster } from '../../support/fixtures/kubernetes-api.ts';
import { viewerOf } from '../../support/fixtures/kubernetes-reader.ts';

test('the pages of a list show one version, for as long as its changes are kept', async () => {
  const cluster = new ApiCluster();
  const list = (query: string) => cluster.send('GET', `/api/v1/configmaps?${query}`);
  for (const name of 'bcde') await cluster.put(object('ConfigMap', name));
  const [whole, first] = [await list('limit=2&resourceVersion=0'), await list('limit=2')];
  assert.equal(textAt(first, 'metadata', 'remainingItemCount'), '2');
  await cluster.put(object('ConfigMap', 'a'));
  await cluster.delete(object('ConfigMap', 'd'));
  for (const key of 'xy') await cluster.put(object('ConfigMap', 'e', { data: { key } }));
  const next = `limit=2&continue=${textAt(first, 'metadata', 'continue')}`;
  const second = await list(next);
  assert.deepEqual({ ...second, items: [...listAt(first, 'items'), ...listAt(second, 'items')] }, whole);
  assert.deepEqual(
    await list(`resourceVersionMatch=Exact&resourceVersion=${whole.metadata.resourceVersion}`),
    whole,
  );
  for (const query of ['continue=x', 'limit=x', `${next}&resourceVersion=1`])
    assert.equal((await list(query)).code, 400);
  cluster.readerClock.advance(HISTORY_MS + 1);
  await cluster.put(object('ConfigMap', 'f'));
  for (const query of [next, 'continue=999999-1']) assert.equal((await list(query)).code, 410);
});

test('a list is selected once for all its pages, and again for other rights or on another manager', async (t) => {
  const cluster = new ApiCluster();
  for (const name of 'abc') await cluster.put(object('ConfigMap', name));
  const version = cluster.store.index;
  const page = (offset: number, stack = 'shop', reader = cluster.reader) =>
    cluster.list('ConfigMap', { page: { version, offset, limit: 1 } }, viewerOf([stack]), reader);
  const other = cluster.newReader();
  await cluster.list('ConfigMap', {}, undefined, other);
  await page(0);
  await cluster.delete(object('ConfigMap', 'b'));
  const { mock } = t.mock.method(Catalog.prototype, 'select');
  const second = await page(1);
  assert.deepEqual([second[0]?.metadata.name, mock.callCount()], ['b', 0]);
  assert.deepEqual(await page(1, 'shop', other), second);
  assert.deepEqual(await page(1, 'other'), []);
});

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdtempDisposable, open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { CACHE_BYTES_MAX, Caches } from '../../../src/worker/volumes/restic/cache.ts';
import { Failures, RETRY_MS_MAX } from '../../../src/worker/volumes/restic/failures.ts';

it('gives up only on a request that keeps failing, and masks secrets', () => {
  const failures = new Failures(['hidden']);
  const retry = (pack: string): string =>
    `Save(<data/${pack}>) returned error, retrying after 1.2s: busy for hidden`;
  failures.add(retry('a'), 0);
  failures.add('Save(<data/a>) operation successful after 1 retries', 1);
  for (const pack of ['a', 'b']) failures.add(retry(pack), RETRY_MS_MAX);
  assert.equal(failures.isHopeless, false);
  failures.add(retry('b'), 2 * RETRY_MS_MAX);
  for (const exit of [130, 10, 12]) {
    const { code, message } = failures.toError('there', exit, true);
    assert.deepEqual([code, message], ['UNAVAILABLE', 'there: busy for ***']);
  }
});

it('deletes the least recently used caches, but none in use', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'swarmd-caches-'));
  let nowMs = 0;
  const caches = new Caches(root.path, { ...systemClock(), nowMs: () => (nowMs += 1000) });
  const paths: string[] = [];
  const fill = async (path: string): Promise<void> => {
    paths.push(path);
    await using file = await open(join(path, 'index'), 'w');
    await file.truncate(CACHE_BYTES_MAX);
  };
  await caches.use('a', async (path) => {
    await fill(path);
    for (const name of ['b', 'c']) await caches.use(name, fill);
    assert.deepEqual(paths.map(existsSync), [true, false, true]);
  });
  assert.deepEqual(paths.map(existsSync), [false, false, true]);
});

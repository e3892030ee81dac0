import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdtempDisposable, open, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { CACHE_BYTES_MAX, Caches } from '../../../src/worker/volumes/restic/cache.ts';
import { Failures, RETRY_MS_MAX, wordsOf } from '../../../src/worker/volumes/restic/failures.ts';
import { areRaces } from '../../../src/worker/volumes/restic/races.ts';
import { memoryNeeds } from '../../../src/worker/volumes/restic/run.ts';

it('slows restic down to save memory only on a small host', () => {
  assert.equal(memoryNeeds(2 ** 30).env?.['GOMAXPROCS'], '1');
  assert.deepEqual(memoryNeeds(1.8 * 2 ** 30), {});
});

it('gives up only on complaints without progress, whatever they say, and masks secrets', () => {
  const failures = new Failures(['hidden'], 'once-working', 0);
  const complain = (round: number, doneBytes: number): boolean => {
    failures.addOutput(`{"seconds_elapsed":${round},"bytes_done":${doneBytes}}`);
    for (const request of [0, 1, 2]) failures.add('busy for hidden', round * RETRY_MS_MAX + request);
    return failures.isHopeless;
  };
  assert.equal(
    [1, 1, 2, 3, 3, 3].findIndex((doneBytes, round) => complain(round, doneBytes)),
    5,
  );
  for (const exit of [130, 10, 12]) {
    const { code, message } = failures.toError('there', exit, true);
    assert.deepEqual([code, message], ['UNAVAILABLE', 'there: its requests keep failing (busy for ***)']);
  }
});

it('quotes a heading with the line below it', () => {
  const failures = new Failures([], 'full', 0);
  for (const line of ['error for tree 1:', '  id 1 not found', 'more words']) failures.add(line, 0);
  assert.equal(wordsOf(failures.toError('there', 1, true)), 'error for tree 1: id 1 not found');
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

it('lets a live backup lack only files that have gone or changed', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'swarmd-races-'));
  await writeFile(join(root.path, 'file'), 'text');
  const later = Date.now() + 60_000;
  assert.equal(await areRaces(root.path, ['/data/gone', '/data/file/below'], later), true);
  assert.equal(await areRaces(root.path, ['/data/file'], 0), true);
  for (const path of ['/data/file', '/data', '/data/\uFFFD'])
    assert.equal(await areRaces(root.path, ['/data/gone', path], later), false, path);
});

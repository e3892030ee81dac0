/** Writes of a running service that race with an update of sent files, on a real file system. */
import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import type { BundleEntry } from '../../../../src/model/stack/bundle.ts';
import { type BundleVolume, unpackBundle } from '../../../../src/worker/runtime/docker/storage/bundles.ts';
import { keepingReplaced, lateWrites } from '../../../../src/worker/runtime/docker/storage/replaced-files.ts';

/** Null is a directory. */
type Files = Record<string, string | null>;

function aVolume(t: TestContext) {
  const root = fs.mkdtempSync(join(tmpdir(), 'swarmd-replaced-'));
  t.after(() => fs.rmSync(root, { recursive: true }));
  /** `race` runs once, after the comparison and before the first change. */
  const send = (files: Files, writers: string[] = [], race?: () => void): Promise<string[]> => {
    const races = [race];
    const engine: BundleVolume = {
      read: async (name) => {
        const path = join(root, name);
        if (!fs.existsSync(path)) return null;
        if (fs.statSync(path).isDirectory()) return { type: 'directory', content: Buffer.alloc(0) };
        return { type: 'file', content: await fs.promises.readFile(path) };
      },
      write: async (entries) => {
        races.pop()?.();
        for (const { name, content } of entries) {
          const path = join(root, name);
          fs.mkdirSync(content === undefined ? path : dirname(path), { recursive: true });
          if (content === undefined) continue;
          fs.rmSync(path, { force: true });
          fs.writeFileSync(path, await buffer(content.chunks));
        }
      },
      remove: () => assert.fail('a file was deleted in its place'),
    };
    const entries = Object.entries<string | null>({ '': null, ...files }).map(([name, data]): BundleEntry => {
      const type = data === null ? 'directory' : 'file';
      return { name, type, data: data ?? '', mode: 0o755, uid: 0, gid: 0, isSeed: false };
    });
    return keepingReplaced(
      engine,
      root,
      () => Promise.resolve(writers),
      (volume) => unpackBundle(volume, entries),
    );
  };
  return {
    send,
    at: (name: string) => join(root, 'files', name),
    reported: async () => (await lateWrites(root)).map((path) => fs.readFileSync(path, 'utf8')).sort(),
    keptCount: () => fs.readdirSync(join(root, 'replaced')).length,
  };
}

test('a write between the comparison and the change is kept and reported', async (t) => {
  const { send, at, reported, keptCount } = aVolume(t);
  await send({ edited: '1', renamed: '1', removed: '1', untouched: '1' });
  const next = { edited: '2', renamed: '2', created: '2', untouched: '2' };
  await send(next, ['old'], () => {
    for (const name of ['edited', 'removed', 'created', 'temporary']) fs.writeFileSync(at(name), name);
    fs.renameSync(at('temporary'), at('renamed'));
  });
  await send(next);
  assert.deepEqual(await reported(), ['created', 'edited', 'removed', 'temporary']);
  assert.equal(keptCount(), 4);
  assert.deepEqual(
    Object.fromEntries(fs.readdirSync(at('')).map((name) => [name, fs.readFileSync(at(name), 'utf8')])),
    next,
  );
});

test('a bound file that a task holds open outlasts later updates and the task', async (t) => {
  const { send, at, reported, keptCount } = aVolume(t);
  await send({ '': '1' });
  await using held = await fs.promises.open(at(''), 'a');
  await send({ '': '2' }, ['old']);
  await send({ '': '3' }, ['old']);
  assert.deepEqual([await reported(), keptCount()], [[], 2]);
  await held.write('late');
  await send({ '': '3' }, ['new']);
  assert.deepEqual([await reported(), keptCount()], [['1late'], 1]);
});

test('files and directories change places, and without a writer nothing is kept', async (t) => {
  const { send, at, keptCount } = aVolume(t);
  await send({ a: '1', b: null, 'b/c': '1' });
  assert.deepEqual(await send({ a: null, 'a/c': '2', b: '3' }), []);
  assert.deepEqual(
    ['a/c', 'b'].map((name) => fs.readFileSync(at(name), 'utf8')),
    ['2', '3'],
  );
  assert.equal(keptCount(), 0);
});

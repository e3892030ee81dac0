/** Mirrors of repositories whose files have restic's names, but hold plain words. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { MIRROR_METHOD } from '../../../src/model/volumes/steps.ts';
import {
  adoptRepository,
  dropCopies,
  ownRepository,
  writeManifest,
} from '../../../src/worker/volumes/mirror.ts';
import { startMirrors } from '../../support/fixtures/mirrors.ts';

const id = (word: string): string => hash('sha256', word);
const pack = (word: string): string => `data/${id(word).slice(0, 2)}/${id(word)}`;

async function start(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-mirror-'));
  t.after(() => rmSync(root, { recursive: true }));
  const [source, holder] = [ownRepository(join(root, 'owner')), join(root, 'holder')];
  const write = (path: string, word: string): void => {
    mkdirSync(dirname(join(source, path)), { recursive: true });
    writeFileSync(join(source, path), word);
  };
  const replace = (snapshot: string, packs: string[]): void => {
    rmSync(source, { recursive: true, force: true });
    for (const path of ['config', ...['keys', 'index', 'snapshots'].map((part) => `${part}/${id(snapshot)}`)])
      write(path, snapshot);
    for (const word of packs) write(pack(word), word);
  };
  /** The config and the packs of each whole repository. */
  const held = (): string[] =>
    globSync(`${holder}/{copy-*,repository}`)
      .map((path) =>
        globSync(`${path}/{config,data/*/*}`)
          .map((file) => readFileSync(file, 'utf8'))
          .sort()
          .join(' '),
      )
      .sort();
  const pair = await startMirrors(t, root);
  replace('1', ['a', 'b']);
  await pair.pull(id('1'));
  pair.reads.length = 0;
  return { pair, source, holder, write, replace, held };
}

it('fetches only what is new, and keeps a recorded copy whole whatever became of the source', async (t) => {
  const { pair, holder, replace, held } = await start(t);
  replace('2', ['b', 'c']);
  await pair.pull(id('2'), [id('1')]);
  assert.deepEqual(pair.reads, [
    `keys/${id('2')}`,
    pack('c'),
    `index/${id('2')}`,
    `snapshots/${id('2')}`,
    'config',
  ]);
  await adoptRepository(holder, id('1'));
  replace('3', ['d']);
  await pair.pull(id('3'), [id('1')]);
  await adoptRepository(holder, id('3'));
  assert.deepEqual(held(), ['1 a b', '3 d']);
  await dropCopies(holder);
  assert.deepEqual(held(), ['3 d']);
});

it('keeps its copy when the source is damaged, has the source start anew, and resumes', async (t) => {
  const { pair, source, holder, write, replace, held } = await start(t);
  replace('2', ['a', 'b', 'c']);
  write(pack('c'), 'x');
  await assert.rejects(pair.pull(id('2')), {
    code: 'CORRUPT',
    message: /^cannot copy data from owner: .* is damaged$/,
  });
  assert.ok(!existsSync(join(source, 'config')));
  await assert.rejects(pair.pull(id('2')), { code: 'NOT_FOUND' });
  await assert.rejects(adoptRepository(holder, id('2')), { code: 'NOT_FOUND' });
  assert.deepEqual(held(), ['1 a b']);
  replace('3', ['b', 'c']);
  await pair.pull(id('3'));
  assert.deepEqual(held(), ['3 b c']);
  assert.equal(readdirSync(holder).length, 1);
});

it('keeps its copy when the source has lost a file since it was checked', async (t) => {
  const { pair, source, replace, held } = await start(t);
  replace('2', ['a', 'b', 'c']);
  await writeManifest(source, false);
  rmSync(join(source, pack('a')));
  await writeManifest(source, true);
  await assert.rejects(pair.pull(id('2')), {
    code: 'CORRUPT',
    message: new RegExp(`${pack('a')} is missing`),
  });
  assert.deepEqual(held(), ['1 a b']);
  await writeManifest(source, false);
  await pair.pull(id('2'));
  assert.deepEqual(held(), ['2 b c']);
});

it('replaces a file that was damaged on its own disk, but looks for none while tasks wait', async (t) => {
  const { pair, holder, held } = await start(t);
  writeFileSync(globSync(`${holder}/*/${pack('a')}`).join(), 'x');
  await pair.pull(id('1'), [], true);
  assert.deepEqual(held(), ['1 b x']);
  await pair.pull(id('1'));
  assert.deepEqual(held(), ['1 a b']);
});

it('refuses wrong bytes, a path outside the repository, and more than fits', async (t) => {
  const { pair, held } = await start(t);
  const { serve } = pair;
  for (const [path, bytes, message] of [
    [pack('c'), 1, /do not have the digest/],
    [`../${id('c')}`, 1, /invalid list/],
    [pack('c'), 2 ** 47, /128TiB are needed/],
  ] as const) {
    pair.serve = async (params, stream, context) => {
      const asked = (params as { path?: string }).path;
      if (asked === path) return await stream.write(Buffer.from('x'));
      if (asked === undefined) await stream.write({ path, bytes, digest: `sha256:${id('c')}` });
      await serve(params, stream, context);
    };
    await assert.rejects(pair.pull(id('1')), message);
    assert.deepEqual(held(), ['1 a b']);
  }
});

it('serves only the files of a repository for which the leader admits the reader', async (t) => {
  const connection = await (await start(t)).pair.connect();
  const read = (volumeId: string, path: string) =>
    Array.fromAsync(connection.openStream(MIRROR_METHOD, { volumeId, path }, { signal: t.signal }));
  await assert.rejects(read('v', '../repository/config'), { code: 'INVALID_ARGUMENT' });
  await assert.rejects(read('other', 'config'), { code: 'PERMISSION_DENIED' });
});

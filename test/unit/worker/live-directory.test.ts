/** The files of live directories and the groups of volumes, on a real file system. */
import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { type ArchiveFile, filesBelow } from '../../../src/worker/runtime/docker/files.ts';
import { writeEntry } from '../../../src/worker/runtime/docker/secrets.ts';
import { withDirectories } from '../../../src/worker/runtime/docker/storage/directories.ts';
import { giveToGroup } from '../../../src/worker/runtime/docker/storage/group-tree.ts';
import { rewriteDirectory } from '../../../src/worker/runtime/docker/storage/live-directory.ts';

const asRoot = { skip: process.getuid?.() !== 0 && 'only root can give files away' };
const { signal } = new AbortController();

function scratch(t: TestContext): string {
  const path = fs.mkdtempSync(join(tmpdir(), 'swarmd-files-'));
  t.after(() => fs.rmSync(path, { recursive: true }));
  return path;
}

function directoryOf(contents: Record<string, string>, ...targets: string[]): ArchiveFile {
  const files = Object.entries(contents).map(([name, text]) => ({
    path: `/app/${name}`,
    directory: '/app',
    uid: 0,
    gid: 7,
    mode: 0o440,
    content: Buffer.from(text),
  }));
  const mounts = targets.map((target) => ({ type: 'volume', target, readOnly: false }) as const);
  return withDirectories(files, mounts, ['/app'])[0] as ArchiveFile;
}

/** As a container gets it before the first rewrite, and from a node that rewrites none. */
async function created(t: TestContext, directory: ArchiveFile): Promise<string> {
  const parent = scratch(t);
  for (const file of filesBelow('/0', directory)) await writeEntry(join(parent, file.path), file);
  return join(parent, '0');
}

const visible = (path: string): string[] => fs.readdirSync(path).filter((name) => !name.startsWith('..'));
const ownerOf = (path: string): string => {
  const { uid, gid, mode } = fs.lstatSync(path);
  return `${uid}:${gid} ${(mode & 0o7777).toString(8)}`;
};

test('files link through ..data, which alone changes for new content', asRoot, async (t) => {
  const first = directoryOf({ a: '1', 'sub/b': '2', gone: '3' });
  const place = await created(t, first);
  await rewriteDirectory(place, first, 0);
  const version = fs.readlinkSync(`${place}/..data`);
  assert.match(version, /^\.\.1970_01_01_00_00_00\.\d+$/);
  assert.deepEqual(
    ['a', 'sub'].map((name) => fs.readlinkSync(`${place}/${name}`)),
    ['..data/a', '..data/sub'],
  );
  assert.equal(ownerOf(`${place}/..data/sub/b`), '0:7 440');
  await rewriteDirectory(place, first, 5_000);
  assert.equal(fs.readlinkSync(`${place}/..data`), version);

  const link = fs.lstatSync(`${place}/a`).ino;
  await rewriteDirectory(place, directoryOf({ a: '4', 'sub/b': '5', added: '6' }), 0);
  assert.deepEqual(
    ['a', 'sub/b', 'added'].map((name) => fs.readFileSync(`${place}/${name}`, 'utf8')),
    ['4', '5', '6'],
  );
  assert.deepEqual([visible(place), fs.lstatSync(`${place}/a`).ino], [['a', 'added', 'sub'], link]);
  assert.equal(fs.existsSync(`${place}/${version}`), false);
  await rewriteDirectory(place, directoryOf({}), 0);
  assert.deepEqual([visible(place), visible(`${place}/..data`)], [[], []]);
});

test('mount points outlast a rewrite, also beside files in a subdirectory', asRoot, async (t) => {
  const mounts = ['/app/sub/cache', '/app/hidden'];
  const place = await created(t, directoryOf({ 'sub/a': '1', 'sub/old': '2' }, ...mounts));
  const inodes = (): number[] => ['sub/cache', 'hidden'].map((name) => fs.lstatSync(`${place}/${name}`).ino);
  const before = inodes();
  await rewriteDirectory(place, directoryOf({ 'sub/a': '3', hidden: '4' }, ...mounts), 0);
  assert.deepEqual([inodes(), visible(`${place}/sub`)], [before, ['a', 'cache']]);
  assert.equal(fs.readFileSync(`${place}/sub/a`, 'utf8'), '3');
});

test('a rewrite completes one that was interrupted', asRoot, async (t) => {
  const directory = directoryOf({ a: '1' });
  const place = await created(t, directory);
  await rewriteDirectory(place, directory, 0);
  fs.rmSync(`${place}/a`);
  fs.symlinkSync('nowhere', `${place}/..data_tmp`);
  fs.mkdirSync(`${place}/..half_written`);
  await rewriteDirectory(place, directory, 0);
  assert.deepEqual([fs.readdirSync(place).length, fs.readFileSync(`${place}/a`, 'utf8')], [3, '1']);
});

test('a group gets all content of a volume, and nothing that a link leads to', asRoot, async (t) => {
  const [root, outside] = [scratch(t), scratch(t)];
  fs.writeFileSync(`${outside}/file`, '', { mode: 0o600 });
  fs.mkdirSync(`${root}/data/deep`, { recursive: true, mode: 0o700 });
  const odd = Buffer.concat([Buffer.from(`${root}/data/é`), Buffer.from([0xff])]);
  for (const path of [`${root}/data/deep/file`, odd]) fs.writeFileSync(path, '', { mode: 0o500 });
  fs.chownSync(`${root}/data/deep/file`, 5, 5);
  fs.symlinkSync(outside, `${root}/data/directory`);
  fs.symlinkSync(`${outside}/file`, `${root}/link`);
  assert.equal(await giveToGroup(root, { gid: 7, when: 'root-mismatch' }, signal), null);
  assert.deepEqual(
    [root, `${root}/data/deep`, `${root}/data/deep/file`, `${root}/link`, outside, `${outside}/file`].map(
      ownerOf,
    ),
    ['0:7 2770', '0:7 2770', '5:7 760', '0:7 777', '0:0 700', '0:0 600'],
  );
  assert.equal(fs.statSync(odd).gid, 7);

  fs.chmodSync(`${root}/data`, 0o700);
  await giveToGroup(root, { gid: 7, when: 'root-mismatch' }, signal);
  assert.equal(ownerOf(`${root}/data`), '0:7 700');
  await giveToGroup(root, { gid: 7, when: 'always' }, signal);
  assert.equal(ownerOf(`${root}/data`), '0:7 2770');
});

test('the root keeps its group until all content has the new one', asRoot, async (t) => {
  const root = scratch(t);
  for (const name of ['a', 'b']) fs.mkdirSync(`${root}/${name}`);
  await assert.rejects(giveToGroup(root, { gid: 7, when: 'always' }, AbortSignal.abort()));
  assert.equal(ownerOf(root), '0:0 700');
});

/** Walks through a volume's files, on a real file system. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdir, mkdtempDisposable, rename, stat, symlink, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { ALL_IN_GIT } from '../../../../src/model/volumes/objects.ts';
import { fileAges, NEVER } from '../../../../src/worker/volumes/disk.ts';
import { checkoutFiles } from '../../../../src/worker/volumes/paths/git-index.ts';
import { jobs } from '../../../../src/worker/volumes/trees/jobs.ts';
import { treeAt } from '../../../../src/worker/volumes/trees/walk.ts';
import { PUSH } from '../../../support/fixtures/push.ts';

test('ages are the birth times of files, and not of directories', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'ages $x '));
  await mkdir(join(root.path, '18/docker'), { recursive: true });
  assert.deepEqual(await fileAges(root.path, undefined, NEVER), {});
  const times: number[] = [];
  for (const name of ['18/docker/PG_VERSION', 'a\nb']) {
    const path = join(root.path, name);
    await writeFile(path, '');
    await utimes(path, 1, 1);
    times.push(Number((await stat(path, { bigint: true })).birthtimeMs));
  }
  const [oldestAt, newestAt] = times;
  const { digest: _digest, ...ages } = (await fileAges(root.path, undefined, NEVER)).files ?? {};
  assert.deepEqual(ages, oldestAt === 0 ? {} : { count: 2, oldestAt, newestAt });
});

test('beside tracked files, the others have their own ages, at any depth', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'ages-'));
  const site = join(root.path, 'site');
  const untracked = async (command: string) => {
    execFileSync('sh', ['-ec', command], { cwd: root.path });
    const { tracked } = await checkoutFiles(site);
    return jobs.date(
      treeAt(site, () => {}),
      Infinity,
      tracked,
    ).count;
  };
  assert.equal(await untracked('mkdir -p site/1/2/3; touch site/a site.txt; git init -q; git add .'), 0);
  assert.equal(await untracked('touch site/1/2/3/upload'), 1);
});

test('a digest covers names, contents and links at any depth, and only a small tree has one', async () => {
  const digestOf = async (name: string, content: string, link: string, bytesMax = 5) => {
    await using root = await mkdtempDisposable(join(tmpdir(), 'digest-'));
    await mkdir(join(root.path, 'a/b/c/d'), { recursive: true });
    await writeFile(join(root.path, 'a/b/c/d', name), content);
    await symlink(link, join(root.path, 'link'));
    return jobs.digest(
      treeAt(root.path, () => {}),
      new Map(),
      10,
      bytesMax,
    );
  };
  const first = (await digestOf('page', 'hello', 'a')) ?? assert.fail();
  assert.equal(await digestOf('page', 'hello', 'a'), first);
  for (const other of [
    digestOf('Page', 'hello', 'a'),
    digestOf('page', 'jello', 'a'),
    digestOf('page', 'hello', 'b'),
  ])
    assert.notEqual((await other) ?? assert.fail(), first);
  assert.equal(await digestOf('page', 'hello', 'a', 4), undefined);
});

test('a digest leaves out what is pushed, however large, but not a file that was written since', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'digest-'));
  const site = join(root.path, 'site');
  const sh = (command: string) => execFileSync('sh', ['-ec', command], { cwd: root.path });
  const digest = async () =>
    jobs.digest(
      treeAt(site, () => {}),
      (await checkoutFiles(site)).pushed,
      2,
      5,
    );
  sh('mkdir -p site/a; for f in a/é b c; do echo large file >site/$f; done; echo 1 >site/db; ln -s b site/l');
  assert.equal(await digest(), undefined);
  sh('git init -q; git add .');
  assert.equal(await digest(), undefined);
  sh(PUSH);
  assert.equal(await digest(), ALL_IN_GIT);
  sh('echo 2 >site/db; touch -d tomorrow site/db');
  const written = await digest();
  assert.ok(written);
  sh(`echo another commit >site/b; git add site/b; ${PUSH}`);
  assert.equal(await digest(), written);
});

test('a walk follows no link that replaces a directory, before or after it has entered', async () => {
  for (const moment of ['d', 'd/a']) {
    await using root = await mkdtempDisposable(join(tmpdir(), 'walk-'));
    const at = (path: string): string => join(root.path, path);
    for (const path of ['volume/d/a', 'volume/d/b', 'host/b/secret'])
      await mkdir(at(path), { recursive: true });
    const seen: string[] = [];
    for (const { names } of treeAt(at('volume'), () => {})()) {
      seen.push(names.join('/'));
      if (seen.at(-1) !== moment) continue;
      await rename(at('volume/d'), at('volume/moved'));
      await symlink(at('host'), at('volume/d'));
    }
    assert.deepEqual(seen, moment === 'd' ? ['', 'd'] : ['', 'd', 'd/a', 'd/b']);
  }
});

/** When a node creates the missing source of a bind. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempDisposableSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { STACK_LABEL } from '../../../../src/model/objects.ts';
import { hostVolume } from '../../../../src/model/placement/host-paths.ts';
import { recordBoundPaths } from '../../../../src/worker/runtime/docker/bound-paths.ts';
import { createNewDirectory } from '../../../../src/worker/volumes/paths/new-directory.ts';
import { Sightings } from '../../../../src/worker/volumes/paths/sightings.ts';

function node() {
  const root = mkdtempDisposableSync(join(tmpdir(), 'swarmd-new-directory-'));
  const sightings = new Sightings(root.path, { monotonicMs: () => 0 });
  const path = join(root.path, 'srv', 'rows');
  const task = {
    serviceAnnotations: { labels: { [STACK_LABEL]: 'shop' } },
    stackCreatedAt: 1,
    spec: { container: { mounts: [{ type: 'bind', source: path, target: '/rows', readOnly: false }] } },
  } as never;
  const create = (stackCreatedAt = 1) =>
    createNewDirectory(root.path, sightings, { stack: 'shop', stackCreatedAt, path });
  return { root: root.path, sightings, path, task, create, [Symbol.dispose]: () => root.remove() };
}

test('a new path is created with its parents, and marked as without an owner', async () => {
  using one = node();
  assert.deepEqual([await one.create(), await one.create()], [true, false]);
  const isMarked = (path: string): boolean => (statSync(path).mode & 0o1000) !== 0;
  assert.deepEqual([one.path, join(one.root, 'srv')].map(isMarked), [true, false]);
});

test('a directory that the stack has used is created again only after the stack was removed', async () => {
  using one = node();
  mkdirSync(one.path, { recursive: true });
  await one.sightings.adoptFor(
    { ...one.task, status: {} },
    { name: hostVolume('shop', one.path), path: one.path },
    one.path,
  );
  rmSync(one.path, { recursive: true });
  assert.deepEqual([await one.create(1), await one.create(2)], [false, true]);
});

test('a path that other tasks have written is not created', async () => {
  using one = node();
  await recordBoundPaths(one.root, one.task);
  assert.equal(await one.create(), false);
});

test('nothing is created behind a link that leads nowhere', async () => {
  using one = node();
  symlinkSync(join(one.root, 'disk'), join(one.root, 'srv'));
  assert.deepEqual([await one.create(), existsSync(join(one.root, 'disk'))], [false, false]);
});

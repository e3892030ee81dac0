/** How a node unpacks the files of a project into a volume that services write. */
import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import type { BundleEntry } from '../../../../src/model/stack/bundle.ts';
import { flatVolume } from '../../../../src/worker/runtime/docker/storage/bundle-layout.ts';
import {
  type BundleVolume,
  readBundle,
  unpackBundle,
} from '../../../../src/worker/runtime/docker/storage/bundles.ts';

/** Null is a directory. */
type Files = Record<string, string | null>;

function entriesOf(files: Files, isSeed = false): BundleEntry[] {
  return Object.entries(files).map(([name, data]) => ({
    name,
    type: data === null ? 'directory' : 'file',
    data: data ?? '',
    mode: 0o755,
    uid: 0,
    gid: 0,
    isSeed,
  }));
}

function aVolume() {
  const disk = new Map<string, string | null>();
  const volume: BundleVolume = {
    read: (path) => {
      const data = disk.get(path);
      return Promise.resolve(
        data === undefined
          ? null
          : { type: data === null ? 'directory' : 'file', content: Buffer.from(data ?? '') },
      );
    },
    write: async (entries) => {
      for (const { name, content } of entries) {
        assert.ok(
          !disk.has(name) || (disk.get(name) === null) === (content === undefined),
          `${name} has another type`,
        );
        disk.set(name, content === undefined ? null : (await buffer(content.chunks)).toString());
      }
    },
    remove: (path) =>
      Promise.resolve(!disk.keys().some((one) => one.startsWith(`${path}/`)) && disk.delete(path)),
  };
  return {
    disk,
    volume,
    send: async (files: Files, isSeed = false) =>
      (await unpackBundle(volume, entriesOf({ '': null, ...files }, isSeed))).join(),
    seen: (): Files =>
      Object.fromEntries(
        [...disk].filter(([path]) => path.startsWith('files/')).map(([path, data]) => [path.slice(6), data]),
      ),
  };
}

test('edits arrive and roll back around what the service wrote, changed and deleted', async () => {
  const { disk, send, seen } = aVolume();
  const first = { conf: '1', state: '0', installer: 'i', shape: 'file' };
  await send(first);
  disk.set('files/state', '7').set('files/own', 'o').delete('files/installer');
  const added = { conf: '2', shape: null, 'shape/a': 'a', new: 'n' };
  assert.equal(await send({ ...first, ...added }), '');
  assert.deepEqual(seen(), { ...added, state: '7', own: 'o' });
  assert.equal(await send(first), '');
  assert.deepEqual(seen(), { conf: '1', shape: 'file', state: '7', own: 'o' });
});

test('nothing is updated while a file differs on both sides', async () => {
  for (const name of ['sent', 'own']) {
    const { disk, send, seen } = aVolume();
    await send({ conf: '1', sent: 's', old: 'o' });
    disk.set(`files/${name}`, 'node');
    const before = seen();
    assert.match(
      await send({ conf: '2', [name]: 'laptop' }),
      new RegExp(`no file was updated, because ${name} changed`),
    );
    assert.deepEqual(seen(), before);
    assert.equal(await send({ conf: '2', [name]: 'node' }), '');
    assert.deepEqual(seen(), { conf: '2', [name]: 'node' });
  }
});

test('a directory in which the service wrote does not become a file', async () => {
  const { disk, send, seen } = aVolume();
  await send({ x: null });
  disk.set('files/x/own', 'o');
  assert.match(await send({ x: 'file' }), /no file was updated, because x changed/);
  assert.deepEqual(seen(), { x: null, 'x/own': 'o' });
});

test('files that left the project stay if the service changed one, or if they are no longer bound', async () => {
  const { disk, volume, send, seen } = aVolume();
  await send({ table: 't', index: 'i', conf: '1' });
  await unpackBundle(volume, entriesOf({ conf: '2' }));
  disk.set('files/table', 'rows');
  assert.match(await send({ conf: '2' }), /keeps table, index/);
  assert.deepEqual(seen(), { table: 'rows', index: 'i', conf: '2' });
});

test('data is copied once, and never removed', async () => {
  const { send, seen } = aVolume();
  await send({ db: '1' }, true);
  await send({ db: '2', wal: 'w' }, true);
  await send({});
  assert.deepEqual(seen(), { db: '1' });
});

test('a damaged bundle, and a name outside the volume, are refused', async () => {
  const packed = (name: string) => gzipSync(`${JSON.stringify(entriesOf({ [name]: 'x' })[0])}\n`);
  assert.deepEqual(await readBundle([packed('b'), packed('a')]), entriesOf({ a: 'x', b: 'x' }));
  for (const bad of [packed('../sent.json'), packed('/a'), packed('a').subarray(0, 30)])
    await assert.rejects(readBundle([bad]), /invalid bundle/);
});

test("a service's files outlast a copy of them in the project", async () => {
  const { disk, send, seen } = aVolume();
  await send({ state: '0' });
  disk.set('files/state', '7').set('files/photo', 'p');
  assert.equal(await send({ state: '7', photo: 'p' }), '');
  // A rollback, or another person's checkout.
  assert.equal(await send({ state: '0' }), '');
  assert.deepEqual(seen(), { state: '7', photo: 'p' });
});

test('nothing is written or removed through a link that a service put in place of a directory', async () => {
  const { volume, send, seen } = aVolume();
  const first = { conf: null, 'conf/a': '1' };
  await send(first);
  const linked: BundleVolume = {
    ...volume,
    read: async (path) =>
      path === 'files/conf' ? { type: 'symlink', content: Buffer.from('backup') } : await volume.read(path),
  };
  const sendLinked = async (files: Files) =>
    (await unpackBundle(linked, entriesOf({ '': null, ...files }))).join();
  assert.match(await sendLinked({ ...first, 'conf/a': '2', 'conf/b': 'b' }), /because conf changed/);
  await sendLinked({ conf: null });
  assert.deepEqual(seen(), first);
});

test('the files of an interrupted first copy follow later edits', async () => {
  const { disk, send, seen } = aVolume();
  await send({ conf: '1' });
  disk.delete('sent.json');
  for (const conf of ['1', '2']) assert.equal(await send({ conf }), '');
  assert.deepEqual(seen(), { conf: '2' });
});

test('data that is newly mounted is copied, but none joins what the node has', async () => {
  const { volume, send, seen } = aVolume();
  await send({ db: '1' }, true);
  const mounted = ['files', 'files/db', 'files/new.db', 'files/data/a'];
  const added = { 'new.db': 'n', data: null, 'data/a': 'a', 'data/b': 'b' };
  for (const more of [
    { db: '2', 'db-wal': 'w' },
    { 'new.db': '2', 'data/c': 'c' },
  ] as Files[]) {
    assert.deepEqual(await unpackBundle(volume, entriesOf({ ...added, ...more }, true), mounted), []);
    assert.deepEqual(seen(), { db: '1', ...added });
  }
});

test('a conflict fails the task that would get an empty directory in place of its files', async () => {
  const { disk, volume, send } = aVolume();
  await send({ conf: '1' });
  disk.set('files/conf', 'node');
  const entries = entriesOf({ conf: '2', new: 'n' });
  await assert.rejects(unpackBundle(volume, entries, ['files/new']), /because conf changed/);
  assert.match((await unpackBundle(volume, entries, ['files/blank'])).join(), /because conf changed/);
});

test('an interrupted update is named, also after a rollback, and its advice repairs it', async () => {
  const { disk, volume, send, seen } = aVolume();
  await send({ conf: '1' });
  const write: BundleVolume['write'] = async (entries) => {
    await volume.write(
      entries.slice(
        0,
        entries.findIndex(({ name }) => name === 'files/conf'),
      ),
    );
    disk.set('files/conf', 'ha');
    throw new Error('disk full');
  };
  await assert.rejects(unpackBundle({ ...volume, write }, entriesOf({ conf: 'half' })), /disk full/);
  for (const conf of ['half', '1']) assert.match(await send({ conf }), /conf may be incomplete/);
  disk.delete('files/conf');
  assert.equal(await send({ conf: '1' }), '');
  assert.deepEqual(seen(), { conf: '1' });
  assert.equal(await send({ conf: '1' }), '');
});

test('a volume that cannot keep replaced files is not changed under a writer', async () => {
  const { volume, send, seen } = aVolume();
  volume.isBusy = () => Promise.resolve(true);
  assert.deepEqual([await send({ a: '1' }), await send({ a: '1' })], ['', '']);
  for (const files of [{ a: '2' }, { a: '1', b: '1' }, {}] as Files[])
    assert.match(await send(files), /no file was updated, because another container can write/);
  assert.deepEqual(seen(), { a: '1' });
});

test('commits update and remove what a laptop sent as data, around what the service wrote', async () => {
  const { disk, send, seen } = aVolume();
  await send({ prices: '1', state: '0' }, true);
  disk.set('files/state', '7');
  assert.equal(await send({ prices: '2', state: '0' }), '');
  await send({ prices: 'laptop', state: '0' }, true);
  assert.equal(await send({ prices: '3' }), '');
  assert.deepEqual(seen(), { prices: '3', state: '7' });
  assert.equal(await send({}, true), '');
  assert.deepEqual(seen(), { state: '7' });
});

test('a volume that began empty gets files beside those of the service, but no database', async () => {
  const { disk, volume } = aVolume();
  disk.set('upload', 'u');
  const send = async (files: Files, isSeed = false) =>
    (await unpackBundle(await flatVolume(volume), entriesOf({ '': null, ...files }, isSeed))).join();
  const seen = () => Object.fromEntries([...disk].filter(([path]) => !path.startsWith('.swarmd')));
  assert.equal(await send({ 'app.db': 'd' }, true), '');
  assert.equal(disk.get('.swarmd'), null);
  assert.match(await send({ upload: 'other' }), /upload changed both/);
  for (const logo of ['1', '2']) {
    assert.equal(await send({ logo, upload: 'u' }), '');
    assert.deepEqual(seen(), { logo, upload: 'u' });
  }
  await send({}, true);
  assert.deepEqual(seen(), { upload: 'u' });
  disk.set('.swarmd', 'own');
  await assert.rejects(send({}), /not a directory/);
});

test('the advice for a conflict needs no checkout, and works', async () => {
  const { disk, volume, send, seen } = aVolume();
  await send({ conf: '1' });
  disk.set('files/conf', 'node');
  const restart = async () => (await unpackBundle(volume, entriesOf({ conf: '2' }), [], 'shop_web')).join();
  assert.match(await restart(), /delete the node's copy, then run "swarmd service update --force shop_web"$/);
  disk.delete('files/conf');
  assert.deepEqual([await restart(), seen()], ['', { conf: '2' }]);
});

test('the first committed file outlasts a rollback if the service changed it', async () => {
  const { disk, volume } = aVolume();
  const flat = await flatVolume(volume);
  await unpackBundle(flat, entriesOf({ '': null, conf: '1' }));
  disk.set('conf', 'own');
  assert.match((await unpackBundle(flat, entriesOf({ '': null }, true))).join(), /keeps conf/);
  assert.equal(disk.get('conf'), 'own');
});

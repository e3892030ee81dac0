/** Who gets new storage and sent files, in whichever order their containers start. */
import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { gzipSync } from 'node:zlib';
import { extract } from 'tar-stream';
import { STACK_LABEL } from '../../../../../src/model/meta.ts';
import { partTarget } from '../../../../../src/model/stack/bundle.ts';
import { UNOWNED_MODE } from '../../../../../src/model/volumes/whereabouts.ts';
import { tarOf } from '../../../../../src/worker/runtime/artifacts/entries.ts';
import { textEntry } from '../../../../../src/worker/runtime/docker/storage/bundles.ts';
import { giveToUser } from '../../../../../src/worker/runtime/docker/storage/new-storage.ts';
import { TaskStorage } from '../../../../../src/worker/runtime/docker/storage/task-storage.ts';

const asRoot = { skip: process.getuid?.() !== 0 && 'only root can give files away' };
const { signal } = new AbortController();

interface Container {
  readonly user: string;
  readonly readOnly?: boolean;
}

const APP: Container = { user: '70:71' };
const ROOT: Container = { user: '' };
const READER: Container = { user: '33:33', readOnly: true };
const SIDECARS = { root: ROOT, 'a reader': READER };

/** An engine's archive calls, on a directory. */
function helperIn(root: string, Name: string) {
  const local = (path: string): string => join(root, path.slice(path.indexOf(Name) + Name.length));
  return {
    inspect: async () => ({ Config: { User: '' } }),
    remove: async () => {},
    getArchive: async ({ path }: { path: string }) => {
      const stats = fs.lstatSync(local(path), { throwIfNoEntry: false });
      if (stats === undefined) return null;
      const entry = stats.isFile()
        ? textEntry('a', fs.readFileSync(local(path), 'utf8'))
        : ({
            name: 'a',
            type: stats.isDirectory() ? 'directory' : 'symlink',
            mode: 0o755,
            linkname: 'b',
          } as const);
      return Readable.from(tarOf([entry]));
    },
    putArchive: async (archive: Readable) => {
      for await (const body of archive.pipe(extract())) {
        const { name, type, uid, gid } = body.header;
        const content = await buffer(body);
        const path = join(root, name);
        fs.mkdirSync(type === 'file' ? dirname(path) : path, { recursive: true });
        if (type === 'file') fs.writeFileSync(path, content);
        fs.chownSync(path, uid, gid);
      }
    },
  };
}

/** An empty `Name` stands for a directory of the host. */
function someStorage(t: TestContext, Name: string) {
  const root = fs.mkdtempSync(join(tmpdir(), 'swarmd-storage-'));
  t.after(() => fs.rmSync(root, { recursive: true }));
  fs.chmodSync(root, Name === '' ? UNOWNED_MODE : 0o755);
  const getContainer = () => helperIn(root, Name);
  const volume = { Id: 'helper', Name, Driver: 'local', Mountpoint: root };
  const engine = {
    host: 'unix:///engine',
    factsNow: { engineVersion: '28.0.0' },
    post: async () => volume,
    json: async (_method: string, path: string) => (path.startsWith('/volumes') ? volume : []),
    call: (_what: string, _signal: unknown, work: () => unknown) => work(),
    reads: { getContainer, getVolume: () => ({ inspect: async () => volume }) },
    changes: { getContainer },
  };
  const storage = new TaskStorage(engine as never, 'n');
  /** A name of `sent` with a dot is a file. Resolves to the targets of the container's mounts. */
  const start = async ({ user, readOnly = false }: Container, sent: string[] = []): Promise<string[]> => {
    const lines = ['', ...sent].map((name) => {
      const type = name.includes('.') ? 'file' : 'directory';
      return `${JSON.stringify({ name, type, data: '', mode: 0o755, uid: 1000, gid: 1000, isSeed: false })}\n`;
    });
    const options = Name.includes('_files.') ? { subpath: 'files' } : {};
    const container = {
      image: 'x',
      user,
      mounts: Name === '' ? [] : [{ type: 'volume', source: Name, target: '/a', readOnly, volume: options }],
      secrets: sent.length === 0 ? [] : [{ id: 's', file: { name: partTarget(Name, 0) } }],
    };
    const task = { id: 't', serviceAnnotations: { labels: { [STACK_LABEL]: 'shop' } }, spec: { container } };
    const setup = { secrets: new Map([['s', gzipSync(lines.join(''))]]) };
    const plan = await storage.plan(task as never, setup as never, '', signal);
    const [parts, info, mount] = [
      { engine, nodeId: 'n' },
      { Config: { User: user } },
      { Name, Source: root },
    ];
    if (!readOnly) await giveToUser(parts as never, task as never, info as never, mount as never, signal);
    return plan.task.spec.container.mounts.map(({ target }) => target);
  };
  const owners = (...names: string[]): number[] => names.map((name) => fs.lstatSync(join(root, name)).uid);
  return { root, start, owners };
}

for (const [who, sidecar] of Object.entries(SIDECARS)) {
  for (const [Name, top, sent] of [
    ['shop_files.a', 'files', ['logs', 'logs/a.txt']],
    ['shop_bind.a', '', ['logs', 'logs/a.txt']],
    ['shop_bind.a', '', ['logs', 'logs/old']],
  ] as const)
    test(`the writer gets ${sent[1]} in ${Name} after ${who} has started`, asRoot, async (t) => {
      const { start, owners } = someStorage(t, Name);
      const paths = ['', ...sent].map((name) => join(top, name));
      for (const one of [sidecar, APP, sidecar, { user: '80:80' }]) await start(one, [...sent]);
      assert.deepEqual(owners(...paths), [70, 70, 70]);
    });
}

for (const Name of ['', 'shop_bind.a'])
  test(`the writer gets ${Name || 'a directory'} after root has written there`, asRoot, async (t) => {
    const { root, start, owners } = someStorage(t, Name);
    await start(ROOT);
    fs.writeFileSync(join(root, 'lock'), '');
    await start(APP);
    assert.deepEqual([owners('', 'lock'), fs.statSync(root).mode & 0o7777], [[70, 0], 0o755]);
  });

test('a volume that had files keeps its owner', asRoot, async (t) => {
  const { root, start, owners } = someStorage(t, 'shop_bind.a');
  fs.writeFileSync(join(root, 'rows'), '');
  for (const one of [ROOT, APP]) await start(one, ['logs']);
  assert.deepEqual(owners('', 'rows', 'logs'), [0, 0, 1000]);
});

test(
  'sent files keep the owners of an earlier release, and those that a service gave them',
  asRoot,
  async (t) => {
    const [earlier, changed] = [someStorage(t, 'shop_files.a'), someStorage(t, 'shop_files.a')];
    for (const { start } of [earlier, changed]) await start(ROOT, ['a.txt']);
    fs.rmSync(join(earlier.root, 'owner'));
    fs.chownSync(join(changed.root, 'files/a.txt'), 999, 999);
    for (const { start } of [earlier, changed]) await start(APP, ['a.txt']);
    assert.deepEqual([earlier.owners('files/a.txt'), changed.owners('files/a.txt')], [[1000], [999]]);
  },
);

test('a volume that started empty has no records before its first file', asRoot, async (t) => {
  const { root, start, owners } = someStorage(t, 'shop_bind.a');
  assert.deepEqual(await start(APP, ['base', 'deep/er']), ['/a']);
  assert.deepEqual(fs.readdirSync(root, { recursive: true, encoding: 'utf8' }).toSorted(), [
    'base',
    'deep',
    'deep/er',
  ]);
  assert.deepEqual(await start(ROOT, ['base', 'base/a.txt']), ['/a', '/a/.swarmd']);
  assert.deepEqual(owners('base/a.txt'), [70]);
});

test('no directory is created or given away through a link', asRoot, async (t) => {
  const [{ root, start }, other] = [someStorage(t, 'shop_bind.a'), someStorage(t, '')];
  await start(ROOT, ['logs', 'logs/old']);
  fs.renameSync(join(root, 'logs/old'), join(other.root, 'old'));
  fs.rmdirSync(join(root, 'logs'));
  fs.symlinkSync(other.root, join(root, 'logs'));
  await start(APP, ['logs', 'logs/new', 'logs/old']);
  assert.deepEqual([fs.readdirSync(other.root), other.owners('', 'old')], [['old'], [0, 1000]]);
});

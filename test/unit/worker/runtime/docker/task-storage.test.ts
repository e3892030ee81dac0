/** Updates of sent files by a daemon that cannot keep replaced ones, while containers start and end. */
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { partTarget } from '../../../../../src/model/stack/bundle.ts';
import { tarOf } from '../../../../../src/worker/runtime/artifacts/entries.ts';
import { NODE_LABEL } from '../../../../../src/worker/runtime/docker/container-options.ts';
import { RECORD, recordEntry } from '../../../../../src/worker/runtime/docker/storage/bundles.ts';
import { TaskStorage } from '../../../../../src/worker/runtime/docker/storage/task-storage.ts';

const { signal } = new AbortController();
const Name = '_files.a';
const aWriter = (State: string, node = 'n') => ({
  Id: 'w',
  State,
  Labels: { [NODE_LABEL]: node },
  Mounts: [{ Name, RW: true }],
});

function aNode(containers: ReturnType<typeof aWriter>[], on: { read?(): unknown; write?(): unknown } = {}) {
  const events: string[] = [];
  const getContainer = (id: string) => ({
    inspect: async () => containers.find(({ Id }) => Id === id) ?? { Mounts: null },
    remove: async () => {},
    getArchive: async ({ path }: { path: string }) => {
      on.read?.();
      return path.endsWith(RECORD) ? Readable.from(tarOf([recordEntry(RECORD, [])])) : null;
    },
    putArchive: async (archive: Readable) => {
      await on.write?.();
      await buffer(archive);
      events.push('written');
    },
  });
  const engine = {
    host: 'remote',
    factsNow: { engineVersion: '28.0.0' },
    post: async () => ({ Id: 'helper', Name, Driver: 'local' }),
    json: async () => containers,
    call: (_what: string, _signal: unknown, work: () => unknown) => work(),
    reads: { getContainer },
    changes: { getContainer },
  };
  const storage = new TaskStorage(engine as never, 'n');
  const container = {
    image: 'x',
    mounts: [{ type: 'volume', source: Name, target: '/a', volume: { subpath: 'other' } }],
    secrets: [{ id: 's', file: { name: partTarget(Name, 0) } }],
  };
  const task = { id: 't', serviceAnnotations: { labels: {} }, spec: { container } };
  const entry = { name: '', type: 'file', data: 'new', mode: 0o600, uid: 0, gid: 0, isSeed: false };
  const setup = { secrets: new Map([['s', gzipSync(`${JSON.stringify(entry)}\n`)]]) };
  const update = async () => (await storage.plan(task as never, setup as never, '', signal)).warnings.join();
  return { storage, events, update };
}

test('a container that is created during the update starts after it, and others do not wait', async () => {
  const containers: ReturnType<typeof aWriter>[] = [];
  const starts: Promise<unknown>[] = [];
  const { storage, events, update } = aNode(containers, {
    write: () => {
      containers.push(aWriter('created'));
      for (const id of ['w', 'other'])
        starts.push(storage.bundles.admit(id, signal).then(() => events.push(id)));
      return setImmediate();
    },
  });
  assert.equal(await update(), '');
  await Promise.all(starts);
  assert.deepEqual(events, ['other', 'written', 'w']);
});

test('a container that is starting again is a writer', async () => {
  const { storage, update } = aNode([aWriter('exited')]);
  {
    using _starting = await storage.bundles.admit('w', signal);
    assert.match(await update(), /no file was updated/);
  }
  assert.equal(await update(), '');
});

test('a writer that ends while files are compared prevents the update', async () => {
  const containers = [aWriter('running')];
  const { events, update } = aNode(containers, { read: () => containers.pop() });
  assert.match(await update(), /no file was updated/);
  assert.deepEqual(events, []);
});

for (const [step, warning] of [
  ['read', /no file was updated/],
  ['write', /may have lost a write/],
] as const)
  test(`a container that is no task and appears at the ${step} is reported`, async () => {
    const containers: ReturnType<typeof aWriter>[] = [];
    const { update } = aNode(containers, { [step]: () => containers.push(aWriter('running', '')) });
    assert.match(await update(), warning);
  });

/** Every stored file of a newer format is rejected as newer, and nothing in the data directory changes. */
import assert from 'node:assert/strict';
import { globSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { crc32 } from 'node:zlib';
import { META_KEY } from '../../src/raft/storage/keys.ts';
import { openDatabase } from '../../src/raft/storage/level-database.ts';
import { LocalCluster, NODE_FLAGS } from './lib/cluster.ts';

const cluster = new LocalCluster();
after(() => cluster.remove());
const daemon = cluster.daemon('m1');
const snapshot = join(cluster.place.directory, 'saved');
const NEWER = JSON.stringify({ format: 2, layout: 'another' });
let taskId = '';

before(async () => {
  await daemon.start('init', ...NODE_FLAGS);
  await daemon.run('service', 'create', '-d', '--runtime', 'process', '--name', 'web', 'sleep', '600');
  taskId = (await daemon.waitForRunning('web', 1))[0]?.id ?? '';
  await daemon.run('snapshot', 'save', snapshot);
  daemon.signal('SIGUSR2');
  await daemon.ended();
});

/** The content of every file but the daemon's own output. */
function contents(): Record<string, string> {
  const paths = globSync('**', { cwd: daemon.dataDir, exclude: ['swarmd.log'] });
  const files = paths.map((path) => join(daemon.dataDir, path)).filter((path) => statSync(path).isFile());
  return Object.fromEntries(files.map((path) => [path, readFileSync(path, 'base64')]));
}

async function assertRejected(subject: string, args: readonly string[]): Promise<void> {
  const { code, stderr } = await daemon.attempt(...args);
  assert.ok(stderr.includes(`${subject} was written by a newer swarmd`), stderr);
  assert.doesNotMatch(stderr, /leave|remove|empty|restore the|damaged/);
  assert.equal(code, 1);
}

/** Runs each command while the file has other content, then puts the file back. */
async function withFile(
  path: string,
  content: string,
  commands: readonly (readonly string[])[],
): Promise<void> {
  const original = readFileSync(path, { flag: 'a+' });
  writeFileSync(path, content, 'latin1');
  try {
    const stored = contents();
    for (const args of commands) await assertRejected(path, args);
    assert.deepEqual(contents(), stored);
  } finally {
    writeFileSync(path, original);
  }
}

test('every JSON file states its format, or is a bare list as in the first format', () => {
  const paths = globSync('**/*.json', { cwd: daemon.dataDir });
  const unversioned = paths.filter((path) => {
    const document = JSON.parse(readFileSync(join(daemon.dataDir, path), 'utf8')) as { format?: number };
    return document.format !== 1;
  });
  assert.ok(paths.length >= 7, paths.join());
  assert.deepEqual(unversioned, ['worker/managers.json']);
});

test('a newer identity stops every command that opens the data directory', async () => {
  await withFile(join(daemon.dataDir, 'identity.json'), NEWER, [
    ['daemon', '--dns-addr', 'none'],
    ['init', ...NODE_FLAGS],
    ['init', '--force-new-cluster'],
    ['snapshot', 'restore', snapshot],
    ['log', 'inspect'],
  ]);
});

test('newer keys, options and worker records stop the daemon', async () => {
  await withFile(join(daemon.dataDir, 'node.key'), 'Format: 2\nanother layout\n', [['daemon']]);
  for (const name of [
    'daemon.json',
    'leftovers.json',
    'worker/managers.json',
    'worker/routing.json',
    `worker/tasks/${taskId}.json`,
    `tasks/${taskId}/task.json`,
    `tasks/${taskId}/run.json`,
  ])
    await withFile(join(daemon.dataDir, name), NEWER, [['daemon']]);
});

test('a newer saved snapshot is not restored, whatever follows its header', async () => {
  const header = readFileSync(snapshot, 'latin1').replace('"format":1', '"format":2');
  await withFile(snapshot, `${header}another trailer`, [['snapshot', 'restore', snapshot]]);
});

test('a newer Raft log is neither opened nor reported as damaged, and the task survives all this', async () => {
  const directory = join(daemon.dataDir, 'raft');
  const replaceOwner = async (record: Uint8Array): Promise<Uint8Array> => {
    const database = await openDatabase(directory, false);
    const original = await database.get(META_KEY);
    await database.put(META_KEY, record);
    await database.close();
    return original;
  };
  const record = Buffer.from('....\x05another layout');
  record.writeUInt32BE(crc32(record.subarray(4)));
  const original = await replaceOwner(record);
  for (const args of [['daemon'], ['log', 'inspect']]) await assertRejected(directory, args);
  assert.deepEqual(Buffer.from(await replaceOwner(original)), record);

  await daemon.start('daemon');
  assert.equal((await daemon.waitForRunning('web', 1))[0]?.id, taskId);
});

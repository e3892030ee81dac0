import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { randomBelow } from '../../../src/base/random.ts';
import { KeptContexts } from '../../../src/builds/node/kept-contexts.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { ADMIN_RIGHTS, filesOf, packProject, sendingLeader } from '../../support/fixtures/builds.ts';

type Texts = Readonly<Record<string, string>>;

/** A text that starts with "->" is a link, and one that starts with "#!" is executable. */
function withKinds(texts: Texts) {
  const files = filesOf({ Dockerfile: 'FROM scratch', ...texts });
  const textOf = (path: string): string => texts[path.slice('/cwd/'.length)] ?? '';
  const stat = (path: string) => {
    if (textOf(path).startsWith('->')) return { type: 'symlink', mode: 0o777, size: 0 };
    return textOf(path).startsWith('#!') ? { ...files.stat(path), mode: 0o755 } : files.stat(path);
  };
  const read = (path: string) => Buffer.from(Buffer.from(files.read(path)).toString().replace('#!', ''));
  return { ...files, stat, read, readlink: (path: string) => textOf(path).slice(2) };
}

/** The inverse of {@link withKinds}. An empty directory is "/". */
function textsIn(root: string, parent = ''): Texts {
  const entries = fs.readdirSync(join(root, parent), { withFileTypes: true });
  if (entries.length === 0) return { [parent]: '/' };
  const parts = entries.map((entry): Texts => {
    const [name, path] = [join(parent, entry.name), join(root, parent, entry.name)];
    if (entry.isDirectory()) return textsIn(root, name);
    if (entry.isSymbolicLink()) return { [name]: `->${fs.readlinkSync(path)}` };
    const mark = (fs.statSync(path).mode & 0o100) === 0 ? '' : '#!';
    return name === 'Dockerfile' ? {} : { [name]: mark + fs.readFileSync(path, 'utf8') };
  });
  return Object.assign({}, ...parts);
}

function aNode(t: TestContext) {
  const scratch = fs.mkdtempDisposableSync(join(tmpdir(), 'swarmd-kept-'));
  t.after(() => scratch.remove());
  const directory = fs.mkdtempSync(join(scratch.path, 'node-'));
  const kept = new KeptContexts(directory);
  const start = async (texts: Texts, { bytesMax = Infinity, ...more } = {}) => {
    const [packed] = await packProject(scratch.path, withKinds(texts));
    const order = { ...packed, rights: ADMIN_RIGHTS, sendsChanges: true, ...more };
    const leader = sendingLeader(order, scratch.path, bytesMax);
    const lease = kept.lease(order, leader);
    const root = await lease.receive();
    const { log, bytes } = leader.sent;
    assert.deepEqual(textsIn(root), texts);
    return { root, lease, count: Number(/Sending (\d+)/.exec(log)?.[1]), bytes };
  };
  const build = async (texts: Texts, more = {}) => {
    const built = await start(texts, more);
    await built.lease.release(2 ** 20);
    return built;
  };
  return { kept, start, build, directories: () => fs.readdirSync(directory).length };
}

const FILES = { 'a/one': '1'.repeat(50_000), 'a/two': '2', [`b/${'é'.repeat(120)}`]: '' };

test('a node gets only the files that have changed, and the others keep their times', async (t) => {
  const { build } = aNode(t);
  const { root, count } = await build(FILES);
  fs.utimesSync(join(root, 'a/one'), 1, 1);
  fs.utimesSync(join(root, 'a/two'), 1, 1);
  const next = await build({ ...FILES, 'a/two': '3' });
  assert.deepEqual([count, next.count, (await build({ ...FILES, 'a/two': '3' })).count], [6, 1, 0]);
  assert.ok(next.bytes < 2_000);
  assert.deepEqual(
    ['a/one', 'a/two'].map((name) => fs.statSync(join(root, name)).mtimeMs === 1_000),
    [true, false],
  );
});

test('the context is that of the commit, whatever the earlier commits had', async (t) => {
  const { build } = aNode(t);
  const random = seededRandom(1);
  const pick = (options: string[]): string => options[randomBelow(random, options.length)];
  let texts: Texts = {};
  for (let commit = 0; commit < 30; commit++) {
    const path = pick(['a', 'a/a', 'a/b', 'a/b/é', 'b', 'b/a', 'c', `d/${'x'.repeat(200)}`]);
    const others = Object.entries(texts).filter(
      ([name]) => !`${name}/`.startsWith(`${path}/`) && !path.startsWith(`${name}/`),
    );
    const text = pick(['1', '2', '#!1', '', '->c', '->../b', 'x'.repeat(1_500), 'removed']);
    texts = Object.fromEntries(text === 'removed' ? others : [...others, [path, text]]);
    await build(texts);
  }
});

test('a node asks again for what has vanished, and forgets a context that broke off', async (t) => {
  const { build, directories } = aNode(t);
  const { root } = await build(FILES);
  fs.rmSync(join(root, 'a/two'));
  fs.writeFileSync(join(root, 'stray'), '');
  assert.equal((await build(FILES)).count, 1);
  fs.rmSync(dirname(root), { recursive: true });
  assert.equal((await build(FILES)).count, 6);
  await assert.rejects(
    build({ ...FILES, 'a/two': '3' }, { bytesMax: 500 }),
    /incomplete|not look like a tar archive/,
  );
  assert.deepEqual([directories(), (await build(FILES)).count], [0, 6]);
});

test('builds share no directory: not at once, and not between stacks', async (t) => {
  const { start, build, directories } = aNode(t);
  await build(FILES);
  const [first, second] = [await start(FILES), await start({ other: '1' })];
  assert.deepEqual(textsIn(first.root), FILES);
  for (const { lease } of [second, first]) await lease.release(2 ** 20);
  assert.deepEqual([directories(), (await build(FILES)).count], [1, 0]);
  assert.equal((await build(FILES, { rights: { stack: 'other' } })).count, 6);
});

test('the oldest contexts go first, and one from a leader of 0.4.0 is not kept', async (t) => {
  const { kept, build, directories } = aNode(t);
  for (const image of ['a', 'b', 'a']) await build(FILES, { image });
  await kept.trim(100_000);
  assert.deepEqual([directories(), (await build(FILES, { image: 'a' })).count], [1, 0]);
  await build({ other: '1' }, { image: 'a', sendsChanges: undefined });
  assert.equal(directories(), 0);
});

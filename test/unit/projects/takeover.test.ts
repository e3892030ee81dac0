/** What a first commit would lose of the files that `up` took from a checkout. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { test } from 'node:test';
import { contextWarnings } from '../../../src/cli/commands/follow/build-contexts.ts';
import { type Files, startSite, writeFiles } from '../../support/fixtures/project-ways.ts';

const binding = (...volumes: string[]): string =>
  JSON.stringify({ services: { web: { image: 'web', volumes } } });
const MANY = Object.fromEntries(Array.from({ length: 101 }, (_, at) => [`conf/${at}`, '']));
const KEY = { 'conf/tls/key': 'k', 'conf/.DS_Store': '' };

for (const [form, way, mode, committed] of [
  ["a node's directory", 'node', 'ro', { 'conf/a': 'a' }],
  ['a small copy', 'laptop', 'ro', { 'conf/a': 'a' }],
  ['a large copy', 'laptop', 'ro', MANY],
  ['a directory that is empty in git', 'laptop', 'ro', { 'conf/.gitkeep': '' }],
  ['a writable directory', 'laptop', 'rw', { 'conf/a': 'a' }],
] as const)
  test(`an ignored file in ${form} must be sent`, async () => {
    await using site = await startSite({ guardsTakeover: true });
    const files = {
      'compose.yaml': binding(`./conf:/c:${mode}`, './b:/b:ro', './data:/d'),
      b: 'b',
      ...committed,
    };
    await site.deploy(way, { ...files, ...KEY });
    await assert.rejects(site.deploy('git', files), /\nshop_web: file conf\/tls\/key\n/);
    await site.deploy('git', { ...files, 'conf/tls/key': 'k' });
  });

test('a bind of an override file is not dropped or replaced unasked', async () => {
  await using site = await startSite({ guardsTakeover: true });
  await site.deploy('laptop', { 'compose.yaml': binding('/srv/prod:/a:ro', './b:/b:ro'), b: 'b' });
  await assert.rejects(
    site.deploy('git', { 'compose.yaml': binding('./a:/a:ro'), a: 'a' }),
    /: bind at \/a, bind at \/b\n/,
  );
});

test('a directory of which up stored no copy counts as changed', async () => {
  await using site = await startSite({ guardsTakeover: true });
  const files = { 'compose.yaml': binding('./conf:/c:ro'), 'conf/a': 'a' };
  await site.deploy('node', { ...files, 'conf/privkey.pem': 'k' });
  await assert.rejects(site.deploy('git', files), /any file in .*conf that is neither committed nor sent/);
});

test("a file that a node's directory has gained since up is not dropped unasked", async () => {
  await using site = await startSite({ guardsTakeover: true });
  const files = { 'compose.yaml': binding('./conf:/c:ro'), 'conf/a': 'a' };
  await site.deploy('node', files);
  writeFiles(site.specs()[0].task.container.mounts[0].source, { key: 'k' });
  await assert.rejects(site.deploy('git', files), /any file in .*conf that is neither committed nor sent/);
  await site.deploy('git', { ...files, 'conf/key': 'k' });
});

test('an ignored .env causes a warning only if the build copies it', async () => {
  const warningsOf = async (files: Files, isUnnamed = true): Promise<string> => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'swarmd-context-'));
    writeFiles(scratch.path, { '.env': 'A=1', ...files });
    const checkout = { root: scratch.path, pathOf: basename, list: (_selection, paths) => paths };
    const recipe = { context: scratch.path, dockerfile: 'Dockerfile' };
    return (await contextWarnings(checkout, [{ key: 'web', recipe }], () => isUnnamed)).join();
  };
  for (const Dockerfile of ['COPY . .', 'copy --chown=1 ./ /app\r\n', 'ADD [".env", "/"]'])
    assert.match(await warningsOf({ Dockerfile }), /^web is built without \.env,/);
  assert.equal(await warningsOf({ Dockerfile: 'COPY . .' }, false), '');
  assert.equal(await warningsOf({ Dockerfile: 'COPY src .\nCOPY --from=a . .' }), '');
  assert.equal(await warningsOf({ Dockerfile: 'COPY . .', '.dockerignore': '.env*' }), '');
});

/**
 * The submodules of a followed commit, from git servers on loopback.
 * @needs git
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { findCheckout } from '../../../src/cli/commands/follow/checkout.ts';
import type { CliEnv } from '../../../src/cli/context.ts';
import {
  GitRepositories,
  type RepositoryLimits,
  repositoryLimits,
} from '../../../src/manager/controllers/follow/git/repositories.ts';
import type { SourceValues } from '../../../src/model/follow/values.ts';
import { parseSourceSpec } from '../../../src/model/validation/source.ts';
import { type GitServer, TestRepository } from '../../support/git-repository.ts';
import { swarmdCommand } from '../../support/swarmd-command.ts';

const CREDENTIALS = { kind: 'password', username: 'ann', password: 'hunter2' } as const;

/** A private server with the repository `shop`. */
async function aServer(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-submodules-'));
  t.after(() => rmSync(root, { recursive: true, force: true }));
  const create = (name: string): TestRepository => new TestRepository(join(root, name));
  const serve = async (repository: TestRepository, login: string | null): Promise<GitServer> => {
    const server = await repository.serve(login);
    t.after(() => server.close());
    return server;
  };
  const shop = create('shop');
  const server = await serve(shop, 'ann:hunter2');
  /** Commits a project that has these files as its configs. Returns their texts, or the problem. */
  const read = async (
    paths: readonly string[],
    { limits = {}, files = {} }: { limits?: Partial<RepositoryLimits>; files?: SourceValues['files'] } = {},
  ): Promise<string> => {
    const configs = Object.fromEntries(paths.map((file, index) => [`c${index}`, { file }]));
    const services = { web: { image: 'web', configs: Object.keys(configs) } };
    shop.commit('Read', { 'compose.yaml': JSON.stringify({ services, configs }) });
    const spec = parseSourceSpec({ url: server.url, project: {} });
    assert.ok(spec.ok);
    const directory = join(root, 'work');
    const options = { directory, program: swarmdCommand, limits: { ...repositoryLimits, ...limits } };
    const remote = { spec: spec.value, credentials: CREDENTIALS, values: { variables: {}, files } };
    const loaded = await (await GitRepositories.open(options)).load(remote, 'shop', null, t.signal);
    assert.deepEqual(readdirSync(directory), []);
    if (!loaded.ok) return `${loaded.reason.reason}: ${loaded.reason.message}`;
    return loaded.value.definition?.configs.map(({ data }) => atob(data)).join('|') ?? '';
  };
  return { create, serve, shop, server, read };
}

/** Adds a submodule that is not checked out to the next commit. */
function link(parent: TestRepository, path: string, url: string, commit: string): void {
  mkdirSync(join(parent.path, path), { recursive: true });
  parent.git('update-index', '--add', '--cacheinfo', `160000,${commit},${path}`);
  for (const [key, value] of Object.entries({ path, url }))
    parent.git('config', '--file', '.gitmodules', `submodule.name of ${path}.${key}`, value);
}

test('nested submodules have their pinned files and their own attributes; an unused one is not fetched', async (t) => {
  const { create, shop, read } = await aServer(t);
  const [lib, deep] = [create('lib'), create('deep')];
  const attributes = { '.gitattributes': '[attr]dos eol=crlf\n/b dos' };
  link(lib, 'sub/deep', '../deep.git', deep.commit('First', { b: 'deep\n', ...attributes }));
  link(shop, 'vendor/lib.v1', '../lib.git', lib.commit('First', { a: 'pinned\n' }));
  lib.commit('Later', { a: 'later\n' });
  link(shop, 'unused', '/srv/private.git', '1'.repeat(40));
  shop.commit('Attributes', { '.gitattributes': 'a eol=crlf', a: 'own\n' });
  const files = { 'vendor/lib.v1/key': { data: btoa('kept'), mode: 0o644 } };
  assert.equal(
    await read(['a', 'vendor/lib.v1/a', 'vendor/lib.v1/sub/deep/b', 'vendor/lib.v1/key'], { files }),
    'own\r\n|pinned\n|deep\r\n|kept',
  );
});

test('another server gets no credentials, even if it asks for them', async (t) => {
  const { create, serve, shop, read } = await aServer(t);
  const lib = create('lib');
  const id = lib.commit('First', { a: 'public' });
  const [open, closed] = [await serve(lib, null), await serve(lib, 'ann:hunter2')];
  link(shop, 'open', open.url, id);
  link(shop, 'closed', closed.url, id);
  assert.equal(await read(['open/a']), 'public');
  assert.match(
    await read(['closed/a']),
    /^FetchFailed: submodule closed: .* go only to the server of its own/,
  );
  assert.deepEqual([...open.logins, ...closed.logins], []);
});

test("no submodule below another server's gets the credentials, at any depth", async (t) => {
  const { create, serve, shop, server, read } = await aServer(t);
  const [lib, own] = [create('lib'), create('own')];
  const id = own.commit('First', { a: 'private' });
  const url = new URL('own.git', server.url).href;
  link(lib, 'own', url, id);
  link(lib, 'again', './', lib.commit('First'));
  link(shop, 'lib', (await serve(lib, null)).url, lib.commit('Nest'));
  link(shop, 'own', url, id);
  assert.equal(await read(['own/a']), 'private');
  for (const path of ['lib/own/a', 'lib/again/own/a'])
    assert.match(await read([path]), /^FetchFailed: submodule lib.* go only to the server of its own/);
});

test('an old commit is found on a server that sends only what references name; an unpushed one is awaited', async (t) => {
  const { create, shop, server, read } = await aServer(t);
  const lib = create('lib');
  link(shop, 'old', 'git@127.0.0.1:lib.git', lib.commit('First', { a: 'old' }));
  link(shop, 'unpushed', '../lib.git', '1'.repeat(40));
  lib.commit('Later', { a: 'later' });
  assert.match(await read(['unpushed/a']), /^FetchFailed: submodule unpushed: .* has no commit 1{12}; push/);
  server.hasProtocol2 = false;
  assert.equal(await read(['old/a']), 'old');
});

test('a local path, a missing URL and too many, deep or large submodules are refused', async (t) => {
  const { create, shop, read } = await aServer(t);
  const lib = create('lib');
  const first = lib.commit('First', { a: 'text', noise: randomBytes(600_000) });
  link(lib, 'again', './', first);
  link(shop, 'lib', '../lib.git', lib.commit('Nest'));
  link(shop, 'local', lib.path, first);
  link(shop, 'unnamed', '', first);
  shop.git('config', '--file', '.gitmodules', '--remove-section', 'submodule.name of unnamed');
  assert.match(await read(['local/a']), /^InvalidFiles: submodule local: its URL is a path on the managers/);
  assert.match(await read(['unnamed/a']), /^InvalidFiles: submodule unnamed: \.gitmodules has no URL/);
  for (const [limits, problem] of [
    [{ submoduleDepth: 1 }, /^TooLarge: submodule lib\/again: .* nested only 1 deep/],
    [{ submodules: 1 }, /^TooLarge: .* only 1 submodules/],
    [{ fetchBytes: 2 ** 20 }, /^TooLarge: .* 1 MiB together/],
  ] as const)
    assert.match(await read(['lib/again/a'], { limits }), problem);
});

test('a checkout lists the tracked and the ignored files of its submodules', async (t) => {
  const { create, shop } = await aServer(t);
  const api = create('shop/apps/api');
  link(shop, 'apps/api', '../api.git', api.commit('First', { '.gitignore': '.env', 'public.env': '' }));
  shop.commit('Add');
  writeFileSync(join(api.path, '.env'), '');
  const checkout = findCheckout({ cwd: shop.path, env: process.env } as CliEnv, shop.path);
  const named = ['apps/api/.env', 'apps/api/public.env'];
  for (const paths of [named, ['apps']])
    assert.deepEqual(checkout?.list('ignored', paths), ['apps/api/.env']);
  assert.deepEqual(checkout?.list('tracked', named), ['apps/api/public.env']);
});

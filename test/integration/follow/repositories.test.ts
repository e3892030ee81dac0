/**
 * The git driver and the loader's process, on repositories that are large, broken or hostile.
 * @needs git
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chownSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Result } from '../../../src/base/result.ts';
import { diskFiles } from '../../../src/cli/commands/stack/compose-files.ts';
import { FILE_BYTES_MAX } from '../../../src/manager/controllers/follow/git/commit-files.ts';
import {
  GitRepositories,
  type RepositoryLimits,
  repositoryLimits,
} from '../../../src/manager/controllers/follow/git/repositories.ts';
import type { Remote } from '../../../src/manager/calls/repositories.ts';
import { parseGitCredentials } from '../../../src/model/follow/git-names.ts';
import type { SourceProblem, SourceSpec } from '../../../src/model/follow/source.ts';
import { parseSourceSpec } from '../../../src/model/validation/source.ts';
import { readProject } from '../../../src/projects/find.ts';
import { TestRepository } from '../../support/git-repository.ts';
import { swarmdCommand } from '../../support/swarmd-command.ts';

const root = mkdtempSync(join(tmpdir(), 'swarmd-git-'));
const directory = join(root, 'work');
after(() => rmSync(root, { recursive: true, force: true }));
const { signal } = new AbortController();
const WEB = 'services:\n  web:\n    image: web\n';

function open(limits: Partial<RepositoryLimits> = {}): Promise<GitRepositories> {
  return GitRepositories.open({
    directory,
    program: swarmdCommand,
    limits: { ...repositoryLimits, ...limits },
  });
}

function remote(
  url: string,
  fields: Partial<SourceSpec> = {},
  credentials: Remote['credentials'] = null,
): Remote {
  const spec = parseSourceSpec({ url, ...fields });
  assert.ok(spec.ok);
  return { spec: spec.value, credentials };
}

function problemOf(result: Result<unknown, SourceProblem>): string {
  assert.ok(!result.ok, 'it succeeded');
  return `${result.reason.reason}: ${result.reason.message}`;
}

let count = 0;
const newRepository = (): TestRepository => new TestRepository(join(root, `repository ${count++}`));

test("files come from the commit, through its own links; variables never from the daemon's environment", async () => {
  const repository = newRepository();
  symlinkSync('env/real.env', join(repository.path, 'link.env'));
  const compose = `${WEB}    env_file: link.env\n    environment: [PATH, "SEEN=\${HOME:-}\${GIT_DIR:-}"]\n`;
  const id = repository.commit('Red \u001b[31m', { 'compose.yaml': compose, 'env/real.env': 'A=1\n' });
  writeFileSync(join(repository.path, 'env/real.env'), 'A=uncommitted\n');
  const loaded = await (await open()).load(remote(repository.path), 'shop', null, signal);
  assert.ok(loaded.ok, JSON.stringify(loaded));
  assert.deepEqual(loaded.value.commit, { id, subject: 'Red  [31m' });
  assert.deepEqual(
    loaded.value.definition.services[0]?.task.container.env.filter((entry) => entry.includes('=')),
    ['A=1', 'SEEN='],
  );
  assert.deepEqual(readdirSync(directory), []);
});

test("a project's config is executable if its file is", async () => {
  const repository = newRepository();
  writeFileSync(join(repository.path, 'a *'), 'true', { mode: 0o755 });
  const compose = `${WEB}    configs: [a, b]\nconfigs: {a: {file: "a *"}, b: {file: b}}`;
  repository.commit('First', { 'compose.yaml': compose, b: 'text' });
  const loaded = await (await open()).load(
    { ...remote(repository.path), isProject: true },
    'shop',
    null,
    signal,
  );
  assert.ok(loaded.ok, JSON.stringify(loaded));
  assert.deepEqual(
    loaded.value.definition.services[0]?.task.container.configs.map(({ file }) => file.mode),
    [0o555, 0o444],
  );
});

test('no path and no link leads to a file of the host', async () => {
  const repository = newRepository();
  const outside = join(root, 'outside');
  writeFileSync(outside, 'private');
  symlinkSync(outside, join(repository.path, 'absolute'));
  symlinkSync('../outside', join(repository.path, 'up'));
  const paths = [outside, `${'../'.repeat(20)}${outside}`, 'absolute', 'up', 'large', 'missing'];
  const configs = paths.map((path, index) => `  c${index}: { file: "${path}" }\n`).join('');
  const used = `    configs: [${paths.map((_, index) => `c${index}`).join(', ')}]\n`;
  repository.commit('Read', {
    'compose.yaml': `${WEB}${used}configs:\n${configs}`,
    large: Buffer.alloc(2 * FILE_BYTES_MAX),
  });
  const problem = problemOf(await (await open()).load(remote(repository.path), 'shop', null, signal));
  assert.deepEqual(problem.split('\n  ').slice(1), [
    'compose.yaml:6: configs.c0.file: the path leads out of the repository; a followed stack can read only its own files (also in line 7)',
    'compose.yaml:8: configs.c2.file: absolute is a symbolic link that leads out of the repository',
    'compose.yaml:9: configs.c3.file: up is a symbolic link that leads out of the repository',
    'compose.yaml:10: configs.c4.file: large is larger than 4 MiB',
    'compose.yaml:11: configs.c5.file: no such file: missing',
  ]);
});

test('a file in Git LFS is refused by that name', async () => {
  const repository = newRepository();
  const pointer = `version https://git-lfs.github.com/spec/v1\noid sha256:${'0'.repeat(64)}\nsize 1\n`;
  for (const [use, problem] of [
    ['configs: [a]\nconfigs: {a: {file: pointer}}', /pointer is kept in Git LFS/],
    ['env_file: [{path: pointer, required: false}]', /pointer is kept in Git LFS/],
  ]) {
    repository.commit('Use', { 'compose.yaml': `${WEB}    ${use}\n`, pointer });
    assert.match(
      problemOf(await (await open()).load(remote(repository.path), 'shop', null, signal)),
      problem,
    );
  }
});

test('the loader reads a file as .gitattributes converts it', async () => {
  const repository = newRepository();
  const compose = `${WEB}    environment: ['A=$$Id$$']\n`;
  repository.commit('First', { 'compose.yaml': compose, '.gitattributes': '* ident eol=crlf' });
  const loaded = await (await open()).load(remote(repository.path), 'shop', null, signal);
  assert.ok(loaded.ok, JSON.stringify(loaded));
  assert.deepEqual(loaded.value.definition.services[0]?.task.container.env, [
    `A=$Id: ${repository.git('rev-parse', 'HEAD:compose.yaml')} $`,
  ]);
  assert.deepEqual(readdirSync(directory), []);
});

test('a repository with SHA-256 ids is followed', async (t) => {
  const repository = new TestRepository(join(root, 'sha256'), '--object-format=sha256');
  const first = repository.commit('First', { 'compose.yaml': WEB });
  const id = repository.commit('Second');
  const server = await repository.serve(null);
  t.after(() => server.close());
  for (const url of [repository.path, server.url])
    assert.partialDeepStrictEqual(await (await open()).load(remote(url), 'shop', first, signal), {
      value: { commit: { id } },
    });
});

test('a rejected token is answered with the way to give a user name', async (t) => {
  const server = await newRepository().serve('ann:token');
  t.after(() => server.close());
  const source = remote(server.url, {}, parseGitCredentials('http', 'token').value);
  assert.match(problemOf(await (await open()).head(source, signal)), /give USER:TOKEN$/);
});

test("another user's repository is refused with advice that works", {
  skip: process.getuid() !== 0 && 'needs root',
}, async () => {
  const { path } = newRepository();
  for (const one of [path, join(path, '.git')]) chownSync(one, 1000, 1000);
  assert.match(problemOf(await (await open()).head(remote(path), signal)), /belongs to another user; .*ssh:/);
});

test('an ancestor is found behind many commits, and an annotated tag is its commit', async () => {
  const repository = newRepository();
  const first = repository.commit('First', { 'compose.yaml': WEB });
  repository.git('tag', '--annotate', '--message', 'Release', 'v1');
  for (let commit = 0; commit < 6; commit++) repository.commit('Later');
  const repositories = await open();
  assert.deepEqual(await repositories.head(remote(repository.path, { tag: 'v1' }), signal), {
    ok: true,
    value: first,
  });
  assert.ok((await repositories.load(remote(repository.path), 'shop', first, signal)).ok);
  assert.match(
    problemOf(await repositories.load(remote(repository.path), 'shop', '1'.repeat(40), signal)),
    /^HistoryRewritten/,
  );
});

test('a download, a stack or a loader beyond its limit is refused', async () => {
  const repository = newRepository();
  const services = Array.from({ length: 30_000 }, (_, index) => `  s${index}: { image: web }\n`).join('');
  repository.commit('Grow', {
    'compose.yaml': WEB,
    'many.yaml': `services:\n${services}`,
    noise: randomBytes(2 ** 21),
  });
  const load = async (limits: Partial<RepositoryLimits>, fields: Partial<SourceSpec> = {}): Promise<string> =>
    problemOf(await (await open(limits)).load(remote(repository.path, fields), 'shop', null, signal));
  assert.match(await load({ fetchBytes: 2 ** 20 }), /^TooLarge: .* may download 1 MiB/);
  assert.match(await load({ definitionBytes: 100 }), /^TooLarge: the stack is larger/);
  assert.match(await load({ loadMs: 1 }), /^TooLarge: the files were not loaded within/);
  assert.match(
    await load({ loadHeapBytes: 48 * 2 ** 20 }, { composeFiles: ['many.yaml'] }),
    /^TooLarge: .* more than 48 MiB of memory/,
  );
});

test('missing and wrong credentials fail without a prompt, and without the password', async (t) => {
  const repository = newRepository();
  repository.commit('First');
  const server = await repository.serve('deploy:right');
  t.after(() => server.close());
  const repositories = await open();
  assert.match(problemOf(await repositories.head(remote(server.url), signal)), /asks for credentials/);
  const wrong = { kind: 'password', username: 'deploy', password: 'hunter2' } as const;
  assert.equal(
    problemOf(await repositories.head(remote(server.url, {}, wrong), signal)),
    `FetchFailed: cannot read ${server.url}: Authentication failed for '${server.url}/'`,
  );
});

test("a 403 has the server's reason, without the password", async (t) => {
  const server = createHttpServer(({ headers: { authorization } }, response) => {
    const headers = { 'WWW-Authenticate': 'Basic realm="git"', 'Content-Type': 'text/plain' };
    response.writeHead(authorization === undefined ? 401 : 403, headers);
    response.end(`Approve the token\nfor single sign-on.\u0007\n${authorization} a/b a%2Fb\n`);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/shop.git`;
  const source = remote(url, {}, { kind: 'password', username: 'ann', password: 'a/b' });
  assert.match(
    problemOf(await (await open()).head(source, signal)),
    /403; the server says: Approve the token for single sign-on\.\S* +Basic \*{3}=* \*{3} \*{3}$/,
  );
});

test('a pattern follows the newest release, and the files know their commit', async () => {
  const repository = newRepository();
  const repositories = await open();
  const source = remote(repository.path, { tag: 'v*' });
  const release = (tag: string): string => {
    const id = repository.commit('Release', {
      'compose.yaml': 'services: {web: {image: "web:$SWARMD_COMMIT"}}',
    });
    repository.git('tag', '--annotate', '--message', tag, tag);
    return id;
  };
  release('v2.0.0-rc.1');
  assert.match(
    problemOf(await repositories.head(source, signal)),
    /^FetchFailed: .* no tag that matches v\*/,
  );
  const id = release('v1.10.0');
  release('v1.9.1');
  assert.deepEqual(await repositories.head(source, signal), { ok: true, value: id });
  const values = { variables: { SWARMD_COMMIT: 'dev' }, files: {} };
  for (const one of [source, { ...remote(repository.path, { tag: 'v*', project: {} }), values }])
    assert.partialDeepStrictEqual(await repositories.load(one, 'shop', null, signal), {
      value: {
        commit: { id, tag: 'v1.10.0' },
        definition: { services: [{ task: { container: { image: `web:${id}` } } }] },
      },
    });
});

test("a checkout's files know their commit, unless the shell names another", async () => {
  const repository = newRepository();
  const id = repository.commit('First', { 'compose.yaml': WEB, '.env': 'SWARMD_COMMIT=dev' });
  const commitIn = async (cwd: string, env = {}): Promise<string | undefined> => {
    const workspace = { files: diskFiles, cwd, env, report() {} };
    return (await readProject(workspace, { file: [], envFile: [] })).input.environment('SWARMD_COMMIT');
  };
  assert.equal(await commitIn(repository.path), id);
  assert.equal(await commitIn(repository.path, { SWARMD_COMMIT: 'mine' }), 'mine');
  rmSync(join(repository.path, '.git'), { recursive: true });
  assert.equal(await commitIn(repository.path), 'dev');
});

test("a usual repository is read by a git whose default is SHA-256, as Git 3.0's is", async (t) => {
  const [repository, bin, path] = [newRepository(), join(root, 'bin'), process.env['PATH']];
  repository.commit('First', { 'compose.yaml': WEB });
  mkdirSync(bin);
  const script = `#!/bin/sh\nPATH='${path}' GIT_DEFAULT_HASH=\${GIT_DEFAULT_HASH:-sha256} exec git "$@"\n`;
  writeFileSync(join(bin, 'git'), script, { mode: 0o755 });
  process.env['PATH'] = `${bin}:${path}`;
  t.after(() => (process.env['PATH'] = path));
  assert.ok((await (await open()).load(remote(repository.path), 'shop', null, signal)).ok);
});

test('a server that never responds is given up', async (t) => {
  const server = createServer((socket) => socket.on('error', () => {}).resume());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/shop.git`;
  assert.match(
    problemOf(await (await open({ queryMs: 200 })).head(remote(url), signal)),
    /^FetchFailed: .* did not finish/,
  );
});

test('a missing git is named', async (t) => {
  const path = process.env['PATH'];
  process.env['PATH'] = directory;
  t.after(() => (process.env['PATH'] = path));
  assert.match(
    problemOf(await (await open()).head(remote(root), signal)),
    /git is not installed on the leader/,
  );
});

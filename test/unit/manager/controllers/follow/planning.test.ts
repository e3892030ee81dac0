/** A commit's files through the planner of projects, whose requests a leader serves. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { ok } from '../../../../../src/base/result.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import type { PlanRequest, Repositories } from '../../../../../src/manager/calls/repositories.ts';
import { definitionDigest } from '../../../../../src/manager/controllers/follow/core/source.ts';
import { servingPlanner } from '../../../../../src/manager/controllers/follow/plan-requests.ts';
import { loadSource } from '../../../../../src/manager/controllers/follow/project.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import type { LeaderMethod } from '../../../../../src/model/api.ts';
import { NO_VALUES } from '../../../../../src/model/follow/values.ts';
import type { PackedBuild } from '../../../../../src/model/images/builds.ts';
import { parseSourceSpec } from '../../../../../src/model/validation/source.ts';
import { aCluster, aNode, aServiceSpec } from '../../../../support/fixtures/builders.ts';
import { type CommitTree, loadTree } from '../../../../support/fixtures/commit.ts';
import { apiContext, MemoryLog } from '../../../../support/fixtures/manager.ts';

const PLAIN = parseSourceSpec({ url: '/srv/My-Shop.git', resolveImage: 'never' }).value;
const UP = { ...PLAIN, project: { backup: false, traefikLabels: false } };
const DEPLOYER: Caller = { ...LOCAL_ADMIN, name: 'ann', role: 'deployer', stacks: ['shop'] };
const web = (keys: string): CommitTree => ({ 'compose.yaml': `services: {web: {${keys}}}` });
const withFile = (path: string, text: string) => ({
  variables: {},
  files: { [path]: { data: btoa(text), mode: 0o600 } },
});

function aLeader(t: TestContext) {
  const log = new MemoryLog();
  const node = aNode('n1');
  const description = { ...node.description, engineVersion: '28', featureLevel: LEVEL_0_4 };
  log.apply([
    { kind: 'create', table: 'cluster', object: { ...aCluster(), featureLevel: LEVEL_0_4 } },
    { kind: 'create', table: 'node', object: { ...node, description } },
  ]);
  const scratch = mkdtempDisposableSync(join(tmpdir(), 'swarmd-plan-'));
  t.after(() => scratch.remove());
  const commits: CommitTree[] = [];
  const built: PackedBuild[] = [];
  const id = (): string => String(commits.length).padEnd(40, 'f');
  const repositories: Repositories = {
    head: async () => ok(id()),
    async load(remote, stack, _ancestor, signal, planning) {
      const serve = (request: PlanRequest): Promise<unknown> => {
        if (request.kind === 'build') built.push(...request.builds);
        return planning.serve(request, assert.fail, signal);
      };
      const loaded = await loadTree(commits.at(-1), { ...remote, stack, planning }, serve, scratch.path);
      return loaded.ok ? ok({ ...loaded.value, commit: { id: id(), subject: 'Change' } }) : loaded;
    },
  };
  const callAs = (caller: Caller, method: LeaderMethod, params: unknown): Promise<unknown> =>
    runMethod({ ...context, caller }, method, params, t.signal);
  const context = { ...apiContext(log), repositories, callAs };
  const load = (files: CommitTree, { spec = UP, by, ...more } = {}) => {
    commits.push(files);
    const source = { id: 'shop', spec, by, registryAuth: {} };
    return loadSource(context, source, { spec, credentials: null }, { ancestor: null, ...more }, t.signal);
  };
  return {
    context,
    commits,
    built,
    archive: (name: string): string => readFileSync(join(scratch.path, name), 'latin1'),
    api: (method: LeaderMethod, params: object) => callAs(LOCAL_ADMIN, method, params),
    async plan(files: CommitTree, options = {}) {
      const loaded = await load(files, options);
      return loaded.ok ? loaded.value : assert.fail(loaded.reason.message);
    },
    async problem(files: CommitTree, options = {}): Promise<string> {
      const loaded = await load(files, options);
      return loaded.ok ? assert.fail('it was planned') : `${loaded.reason.reason}: ${loaded.reason.message}`;
    },
  };
}

const OF_UP = {
  spec: aServiceSpec('shop_a', {
    labels: { 'com.docker.stack.namespace': 'shop', 'swarmd.project': 'true' },
  }),
};

test('the services of a project stay with their data, and a missing external volume is refused', async (t) => {
  const { context, commits, api } = aLeader(t);
  const services = 'services: {a: &a {image: web, volumes: [data:/d]}, b: *a}';
  await api('service.create', OF_UP);
  commits.push({ 'compose.yaml': `${services}\nvolumes: {data: {}}` });
  await api('source.follow', { stack: 'shop', spec: PLAIN });
  const { volumeAffinity, constraints } = context.view.byName('service', 'shop_b').spec.task.placement;
  assert.deepEqual([volumeAffinity, constraints], ['required', ['node.id==n1']]);
  commits.push({ 'compose.yaml': `${services}\nvolumes: {data: {external: true}}` });
  await assert.rejects(api('source.sync', { stack: 'shop' }), /no node has the external volume data/);
  assert.equal(context.view.get('source', 'shop')?.problem?.reason, 'Refused');
});

const CLONE = {
  'compose.yaml': 'services: {web: {image: "web:${TAG:-1}"}, tool: {image: tool, profiles: [tools]}}',
  'compose.override.yaml': 'services: {extra: {image: extra}}',
  '.env': '\uFEFFTAG=2\r\nCOMPOSE_PROFILES=tools\r\n',
};
const imagesOf = ({ definition }): string[] => definition.services.map(({ task }) => task.container.image);

test('.env, the override file and profiles apply as in a clone, and kept variables win', async (t) => {
  const { plan } = aLeader(t);
  assert.deepEqual(imagesOf(await plan(CLONE)), ['extra', 'tool', 'web:2']);
  const values = { variables: { TAG: '3' }, files: {} };
  assert.deepEqual(imagesOf(await plan(CLONE, { values })), ['extra', 'tool', 'web:3']);
});

test('a source of 0.3 keeps its files, its registry image and its digest', async (t) => {
  const { api, plan } = aLeader(t);
  await api('service.create', OF_UP);
  const files = { ...CLONE, ...web('image: "web:${TAG:-1}", build: .') };
  const planned = await plan(files, { spec: PLAIN });
  assert.deepEqual(imagesOf(planned), ['web:1']);
  const written = await loadTree(files, { stack: 'shop', spec: PLAIN, isProject: true });
  assert.equal(planned.digest, definitionDigest(written.value.definition));
});

test('stack deploy --follow builds nothing, even for a stack that up deployed', async (t) => {
  const { api, problem, built } = aLeader(t);
  await api('service.create', OF_UP);
  const files = { ...web('build: .'), Dockerfile: 'FROM scratch' };
  assert.match(await problem(files, { spec: PLAIN }), /^InvalidFiles: .*use "swarmd up --follow"/);
  assert.deepEqual(built, []);
});

test("the project's name needs no values", async () => {
  const nameOf = async (files: CommitTree, composeFiles: string[] = []): Promise<string> =>
    (await loadTree(files, { stack: '', spec: { ...UP, composeFiles } })).value.definition.name;
  assert.equal(await nameOf(web('image: "${IMAGE:?}"')), 'my-shop');
  assert.equal(await nameOf({ 'compose.yaml': 'name: own' }), 'own');
  assert.equal(await nameOf({ ...CLONE, '.env': 'COMPOSE_PROJECT_NAME=set' }), 'set');
  assert.equal(await nameOf({ 'deploy/a.yml': 'services: {}' }, ['deploy/a.yml']), 'deploy');
});

test('the digest changes with bound files and values, and with no other file', async (t) => {
  const { plan } = aLeader(t);
  const files = { ...web('image: web, volumes: ["${PWD}/conf:/conf:ro", ./data:/data]'), 'conf/a': '1' };
  const { digest, definition } = await plan(files);
  assert.doesNotMatch(JSON.stringify(definition), /followed/);
  assert.equal((await plan({ ...files, README: 'new' })).digest, digest);
  assert.notEqual((await plan({ ...files, 'conf/a': '2' })).digest, digest);
  assert.notEqual((await plan(files, { values: withFile('conf/tls/key', 'k') })).digest, digest);
});

test('a value reaches a build as its secret, and never in its context', async (t) => {
  const { problem, built, archive } = aLeader(t);
  const files = {
    'deploy/a.yml':
      'services: {web: {build: {context: .., secrets: [token]}}}\nsecrets: {token: {file: token}}',
    Dockerfile: 'FROM scratch',
    '.dockerignore': 'vendor',
    vendor: ['160000', ''],
    main: 'the program',
  } as const;
  const options = {
    spec: { ...UP, composeFiles: ['deploy/a.yml'] },
    values: withFile('deploy/token', 'hunter2'),
  };
  assert.match(await problem(files, options), /^BuildInterrupted: .*no node can build/);
  assert.deepEqual(built[0].secrets, { token: btoa('hunter2') });
  assert.match(archive(built[0].recipe.context), /the program/);
  assert.doesNotMatch(archive(built[0].recipe.context), /hunter2/);
  assert.match(await problem(files, { ...options, by: DEPLOYER }), /^Refused: .*build/s);
});

test('a context has the files that the user has named, but no secret and nothing ignored', async (t) => {
  const { problem, built, archive } = aLeader(t);
  const files = {
    'compose.yaml':
      'services: {web: {build: {secrets: [npm]}, secrets: [db]}}\nsecrets: {npm: {file: npm}, db: {file: db}}',
    Dockerfile: 'FROM scratch',
    '.dockerignore': '**.pem',
    '.env': 'A=committed',
  };
  const file = (path: string) => ({ data: btoa(`A=kept:${path};`), mode: 0o600, isNamed: path !== 'found' });
  const paths = ['.env', 'new/app.json', 'new/key.pem', 'npm', 'db', 'found'];
  const values = { variables: {}, files: Object.fromEntries(paths.map((path) => [path, file(path)])) };
  assert.match(await problem(files, { values }), /no node can build/);
  assert.deepEqual(archive(built[0].recipe.context).match(/A=[^;\0]+/g), [
    'A=kept:.env',
    'A=kept:new/app.json',
  ]);
});

test('binds and build contexts refuse what was not fetched, and what git would not check out', async (t) => {
  const { problem } = aLeader(t);
  for (const use of ['image: web, volumes: [./app:/app:ro]', 'build: app'])
    for (const [files, expected] of [
      [{ 'app/lib': ['160000', ''] }, /app\/lib is a submodule/],
      [
        { 'app/big': 'version https://git-lfs.github.com/spec/v1\noid sha256:0' },
        /app\/big is kept in Git LFS/,
      ],
      [{ 'app/../x': '' }, /invalid name or link: "app\/\.\."/],
      [{ 'app/.GIT/config': '' }, /invalid name/],
    ] as const)
      assert.match(await problem({ ...web(use), 'app/Dockerfile': 'FROM scratch', ...files }), expected);
});

test('no key leads out of the repository', async (t) => {
  const { problem, built } = aLeader(t);
  const [directory, file] = [import.meta.dirname, import.meta.filename];
  const links = {
    out: ['120000', directory],
    up: ['120000', '..'],
    loop: ['120000', 'loop'],
    'conf/a': ['120000', file],
  } as const;
  for (const files of [
    { 'compose.yaml': `include: ["${file}"]` },
    { 'compose.yaml': ['120000', file] } as const,
    { '.env': `COMPOSE_FILE=${file}` },
    web(`extends: {file: "${file}", service: web}`),
    web('image: web, env_file: conf/a'),
    web(`build: {dockerfile: "${file}"}`),
    web(`build: {context: "${directory}", dockerfile_inline: FROM scratch}`),
    web('image: web, volumes: [./conf:/x:ro]'),
    {
      'compose.yaml':
        'services: {web: {image: web, volumes: [data:/d]}}\nvolumes: {data: {driver_opts: {o: bind, type: none, device: "${PWD}/d"}}}',
    },
    ...['..', './out', './up', './loop'].flatMap((path) => [
      web(`image: web, volumes: ["${path}:/x:ro"]`),
      web(`build: {context: "${path}", dockerfile_inline: FROM scratch}`),
    ]),
  ]) {
    const text = await problem({ ...links, ...files });
    assert.match(text, /^InvalidFiles: /);
    assert.doesNotMatch(text, /\.followed/);
  }
  assert.deepEqual(built, []);
});

test("the planner has only its own methods, with the rights of the source's owner", async (t) => {
  const { context, api } = aLeader(t);
  await api('service.create', { spec: aServiceSpec('other') });
  const call = (more: object, method: string, params = {}): Promise<unknown> => {
    const source = { id: 'shop', registryAuth: {}, values: NO_VALUES, onLog: () => {}, ...more };
    return servingPlanner(context, source)({ kind: 'call', method, params }, assert.fail, t.signal);
  };
  assert.equal((await call({}, 'service.list', { stack: null })).length, 1);
  assert.deepEqual(await call({ by: DEPLOYER }, 'service.list', { stack: null }), []);
  const denied = { code: 'PERMISSION_DENIED' };
  await assert.rejects(call({}, 'stack.apply'), denied);
  await assert.rejects(call({ dryRun: true }, 'volume.abandon'), denied);
  await assert.rejects(call({ by: DEPLOYER }, 'image.share'), denied);
});

test('a name that is not UTF-8 fails only the build that needs it', async (t) => {
  const { problem, built } = aLeader(t);
  const files = { ...web('build: .'), Dockerfile: 'FROM scratch', 'caf\xe9': '', 'caf\xe8/a': '' };
  assert.match(await problem(files), /the name of caf. is not UTF-8/);
  await problem({ ...files, '.dockerignore': 'caf*' });
  assert.equal(built.length, 1);
});

test('a link out of the repository is named, and the notes of the files are logged', async (t) => {
  const { plan, problem } = aLeader(t);
  const link = ['120000', '../../other'] as const;
  assert.match(
    await problem({ ...web('image: web, volumes: [./conf:/c:ro]'), 'conf/out': link }),
    /conf\/out is a symbolic link that leads out/,
  );
  const log: string[] = [];
  const files = { ...web('image: web, hostname: "{{.Node.ID}}"'), 'compose.override.yaml': link };
  const { warnings } = await plan(files, { onLog: (text: string) => log.push(text) });
  assert.match(warnings.join(), /^compose.override.yaml is not read/);
  assert.match(log.join(), /expanded as a template/);
});

/** Loading a commit's files, which are given in memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommitFiles, ROOT } from '../../../../../src/manager/controllers/follow/git/commit-files.ts';
import type { LoadRequest } from '../../../../../src/manager/controllers/follow/loader/load-request.ts';
import { loadTree } from '../../../../support/fixtures/commit.ts';

function load(files: Record<string, string>, fields: Partial<LoadRequest['spec']> = {}) {
  const spec = { composeFiles: [], envFiles: [], profiles: [], strict: false, ...fields };
  return loadTree(files, { stack: 'shop', spec });
}

async function failure(
  files: Record<string, string>,
  fields: Partial<LoadRequest['spec']> = {},
): Promise<string> {
  const result = await load(files, fields);
  assert.ok(!result.ok);
  return result.reason.message;
}

const service = (keys: string): Record<string, string> => ({
  'compose.yml': `services:\n  web:\n    ${keys}\n`,
});

test('files are merged, with the variables of the env files and the chosen profiles', async () => {
  const files = {
    'a/base.yml':
      'services:\n  web: { image: "web:${TAG}" }\n  debug: { image: debug, profiles: [debug] }\n  tool: { image: tool, profiles: [tool] }\n',
    'prod.yml': 'services:\n  web: { deploy: { x-auto-update: { interval: 1h } } }\n',
    'prod.env': 'TAG=2\n',
  };
  const result = await load(files, {
    composeFiles: ['a/base.yml', 'prod.yml'],
    envFiles: ['prod.env'],
    profiles: ['tool'],
  });
  assert.ok(result.ok);
  assert.deepEqual(
    result.value.definition.services.map(({ task, autoUpdate }) => [task.container.image, autoUpdate]),
    [
      ['tool', undefined],
      ['web:2', { intervalMs: 3_600_000 }],
    ],
  );
});

test("what needs the repository's files on a node is refused", async () => {
  assert.match(
    await failure(service('image: web\n    volumes: [../../data:/data]')),
    /^compose.yml:4: services.web.volumes\[0\]: a followed stack cannot bind a relative path/,
  );
  assert.match(await failure(service('image: web\n    volumes: ["~/data:/data"]')), /^compose.yml:4: /);
  assert.match(
    await failure(service('build: .')),
    /^compose.yml:3: services.web.build: a followed stack builds nothing/,
  );
  assert.match(
    await failure(service('{ runtime: process, command: ./run, working_dir: ../app }')),
    /working_dir/,
  );
  assert.ok((await load(service('{ image: web, build: ., volumes: [/srv/data:/data] }'))).ok);
});

test('errors and warnings name files by their path in the repository; strict turns warnings into errors', async () => {
  const files = {
    'compose.yml': 'include: [parts/db.yml]\n',
    'parts/db.yml': 'services:\n  db:\n    image: db${UNSET}\n',
  };
  const result = await load(files);
  assert.match(result.ok ? result.value.warnings.join() : '', /^parts\/db.yml:3: .*UNSET/);
  assert.match(await failure(files, { strict: true }), /^refused by --strict:\n {2}parts\/db.yml:3: /);
  assert.match(await failure({}), /root has none of compose.yaml/);
});

test('automatic updates need a tag', async () => {
  const auto = 'deploy: { x-auto-update: true }';
  assert.match(
    await failure(service(`image: web:1@sha256:${'a'.repeat(64)}\n    ${auto}`)),
    /^compose.yml:4: .*without a digest/,
  );
  assert.match(await failure(service(`{ image: web, pull_policy: never, ${auto} }`)), /pull policy never/);
  assert.match(await failure(service(`{ runtime: process, command: run, ${auto} }`)), /x-auto-update/);
});

test('a tree that names another many times is read only as far as needed, and up to a limit', () => {
  const tree = Buffer.from(
    Array.from({ length: 10 }, (_, name) => `40000 ${name}\0${'a'.repeat(20)}`).join(''),
  );
  const files = new CommitFiles(
    { tree: '61'.repeat(20), size: () => tree.length, read: () => tree },
    {},
    100,
  );
  assert.equal(files.stat(`${ROOT}/1/2/3/4`)?.type, 'directory');
  assert.throws(() => files.stat(`${ROOT}${'/1'.repeat(3000)}`), /path is too long/);
  assert.throws(() => files.list(ROOT).map((name) => files.list(`${ROOT}/${name}`)), /more than 100 files/);
});

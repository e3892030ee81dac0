/** Loading a commit's files, which are given in memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ok, refuse } from '../../../src/base/result.ts';
import { ROOT } from '../../../src/daemon/follow/commit-files.ts';
import { type LoadRequest, loadCommit } from '../../../src/daemon/follow/load-commit.ts';

function load(files: Record<string, string>, fields: Partial<LoadRequest['spec']> = {}) {
  const spec = { composeFiles: [], envFiles: [], profiles: [], strict: false, ...fields };
  return loadCommit({ stack: 'shop', commit: '', spec }, (path) => {
    const text = files[path.slice(ROOT.length + 1)];
    return text === undefined ? refuse(`no such file: ${path}`) : ok(Buffer.from(text));
  });
}

function failure(files: Record<string, string>, fields: Partial<LoadRequest['spec']> = {}): string {
  const result = load(files, fields);
  assert.ok(!result.ok);
  return result.reason;
}

const service = (keys: string): Record<string, string> => ({
  'compose.yml': `services:\n  web:\n    ${keys}\n`,
});

test('files are merged, with the variables of the env files and the chosen profiles', () => {
  const files = {
    'a/base.yml':
      'services:\n  web: { image: "web:${TAG}" }\n  debug: { image: debug, profiles: [debug] }\n  tool: { image: tool, profiles: [tool] }\n',
    'prod.yml': 'services:\n  web: { deploy: { x-auto-update: { interval: 1h } } }\n',
    'prod.env': 'TAG=2\n',
  };
  const result = load(files, {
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

test("what needs the repository's files on a node is refused", () => {
  assert.match(
    failure(service('image: web\n    volumes: [../../data:/data]')),
    /^compose.yml:4: services.web.volumes\[0\]: a followed stack cannot bind a relative path/,
  );
  assert.match(failure(service('image: web\n    volumes: ["~/data:/data"]')), /^compose.yml:4: /);
  assert.match(
    failure(service('build: .')),
    /^compose.yml:3: services.web.build: a followed stack builds nothing/,
  );
  assert.match(failure(service('{ runtime: process, command: ./run, working_dir: ../app }')), /working_dir/);
  assert.ok(load(service('{ image: web, build: ., volumes: [/srv/data:/data] }')).ok);
});

test('errors and warnings name files by their path in the repository; strict turns warnings into errors', () => {
  const files = {
    'compose.yml': 'include: [parts/db.yml]\n',
    'parts/db.yml': 'services:\n  db:\n    image: db${UNSET}\n',
  };
  const result = load(files);
  assert.match(result.ok ? result.value.warnings.join() : '', /^parts\/db.yml:3: .*UNSET/);
  assert.match(failure(files, { strict: true }), /^parts\/db.yml:3: .*--strict/);
  assert.match(failure({}), /root has none of compose.yaml/);
});

test('automatic updates need a tag', () => {
  const auto = 'deploy: { x-auto-update: true }';
  assert.match(
    failure(service(`image: web:1@sha256:${'a'.repeat(64)}\n    ${auto}`)),
    /^compose.yml:4: .*without a digest/,
  );
  assert.match(failure(service(`{ image: web, pull_policy: never, ${auto} }`)), /pull policy never/);
  assert.match(failure(service(`{ runtime: process, command: run, ${auto} }`)), /x-auto-update/);
});

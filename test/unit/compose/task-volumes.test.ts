/** Task volumes, owners, directories and artifacts: from a compose file to a spec, and through Docker's API. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ok, refuse } from '../../../src/base/result.ts';
import { loadStack } from '../../../src/stacks/compose/load-stack.ts';
import { taskSpecFromDocker, taskSpecToDocker } from '../../../src/http/docker/convert/task-spec.ts';
import { originsOf } from '../../../src/manager/admission/volume-origins.ts';
import { engineRequirements } from '../../../src/model/placement/engine-requirements.ts';
import { localVolumeSources } from '../../../src/model/placement/local-volumes.ts';
import { newerTaskSetting } from '../../../src/model/placement/worker-requirements.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { withVolumeSettings } from '../../../src/model/workload/volumes.ts';

function load(keys: string, configs = 'c: {content: ""}') {
  const text = `services:\n  web: {${keys}}\nvolumes: {data: {}}\nconfigs: {${configs}}\nsecrets: {s: {x-base64: "/w=="}}`;
  const sources = [{ file: 'c.yml', text }];
  return loadStack({
    sources,
    stack: 's',
    environment: () => undefined,
    readFile: () => refuse('none'),
    directory: '/',
    home: undefined,
  });
}
const specOf = (keys: string): ServiceSpec => load(keys).services[0] as ServiceSpec;
const own = (target: string, more = ''): string =>
  `{source: a_b_c, target: ${target}, volume: {x-scope: task${more}}}`;
const PROCESS = 'runtime: process, command: x';

test('a config may be empty, and a secret binary', () => {
  const { configs, secrets } = load('image: a, configs: [c], secrets: [s]');
  assert.deepEqual([configs[0]?.data, secrets[0]?.data], ['', '/w==']);
  assert.throws(
    () => load('image: a, configs: [c]', 'c: {x-base64: "a-b"}'),
    /configs.c.x-base64 is not valid base64/,
  );
});

test('a task volume keeps no task on a node, and claims no name', () => {
  const spec = specOf(`image: a, volumes: [${own('/a')}]`);
  assert.deepEqual([localVolumeSources(spec.task), originsOf(spec)], [[], []]);
  assert.deepEqual(localVolumeSources(specOf(`${PROCESS}, volumes: [{source: data, target: d}]`).task), [
    's_data',
  ]);
});

test('what one mount says of its volume holds for all', () => {
  const { task } = specOf(
    `image: a, volumes: [${own('/a', ', x-gid: 5')}], x-sidecars: {b: {image: b, volumes: [${own('/b', ', x-memory: true')}]}}`,
  );
  const { container, sidecars } = withVolumeSettings(task);
  for (const one of [container, sidecars?.[0]?.container])
    assert.deepEqual(one?.mounts[0]?.volume, { scope: 'task', gid: 5, memory: {} });
});

test('a worker that mounts subpaths needs no newer engine', () => {
  const { task } = specOf(`image: a, volumes: [${own('/a', ', subpath: x')}]`);
  assert.deepEqual([engineRequirements(task).length, engineRequirements(task, true).length], [1, 0]);
});

test('older workers get none of the new settings of processes', () => {
  for (const keys of [
    'x-sidecars: {b: {command: y}}',
    'volumes: [{source: /a, target: a}]',
    'volumes: ["data:/srv"]',
    'x-artifacts: [{source: /a.zip, unpack: true}]',
  ])
    assert.equal(newerTaskSetting(specOf(`${PROCESS}, ${keys}`).task)?.level, 6, keys);
  assert.equal(newerTaskSetting(specOf(`${PROCESS}, x-artifacts: [/a.zip]`).task), undefined);
});

test("an update through Docker's API keeps volumes and directories", () => {
  const files = '[{source: c, target: a/b, x-directory: /one}, {source: c, target: a/b, x-directory: /two}]';
  const { task } = specOf(
    `image: a, volumes: [${own('/a', ', x-uid: 1, x-memory: 4m')}], configs: ${files}, x-artifacts-directory: /a`,
  );
  const sent = taskSpecToDocker(task);
  const { container } = taskSpecFromDocker(
    { ...sent, ContainerSpec: { ...sent.ContainerSpec, Image: 'b' } },
    undefined,
    task,
  );
  assert.deepEqual(container, { ...task.container, image: 'b' });
});

test('contradictions are refused', () => {
  const file = (source: string, target: string): string =>
    `[{source: ${source}, target: ${target}, x-directory: /d}]`;
  const cases: [string, RegExp][] = [
    [`image: a, volumes: [${own('/a', ', x-uid: 1')}, ${own('/b', ', x-uid: 2')}]`, /sets another uid/],
    ['image: a, volumes: [{source: data, target: /a, volume: {x-memory: true}}]', /only for a task volume/],
    ['image: a, volumes: [{target: /a, volume: {x-uid: 1}}]', /requires a named volume/],
    [`image: a, volumes: [${own('a')}]`, /must be an absolute path/],
    [`image: a, configs: ${file('c', '../x')}`, /relative path inside \/d/],
    [`image: a, configs: ${file('c', 'a/b')}, secrets: ${file('s', 'a')}`, /conflicting target/],
    [`image: a, configs: ${file('c', 'a')}, volumes: [${own('/d')}]`, /also the target of a mount/],
    ['image: a, volumes: ["data:/a"], x-artifacts-directory: /a', /target of a task volume/],
    [`${PROCESS}, volumes: [${own('../a')}]`, /inside the task's directory/],
    [`${PROCESS}, volumes: [${own('a', ', subpath: x')}]`, /plain directory/],
    [`${PROCESS}, x-artifacts: ["ftp://ann:pw@host/a"]`, /a URL must start with http/],
  ];
  for (const [keys, message] of cases) assert.throws(() => load(keys), { code: 'COMPOSE', message }, keys);
});

test('a secret is empty only where the file says so', () => {
  const secretsOf = (declaration: string) =>
    loadStack({
      sources: [
        { file: 'c.yml', text: `services: {web: {image: a, secrets: [s]}}\nsecrets: {s: {${declaration}}}` },
      ],
      stack: 's',
      environment: () => '',
      readFile: () => ok(new Uint8Array()),
      directory: '/',
      home: undefined,
    }).secrets;
  assert.equal(secretsOf('content: ""')[0]?.allowEmpty, true);
  for (const source of ['file: a', 'environment: A'])
    assert.throws(() => secretsOf(source), /c.yml:2: secrets.s is empty/);
});

/** A password that swarmd hides in the output of a task does not stay in the audit log. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { channelSubject } from '../../../src/audit/entries.ts';
import { differenceOf } from '../../../src/manager/records/audit/difference.ts';
import { passwordsOfTask } from '../../../src/manager/records/audit/task-passwords.ts';
import { NEW_META, STACK_LABEL } from '../../../src/model/meta.ts';
import type { Service } from '../../../src/model/objects.ts';
import type { ContainerSpec } from '../../../src/model/spec.ts';
import { ONE_OFF_LABEL } from '../../../src/model/stack/one-off.ts';
import { passwordFieldsAfter, withoutPasswords } from '../../../src/stacks/plan/password-fields.ts';
import { applyAll, makeService, makeStore, makeTask, makeTaskSpec } from '../../support/fixtures/planner.ts';

function service(name: string, container: Partial<ContainerSpec>, labels = {}): Service {
  const spec = {
    labels: { [STACK_LABEL]: name.split('_')[0], ...labels },
    task: makeTaskSpec({ container }),
  };
  return makeService(name, { spec });
}

const web = service('shop_web', {
  env: ['DATABASE_URL=postgres://app:in-a-url@db/shop', 'DB_NAME=orders'],
  args: ['--token', 'in-a-flag'],
});
const db = service('shop_db', {
  env: ['POSTGRES_PASSWORD=of-the-database'],
  secrets: [{ id: 's1', name: 'key', file: { name: 'key', uid: '0', gid: '0', mode: 0o444 } }],
});
const task = makeTask('t1', { service: 'shop_web', serviceAnnotations: web.spec, spec: web.spec.task });
const view = makeStore({
  services: [web, db, service('blog_db', { env: ['PASSWORD=neighbour'] })],
  tasks: [task],
});
const secret = { id: 's1', meta: NEW_META, spec: { name: 'key', labels: {}, data: btoa('in-a-secret\n') } };
applyAll(view, [{ kind: 'create', table: 'secret', object: secret }]);

const HIDDEN = [
  "alter user postgres password 'a-new-one'",
  "create user ann identified by 'a-new-one'",
  ...['in-a-url', 'in-a-flag', 'of-the-database', 'in-a-secret'].map((password) => `-p${password}`),
];
/** A mask for another stack's password would confirm a guess. */
const SHOWN = ['orders', 'neighbour'];

function recordedArguments(created: Service): unknown {
  const { objects } = differenceOf(view, [{ kind: 'create', table: 'service', object: created }]);
  const field = objects[0]?.fields?.find(({ path }) => path.at(-1) === 'args');
  return field?.masked === true ? 'hidden' : field?.new;
}

test('the arguments of an exec are hidden if they have a password of its stack', async () => {
  const passwords = await passwordsOfTask(view, task);
  const detail = (word: string): string | undefined =>
    channelSubject(task.id, task, { kind: 'exec', command: ['client', word] }, passwords).detail;
  for (const word of HIDDEN) assert.equal(detail(word), 'exec: client (arguments hidden)', word);
  for (const word of SHOWN) assert.equal(detail(word), `exec: client ${word}`);
});

test('so are the arguments of a one-off', () => {
  const recorded = (word: string): unknown =>
    recordedArguments(service('shop_web-run-1', { args: [word] }, { [ONE_OFF_LABEL]: 'web' }));
  for (const word of HIDDEN) assert.equal(recorded(word), 'hidden', word);
  for (const word of SHOWN) assert.deepEqual(recorded(word), [word]);
});

test("a service's command is hidden if it has the service's password, but its name and image are not", () => {
  const created = service('redis_app', { image: 'redis', env: ['PASSWORD=redis'], args: ['-a', 'redis'] });
  assert.equal(recordedArguments(created), 'hidden');
  const { objects } = differenceOf(view, [{ kind: 'create', table: 'service', object: created }]);
  assert.equal(objects[0]?.fields?.find(({ path }) => path.at(-1) === 'image')?.new, 'redis');
});

test('so is a setting that the files of its stack have given a password', () => {
  const args = { args: ['login', 'nowhere-else'] };
  const passwordFields = [{ name: 'blog_api', path: ['task', 'container', 'args'] }];
  const stack = { id: 'blog', meta: NEW_META, revision: 1, passwordFields };
  const recording = { kind: 'create', table: 'stack', object: stack } as const;
  const created = { kind: 'create', table: 'service', object: service('blog_api', args) } as const;
  assert.match(JSON.stringify(differenceOf(view, [created])), /nowhere-else/);
  assert.doesNotMatch(JSON.stringify(differenceOf(view, [recording, created])), /nowhere-else/);
  applyAll(view, [recording]);
  assert.equal(recordedArguments(service('blog_api-run', args, { [ONE_OFF_LABEL]: 'blog_api' })), 'hidden');
  assert.deepEqual(recordedArguments(service('blog_other', args)), args.args);
});

test('a list of such settings hides an object that has one, and nothing that the files could not have listed', () => {
  const inContainer = (...path: string[]) => ({ name: 'web', path: ['task', 'container', ...path] });
  const listed = [
    inContainer('image'),
    inContainer('image', 'command'),
    inContainer('privileges', 'command'),
    inContainer('healthcheck', 'test'),
  ];
  const changes = [
    { path: inContainer('image').path, old: 'web:1', new: 'web:2' },
    { path: inContainer('privileges').path, old: null, new: { noNewPrivileges: false } },
    { path: inContainer('healthcheck').path, old: null, new: { test: ['CMD', 'login', 'nowhere-else'] } },
  ];
  assert.deepEqual(withoutPasswords(changes, 'web', passwordFieldsAfter([], listed)), [
    ...changes.slice(0, 2),
    { path: changes[2].path, masked: true },
  ]);
});

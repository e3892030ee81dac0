/** How the loader of a commit uses the values that its stack keeps, and names those that are missing. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildFilesOf } from '../../../src/manager/controllers/follow/loader/build-files.ts';
import { CommitFiles, ROOT } from '../../../src/manager/controllers/follow/git/commit-files.ts';
import { watchValues } from '../../../src/manager/controllers/follow/loader/value-use.ts';
import { SENT_LABEL } from '../../../src/model/stack/sent-files.ts';
import { parseSourceSpec } from '../../../src/model/validation/source.ts';
import { exists } from '../../../src/projects/files.ts';
import { type CommitTree, loadTree, objectsOf } from '../../support/fixtures/commit.ts';

/** The variables of the service, or the error. */
async function load(service: string, variables = {}, files: CommitTree = {}) {
  const spec = parseSourceSpec({ url: '/shop', project: {} });
  assert.ok(spec.ok);
  const request = { stack: 'shop', spec: spec.value, isProject: true, values: { variables, files: {} } };
  const result = await loadTree(
    { 'compose.yaml': `services: {web: {image: web, ${service}}}`, ...files },
    request,
  );
  if (!result.ok) return { text: result.reason.message };
  return {
    env: result.value.definition?.services[0]?.task.container.env,
    text: result.value.warnings.join(),
  };
}

test('variables reach env_file unchanged, whatever they contain', async () => {
  for (const value of [
    '',
    'a$b${c}',
    ' a ',
    "'a",
    '"a\\"',
    'a # b',
    '#a',
    'a\r\nB=c',
    'C:\\',
    '$\\n\\',
    'é😀',
  ])
    assert.deepEqual((await load('env_file: .env', { A: value })).env, [`A=${value}`]);
});

test('variables replace those of a committed .env, and are added to it', async () => {
  const files = { '.env': '\uFEFFPASSWORD=example\r\nURL=db/${PASSWORD}' };
  const { env } = await load('env_file: .env', { PASSWORD: 'real', OTHER: 'x' }, files);
  assert.deepEqual(env?.toSorted(), ['OTHER=x', 'PASSWORD=real', 'URL=db/real']);
});

test('the switch that --env-file keeps turns a committed .env off, and reaches no service', async () => {
  const service = 'env_file: .env, environment: {A: "${DEBUG:-0}"}';
  const { env } = await load(service, { COMPOSE_DISABLE_ENV_FILE: '1' }, { '.env': 'DEBUG=1' });
  assert.deepEqual(env?.toSorted(), ['A=0', 'DEBUG=1']);
});

test('a missing value is an error with the command that sets it', async () => {
  for (const [service, flags] of Object.entries({
    'command: "x ${DB_PASSWORD}"': '-e DB_PASSWORD=VALUE',
    'environment: {PASSWORD: "${P}"}': '-e P=VALUE',
    'environment: {A: "${A:?}"}': '-e A=VALUE',
    'env_file: .env': '--env-file .env',
    'env_file: my app.env': "--secret-file 'my app.env'",
    'volumes: ["./certs/a.key:/a.key"]': '--secret-file certs/a.key',
  }))
    assert.equal(
      (await load(service)).text.split('\n')[0],
      `values are missing; to set them: swarmd stack values shop ${flags}`,
    );
});

test('a stack that has turned .env off is not told to send it', async () => {
  const { text } = await load('volumes: ["./.env:/.env"]', { COMPOSE_DISABLE_ENV_FILE: '1' });
  assert.match(text, /shop --secret-file .env=FILE\n/);
});

test('an optional variable, and a password with a default, cause warnings', async () => {
  const { env, text } = await load('environment: {A: "${COLOR}", B: "${TOKEN:-x}"}');
  assert.deepEqual(env, ['A=', 'B=x']);
  assert.match(text, /the default applies: TOKEN;.*COLOR is not set/);
});

/** What the loader says about the kept values. */
async function unused(service: string, variables: object, kept: object = {}, committed: CommitTree = {}) {
  const spec = parseSourceSpec({ url: '/shop', project: {} });
  assert.ok(spec.ok);
  const files = Object.fromEntries(
    Object.entries(kept).map(([path, text]) => [path, { data: btoa(String(text)), mode: 0o600 }]),
  );
  const result = await loadTree(
    { 'compose.yaml': `services: {web: {image: web, ${service}}}`, ...committed },
    { stack: 'shop', spec: spec.value, isProject: true, values: { variables: { ...variables }, files } },
  );
  assert.ok(result.ok, JSON.stringify(result));
  const text = result.value.valueWarnings?.join('\n') ?? '';
  assert.doesNotMatch(text, /PLANTED/);
  return text;
}

test('a value that arrives, by any way, gets no warning', async () => {
  const key = { KEY: 'PLANTED', COMPOSE_DISABLE_ENV_FILE: '1' };
  for (const service of [
    'command: "x ${KEY}"',
    'environment: [KEY]',
    'env_file: .env',
    'build: {args: [KEY]}',
  ])
    assert.equal(await unused(service, key), '', service);
  assert.equal(await unused('env_file: a/prod.env', key, { 'a/prod.env': 'KEY=PLANTED' }), '');
  assert.equal(await unused('env_file: a.env', key, {}, { 'a.env': 'URL=db/${KEY}' }), '');
  assert.equal(await unused('command: "${URL}"', { KEY: 'x' }, {}, { '.env': 'URL=db/${KEY}' }), '');
  assert.equal(await unused('env_file: link', {}, { real: 'A=1' }, { link: ['120000', 'real'] }), '');
  assert.equal(await unused('command: x', {}, { 'compose.override.yaml': 'services: {}' }), '');
});

test('a value that reaches nothing is named, with the file that has its place', async () => {
  const key = { KEY: 'PLANTED' };
  assert.match(await unused('command: x', key), /^nothing uses the variable KEY;/);
  assert.match(
    await unused('command: x', key, {}, { '.env': 'KEY=example' }),
    /^nothing uses the variable KEY;/,
  );
  assert.match(await unused('command: x', {}, { '.env.prod': 'A=1' }), /^nothing uses the file .env.prod;/);
  const shadowed = /^services get KEY from .env.prod, .* shop --secret-file .env.prod=FILE$/;
  const old = { '.env.prod': 'KEY=PLANTED2' };
  assert.match(await unused('env_file: .env.prod', key, old), shadowed);
  assert.match(await unused('env_file: .env.prod', key, {}, old), shadowed);
  assert.match(await unused('env_file: .env.prod, command: "${KEY}"', key, old), shadowed);
  assert.match(
    await unused('env_file: .env', key, { '.env': 'KEY=PLANTED2' }),
    /^the kept variable KEY wins over the value in .env; .* --secret-file .env=FILE$/,
  );
});

test('a kept file in a build context counts as used only if a build got it', () => {
  const kept = { data: btoa('A=1'), mode: 0o600, isNamed: true };
  const values = { variables: {}, files: { given: kept, ignored: kept } };
  const use = watchValues(values, new CommitFiles(objectsOf({}), values.files));
  const plan = {
    binds: [],
    builds: [{ recipe: { context: ROOT, dockerfile: 'D', secrets: [], additionalContexts: {} } }],
  };
  const project = { input: { directory: ROOT }, files: { composeFile: [] } };
  assert.deepEqual(use.warnings('shop', project, plan), []);
  use.onPacked(new Set(['given']));
  assert.match(use.warnings('shop', project, plan).join(), /^nothing uses the file ignored; a build gets it/);
});

test('the variables of a kept file count as used if a service or a build gets the file', () => {
  const values = {
    variables: { A: '1', B: '2' },
    files: { '.env': { data: btoa('A=1'), mode: 0o600, isNamed: true } },
  };
  const warnings = (binds: object[], packed: string[]): string => {
    const use = watchValues(values, new CommitFiles(objectsOf({}), values.files));
    use.onPacked(new Set(packed));
    const project = { input: { directory: ROOT }, files: { composeFile: [], envFile: [`${ROOT}/.env`] } };
    return use.warnings('shop', project, { binds, builds: [] }).join();
  };
  assert.match(warnings([], []), /^nothing uses the variable A.*B;/);
  for (const text of [
    warnings([], ['.env']),
    warnings([{ source: `${ROOT}/.env` }], []),
    warnings([{ source: ROOT }], []),
  ])
    assert.match(text, /^nothing uses the variable B;[^,]*$/);
});

test('a named file is in the build context unless it has the content of a declared secret', () => {
  const file = (text: string) => ({ data: btoa(text), mode: 0o600, isNamed: true });
  const kept = { password: file('PLANTED'), bound: file('A=1'), marker: file('') };
  const secrets = [
    { data: kept.password.data, labels: {} },
    { data: kept.bound.data, labels: { [SENT_LABEL]: 'true' } },
    { data: '', labels: {} },
  ];
  const objects = objectsOf({});
  const { sources } = buildFilesOf({ builds: [], secrets }, objects, new CommitFiles(objects, kept), kept);
  assert.deepEqual(
    Object.keys(kept).filter((name) => exists(sources, `${ROOT}/${name}`)),
    ['bound', 'marker'],
  );
});

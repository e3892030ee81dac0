/** How the loader of a commit uses the values that its stack keeps, and names those that are missing. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseSourceSpec } from '../../../src/model/validation/source.ts';
import { type CommitTree, loadTree } from '../../support/fixtures/commit.ts';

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

test('an optional variable, and a password with a default, cause warnings', async () => {
  const { env, text } = await load('environment: {A: "${COLOR}", B: "${TOKEN:-x}"}');
  assert.deepEqual(env, ['A=', 'B=x']);
  assert.match(text, /the default applies: TOKEN;.*COLOR is not set/);
});

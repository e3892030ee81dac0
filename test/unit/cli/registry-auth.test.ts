import assert from 'node:assert/strict';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { registryAuthFor } from '../../../src/cli/registry-auth.ts';

function caller(t: TestContext, config: unknown, env = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-docker-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const text = typeof config === 'string' ? config : JSON.stringify(config);
  if (config !== null) writeFileSync(join(directory, 'config.json'), text);
  const cliEnv = {
    home: '/none',
    env: { ...env, DOCKER_CONFIG: directory, PATH: `${directory}:${process.env['PATH']}` },
  };
  const auth = (image: string): unknown => {
    const { registryAuth } = registryAuthFor(cliEnv, image);
    return registryAuth === undefined ? null : JSON.parse(Buffer.from(registryAuth, 'base64url').toString());
  };
  return { directory, auth };
}

test('credentials of the file, by registry', (t) => {
  const { auth } = caller(t, {
    auths: {
      'https://index.docker.io/v1/': { auth: btoa('me:a:b') },
      'r.example:5000': { auth: btoa('you:pw') },
      'https://old.example/v2/': { auth: btoa('x:y'), identitytoken: 'token' },
    },
  });
  const hub = 'https://index.docker.io/v1/';
  assert.deepEqual(auth('nginx:1'), { username: 'me', password: 'a:b', serveraddress: hub });
  assert.deepEqual(auth('r.example:5000/app'), {
    username: 'you',
    password: 'pw',
    serveraddress: 'r.example:5000',
  });
  assert.deepEqual(auth('old.example/app'), {
    username: 'x',
    identitytoken: 'token',
    serveraddress: 'old.example',
  });
  assert.equal(auth('other.example/app'), null);
});

test('credentials of a helper', (t) => {
  const { directory, auth } = caller(t, { credsStore: 'test' });
  const helper = join(directory, 'docker-credential-test');
  const answer = `'{"Username":"me","Secret":"pw"}'`;
  writeFileSync(
    helper,
    `#!/bin/sh\nread key\n[ "$key" = r.example ] && echo ${answer} && exit\necho credentials not found; exit 1\n`,
  );
  chmodSync(helper, 0o755);
  assert.deepEqual(auth('r.example/app'), { username: 'me', password: 'pw', serveraddress: 'r.example' });
  assert.equal(auth('other.example/app'), null);
});

test('without a file there are none', (t) => {
  assert.equal(caller(t, null).auth('nginx'), null);
});

test('every form of login in the file', (t) => {
  const { auth } = caller(t, {
    auths: {
      'plain.example': { Username: 'u', Password: 'p' },
      'token.example': { registrytoken: 't' },
      'docker.io': { auth: btoa('me:pw') },
      'empty.example': {},
      'null.example': null,
    },
    credHelpers: { 'plain.example': '' },
  });
  assert.deepEqual(auth('plain.example/a'), { username: 'u', password: 'p', serveraddress: 'plain.example' });
  assert.deepEqual(auth('token.example/a'), { registrytoken: 't', serveraddress: 'token.example' });
  assert.deepEqual(auth('nginx'), {
    username: 'me',
    password: 'pw',
    serveraddress: 'https://index.docker.io/v1/',
  });
  assert.deepEqual([auth('empty.example/a'), auth('null.example/a')], [null, null]);
});

test('DOCKER_AUTH_CONFIG comes first for the registries that it names', (t) => {
  const login = (user: string) => ({ auth: btoa(`${user}:pw`) });
  const env = { DOCKER_AUTH_CONFIG: JSON.stringify({ auths: { 'a.example': login('env') } }) };
  const { auth } = caller(t, { auths: { 'a.example': login('file'), 'b.example': login('file') } }, env);
  assert.deepEqual(auth('a.example/x'), { username: 'env', password: 'pw', serveraddress: 'a.example' });
  assert.deepEqual(auth('b.example/x'), { username: 'file', password: 'pw', serveraddress: 'b.example' });
});

test('an empty file and a byte order mark are read; an invalid file is not quoted', (t) => {
  assert.equal(caller(t, '\n').auth('nginx'), null);
  assert.notEqual(
    caller(t, `\uFEFF{"auths":{"docker.io":{"auth":"${btoa('a:b')}"}}}\r\n`).auth('nginx'),
    null,
  );
  assert.throws(() => caller(t, '{"password": hunter2}').auth('nginx'), /config\.json is not valid JSON$/);
});

/**
 * Reads a repository over ssh, from an sshd on loopback.
 * @needs git ssh
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { GitRepositories } from '../../../src/manager/controllers/follow/git/repositories.ts';
import type { Remote } from '../../../src/manager/calls/repositories.ts';
import { parseGitCredentials } from '../../../src/model/follow/git-names.ts';
import { parseSourceSpec } from '../../../src/model/validation/source.ts';
import { freePort } from '../../support/free-port.ts';
import { TestRepository } from '../../support/git-repository.ts';
import { swarmdCommand } from '../../support/swarmd-command.ts';
import { waitFor } from '../../support/wait.ts';

test('the key and the known host of the secret are used, and no other', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-ssh-'));
  t.after(() => rmSync(root, { recursive: true, force: true }));
  for (const name of ['host', 'client'])
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(root, name)]);
  const repository = new TestRepository(join(root, 'shop'));
  const id = repository.commit('First', { 'compose.yaml': 'services:\n  web:\n    image: web\n' });
  const port = await freePort();
  const options = [
    `ListenAddress=127.0.0.1:${port}`,
    `AuthorizedKeysFile=${root}/client.pub`,
    'StrictModes=no',
    'PidFile=none',
    'PasswordAuthentication=no',
  ];
  // sshd needs its privilege separation directory.
  mkdirSync('/run/sshd', { recursive: true });
  const sshd = spawn('/usr/sbin/sshd', [
    '-D',
    '-e',
    '-f',
    '/dev/null',
    '-h',
    join(root, 'host'),
    ...options.flatMap((option) => ['-o', option]),
  ]);
  t.after(() => sshd.kill());
  let log = '';
  sshd.stderr.on('data', (text: Buffer) => (log += String(text)));
  await waitFor('sshd to listen', () => log.includes('Server listening'));

  const remote = (key: string, host: string): Remote => {
    const secret = `${readFileSync(join(root, key), 'utf8')}[127.0.0.1]:${port} ${readFileSync(join(root, `${host}.pub`), 'utf8')}`;
    const credentials = parseGitCredentials('ssh', secret);
    const spec = parseSourceSpec({
      url: `ssh://root@127.0.0.1:${port}${repository.path}`,
      credentials: 'git',
    });
    assert.ok(credentials.ok && spec.ok);
    return { spec: spec.value, credentials: credentials.value };
  };
  const repositories = await GitRepositories.open({
    directory: join(root, 'data dir'),
    program: swarmdCommand,
  });
  const loaded = await repositories.load(remote('client', 'host'), 'shop', null, t.signal);
  assert.equal(loaded.ok ? loaded.value.commit.id : loaded.reason.message, id);
  assert.match(
    JSON.stringify(await repositories.head(remote('client', 'client'), t.signal)),
    /Host key verification failed/,
  );
  assert.match(
    JSON.stringify(await repositories.head(remote('host', 'host'), t.signal)),
    /Permission denied/,
  );
});

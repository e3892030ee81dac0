/** Secrets of process tasks leave nothing on the tmpfs, not even an empty directory. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import type { SecretId } from '../../../../../src/model/ids.ts';
import {
  removeSecrets,
  removeStraySecrets,
  secretsRoot,
  writeSecrets,
} from '../../../../../src/worker/runtime/process/files.ts';
import { makeTask } from '../../../../support/fixtures/worker.ts';

test('the secrets directory exists only while a task has secrets', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-files-'));
  t.after(() => rmSync(root, { recursive: true, force: true }));
  const secrets = await secretsRoot(join(root, 'tasks'));
  assert.equal(existsSync(secrets), false);
  const id = 'secret'.padEnd(25, '0') as SecretId;
  const file = { name: 'key', uid: '0', gid: '0', mode: 0o400 };
  const { container } = makeTask({ container: { secrets: [{ id, name: 'key', file }] } }).spec;
  const setup = {
    networking: { attachments: [], dnsServers: [], publishOnNode: false },
    secrets: new Map([[id, Buffer.from('hidden')]]),
    configs: new Map(),
    nodeAddress: '',
    hostname: '',
  };
  const write = (task: string): Promise<void> =>
    writeSecrets(join(secrets, task), join(root, 'work'), container, setup, null);
  mkdirSync(join(root, 'work'));
  await write('one');
  await write('two');
  assert.equal(readFileSync(join(secrets, 'one/run/secrets/key'), 'utf8'), 'hidden');
  assert.deepEqual(
    [secrets, join(secrets, 'two')].map((directory) => statSync(directory).mode & 0o777),
    [0o711, 0o700],
  );
  await removeSecrets(join(secrets, 'one'));
  assert.equal(existsSync(secrets), true);
  await removeSecrets(join(secrets, 'two'));
  assert.equal(existsSync(secrets), false);
  await write('stray');
  await removeStraySecrets(secrets, []);
  assert.equal(existsSync(secrets), false);
  assert.equal(existsSync(dirname(secrets)), true);
});

/**
 * ssh:// addresses, `node add` and `node upgrade` on hosts that are not as they should be.
 *
 * @needs ssh
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { waitFor } from '../support/wait.ts';
import { type Host, makeTestBed, type TestBed } from './lib/hosts.ts';
import { copyWithVersion, type Laptop, setUpSsh, sshUrl } from './lib/ssh-hosts.ts';

let bed: TestBed;
let laptop: Laptop;
let manager: Host;
let fresh: Host;

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  [manager, fresh] = bed.hosts as [Host, Host];
  laptop = await setUpSsh(bed);
  await manager.run([laptop.binary, 'install', '--no-service']);
  await laptop.ssh(
    manager,
    'echo log-format: json >own.yml; swarmd init -d --config own.yml --engine-host none --autolock',
  );
  await laptop.run('context', 'create', 'lab', '--host', sshUrl(manager));
  await laptop.run('context', 'use', 'lab');
});
after(() => bed.remove());

async function assertFails(
  args: readonly string[],
  message: RegExp,
  env: Record<string, string> = {},
): Promise<void> {
  const { code, stderr } = await laptop.cli(args, { env });
  assert.match(stderr, message);
  assert.equal(code, 1);
}

/** Everything below /usr/local/bin on the fresh host. */
function installedFiles(): string[] {
  const files = readdirSync(join(fresh.directory, 'usr-local'), { recursive: true, encoding: 'utf8' });
  return files.filter((path) => path.startsWith('bin/'));
}

/** A program that passes for swarmd and is quick to copy. */
function smallExecutable(): Buffer {
  return Buffer.concat([readFileSync('/bin/true'), Buffer.from('{"name":"swarmd","version":"1.0.0"}')]);
}

/** Runs `work` while the shell profile of root on `server` is `text`. */
async function withProfile(server: Host, text: string, work: () => Promise<void>): Promise<void> {
  const path = join(server.directory, 'home/root/.bashrc');
  writeFileSync(path, text);
  try {
    await work();
  } finally {
    rmSync(path);
  }
}

test('a host that refuses, lacks swarmd or has no daemon at the socket is named in the error', async () => {
  await assertFails(['-H', `${sshUrl(manager)}:23`, 'info'], /cannot connect to ssh:.*Connection refused/);
  await assertFails(['-H', sshUrl(manager, 'stranger'), 'info'], /cannot connect to ssh:.*Permission denied/);
  await assertFails(['-H', sshUrl(fresh), 'info'], /swarmd is not installed on ssh:\/\/root@10\.77\.0\.2/);
  await assertFails(
    ['-H', `${sshUrl(manager)}/tmp/it's $(id).sock`, 'info'],
    /no swarmd daemon is running on/,
  );
});

test('an unknown host key is not accepted', async () => {
  const path = join(bed.client.directory, 'known_hosts');
  const known = readFileSync(path, 'utf8');
  writeFileSync(path, '');
  try {
    await assertFails(['info'], /Host key verification failed/);
    assert.equal(readFileSync(path, 'utf8'), '');
  } finally {
    writeFileSync(path, known);
  }
});

test('a host that hangs before or after the login times out', async () => {
  const env = { SWARMD_SSH_TIMEOUT: '1' };
  await manager.run([
    'nft',
    'add table ip hang; add chain ip hang in { type filter hook input priority 0; }; add rule ip hang in tcp dport 24 drop',
  ]);
  await assertFails(['-H', `${sshUrl(manager)}:24`, 'info'], /timed out|did not respond in 2 s/, env);
  await withProfile(manager, 'cat >/dev/null', () => assertFails(['info'], /did not respond in 2 s/, env));
});

test('output of the shell profile is ignored', async () => {
  await withProfile(manager, 'printf "Welcome\\033[31m"; echo oops >&2', async () => {
    assert.deepEqual(await laptop.cli(['info', '-f', '{{.Role}}']), {
      code: 0,
      stdout: 'manager\n',
      stderr: '',
    });
  });
});

test("a user with passwordless sudo reaches root's daemon, and another user does not", async () => {
  assert.equal(await laptop.run('-H', sshUrl(manager, 'admin'), 'info', '-f', '{{.Role}}'), 'manager\n');
  await assertFails(['-H', sshUrl(manager, 'guest'), 'info'], /no permission .* passwordless sudo/);
});

test('node add installs nothing without root, with a wrong architecture or with a missing library', async () => {
  await assertFails(['node', 'add', sshUrl(fresh, 'guest')], /root access to .* is required/);
  const foreign = join(bed.client.directory, 'foreign');
  const bytes = smallExecutable();
  bytes.writeUInt16LE(process.arch === 'x64' ? 183 : 62, 18);
  writeFileSync(foreign, bytes);
  await assertFails(
    ['node', 'add', sshUrl(fresh), '--binary', foreign],
    /is an \w+ host, but .*foreign is for /,
  );
  // The loader searches for a library of this name in vain.
  const needy = smallExecutable();
  needy.write('libatomic', needy.indexOf('libc.so.6'));
  writeFileSync(foreign, needy);
  await assertFails(['node', 'add', sshUrl(fresh), '--binary', foreign], /install the package libatomic1/);
  assert.deepEqual(installedFiles(), []);
});

test('node add that is killed during the upload leaves nothing behind', async () => {
  const adding = laptop.follow(['node', 'add', sshUrl(fresh)], 'add');
  await waitFor('the upload', () => installedFiles().some((path) => path.endsWith('/swarmd')), {
    everyMs: 2,
  });
  adding.kill('SIGKILL');
  await waitFor('the upload to be removed', () => installedFiles().length === 0);
});

test('node add that could not join finishes when it is run again', async () => {
  const add = ['node', 'add', sshUrl(fresh), '--engine-host=none', "--node-data-dir=/var/lib/it's a $dir"];
  await manager.run(['nft', 'add rule ip hang in tcp dport 2377 reject with tcp reset']);
  await assertFails(add, /10\.77\.0\.1:2377[^]*Run this command again/);
  await manager.run(['nft', 'delete table ip hang']);
  assert.match(await laptop.run(...add), /already installed and running\n.*joining as a worker/);
  assert.equal(
    await laptop.run('-H', sshUrl(fresh, 'admin'), 'info', '-f', '{{.DataDir}}'),
    "/var/lib/it's a $dir\n",
  );
  assert.doesNotMatch(await laptop.run(...add), /copying|joining/);
  assert.equal(
    await laptop.run('node', 'ls', '--format', '{{.Hostname}} {{.Status}}'),
    'h1 Ready\nh2 Ready\n',
  );
  assert.deepEqual(installedFiles(), ['bin/swarmd']);
});

test('node upgrade checks that an address leads to the node before it changes anything', async () => {
  const newer = copyWithVersion(join(bed.client.directory, 'newer'), '9.9.9');
  await assertFails(
    ['node', 'upgrade', '--binary', newer, '--ssh', `h1=${sshUrl(fresh)}`],
    /holds no node, not node/,
  );
  assert.doesNotMatch(await laptop.run('node', 'ls', '--versions'), /9\.9\.9/);
});

test('node upgrade on the only manager restarts and unlocks it, and an older version is refused afterwards', async () => {
  const newer = join(bed.client.directory, 'newer');
  const output = await manager.run([newer, 'node', 'upgrade', 'self'], {
    timeoutMs: 180_000,
    env: { HOME: manager.directory },
  });
  assert.match(output, /h1 +leader .* this machine\n[^]*h1: unlocking\nh1: ready with swarmd 9\.9\.9/);
  assert.match(await laptop.ssh(manager, 'cat /proc/$(cat /var/lib/swarmd/swarmd.pid)/cmdline'), /own\.yml/);
  await assertFails(['node', 'upgrade'], /newer than .*: h1/);
});

/** The data directory's lock and identity, and the node's own addresses. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmod, cp, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { reservePort, resolveAdvertiseHost } from '../../../src/membership/addresses/addresses.ts';
import {
  type Credentials,
  removeIdentity,
  type Identity,
  readIdentity,
  writeIdentity,
} from '../../../src/membership/identity/identity.ts';
import { UNLOCKED } from '../../../src/membership/identity/key-file.ts';
import { liveOwner, lockDataDir } from '../../../src/membership/data-dir/lock.ts';
import { waitFor } from '../../support/wait.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'swarmd-node-'));
});
afterEach(async () => {
  await rm(directory, { recursive: true, force: true });
});

async function outcome<T>(promise: Promise<T>): Promise<T | string> {
  return await promise.catch((error: unknown) => (error as SwarmdError).code);
}

describe('data directory lock', () => {
  it('creates the directory with mode 0700, and is released once', async () => {
    const dataDir = join(directory, 'deep', 'data');
    const lock = await lockDataDir(dataDir);
    assert.equal((await stat(dataDir)).mode & 0o777, 0o700);
    await assert.rejects(lockDataDir(dataDir), {
      code: 'LOCKED',
      message: /in use by another swarmd daemon \(pid \d+\); stop that one, or choose another directory/,
      details: { pid: process.pid },
    });
    await lock.release();
    const next = await lockDataDir(dataDir);
    // The first holder's second release must not release the next holder's lock.
    await lock.release();
    assert.equal(await liveOwner(join(dataDir, 'swarmd.pid')), process.pid);
    await next.release();
    assert.deepEqual(await readdir(dataDir), []);
  });

  it('holds one number, and does not lock a copy of the directory', async () => {
    const [original, copy] = [join(directory, 'original'), join(directory, 'copy')];
    const lock = await lockDataDir(original);
    assert.equal(await readFile(join(original, 'swarmd.pid'), 'utf8'), `${process.pid}\n`);
    await cp(original, copy, { recursive: true });
    await (await lockDataDir(copy)).release();
    await lock.release();
  });

  it('respects a running daemon of version 0.1.0', async () => {
    const started = (await readFile('/proc/self/stat', 'utf8')).replace(/^.*\) /, '').split(' ')[19];
    await writeFile(join(directory, 'swarmd.pid'), `${process.pid} ${started}\n`);
    await assert.rejects(lockDataDir(directory), { code: 'LOCKED', details: { pid: process.pid } });
  });

  it('holds the guard that version 0.1.0 needs to remove it, yet does not depend on it', async () => {
    const { dev, ino } = await stat(directory);
    const guard = createServer();
    const listen = (): Promise<unknown> =>
      outcome(once(guard.listen(`\0swarmd-lock-${dev}-${ino}`), 'listening'));
    const lock = await lockDataDir(directory);
    assert.equal(await listen(), 'EADDRINUSE');
    await lock.release();
    assert.deepEqual(await listen(), []);
    try {
      const unguarded = await lockDataDir(directory);
      await assert.rejects(lockDataDir(directory), { code: 'LOCKED', details: { pid: process.pid } });
      await unguarded.release();
    } finally {
      guard.close();
    }
  });

  it('takes over from a dead process, a reused pid, and a partly written file', async () => {
    const child = spawn(process.execPath, ['-e', '']);
    await once(child, 'exit');
    for (const content of [
      `${child.pid} 123\n`,
      `${process.pid} 1\n`,
      '',
      `${process.pid}\n`,
      'junk junk\n',
    ]) {
      await writeFile(join(directory, 'swarmd.pid'), content);
      const lock = await lockDataDir(directory);
      assert.equal(await liveOwner(join(directory, 'swarmd.pid')), process.pid);
      await lock.release();
    }
  });

  it('takes over from a zombie process', async () => {
    // The shell execs a program that never reaps its child.
    const parent = spawn('sh', ['-c', 'sleep 0.05 & echo $!; exec sleep 60'], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    try {
      const [line] = (await once(parent.stdout, 'data')) as [Buffer];
      const pid = line.toString().trim();
      const fields = async (): Promise<string[]> =>
        (await readFile(`/proc/${pid}/stat`, 'utf8')).replace(/^.*\) /, '').split(' ');
      await waitFor('the end of the process', async () => (await fields())[0] === 'Z');
      await writeFile(join(directory, 'swarmd.pid'), `${pid} ${(await fields())[19]}\n`);
      const lock = await lockDataDir(directory);
      await lock.release();
    } finally {
      parent.kill('SIGKILL');
    }
  });

  it('exactly one of many contenders takes over a stale lock', async () => {
    for (let round = 0; round < 5; round++) {
      await writeFile(join(directory, 'swarmd.pid'), '999999999 1\n');
      const results = await Promise.all(Array.from({ length: 12 }, () => outcome(lockDataDir(directory))));
      const locks = results.filter((result) => typeof result !== 'string');
      assert.equal(locks.length, 1);
      assert.ok(results.every((result) => typeof result !== 'string' || result === 'LOCKED'));
      for (const lock of locks) await lock.release();
    }
  });

  it('exactly one of two processes takes over a stale lock', async () => {
    await writeFile(join(directory, 'swarmd.pid'), '999999999 1\n');
    const module = new URL('../../../src/membership/data-dir/lock.ts', import.meta.url).href;
    const script = `import { lockDataDir } from ${JSON.stringify(module)};
      const got = await lockDataDir(${JSON.stringify(directory)}).then(() => 'got', (error) => error.code);
      process.stdout.write(got);
      process.stdin.resume();`;
    const start = () => spawn(process.execPath, ['--input-type=module', '-e', script]);
    const children = [start(), start()];
    try {
      const said = await Promise.all(
        children.map(async (child) => String((await once(child.stdout, 'data'))[0])),
      );
      assert.deepEqual(said.sort(), ['LOCKED', 'got']);
    } finally {
      for (const child of children) {
        child.kill();
        await once(child, 'exit');
      }
    }
  });

  it('explains why a directory cannot be used', async () => {
    const file = join(directory, 'file');
    await writeFile(file, '');
    await assert.rejects(lockDataDir(file), { code: 'INVALID_ARGUMENT', message: /is not a directory/ });
    await assert.rejects(lockDataDir(join(file, 'below')), { code: 'INVALID_ARGUMENT' });
  });
});

describe('identity', () => {
  const identity: Identity = {
    format: 1,
    nodeId: 'node',
    clusterId: 'cluster',
    role: 'manager',
    raftId: 7,
    listen: { host: '0.0.0.0', port: 2377 },
    advertise: { host: '10.0.0.1', port: 2377 },
    dataPathAddress: '10.0.0.1',
    managers: ['10.0.0.1:2377'],
  };
  const credentials: Credentials = { rootPem: 'root', certificatePem: 'certificate', keyPem: 'key' };

  it('round-trips, with the key readable only by its owner', async () => {
    assert.equal(await readIdentity(directory), null);
    assert.equal(await readIdentity(join(directory, 'missing')), null);
    await writeIdentity(directory, identity, credentials);
    assert.deepEqual(await readIdentity(directory), { identity, credentials, lock: UNLOCKED });
    for (const name of ['node.key', 'identity.json'])
      assert.equal((await stat(join(directory, name))).mode & 0o777, 0o600, name);
    const renewed = { ...credentials, certificatePem: 'newer' };
    // A world-readable key file and the leftovers of a crash are both replaced.
    await chmod(join(directory, 'node.key'), 0o666);
    await writeFile(join(directory, 'node.key.new'), 'half', { mode: 0o666 });
    await writeIdentity(directory, identity, renewed);
    assert.deepEqual((await readIdentity(directory))?.credentials, renewed);
    assert.equal((await stat(join(directory, 'node.key'))).mode & 0o777, 0o600);
    assert.deepEqual((await readdir(directory)).sort(), ['ca.crt', 'identity.json', 'node.crt', 'node.key']);
    await removeIdentity(directory);
    assert.deepEqual(await readdir(directory), []);
  });

  it('rejects damaged files with advice', async () => {
    const broken: unknown[] = [
      '{',
      'null',
      '[]',
      { ...identity, format: 0 },
      { ...identity, role: 'king' },
      { ...identity, managers: 'x' },
      { ...identity, advertise: { host: 'x' } },
      { ...identity, listen: null },
      { ...identity, raftId: '7' },
    ];
    for (const content of broken) {
      await writeIdentity(directory, identity, credentials);
      await writeFile(
        join(directory, 'identity.json'),
        typeof content === 'string' ? content : JSON.stringify(content),
      );
      await assert.rejects(readIdentity(directory), {
        code: 'CORRUPT',
        message: /restore the directory, or run "swarmd leave --force"/,
      });
    }
    await writeIdentity(directory, identity, credentials);
    await rm(join(directory, 'node.key'));
    await assert.rejects(readIdentity(directory), { code: 'CORRUPT', message: /node\.key/ });
    assert.equal((await readFile(join(directory, 'node.crt'), 'utf8')).length > 0, true);
  });
});

describe('addresses', () => {
  it('takes an address as given, and looks up an interface', () => {
    assert.equal(resolveAdvertiseHost('192.0.2.7', '0.0.0.0'), '192.0.2.7');
    assert.equal(resolveAdvertiseHost('node.example', ''), 'node.example');
    assert.equal(resolveAdvertiseHost('lo', '0.0.0.0'), '127.0.0.1');
    assert.equal(resolveAdvertiseHost('', '192.0.2.9'), '192.0.2.9');
  });

  it('detects the only address of the machine, or asks for a choice', () => {
    try {
      assert.match(resolveAdvertiseHost('', '0.0.0.0'), /^\d+\.\d+\.\d+\.\d+$/);
    } catch (error) {
      assert.ok(error instanceof SwarmdError && error.code === 'INVALID_ARGUMENT');
      assert.match(error.message, /several addresses.*--advertise-addr/);
    }
  });

  it('reserves a free port, and names the one that is taken', async () => {
    const port = await reservePort('127.0.0.1', 0);
    assert.ok(port > 0);
    const server = createServer();
    await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', () => resolve()));
    try {
      const address = server.address();
      assert.ok(typeof address === 'object' && address !== null);
      await assert.rejects(reservePort('127.0.0.1', address.port), {
        code: 'PORT_IN_USE',
        message: new RegExp(`127.0.0.1:${address.port} is in use; .*--listen-addr`),
      });
      await assert.rejects(reservePort('192.0.2.1', 0), { code: 'INVALID_ARGUMENT' });
    } finally {
      await new Promise((resolve) => server.close(resolve));
    }
  });
});

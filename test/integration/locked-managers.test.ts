/**
 * Managers whose keys are locked: what a stolen directory gives away, and the ways back into the cluster.
 *
 * @needs docker
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import type { ExecResult } from '../e2e/lib/processes.ts';
import { waitFor } from '../support/wait.ts';
import { LocalCluster, NODE_FLAGS } from './lib/cluster.ts';

const SECRET = 'the-payload-of-a-secret';

/** Files below a directory in which a text can be read. */
function readableIn(directory: string, text: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((file) => file.isFile())
    .map((file) => join(file.parentPath, file.name))
    .filter((path) => existsSync(path) && readFileSync(path).includes(text));
}

describe('locked managers', () => {
  let cluster: LocalCluster;
  let manager: Daemon;
  let key: string;

  before(async () => {
    cluster = new LocalCluster();
    manager = await cluster.init();
  });
  after(() => cluster.remove());

  async function docker(daemon: Daemon, args: readonly string[], input?: string): Promise<ExecResult> {
    const command = ['docker', '-H', `unix://${daemon.socketPath}`, ...args];
    return await cluster.place.exec(command, {
      timeoutMs: 120_000,
      ...(input === undefined ? {} : { input }),
    });
  }

  async function ok(args: readonly string[], input?: string): Promise<string> {
    const { code, stdout, stderr } = await docker(manager, args, input);
    assert.equal(code, 0, `docker ${args.join(' ')}: ${stdout}${stderr}`);
    return stdout.trim();
  }

  const stateOf = (): Promise<string> => ok(['info', '--format', '{{.Swarm.LocalNodeState}}']);

  /** Stops the manager and starts it again. */
  async function restart(): Promise<void> {
    assert.equal(await manager.stop(), 0);
    await manager.start('daemon', ...NODE_FLAGS);
  }

  function keyFile(): string {
    return readFileSync(join(manager.dataDir, 'node.key'), 'utf8');
  }

  test('locking leaves neither keys nor secrets readable on disk', async () => {
    await ok(['secret', 'create', 'one', '-'], SECRET);
    const stored = Buffer.from(SECRET).toString('base64').slice(0, 20);
    assert.notDeepEqual(readableIn(join(manager.dataDir, 'raft'), stored), []);
    key = /SWMKEY-1-\S+/.exec(await ok(['swarm', 'update', '--autolock']))?.[0] ?? '';
    assert.equal(await ok(['swarm', 'unlock-key', '-q']), key);
    await waitFor('the lock', () => keyFile().includes('LOCKED KEYS'));
    await waitFor('the log to be sealed', () => readableIn(manager.dataDir, stored).length === 0);
    assert.deepEqual(readableIn(manager.dataDir, 'PRIVATE KEY'), []);
  });

  test('a restarted manager waits for the key, and accepts no other', async () => {
    await restart();
    assert.equal(await stateOf(), 'locked');
    assert.match(
      (await docker(manager, ['node', 'ls'])).stderr,
      /needs to be unlocked before it can be used/,
    );
    assert.match((await docker(manager, ['swarm', 'init'])).stderr, /needs to be unlocked/);
    const wrong = `${key.slice(0, -2)}${key.endsWith('AA') ? 'BB' : 'AA'}\n`;
    assert.match((await docker(manager, ['swarm', 'unlock'], wrong)).stderr, /invalid key/);
    assert.equal(await stateOf(), 'locked');
    await ok(['swarm', 'unlock'], `${key}\n`);
    assert.equal(await stateOf(), 'active');
    await waitFor('the secret', async () => (await ok(['secret', 'ls', '--format', '{{.Name}}'])) === 'one');
    assert.match((await docker(manager, ['swarm', 'unlock'], `${key}\n`)).stderr, /not locked/);
  });

  test('after a rotation the new key unlocks, and the old one does not', async () => {
    const before = keyFile();
    const next = await ok(['swarm', 'unlock-key', '--rotate', '-q']);
    assert.notEqual(next, key);
    await waitFor('the new lock', () => keyFile() !== before);
    await restart();
    const env = { SWARMD_HOST: `unix://${manager.socketPath}` };
    const old = await manager.cli(['swarm', 'unlock'], { input: `${key}\n`, env });
    assert.match(old.stderr, /invalid key/);
    assert.equal((await manager.cli(['swarm', 'unlock'], { input: `${next}\n`, env })).code, 0);
    key = next;
  });

  test('without autolock the manager starts by itself again', async () => {
    await waitFor('a leader', () => manager.call('cluster.inspect', {}));
    await ok(['swarm', 'update', '--autolock=false']);
    await waitFor('the keys', () => keyFile().includes('PRIVATE KEY'));
    await restart();
    assert.equal(await stateOf(), 'active');
    await waitFor('the secret', async () => (await ok(['secret', 'ls', '--format', '{{.Name}}'])) === 'one');
  });

  test('with its key lost, a manager can only leave, by force', async () => {
    const second = await cluster.join('m2', manager, 'manager');
    await waitFor('two ready nodes', async () => {
      const nodes = await manager.call('node.list', {});
      return nodes.filter(({ status }) => status.state === 'ready').length === 2;
    });
    const flags = ['--runtime', 'process', '--name', 'idle', '--replicas', '2', '-d'];
    await manager.run('service', 'create', ...flags, 'sleep', '600');
    await manager.waitForRunning('idle', 2, 60_000);
    assert.equal(second.taskProcesses().length, 1);
    await ok(['swarm', 'update', '--autolock']);
    const lock = (): boolean =>
      readFileSync(join(second.dataDir, 'node.key'), 'utf8').includes('LOCKED KEYS');
    await waitFor('the lock of the second', lock);
    await waitFor('the lock of the first', () => keyFile().includes('LOCKED KEYS'));
    assert.equal(await second.stop(), 0);
    await second.start('daemon', ...NODE_FLAGS);
    assert.match((await docker(second, ['swarm', 'leave'])).stderr, /encrypted and locked/);
    assert.equal((await docker(second, ['swarm', 'leave', '--force'])).code, 0);
    assert.equal((await second.call('info', {})).role, 'none');
    assert.deepEqual(second.taskProcesses(), []);
    // The first one is alone now, and goes on by force, locked as it is.
    await ok(['swarm', 'init', '--force-new-cluster']);
    await waitFor('the secret', async () => (await ok(['secret', 'ls', '--format', '{{.Name}}'])) === 'one');
    assert.match(keyFile(), /LOCKED KEYS/);
  });
});

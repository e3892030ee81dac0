/**
 * Daemons that belong to no cluster yet: docker's own command makes a cluster of them and takes them out again.
 *
 * @needs docker
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import type { ExecResult } from '../e2e/lib/processes.ts';
import { checkoutCommand, swarmdCommand } from '../support/swarmd-command.ts';
import { waitFor } from '../support/wait.ts';
import { addressOf, LocalCluster, NODE_FLAGS } from './lib/cluster.ts';

describe('daemons in no cluster', () => {
  let cluster: LocalCluster;
  let first: Daemon;
  let second: Daemon;

  before(async () => {
    cluster = new LocalCluster();
    [first, second] = [cluster.daemon('d1'), cluster.daemon('d2')];
    await Promise.all([first, second].map((daemon) => daemon.start('daemon', ...NODE_FLAGS)));
  });
  after(() => cluster.remove());

  async function attempt(daemon: Daemon, ...args: readonly string[]): Promise<ExecResult> {
    const command = ['docker', '-H', `unix://${daemon.socketPath}`, ...args];
    return await cluster.place.exec(command);
  }

  async function docker(daemon: Daemon, ...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await attempt(daemon, ...args);
    assert.equal(code, 0, `docker ${args.join(' ')}: ${stdout}${stderr}`);
    return stdout.trim();
  }

  async function stateOf(daemon: Daemon): Promise<string> {
    return await docker(daemon, 'info', '--format', '{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}');
  }

  test('report that, and that a cluster can be created or joined', async () => {
    assert.equal(await stateOf(first), 'inactive false');
    const { code, stderr } = await attempt(first, 'node', 'ls');
    assert.equal(code, 1);
    assert.match(stderr, /Use "docker swarm init" or "docker swarm join" to connect this node to swarm/);
    assert.match((await attempt(first, 'swarm', 'leave')).stderr, /This node is not part of a swarm/);
    assert.match((await attempt(first, 'swarm', 'join', '--token', 'x', '127.0.0.1:1')).stderr, /token/);
    assert.equal(await stateOf(first), 'inactive false');
  });

  test('one creates a cluster and the other joins it, each keeping its socket', async () => {
    assert.match(await docker(first, 'swarm', 'init', '--task-history-limit', '3'), /is now a manager/);
    assert.equal(await stateOf(first), 'active true');
    assert.equal((await first.call('cluster.inspect', {})).spec.taskHistoryLimit, 3);
    assert.match((await attempt(first, 'swarm', 'init')).stderr, /already part of a swarm/);
    const token = await docker(first, 'swarm', 'join-token', '-q', 'worker');
    const flags = ['--token', token, '--availability', 'drain'];
    await docker(second, 'swarm', 'join', ...flags, await addressOf(first));
    assert.equal(await stateOf(second), 'active false');
    const nodes = await waitFor('two ready nodes', async () => {
      const lines = await docker(first, 'node', 'ls', '--format', '{{.Status}} {{.Availability}}');
      return lines.split('\n').filter((line) => line.startsWith('Ready')).length === 2 && lines;
    });
    assert.deepEqual(nodes.split('\n').sort(), ['Ready Active', 'Ready Drain']);
  });

  test('the cluster survives a daemon restart; a node that leaves can join another cluster', async () => {
    const { nodeId } = await second.call('info', {});
    assert.equal(await second.stop(), 0);
    await second.start('daemon', ...NODE_FLAGS);
    assert.equal((await second.call('info', {})).nodeId, nodeId);
    assert.match(await docker(second, 'swarm', 'leave'), /Node left the swarm/);
    assert.equal(await stateOf(second), 'inactive false');
    assert.equal(existsSync(join(second.dataDir, 'identity.json')), false);
    assert.match(await docker(second, 'swarm', 'init'), /is now a manager/);
    await docker(second, 'config', 'create', 'of-another-cluster', '/etc/hostname');
    assert.equal(await docker(first, 'config', 'ls', '-q'), '');
  });

  test('the last manager can leave only by force, and can then create a new cluster', async () => {
    assert.match((await attempt(first, 'swarm', 'leave')).stderr, /last manager/);
    const { clusterId } = await first.call('info', {});
    await docker(first, 'swarm', 'leave', '--force');
    assert.equal(await stateOf(first), 'inactive false');
    const refusal = await first.attempt('init', '--engine-host', 'none');
    assert.match(refusal.stderr, /keeps its startup options; omit --engine-host/);
    const { code, stdout } = await first.attempt('init', '--task-history-limit', '3');
    assert.deepEqual([code, /its first manager/.test(stdout)], [0, true], stdout);
    assert.notEqual((await first.call('info', {})).clusterId, clusterId);
    assert.equal((await first.call('cluster.inspect', {})).spec.taskHistoryLimit, 3);
    assert.equal(await first.stop(), 0);
  });
});

for (const command of new Set([swarmdCommand, checkoutCommand])) {
  const form = command === checkoutCommand ? 'checkout' : 'executable';
  test(`${form}: the code of LevelDB's own thread stays in memory after the consensus thread has ended`, async (t) => {
    const cluster = new LocalCluster();
    t.after(() => cluster.remove());
    cluster.command = command;
    const daemon = await cluster.init();
    await waitFor('the end of init', () => daemon.log().includes('swarmd runs.'));
    const read = (file: string): string => readFileSync(`/proc/${daemon.pid}/${file}`, 'utf8');
    const copies = (): string[] => read('maps').match(/^.* r-xp .*classic-level.*$/gm) ?? [];
    const loaded = copies();
    const consensus = readdirSync(`/proc/${daemon.pid}/task`).filter(
      (thread) => read(`task/${thread}/comm`) === 'consensus\n',
    );
    assert.ok(consensus.length > 0 && loaded.length > 0);
    await daemon.call('node.leave', { force: true, stay: true });
    await waitFor('its end', () => consensus.some((id) => !existsSync(`/proc/${daemon.pid}/task/${id}`)));
    assert.deepEqual(copies(), loaded);
  });
}

/**
 * From one executable to a served stack: three servers with engines and without a checkout or Node, driven from a laptop.
 *
 * @needs ssh
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { buildVotingImages } from '../../examples/voting/build-images.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import { builtBinary } from '../support/swarmd-command.ts';
import { waitFor } from '../support/wait.ts';
import { Engine } from './lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from './lib/hosts.ts';
import { copyWithVersion, type Laptop, loginCount, setUpSsh, sshUrl } from './lib/ssh-hosts.ts';

let bed: TestBed;
let laptop: Laptop;
let servers: readonly [Host, Host, Host];
let engines: readonly Engine[];

before(async () => {
  bed = await makeTestBed({ hosts: 3 });
  servers = bed.hosts as typeof servers;
  laptop = await setUpSsh(bed);
  engines = servers.map((server) => new Engine(server));
  await Promise.all(engines.map((engine) => engine.start()));
  await Promise.all(engines.map((engine) => buildVotingImages(engine.socketPath)));
});
after(() => bed.remove());

function engineFlag(server: Host): string {
  return `--engine-host=unix://${engines[server.index - 1]?.socketPath}`;
}

async function lines(...args: readonly string[]): Promise<string[]> {
  return (await laptop.run(...args)).trim().split('\n');
}

async function voteAndCount(server: Host, expected: number): Promise<void> {
  const post = () => bed.client.fetch(`http://${server.address}:5000/`, { args: ['-d', 'vote=a'] });
  await waitFor('the vote to be accepted', async () => (await post()).status === 200);
  await waitFor('the vote to be counted', async () => {
    const { body } = await bed.client.fetch(`http://${servers[0].address}:5001/`);
    return ((JSON.parse(body) as { votes: Record<string, number> }).votes['a'] ?? 0) >= expected;
  });
}

test('one executable, init and node add twice give a cluster of three', async () => {
  const [first, second, third] = servers;
  for (const server of servers)
    assert.equal(await laptop.ssh(server, 'node --version || swarmd --version || true'), '');
  copyFileSync(builtBinary(), join(first.directory, 'home/root/swarmd'));
  await laptop.ssh(first, `./swarmd install --no-service && swarmd init --detach ${engineFlag(first)}`);
  await laptop.run('context', 'create', 'lab', '--host', sshUrl(first));
  await laptop.run('context', 'use', 'lab');

  const logins = loginCount(second);
  const added = await laptop.cli(['node', 'add', sshUrl(second), '--manager', engineFlag(second)]);
  assert.equal(added.code, 0, added.stderr);
  assert.match(
    added.stdout,
    /checking the host\n.*copying swarmd.*\n.*installing.*\n.*joining as a manager\n/,
  );
  assert.match(added.stderr, /h2 does not run systemd, so swarmd will NOT start at boot/);
  assert.equal(loginCount(second), logins + 1);
  await laptop.run('node', 'add', sshUrl(third, 'admin'), engineFlag(third));
  assert.deepEqual(await lines('node', 'ls', '--format', '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'), [
    'h1 Ready Leader',
    'h2 Ready Reachable',
    'h3 Ready',
  ]);
});

test('the voting stack is deployed, scaled and updated, and a vote is counted', async () => {
  const logins = loginCount(servers[0]);
  await laptop.run(
    'stack',
    'deploy',
    '--detach=false',
    '-c',
    join(projectRoot, 'examples/voting/compose.yml'),
    'voting',
  );
  assert.equal(loginCount(servers[0]), logins + 1);
  await laptop.run('service', 'scale', 'voting_vote=3');
  await laptop.run('service', 'update', '--update-parallelism=0', '--image', 'voting/vote:2', 'voting_vote');
  const tasks = await lines(
    'service',
    'ps',
    'voting_vote',
    '-f',
    'desired-state=running',
    '--format',
    '{{.Image}}',
  );
  assert.deepEqual(tasks, Array(3).fill('voting/vote:2'));
  await voteAndCount(servers[2], 1);
});

test('exec, cp, port-forward and logs stream through ssh', async () => {
  const piped = await laptop.cli(['exec', '-i', 'voting_redis', 'sh', '-c', 'tr a-z A-Z; exit 3'], {
    input: 'hello',
  });
  assert.deepEqual([piped.code, piped.stdout], [3, 'HELLO']);
  assert.match(await laptop.run('exec', '-t', 'voting_redis', 'tty'), /^\/dev\/pts\/\d+\r\n$/);

  const [sent, received] = [join(bed.client.directory, 'sent'), join(bed.client.directory, 'received')];
  writeFileSync(sent, randomBytes(5_000_000));
  await laptop.run('cp', sent, 'voting_redis:/tmp/file');
  await laptop.run('cp', 'voting_redis:/tmp/file', received);
  assert.ok(readFileSync(received).equals(readFileSync(sent)));

  const logins = loginCount(servers[0]);
  const forward = laptop.follow(['port-forward', 'voting_result', '18080:80'], 'forward');
  const fetchStatus = async () =>
    (await bed.client.fetch('http://127.0.0.1:18080/', { timeoutMs: 30_000 })).status;
  await waitFor('the forwarded port', fetchStatus);
  // More connections at once than sshd allows sessions on one connection.
  assert.deepEqual(await Promise.all(Array.from({ length: 12 }, fetchStatus)), Array(12).fill(200));
  await forward.stop();
  assert.equal(loginCount(servers[0]), logins + 1);

  const logs = laptop.follow(['service', 'logs', '-f', 'voting_redis'], 'logs');
  await laptop.run('exec', 'voting_redis', 'sh', '-c', 'echo a new line >/proc/1/fd/1');
  await waitFor('the new line', () => logs.output().includes('a new line'));
  await logs.stop();
  assert.equal((await logs.ended).code, 0);
});

test('node upgrade takes the worker, the follower and then the leader to a new version, and moves no task', async () => {
  const runningTasks = () =>
    lines('stack', 'ps', 'voting', '-f', 'desired-state=running', '--format', '{{.ID}} {{.Node}}');
  const tasks = await runningTasks();
  const versions = () => lines('node', 'ls', '--format', '{{.Version}}');
  const [old] = await versions();
  laptop.binary = copyWithVersion(join(bed.client.directory, 'swarmd-new'), '9.9.9');

  const plan = await laptop.run('node', 'upgrade', '--dry-run');
  assert.match(
    plan,
    /h3 +worker .* ssh:\/\/admin@.*\nh2 +manager .*\nh1 +leader .*\n[^]*Nothing was changed/,
  );
  const early = await laptop.cli(['node', 'upgrade', 'h1']);
  assert.match(early.stderr, /h1 is the leader and must be the last manager/);
  await laptop.run('node', 'upgrade', 'h3');
  assert.deepEqual(await versions(), [old, old, '9.9.9']);

  const rest = await laptop.run('node', 'upgrade');
  assert.deepEqual(rest.match(/^\w+(?=: ready with swarmd 9\.9\.9)/gm), ['h2', 'h1']);
  assert.deepEqual(await versions(), ['9.9.9', '9.9.9', '9.9.9']);
  assert.deepEqual(await runningTasks(), tasks);
  await voteAndCount(servers[1], 2);
  assert.match(await laptop.run('node', 'upgrade'), /^Nothing to upgrade/);
});

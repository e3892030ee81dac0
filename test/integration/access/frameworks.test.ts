/** The work-queue example against three real managers, with process tasks. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { projectRoot } from '../../../tools/imports/check.ts';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import type { TestProcess } from '../../e2e/lib/processes.ts';
import { waitFor } from '../../support/wait.ts';
import { LocalCluster } from '../lib/cluster.ts';

const EXAMPLE = join(projectRoot, 'examples/work-queue/queue.ts');
const WAIT = { timeoutMs: 90_000, everyMs: 10 };

let cluster: LocalCluster;
let managers: [Daemon, Daemon, Daemon];
let runs = 0;

function startQueue(name: string, token?: string): TestProcess {
  const flags = ['--name', name, '--ranges', '20', '--parallel', '2'];
  const state = ['--state', join(cluster.place.directory, `${name}.json`)];
  const hosts = managers.map(({ socketPath }) => `unix://${socketPath}`);
  const argv = [process.execPath, '--conditions=swarmd-source', EXAMPLE, ...flags, ...state, ...hosts];
  return cluster.place.spawn(argv, `queue-${runs++}`, {
    env: token === undefined ? {} : { SWARMD_TOKEN: token },
  });
}

/** Waits for a result, and returns its match. */
async function firstResult(queue: TestProcess): Promise<RegExpExecArray> {
  const find = (): RegExpExecArray | null => /^(range-\d+): (\d+)$/m.exec(queue.output());
  await waitFor('a result', () => find() !== null || !queue.running, WAIT);
  return find() ?? assert.fail(queue.output());
}

async function outputAtEnd(queue: TestProcess, code: number): Promise<string> {
  await waitFor('the example to end', () => !queue.running, WAIT).catch(() => assert.fail(queue.output()));
  assert.equal((await queue.ended).code, code, queue.output());
  return queue.output();
}

before(async () => {
  cluster = new LocalCluster();
  const first = await cluster.init();
  managers = [first, await cluster.join('m2', first, 'manager'), await cluster.join('m3', first, 'manager')];
});
after(() => cluster.remove());

test('roles, grants and quotas apply to a framework', async () => {
  const [admin] = managers;
  const token = async (role: string): Promise<string> =>
    (await admin.run('token', 'create', '-q', '--name', role, '--role', role, '--stack', 'team-*')).trim();
  const [viewer, deployer] = await Promise.all([token('viewer'), token('deployer')]);
  await admin.call('quota.set', { pattern: 'team-small', nanoCpus: 100_000_000 });
  const [asViewer, outside, ungranted, overQuota] = await Promise.all([
    outputAtEnd(startQueue('team-a', viewer), 1),
    outputAtEnd(startQueue('other', deployer), 1),
    outputAtEnd(startQueue('team-b', deployer), 1),
    outputAtEnd(startQueue('team-small'), 1),
  ]);
  assert.match(asViewer, /PERMISSION_DENIED/);
  assert.match(outside, /only to the stacks team-\*/);
  assert.match(ungranted, /Error: range-\d: .*grant/s);
  assert.match(overQuota, /Error: range-\d: .*quota/s);
  await admin.run('framework', 'rm', 'team-b', 'team-small');
});

test('the example gets the right result although it and the leader are killed', async () => {
  const nodes = await managers[0].call('node.list', {});
  const nodeId = nodes.find(({ managerStatus }) => managerStatus?.leader)?.id ?? '';
  const infos = await Promise.all(managers.map((manager) => manager.call('info', {})));
  const leader = managers.find((_, i) => infos[i]?.nodeId === nodeId);
  const follower = managers.find((manager) => manager !== leader);
  assert.ok(leader !== undefined && follower !== undefined);
  // A task on the killed node would be reported lost only after the node's heartbeat timeout.
  await leader.run('node', 'update', '--availability', 'pause', nodeId);

  const first = startQueue('primes');
  const [, range = '', count = ''] = await firstResult(first);
  first.kill('SIGKILL');
  await first.ended;
  assert.match(await follower.run('service', 'logs', `primes_${range}`), new RegExp(`primes: ${count}\n`));
  assert.match(await follower.run('framework', 'ls'), /primes +\* +disconnected, removed in /);

  const second = startQueue('primes');
  await firstResult(second);
  // Stopped, it cannot finish before the leader is gone.
  second.kill('SIGSTOP');
  await leader.kill();
  second.kill('SIGCONT');
  const output = await outputAtEnd(second, 0);
  assert.match(output, /^reconnecting: /m);
  assert.match(output, /^17984 primes below 200000$/m);
  assert.doesNotMatch(output, new RegExp(`^${range}: `, 'm'), 'stored work is not done again');
  assert.deepEqual(await follower.call('framework.list', {}), []);
});

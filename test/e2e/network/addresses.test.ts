/**
 * Hosts with IPv6 form a cluster without address flags, and keep their tasks when they are renumbered.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { projectRoot } from '../../../tools/imports/check.ts';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from '../lib/daemon.ts';
import { type Host, makeTestBed, type TestBed } from '../lib/hosts.ts';

const SERVER = [
  process.execPath,
  '--disable-warning=ExperimentalWarning',
  join(projectRoot, 'test/e2e/lib/polite-server.ts'),
];

let bed: TestBed;
before(async () => {
  bed = await makeTestBed({ hosts: 2 });
});
after(() => bed.remove());

async function renumber(host: Host, from: string, to: string): Promise<void> {
  await host.run(['sh', '-ec', `ip addr del ${from} dev eth0; ip addr add ${to} dev eth0 nodad`]);
}

test('a published port crosses IPv6 nodes, also for IPv4 clients and after their addresses change', async () => {
  const [first, second] = bed.hosts as [Host, Host];
  for (const host of bed.hosts) await renumber(host, `${host.address}/24`, `fd77::${host.index}/64`);
  const [manager, worker] = [new Daemon(first, 'node'), new Daemon(second, 'node')];
  await manager.start('init', '--engine-host', 'none');
  const [, token = '', remote = ''] =
    /--token (\S+) (\S+)/.exec(await manager.run('join-token', 'worker')) ?? [];
  assert.equal(remote, '[fd77::1]:2377');
  await worker.start('join', '--engine-host', 'none', '--token', token, remote);
  const service = ['--name', 'web', '-p', '8080:80', '--constraint', 'node.role==worker', '-e', 'VERSION=1'];
  await manager.run('service', 'create', '-d', '--runtime', 'process', ...service, ...SERVER);
  const [task] = await manager.waitForRunning('web', 1);

  // The task's node has no IPv4 route back to this client.
  await first.run(['ip', 'addr', 'add', `${first.address}/24`, 'dev', 'eth0']);
  const isServed = (what: string): Promise<unknown> =>
    waitFor(what, () => bed.router.fetch(`http://${first.address}:8080/`), { timeoutMs: 90_000 });
  await isServed('the port across the nodes');

  await renumber(second, 'fd77::2/64', 'fd77::22/64');
  await isServed("the port at the worker's new address");
  await renumber(first, 'fd77::1/64', 'fd77::11/64');
  await isServed("the port at the manager's new address");
  assert.deepEqual(
    (await manager.tasks('web')).map(({ id }) => id),
    [task?.id],
  );
});

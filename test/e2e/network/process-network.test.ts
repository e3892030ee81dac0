/**
 * Processes on networks of the cluster, on two hosts without container engines: names, addresses and published ports.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { projectRoot } from '../../../tools/imports/check.ts';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from '../lib/daemon.ts';
import { makeTestBed, type TestBed } from '../lib/hosts.ts';

const PUBLISHED = 8_080;
const SERVER = [
  process.execPath,
  '--disable-warning=ExperimentalWarning',
  join(projectRoot, 'test/e2e/lib/polite-server.ts'),
];
const slow = { timeoutMs: 60_000 };

let bed: TestBed;
let daemons: readonly Daemon[];
let manager: Daemon;

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  daemons = bed.hosts.map((host) => new Daemon(host, 'node'));
  manager = daemons[0] as Daemon;
  const flagsOf = (index: number): string[] => {
    const address = bed.hosts[index]?.address ?? '';
    return ['--advertise-addr', address, '--engine-host', 'none', '--dns-addr', `${address}:5353`];
  };
  await manager.start('init', ...flagsOf(0));
  const token = (await manager.run('join-token', '-q', 'worker')).trim();
  await daemons[1]?.start('join', ...flagsOf(1), '--token', token, `${bed.hosts[0]?.address}:2377`);
});
after(() => bed.remove());

test('a process finds another by name on its port, whichever node it runs on, and so do clients outside', async () => {
  await manager.run('network', 'create', 'app');
  const common = ['service', 'create', '--runtime', 'process', '--network', 'app', '-d'];
  const db = ['--name', 'db', '--mode', 'global', '-p', `${PUBLISHED}:80`, '-e', 'VERSION=1'];
  await manager.run(...common, ...db, ...SERVER);
  await manager.waitForRunning('db', 2, 60_000);
  // Asks by name over and over, and says which tasks answered.
  const script = `for i in 1 2 3 4 5 6 7 8; do curl -sS -m 5 http://tasks.db/ && echo " from $(hostname -i 2>/dev/null)"; sleep 0.2; done; sleep 600`;
  await manager.run(...common, '--name', 'asker', 'sh', '-c', script);
  await manager.waitForRunning('asker', 1, 60_000);
  await waitFor(
    'answers of the database to the other service',
    async () => {
      const logs = await manager.run('service', 'logs', 'asker');
      assert.match(logs, /\| 1 /, logs);
      return true;
    },
    slow,
  );
  for (const { address } of bed.hosts) {
    const { status } = await waitFor(
      `an answer of ${address}`,
      () => bed.client.fetch(`http://${address}:${PUBLISHED}/`),
      slow,
    );
    assert.equal(status, 200);
  }
  const tasks = await manager.call('task.list', { service: null, node: null, stack: null });
  await manager.run('service', 'rm', 'asker', 'db');
  await waitFor(
    'the namespaces to be gone',
    async () => {
      // The names are those of the whole machine.
      const names = (await bed.hosts[0]?.run(['ip', 'netns', 'list'])) ?? '';
      return tasks.every(({ id }) => !names.includes(id));
    },
    slow,
  );
});

/**
 * An encrypted network between two hosts, with WireGuard in user space: tasks reach each other, and nothing of what they say
 * can be read on the way.
 * @needs tunnel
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
/** Ports of the nodes: plain VXLAN, and WireGuard. */
const WAYS = { open: 4790, sealed: 51_820 } as const;

let bed: TestBed;
let manager: Daemon;
let worker: Daemon;

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  const [first, second] = bed.hosts as [Host, Host];
  const flagsOf = ({ address }: Host): string[] => {
    return ['--advertise-addr', address, '--engine-host', 'none', '--dns-addr', `${address}:5353`];
  };
  manager = new Daemon(first, 'node');
  await manager.start('init', ...flagsOf(first));
  const token = (await manager.run('join-token', '-q', 'worker')).trim();
  worker = new Daemon(second, 'node');
  await worker.start('join', ...flagsOf(second), '--token', token, `${first.address}:2377`);
});
after(() => bed.remove());

/** Counts packets that leave the host for another's port, before any of them is sent. */
async function countPackets(host: Host): Promise<() => Promise<Record<keyof typeof WAYS, number>>> {
  const counters = Object.keys(WAYS).map((way) => `counter ${way} { }`);
  const rules = Object.entries(WAYS).map(
    ([way, port]) => `oifname eth0 udp dport ${port} counter name ${way}`,
  );
  const chain = `chain out { type filter hook output priority 300; ${rules.join('; ')}; }`;
  await host.run(['nft', `table inet watch { ${counters.join('; ')}; ${chain}; }`]);
  return async () => {
    const { nftables } = JSON.parse(await host.run(['nft', '-j', 'list', 'counters'])) as {
      nftables: { counter?: { name: string; packets: number } }[];
    };
    const packetsOf = (way: string): number =>
      nftables.find(({ counter }) => counter?.name === way)?.counter?.packets ?? Number.NaN;
    return { open: packetsOf('open'), sealed: packetsOf('sealed') };
  };
}

test('tasks of an encrypted network communicate between hosts only through the tunnel', async () => {
  const counts = await Promise.all(bed.hosts.map(countPackets));
  await manager.run('network', 'create', '--opt', 'encrypted', 'private');
  const common = ['service', 'create', '--runtime', 'process', '--network', 'private', '-d'];
  await manager.run(...common, '--name', 'db', '--mode', 'global', '-e', 'VERSION=1', ...SERVER);
  await manager.waitForRunning('db', 2, 60_000);
  const ask = 'for i in $(seq 300); do curl -sS -m 5 http://tasks.db/; echo; sleep 0.2; done';
  await manager.run(...common, '--name', 'asker', '--mode', 'global', 'sh', '-c', ask);
  await manager.waitForRunning('asker', 2, 60_000);
  await waitFor(
    'answers of both tasks to both askers, through the tunnel',
    async () => {
      const logs = await manager.run('service', 'logs', 'asker');
      const sums = await Promise.all(counts.map((count) => count()));
      const askers = new Set([...logs.matchAll(/^(\S+) +\| 1 /gm)].map(([, name]) => name));
      assert.equal(askers.size, 2, logs);
      for (const { sealed } of sums) assert.ok(sealed > 20, `${sealed} packets in the tunnel\n${logs}`);
      return true;
    },
    { timeoutMs: 60_000 },
  );
  for (const count of counts) assert.equal((await count()).open, 0, 'nothing leaves a host in the clear');
});

test('the key is never on disk: it stays with its device, and a node without the device gets a new key that works', async () => {
  const [, host] = bed.hosts as [Host, Host];
  const keyOf = (): Promise<string> => host.run(['wg', 'show', 'swwg', 'private-key']);
  const key = (await keyOf()).trim();
  const search = ['grep', '-rlD', 'skip', '-e', 'PRIVATE KEY', '-e', key, worker.dataDir];
  assert.equal((await host.run(search)).trim(), `${worker.dataDir}/node.key`, 'the one of its certificate');
  await worker.kill();
  await worker.start('daemon');
  await manager.waitForRunning('db', 2, 60_000);
  assert.equal((await keyOf()).trim(), key);

  await worker.kill();
  await host.run(['ip', 'link', 'del', 'swwg']);
  await worker.start('daemon');
  await waitFor('a new key', async () => (await keyOf()).trim() !== key);
  // The clients keep running.
  await waitFor('the other node to take it', async () =>
    /\t[1-9]\d*$/.test((await host.run(['wg', 'show', 'swwg', 'latest-handshakes'])).trim()),
  );
});

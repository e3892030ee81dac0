/** Volumes of a slot on real daemons, with engines in memory: the slot's tasks return to the node of their data. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import type { Task } from '../../src/model/objects.ts';
import { FakeEngine } from '../support/fakes/engine.ts';
import { waitFor } from '../support/wait.ts';
import { addressOf, LocalCluster, waitUntilReady } from './lib/cluster.ts';

const cluster = new LocalCluster();
const engines: FakeEngine[] = [];
after(async () => {
  cluster.remove();
  for (const engine of engines) await engine.kill();
});

/** A worker with an engine of its own. */
async function workerWithEngine(name: string, manager: Daemon, token: string): Promise<Daemon> {
  const engine = new FakeEngine();
  await engine.start();
  engines.push(engine);
  const daemon = cluster.daemon(name);
  // With the same host name and address, a later worker would be taken for an earlier one that has rejoined.
  const address = `127.0.0.${1 + engines.length}`;
  const flags = [
    '--listen-addr',
    `${address}:0`,
    '--advertise-addr',
    address,
    '--engine-host',
    engine.host,
    '--token',
    token,
  ];
  await daemon.start('join', ...flags, await addressOf(manager));
  await waitUntilReady(daemon, manager);
  return daemon;
}

const slow = { timeoutMs: 60_000 };

test('a slot stays on the node with its data, waits while that node is away, and starts fresh once its volume is abandoned', async () => {
  const manager = await cluster.init('m1');
  const { worker: token } = await manager.call('cluster.tokens', { rotate: null });
  const workers = [
    await workerWithEngine('w1', manager, token),
    await workerWithEngine('w2', manager, token),
  ];
  const mount = ['--mount', 'type=volume,source=data-{{.Task.Slot}},target=/data'];
  const create = ['service', 'create', '-d', '--no-resolve-image', '--name', 'db', '--replicas', '2'];
  await manager.run(...create, ...mount, '--restart-delay', '0s', '--stop-grace-period', '1s', 'app:1');
  const homes = (await manager.waitForRunning('db', 2, 60_000)).map(({ nodeId }) => nodeId);
  assert.equal(new Set(homes).size, 2, 'one on each node');

  await manager.run('service', 'scale', '-d', 'db=0');
  await manager.waitForRunning('db', 0, 60_000);
  await manager.run('service', 'scale', '-d', 'db=2');
  const back = await manager.waitForRunning('db', 2, 60_000);
  assert.deepEqual(
    back.map(({ nodeId }) => nodeId),
    homes,
  );

  const [home = ''] = homes;
  const infos = await Promise.all(workers.map((worker) => worker.call('info', {})));
  const lost = workers[infos.findIndex(({ nodeId }) => nodeId === home)];
  await lost?.kill();
  const first = async (accept: (task: Task) => boolean): Promise<Task | undefined> =>
    (await manager.tasks('db')).find((task) => task.slot === 1 && task.nodeId !== home && accept(task));
  const waiting = await waitFor('the reason', () => first(({ status }) => status.error !== ''), slow);
  assert.equal(waiting.status.state, 'pending');
  assert.match(waiting.status.error, /no data of volume data-1 on 1 node/);

  const { stderr } = await manager.cli(['node', 'rm', '--force', home]);
  assert.match(
    stderr,
    /tasks keep waiting for it\n.*join that machine again\n.*lose all the data.*"swarmd volume abandon data-1 --node \w+"/,
  );
  await waitFor(
    'the advice',
    () => first(({ status }) => /was removed.*abandon data-1/.test(status.error)),
    slow,
  );
  assert.doesNotMatch(await manager.run('service', 'inspect', 'db'), /"Available"/);
  await assert.rejects(manager.run('volume', 'abandon', 'data-2'), /is in use by db/);
  await assert.rejects(manager.run('volume', 'abandon', 'data'), /no data of volume data is recorded/);
  assert.equal(await manager.run('volume', 'abandon', 'data-1'), 'data-1\n');
  assert.match(await manager.run('audit'), /volume\.abandon.*data-1/);
  const anew = await waitFor(
    'a new beginning',
    () => first(({ status }) => status.state === 'running'),
    slow,
  );
  assert.equal(anew.nodeId, homes[1]);
});

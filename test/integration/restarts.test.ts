/** Daemons that are restarted by SIGUSR2 keep their tasks for longer than one that falls silent. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { waitFor } from '../support/wait.ts';
import { LocalCluster, waitUntilReady } from './lib/cluster.ts';

const cluster = new LocalCluster();
after(() => cluster.remove());

const nodeIdOf = async (daemon: Daemon): Promise<string> => (await daemon.call('info', {})).nodeId;

test('the leader and a worker keep their tasks across a restart; a node that is only stopped does not', async () => {
  const leader = await cluster.init('m1');
  const other = await cluster.join('m2', leader, 'manager');
  await cluster.join('m3', leader, 'manager');
  const [worker, stopped] = [
    await cluster.join('w1', leader, 'worker'),
    await cluster.join('w2', leader, 'worker'),
  ];
  const [leaderId, workerId, stoppedId] = await Promise.all([
    nodeIdOf(leader),
    nodeIdOf(worker),
    nodeIdOf(stopped),
  ]);
  const create = ['service', 'create', '-d', '--runtime', 'process', '--name', 'web', '--replicas', '5'];
  await leader.run(...create, 'sleep', '600');
  const before = await leader.waitForRunning('web', 5);
  const kept = before.filter(({ nodeId }) => nodeId !== stoppedId).map(({ id }) => id);
  assert.equal(kept.length, 4);
  const stateOf = async (ref: string): Promise<string> =>
    (await other.call('node.inspect', { ref })).status.state;

  for (const daemon of [worker, leader]) {
    daemon.signal('SIGUSR2');
    assert.equal(await daemon.ended(), 0);
  }
  // It is the clock of this test: it goes last, and is down first.
  await stopped.stop();
  await waitFor('the stopped node to be down', async () => (await stateOf(stoppedId)) === 'down', {
    timeoutMs: 20_000,
  });
  assert.deepEqual([await stateOf(leaderId), await stateOf(workerId)], ['disconnected', 'disconnected']);
  await assert.rejects(other.call('node.remove', { ref: workerId, force: false }), /is not down/);

  for (const daemon of [leader, worker, stopped]) {
    await daemon.start('daemon');
    await waitUntilReady(daemon, other);
  }
  const running = (await other.waitForRunning('web', 5)).map(({ id }) => id);
  assert.deepEqual(
    running.filter((id) => kept.includes(id)),
    kept,
  );
});

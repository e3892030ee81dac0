/**
 * Silent loss between real daemons: of the path from a worker to the leader, and of the leader's machine.
 *
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { waitFor } from '../support/wait.ts';
import { FailoverBed } from './lib/failover-bed.ts';

let bed: FailoverBed;

before(async () => {
  bed = await FailoverBed.create();
  await bed.untilHealthy();
});
after(() => bed.remove());

test('a worker that reaches only the followers gets tasks and serves logs through one of them', async () => {
  const { worker } = bed;
  const leader = await bed.leader();
  await bed.cut(worker, leader);
  await waitFor('a relayed session', () => /another manager relays its session/.test(worker.daemon.log()));
  const place = ['--runtime', 'process', '--constraint', `node.hostname==${worker.host.name}`];
  await leader.daemon.run(
    'service',
    'create',
    '-d',
    '--name',
    'late',
    ...place,
    'sh',
    '-c',
    'echo relayed; exec sleep 600',
  );
  await leader.daemon.waitForRunning('late', 1, 60_000);
  await waitFor('its output', async () => /relayed/.test(await leader.daemon.run('service', 'logs', 'late')));
  await bed.reconnect(worker);
});

test("when the leader's machine is lost, no other node is marked down or loses its task", async () => {
  const standing = await bed.untilHealthy();
  const leader = await bed.leader();
  await bed.cut(leader);
  await bed.untilDown(leader);
  assert.deepEqual(await bed.changedSince(standing), [leader.host.name]);
});

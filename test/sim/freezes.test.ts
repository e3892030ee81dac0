/** Fenced tasks outlast the freezes and restarts of other machines, and a replaced leader renews no lease. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEASE_FLOOR_MS } from '../../src/model/session/lease.ts';
import { FailoverCluster } from './failover-cluster.ts';
import { runScript } from './failover-scripts.ts';

function freezeLeader(cluster: FailoverCluster, durationMs: number): void {
  const { name, process } = cluster.leader;
  cluster.giveUp(name);
  cluster.network.freeze(name, [process, cluster.workerOf(name).process], durationMs);
}

for (const isLarge of [false, true]) {
  const rate = isLarge ? 'sparse heartbeats' : 'a heartbeat each period';

  for (const ranks of [[0], [0, 1, 2]]) {
    const options = { seed: 1, ranks, isLarge, isFenced: true };

    test(`with ${rate}, fenced tasks outlast a 10 s freeze of the leader of ${ranks.length}`, async () => {
      const cluster = new FailoverCluster(options);
      await cluster.time.rule(async () => {
        await cluster.start();
        freezeLeader(cluster, 10_000);
        await cluster.pass(LEASE_FLOOR_MS + 5_000);
        cluster.checkTasks();
      });
      assert.deepEqual([...cluster.problems], []);
    });

    test(`with ${rate}, they outlast a restart of each of ${ranks.length} managers`, async () => {
      const { problems } = await runScript('all managers are restarted, the leader last', options);
      assert.deepEqual(problems, []);
    });
  }

  for (const stallMs of [9_000, 19_000])
    test(`with ${rate}, a leader that wakes in a minority after ${stallMs} ms renews no lease`, async () => {
      const cluster = new FailoverCluster({ seed: 1, ranks: [0, 1, 2], isLarge, isFenced: true });
      await cluster.time.rule(async () => {
        await cluster.start();
        const { leader, followers, network, time } = cluster;
        const minority = [leader.name, 'w1'];
        for (const { name } of followers)
          for (const other of minority) {
            network.cut(name, other);
            network.cut(other, name);
          }
        for (const { process } of [leader, cluster.workerOf(leader.name)])
          if (process !== null) process.pausedUntilMs = time.nowMs + stallMs;
        const runs = (name: string): boolean => cluster.workerOf(name).engine.running().length > 0;
        await cluster.until('the fences', () => {
          for (const name of minority.filter(runs))
            assert.ok(time.nowMs < (cluster.downAtMs.get(name) ?? Infinity) + LEASE_FLOOR_MS, name);
          return !minority.some(runs);
        });
      });
    });
}

test("fenced tasks outlast a freeze while all managers' disks take up to 3 s for a write", async () => {
  const cluster = new FailoverCluster({ seed: 1, ranks: [0, 1, 2], isFenced: true });
  await cluster.time.rule(async () => {
    await cluster.start();
    const { leader } = cluster;
    for (const { disk } of cluster.machines.managers) disk.state.delayMaxMs = 3_000;
    for (let round = 0; round < 12; round++) {
      if (round === 4) cluster.network.freeze('w1', [cluster.workerOf('w1').process], 5_000);
      const spec = { name: `write-${round}`, labels: {}, data: 'eA==' };
      await cluster.call(leader, 'config.create', { spec });
      await cluster.pass(1_000);
    }
    await cluster.untilHealthy();
    cluster.checkTasks();
  });
  cluster.problems.delete('healthy node w1 was marked down');
  assert.deepEqual([...cluster.problems], []);
});

test('with such disks, they outlast the loss of the leader', async () => {
  const cluster = new FailoverCluster({ seed: 1, ranks: [0, 1, 2], isFenced: true });
  await cluster.time.rule(async () => {
    await cluster.start();
    for (const { disk } of cluster.machines.managers) disk.state.delayMaxMs = 3_000;
    freezeLeader(cluster, 2 * LEASE_FLOOR_MS);
    await cluster.pass(LEASE_FLOOR_MS + 10_000);
    cluster.checkTasks();
  });
  assert.deepEqual([...cluster.problems], []);
});

/** A fence lasts its time whatever the managers' clocks do, and whoever leads meanwhile. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultPlacement, defaultServiceSpec, defaultTaskSpec } from '../../src/model/defaults.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';
import { FailoverCluster } from './failover-cluster.ts';

const HOUR = 3_600_000;
const spec: ServiceSpec = {
  ...defaultServiceSpec,
  name: 'writer',
  task: {
    ...defaultTaskSpec,
    runtime: 'process',
    container: { ...defaultTaskSpec.container, command: ['run'] },
    placement: { ...defaultPlacement, constraints: ['node.role==worker'] },
    whenCutOff: 'stop',
  },
};

for (const jumpMs of [HOUR, -HOUR])
  test(`a successor waits out the fence after a jump of ${jumpMs} ms and a change of leader`, async () => {
    const cluster = new FailoverCluster({ seed: 1, ranks: [0, 1, 2] });
    const released = () =>
      [...(cluster.machines.leader()?.state?.store.all('task') ?? [])].find(
        (task) => task.serviceAnnotations.name === spec.name && task.desiredState === 'running',
      );
    await cluster.time.rule(async () => {
      await cluster.start();
      await cluster.call(cluster.leader, 'service.create', { spec });
      await cluster.until('the writer', () => released()?.status.state === 'running');
      const name = cluster.workerOf('w1').nodeId === released()?.nodeId ? 'w1' : 'w2';
      cluster.network.unplugged.add(name);
      await cluster.until('its node to be down', () => cluster.downAtMs.has(name));
      await cluster.pass(500);
      for (const { drift } of cluster.machines.managers) drift.offsetMs += jumpMs;
      // The log has an entry of the new time, so the next leader's clock agrees with it.
      await cluster.call(cluster.leader, 'service.create', { spec: { ...spec, name: 'other' } });
      const { leader } = cluster;
      await cluster.finish(
        'the transfer',
        leader.raft!.transferLeadership(null, new AbortController().signal),
      );
      await cluster.until('the successor', () => released() !== undefined);
      assert.notEqual(cluster.leader, leader);
      const waitedMs = cluster.time.nowMs - (cluster.downAtMs.get(name) as number);
      assert.ok(waitedMs >= 44_000 && waitedMs < 47_000, `it was released after ${waitedMs} ms`);
    });
  });

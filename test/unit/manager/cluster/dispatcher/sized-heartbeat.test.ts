/** The heartbeat period follows the number of nodes, and the waits for leases do not. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { planHeartbeat } from '../../../../../src/manager/cluster/dispatcher/core/cluster-size.ts';
import { fenceMs } from '../../../../../src/manager/planning/orchestrator/fencing.ts';
import { planRecovery, recovering } from '../../../../../src/manager/planning/replacement/recovery.ts';
import { heartbeatMsOf } from '../../../../../src/model/session/lease.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { aCluster, aNode, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../../support/fixtures/manager.ts';

function start(heartbeatMs = 1_000, featureLevel: number = LEVEL_0_4) {
  const log = new MemoryLog();
  const { store } = log;
  log.apply([{ kind: 'create', table: 'cluster', object: { ...aCluster({ heartbeatMs }), featureLevel } }]);
  const cluster = () => [...store.all('cluster')][0];
  const periodAt = (nodes: number): number => {
    while (store.count('node') < nodes)
      log.apply([{ kind: 'create', table: 'node', object: aNode(`n${store.count('node') + 1}`) }]);
    while (store.count('node') > nodes)
      log.apply([{ kind: 'delete', table: 'node', id: `n${store.count('node')}`, expect: null }]);
    log.apply(planHeartbeat(store));
    assert.deepEqual(planHeartbeat(store), []);
    return heartbeatMsOf(cluster());
  };
  const set = (ms: number) => {
    const params = { version: cluster().meta.version, spec: { ...cluster().spec, heartbeatMs: ms } };
    return runMethod(apiContext(log), 'cluster.update', params, new AbortController().signal);
  };
  const waitMs = (laterMs: number): number =>
    fenceMs(store, { spec: aTaskSpec() }, apiContext(log).nowMs() + laterMs, aNode('lost'));
  const recoveryMs = (nodes: number): number | null => {
    periodAt(nodes);
    log.apply([
      { kind: 'update', table: 'cluster', object: recovering(cluster()), expect: cluster().meta.version },
    ]);
    const context = { nowMs: 0, random: seededRandom(1) };
    log.apply(planRecovery(store, context).actions);
    return planRecovery(store, context).wakeAt;
  };
  return { periodAt, set, waitMs, recoveryMs };
}

test('the period rises at each step, and falls a tenth below it', () => {
  assert.deepEqual(
    [511, 512, 1_000, 900, 899, 999, 461, 460].map(start().periodAt),
    [1_000, 2_000, 5_000, 5_000, 2_000, 2_000, 2_000, 1_000],
  );
});

test('the period stays while an older manager could lead', () => {
  assert.equal(start(1_000, LEVEL_0_3).periodAt(512), 1_000);
});

test('a set period applies at every size, until the default is set again', async () => {
  const { periodAt, set } = start(1_500);
  assert.equal(periodAt(512), 1_500);
  assert.partialDeepStrictEqual(await set(1_000), { spec: { heartbeatMs: 1_000 }, sizedHeartbeatMs: 2_000 });
});

test('a fence waits for a period that was set, also after the size has taken its place', async () => {
  const { periodAt, set, waitMs } = start(5_000);
  periodAt(1_000);
  await set(1_000);
  assert.deepEqual([waitMs(0), waitMs(300_000)], [79_000, 44_000]);
});

test('a recovery waits by the set period at every size', () => {
  assert.deepEqual(
    [start().recoveryMs(1), start().recoveryMs(1_000), start(1_500).recoveryMs(512)],
    [44_000, 44_000, 59_000],
  );
});

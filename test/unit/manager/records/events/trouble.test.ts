/** Elections, slowness and a flapping link: each is told, and none floods. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { troubleChecks } from '../../../../../src/manager/api/doctor.ts';
import { withTransition } from '../../../../../src/manager/cluster/dispatcher/node-writes.ts';
import {
  FLAP_MS_MAX,
  planElection,
  planLosses,
} from '../../../../../src/manager/controllers/nodes/core/notes.ts';
import type { ClusterNode } from '../../../../../src/model/objects.ts';
import { EPISODE_MS } from '../../../../../src/model/status/slowness.ts';
import { EventCluster } from './event-cluster.ts';

function change(cluster: EventCluster, patch: (node: ClusterNode) => Partial<ClusterNode>): void {
  const node = cluster.store.get('node', 'n1') ?? assert.fail();
  const object = withTransition(cluster.store, node, { ...node, ...patch(node) });
  cluster.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
}

function stay(cluster: EventCluster, state: 'ready' | 'down', forMs: number): void {
  change(cluster, ({ status }) => ({ status: { ...status, state, since: cluster.log.nowMs } }));
  cluster.log.nowMs += forMs;
  cluster.log.apply(planLosses(cluster.store, cluster.log.nowMs).actions);
}

function elect(cluster: EventCluster, term: number, isHandover = false): void {
  change(cluster, () => ({ manager: { raftId: 7, address: '' } }));
  const status = { term, memberId: 7, succession: { formerId: 0, isHandover, wasSilent: !isHandover } };
  cluster.log.apply(planElection(cluster.store, status, cluster.log.nowMs));
}

function findings({ store, log }: EventCluster, laterMs = 0): string[] {
  return troubleChecks([...store.all('node')], log.nowMs + laterMs).map(
    ({ status, id }) => `${status} ${id}`,
  );
}

test('a flapping node alerts once, and again if it stays down or has been steady', () => {
  const cluster = new EventCluster(LEVEL_0_4);
  for (let flap = 0; flap < 100; flap++)
    for (const state of ['down', 'ready'] as const) stay(cluster, state, 4_000);
  assert.equal(cluster.alerts().length, 1);
  stay(cluster, 'down', FLAP_MS_MAX);
  stay(cluster, 'ready', EPISODE_MS);
  stay(cluster, 'down', FLAP_MS_MAX);
  assert.deepEqual(cluster.alerts().slice(1), ['node-lost: n1 stays down', 'node-lost: n1 down']);
});

test('elections are a few events and a passing warning; a handover is no warning', () => {
  const cluster = new EventCluster(LEVEL_0_4);
  elect(cluster, 1, true);
  assert.deepEqual(findings(cluster), []);
  for (let term = 2; term < 100; term++) elect(cluster, term);
  assert.equal(cluster.messages('elected').length, 9);
  assert.deepEqual([findings(cluster), findings(cluster, EPISODE_MS)], [['warning cluster.elections'], []]);
});

test('nothing is stored while an older manager remains', () => {
  const cluster = new EventCluster(LEVEL_0_3);
  elect(cluster, 2);
  for (const state of ['down', 'ready'] as const) stay(cluster, state, 4_000);
  const { election, returnedAt } = cluster.store.get('node', 'n1') ?? assert.fail();
  assert.deepEqual([election, returnedAt], [undefined, undefined]);
});

test('slowness is an event for each figure and a warning, but no alert', () => {
  const cluster = new EventCluster(LEVEL_0_4);
  for (const delayMs of [2_000, 2_000, 9_000])
    change(cluster, ({ description }) => ({
      description: { ...description, slowness: [{ kind: 'stalled', delayMs }] },
    }));
  assert.equal(cluster.messages('stalled').length, 2);
  assert.deepEqual([findings(cluster), cluster.alerts()], [['warning cluster.slowness'], []]);
});

test('a dead overlay that a node reports as it returns from a flap is no alert', () => {
  const cluster = new EventCluster(LEVEL_0_4);
  for (const state of ['down', 'ready', 'down'] as const) stay(cluster, state, 30_000);
  change(cluster, ({ status, description }) => ({
    status: { ...status, state: 'ready' },
    description: { ...description, conditions: [{ type: 'NetworkUnavailable', reason: '', message: '' }] },
  }));
  assert.deepEqual([cluster.messages('unhealthy').length, cluster.alerts().length], [1, 1]);
});

test('a dead overlay that is reported after a return alerts only if it lasts, and once', () => {
  const cluster = new EventCluster(LEVEL_0_4);
  for (const state of ['down', 'ready'] as const) stay(cluster, state, 20_000);
  change(cluster, ({ description }) => ({
    description: {
      ...description,
      conditions: [{ type: 'NetworkUnavailable', reason: '', message: 'dead' }],
    },
  }));
  stay(cluster, 'ready', 5_000);
  assert.equal(cluster.alerts().length, 1);
  for (let round = 0; round < 2; round++) stay(cluster, 'ready', FLAP_MS_MAX);
  assert.deepEqual(cluster.alerts().slice(1), ['node-unhealthy: n1: dead']);
});

test('a node that has joined and never been ready is not lost', () => {
  const cluster = new EventCluster(LEVEL_0_4);
  for (const state of ['unknown', 'down'] as const) cluster.setNode('n1', { state });
  assert.deepEqual([cluster.messages('down'), cluster.alerts()], [['n1 down'], []]);
});

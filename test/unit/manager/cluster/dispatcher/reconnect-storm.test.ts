import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DispatcherCore } from '../../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import type { ClusterNode } from '../../../../../src/model/objects.ts';
import { BACKLOG_MS_PER_NODE } from '../../../../../src/model/session/reconnect.ts';
import { aNode, aService } from '../../../../support/fixtures/builders.ts';
import { makeStore } from '../../../../support/fixtures/planner.ts';

describe('dispatcher: a reconnect storm at a new leader', () => {
  const crowd = (length: number) => {
    const description = { ...aNode('').description, dialsConcurrently: true } as const;
    const others = Array.from({ length }, (_, i) => aNode(`n${i}`, { description }));
    // Without the storm, an unreachable manager is down after five periods.
    const store = makeStore({ nodes: [aNode('lost', { spec: { role: 'manager' } }), ...others] });
    const core = new DispatcherCore(store, { heartbeatMs: 1_000, nowMs: 0 });
    const open = (i: number, nowMs: number) =>
      core.open(store, store.get('node', `n${i}`) as ClusterNode, 's', nowMs);
    return { store, core, open };
  };

  it('no node expires during the storm, and missing ones expire soon after', () => {
    const { core, open } = crowd(1_000);
    for (let i = 0; i < 1_000; i++) {
      assert.deepEqual(core.expire(i * 20), []);
      open(i, i * 20);
    }
    const dueMs = 999 * 20 + 10_000;
    assert.equal(core.nextExpiryMs(dueMs - 1), dueMs);
    for (let i = 0; i < 1_000; i++) core.heartbeat(`n${i}` as NodeId, 's', dueMs - 1);
    assert.deepEqual(core.expire(dueMs), []);
    assert.equal(core.nextExpiryMs(dueMs), dueMs + BACKLOG_MS_PER_NODE);
    assert.deepEqual(core.expire(dueMs + BACKLOG_MS_PER_NODE), ['lost']);
  });

  it('a leader stall during the grace period does not count against connected nodes', () => {
    const { core, open } = crowd(200);
    for (let i = 0; i < 200; i++) open(i, 0);
    const lateMs = 10_300 - (core.nextExpiryMs(2_000) as number);
    core.compensateForPause(lateMs, 10_300);
    assert.deepEqual(core.expire(5_000 + lateMs), []);
    // With all nodes late, the leader doubts itself for ten periods.
    for (let i = 0; i < 200; i++) core.heartbeat(`n${i}` as NodeId, 's', 14_000 + lateMs);
    assert.deepEqual(core.expire(15_000 + lateMs), ['lost']);
  });

  it('one node that keeps reopening its session is not a storm', () => {
    const { core, open } = crowd(1);
    for (let nowMs = 0; nowMs <= 5_000; nowMs += 10) open(0, nowMs);
    assert.deepEqual(core.expire(5_000), ['lost']);
  });

  it('an update between two sessions leaves the other records identical, so they are encoded once', () => {
    const { store, core, open } = crowd(2);
    const apply = (actions: Action[]): void =>
      core.changed(store, store.apply(store.index + 1, { at: 1, actions }).changes);
    apply(
      Array.from({ length: 1_000 }, (_, i) => ({
        kind: 'create',
        table: 'service',
        object: aService(`s${i}`),
      })),
    );
    const first = open(0, 0);
    apply([{ kind: 'delete', table: 'service', id: 's0', expect: null }]);
    const second = open(1, 0);
    const known = new Set(first.flatMap(({ put }) => put));
    const records = second.flatMap(({ put }) => put);
    assert.equal(records.length, 999);
    assert.ok(records.every((record) => known.has(record)));
  });
});

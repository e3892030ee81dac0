import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  HEARTBEATS_PER_SECOND,
  heartbeatPeriods,
  nextHeartbeat,
  plainHeartbeat,
  KeepaliveOffers,
} from '../../../../../src/manager/cluster/dispatcher/core/heartbeat-period.ts';
import { DispatcherCore } from '../../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import { Store } from '../../../../../src/manager/state/store.ts';
import { type Liveness, aliveUntil, withoutKeepalive } from '../../../../../src/model/session/liveness.ts';
import { PARTITIONED_HEARTBEATS } from '../../../../../src/model/defaults.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import { aNode } from '../../../../support/fixtures/builders.ts';
import { HEARTBEAT_PERIODS_MAX } from '../../../../../src/model/session/lease.ts';

const HEARTBEAT_MS = 1_000;

describe('dispatcher: heartbeat intervals', () => {
  it('every period until the budget is exceeded, and never more than eight periods apart', () => {
    const periods = (nodes: number): number => heartbeatPeriods(nodes, HEARTBEAT_MS);
    assert.deepEqual([0, 1, 100, 101, 300, 800, 100_000].map(periods), [1, 1, 1, 2, 3, 8, 8]);
    assert.equal(heartbeatPeriods(1_000, 5_000), 2);
    assert.equal(heartbeatPeriods(100_000, 999), 1, 'heartbeats see more than watches');
  });

  it('sooner where there are few nodes and the period is long', () => {
    const beat = (nodes: number): number => plainHeartbeat(nodes, HEARTBEAT_MS);
    assert.deepEqual([1, 50, 51, 1_000].map(beat), [650, 650, 1_000, 1_000]);
    assert.deepEqual([plainHeartbeat(100, 5_000), plainHeartbeat(1, 200)], [3_250, 200]);
  });

  it('aligns heartbeats, without exceeding the requested interval', () => {
    const next = (nowMs: number): number => nowMs + nextHeartbeat(nowMs, HEARTBEAT_MS);
    assert.deepEqual([2_001, 2_100, 2_249, 3_003].map(next), [3_000, 3_000, 3_000, 4_000]);
    assert.equal(next(2_250), 3_250);
  });

  it('offers a hundred keepalive connections per second, with a burst of one second', () => {
    const offers = new KeepaliveOffers();
    const taken = (nowMs: number): number =>
      Array.from({ length: 1_000 }, () => offers.take(nowMs)).filter(Boolean).length;
    assert.equal(taken(60_000), 101);
    assert.equal(taken(60_000), 0);
    assert.equal(taken(60_250), 25);
  });
});

const n0 = 'n0' as NodeId;

/** The leader of one node, with a budget that spaces heartbeats eight periods apart as in a large cluster. */
function aLeader(
  role: 'manager' | 'worker' = 'worker',
  heartbeatsPerSecond = 1 / HEARTBEAT_PERIODS_MAX,
  ownNode?: NodeId,
) {
  const store = new Store();
  const plain = aNode(n0);
  const description = { ...plain.description, dialsConcurrently: true } as const;
  const node = { ...plain, description, spec: { ...plain.spec, role } };
  store.apply(1, { at: 1, actions: [{ kind: 'create', table: 'node', object: node }] });
  const core = new DispatcherCore(store, {
    heartbeatMs: HEARTBEAT_MS,
    nowMs: 0,
    heartbeatsPerSecond,
    ownNode,
  });
  return { core, open: () => core.open(store, node, 's', 0) };
}

/** The same leader after a heartbeat from `n0` at time 0, with a keepalive connection if one was offered. */
function aLeaderWithKeepalive(
  role: 'manager' | 'worker' = 'worker',
  heartbeatsPerSecond?: number,
): DispatcherCore {
  const { core, open } = aLeader(role, heartbeatsPerSecond);
  open();
  if (core.heartbeat(n0, 's', 0)?.offersKeepalive === true) core.keepaliveOpened(n0);
  return core;
}

/** Asserts that `n0` expires at that time, and not a millisecond earlier. */
function assertLostAt(core: DispatcherCore, atMs: number): void {
  assert.equal(core.nextExpiryMs(0), atMs);
  assert.deepEqual(core.expire(atMs - 1), []);
  assert.deepEqual(core.expire(atMs), [n0]);
}

describe('dispatcher: nodes with a keepalive connection', () => {
  it('send every eighth period, and expire at most ten periods after the last heartbeat', () => {
    const core = aLeaderWithKeepalive();
    assert.deepEqual(core.heartbeat(n0, 's', 2_000), {
      nextMs: 8_000,
      extraSilenceMs: 7_000,
      offersKeepalive: false,
      allowsKeepaliveBytes: true,
    });
    assertLostAt(core, 12_000);
  });

  it('expire three periods after their machine last responded, unless they send a heartbeat', () => {
    const core = aLeaderWithKeepalive();
    core.heartbeat(n0, 's', 2_000);
    core.keepaliveLost(n0, 4_000);
    assert.equal(core.nextExpiryMs(0), 7_000);
    assert.deepEqual(core.heartbeat(n0, 's', 6_010), {
      nextMs: 990,
      extraSilenceMs: 0,
      offersKeepalive: true,
      allowsKeepaliveBytes: false,
    });
    assertLostAt(core, 9_010);
  });

  it('managers still send every period, and expire no sooner', () => {
    const core = aLeaderWithKeepalive('manager');
    assert.deepEqual(core.heartbeat(n0, 's', 2_000), {
      nextMs: 1_000,
      extraSilenceMs: 7_000,
      offersKeepalive: false,
      allowsKeepaliveBytes: true,
    });
    assertLostAt(core, 12_000);
  });

  it("the leader's own node sends every eighth period in a cluster of any size", () => {
    const { core, open } = aLeader('manager', HEARTBEATS_PER_SECOND, n0);
    open();
    assert.equal(core.heartbeat(n0, 's', 0)?.offersKeepalive, true);
    core.keepaliveOpened(n0);
    assert.equal(core.heartbeat(n0, 's', 2_000)?.nextMs, 8_000);
    assertLostAt(core, 32_000);
  });

  it('in a small cluster, a starved daemon is kept and a dead machine expires as soon as without one', () => {
    const core = aLeaderWithKeepalive('worker', HEARTBEATS_PER_SECOND);
    const next = core.heartbeat(n0, 's', 2_000);
    assert.deepEqual([next?.nextMs, next?.allowsKeepaliveBytes], [600, false]);
    assert.equal(core.nextExpiryMs(0), 12_000);
    core.keepaliveLost(n0, 2_500);
    assertLostAt(core, 5_500);
  });

  it('a new leader waits until they must have noticed that the last one hangs; for managers five periods', () => {
    assertLostAt(aLeader().core, 17_500);
    assertLostAt(aLeader('manager').core, 5_000);
  });

  /** Time from a dead machine's last response until the kernel reports the connection lost. */
  const SILENCE_MS = 2_000;
  const moment = fc.record({ afterMs: fc.integer({ min: 1, max: 20_000 }), isReset: fc.boolean() });
  const question = fc.nat(1_000);

  it('after any earlier loss, a live node is kept, and a dead one expires and stops its tasks in time', async () => {
    await fc.assert(
      fc.property(fc.array(moment), moment, question, question, (losses, end, askedByLeader, askedByNode) => {
        const core = aLeaderWithKeepalive();
        let nextMs = 0;
        let isWatched = true;
        let contact: Liveness = { lastSeenMs: 0, keepaliveGraceMs: 0 };
        const beat = (nowMs: number): void => {
          assert.deepEqual(core.expire(nowMs), []);
          const next = core.heartbeat(n0, 's', nowMs);
          assert.ok(next !== null);
          nextMs = nowMs + next.nextMs;
          contact = { lastSeenMs: nowMs, keepaliveGraceMs: Math.max(0, next.nextMs - HEARTBEAT_MS) };
          if (next.offersKeepalive) core.keepaliveOpened(n0);
          isWatched ||= next.offersKeepalive;
        };
        const beatUntil = (atMs: number): void => {
          while (nextMs < atMs) beat(nextMs);
        };
        let nowMs = 0;
        for (const { afterMs, isReset } of losses) {
          nowMs += afterMs;
          beatUntil(nowMs);
          core.keepaliveLost(n0, nowMs - (isReset ? 0 : SILENCE_MS));
          isWatched = false;
          beat(nowMs);
        }
        const goneMs = nowMs + end.afterMs;
        beatUntil(goneMs);
        // Either its daemon hangs, or its machine is partitioned, which both kernels detect.
        const isCutOff = end.isReset;
        if (isCutOff && isWatched) {
          core.keepaliveLost(n0, goneMs - askedByLeader);
          contact = withoutKeepalive(contact, goneMs - askedByNode);
        }
        const lostMs = core.nextExpiryMs(0) ?? Number.NaN;
        assert.ok(lostMs <= goneMs + (isCutOff ? 3 : HEARTBEAT_PERIODS_MAX + 2) * HEARTBEAT_MS);
        // The leader waits for as long as this from then on, and longer, before it starts a fenced task elsewhere.
        const fenceMs = PARTITIONED_HEARTBEATS * HEARTBEAT_MS;
        const stopsMs = aliveUntil(contact) + fenceMs;
        assert.ok(stopsMs <= lostMs + fenceMs - 2 * HEARTBEAT_MS);
      }),
      { numRuns: 1_000 },
    );
  });
});

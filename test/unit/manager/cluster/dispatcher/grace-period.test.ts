/** How long a new or stalled leader waits for a node (ADR 34). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DispatcherCore } from '../../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import type { ClusterNode } from '../../../../../src/model/objects.ts';
import { aNode } from '../../../../support/fixtures/builders.ts';
import { makeStore } from '../../../../support/fixtures/planner.ts';

const n1 = 'n1' as NodeId;
const description = { ...aNode(n1).description, dialsConcurrently: true } as const;
const worker = aNode(n1, { description });
const manager = aNode(n1, {
  description,
  spec: { role: 'manager' },
  manager: { raftId: 1, address: 'n1:1' },
});

function newLeader(
  node: ClusterNode,
  options: { heartbeatMs?: number; ownNode?: NodeId; silentLeader?: number } = {},
): DispatcherCore {
  return new DispatcherCore(makeStore({ nodes: [node] }), { heartbeatMs: 1_000, nowMs: 0, ...options });
}

function withSession(node: ClusterNode): DispatcherCore {
  const core = newLeader(node);
  core.open(makeStore({ nodes: [node] }), node, 's', 0);
  return core;
}

function assertExpiresAt(core: DispatcherCore, atMs: number): void {
  assert.equal(core.nextExpiryMs(0), atMs);
  assert.deepEqual(core.expire(atMs - 1), []);
  assert.deepEqual(core.expire(atMs), [n1]);
}

describe('a new leader', () => {
  it('waits for the slowest reconnect of a worker, which is longer for 0.1.0', () => {
    assertExpiresAt(newLeader(worker), 10_500);
    assertExpiresAt(newLeader(aNode(n1)), 37_500);
  });

  it('does not shorten the time for dialing when heartbeats are frequent', () => {
    assertExpiresAt(newLeader(worker, { heartbeatMs: 100 }), 9_000);
  });

  it('waits again while it has lost its own address', () => {
    const core = withSession(worker);
    assert.deepEqual(
      core.expire(20_000, () => true),
      [],
    );
    assert.deepEqual([core.expire(30_499), core.expire(30_500)], [[], [n1]]);
  });

  it('does not wait for a node that is down', () => {
    const down = aNode(n1, { status: { state: 'down', message: '', address: '' } });
    assert.equal(newLeader(down).nextExpiryMs(0), null);
  });

  it('waits five periods for a manager, and as for a worker once its port accepts a connection', () => {
    assertExpiresAt(newLeader(manager), 5_000);
    const core = newLeader(manager);
    core.managerListens(manager, 500);
    assertExpiresAt(core, 11_000);
  });

  it('waits two periods for a silent predecessor, and until that must have stepped down', () => {
    assertExpiresAt(newLeader(manager, { silentLeader: 1 }), 2_000);
    assertExpiresAt(newLeader(manager, { silentLeader: 1, heartbeatMs: 100 }), 2_000);
    assertExpiresAt(newLeader(manager, { silentLeader: 2 }), 5_000);
    const core = newLeader(manager, { silentLeader: 1 });
    core.managerListens(manager, 500);
    assertExpiresAt(core, 11_000);
  });

  it('ignores a probe that succeeds after the session has opened', () => {
    const core = withSession(manager);
    core.managerListens(manager, 500);
    assertExpiresAt(core, 3_000);
  });

  it('waits for its own node as for a daemon that restarts', () => {
    assertExpiresAt(newLeader(manager, { ownNode: n1 }), 30_000);
  });

  it('does not count the time in which it was stalled', () => {
    const core = newLeader(worker);
    core.compensateForPause(20_000, 21_000);
    assertExpiresAt(core, 30_500);
  });
});

describe('a stalled daemon', () => {
  it('has ten periods as soon as its keepalive connection is open', () => {
    const core = withSession(worker);
    core.keepaliveOpened(n1);
    assert.deepEqual(core.takeSuspects(2_000), []);
    assertExpiresAt(core, 10_000);
  });

  it('has them without that connection if its port accepts the one probe', () => {
    const core = withSession(worker);
    assert.deepEqual(
      [1_000, 1_500, 2_500].map((nowMs) => core.takeSuspects(nowMs)),
      [[], [n1], []],
    );
    core.machineResponds(n1);
    assertExpiresAt(core, 10_000);
  });
});

it('a leader waits ten periods longer if it loses most of its nodes, and at least three', () => {
  for (const [length, lost, expectedMs] of [
    [3, 2, 3_000],
    [6, 3, 3_000],
    [5, 3, 13_000],
  ] as const) {
    const nodes = Array.from({ length }, (_, index) => aNode(`n${index}`, { description }));
    const store = makeStore({ nodes });
    const core = new DispatcherCore(store, { heartbeatMs: 1_000, nowMs: 0 });
    for (const [index, node] of nodes.entries()) core.open(store, node, 's', 100 * index);
    let nowMs = 1_000;
    for (; core.expire(nowMs).length === 0; nowMs += 500)
      for (const { id } of nodes.slice(lost)) core.heartbeat(id, 's', nowMs);
    assert.equal(nowMs, expectedMs, `${lost} of ${length}`);
  }
});

describe('a leader that stalled', () => {
  it('gives back short pauses, up to three periods in total', () => {
    const core = withSession(worker);
    core.compensateForPause(900, 1_900);
    assert.equal(core.nextExpiryMs(0), 3_900);
    for (const nowMs of [2_900, 3_900, 4_900]) core.compensateForPause(900, nowMs);
    assert.equal(core.nextExpiryMs(0), 6_000);
    core.heartbeat(n1, 's', 5_500);
    assert.equal(core.nextExpiryMs(0), 8_500);
  });

  it('waits up to ten periods longer while it is slow, and not once it has recovered', () => {
    const [slow, recovered] = [withSession(worker), withSession(worker)];
    for (let nowMs = 1_000; nowMs <= 10_000; nowMs += 1_000)
      for (const core of [slow, recovered]) core.compensateForPause(900, nowMs);
    slow.heartbeat(n1, 's', 10_000);
    assert.deepEqual([slow.expire(13_000), slow.expire(22_999), slow.expire(23_000)], [[], [], [n1]]);
    recovered.heartbeat(n1, 's', 40_000);
    assertExpiresAt(recovered, 43_000);
  });

  it('is like a new leader if nodes may have given up, even when it then reads an old heartbeat', () => {
    const core = withSession(worker);
    core.compensateForPause(1_000, 2_000);
    core.heartbeat(n1, 's', 2_001);
    assertExpiresAt(core, 12_500);
  });

  it('still detects a dead node when it stalls repeatedly', () => {
    const core = withSession(worker);
    const expired: NodeId[] = [];
    // It runs for one second in every five.
    for (let nowMs = 5_000; nowMs <= 120_000; nowMs += 5_000) {
      core.compensateForPause(4_000, nowMs);
      expired.push(...core.expire(nowMs));
    }
    assert.deepEqual(expired, [n1]);
  });

  it('keeps a node whose request for a session it is slow to serve', () => {
    const core = withSession(worker);
    core.requested(n1, 1_000);
    assertExpiresAt(core, 15_500);
  });
});

describe('a leader whose path to a node may be lost', () => {
  const others = ['m1', 'm2'].map((id, index) =>
    aNode(id, {
      status: { state: 'down', message: '', address: '' },
      manager: { raftId: index + 1, address: `${id}:1` },
    }),
  );

  /** The node has a keepalive connection, and its last heartbeat at time 0. */
  function withKeepalive(node: ClusterNode, heartbeatsPerSecond: number, managers = others): DispatcherCore {
    const store = makeStore({ nodes: [node, ...managers] });
    const core = new DispatcherCore(store, {
      heartbeatMs: 1_000,
      nowMs: 0,
      heartbeatsPerSecond,
    });
    core.open(store, node, 's', 0);
    core.keepaliveOpened(n1);
    core.heartbeat(n1, 's', 0);
    return core;
  }

  function afterLoss(core: DispatcherCore, seenMs: number, isSilent = true): DispatcherCore {
    core.keepaliveLost(n1, seenMs, isSilent);
    return core;
  }

  it('waits three periods from the latest time of its next keepalive byte', () => {
    assertExpiresAt(afterLoss(withKeepalive(worker, 1 / 8), 1_000), 7_000);
    assertExpiresAt(afterLoss(withKeepalive(worker, 1 / 8), 6_000), 11_000);
    assertExpiresAt(afterLoss(withKeepalive(manager, 1 / 8), 0), 4_000);
    const core = withKeepalive(worker, 1 / 8);
    core.keepaliveReceived(n1, 8_000);
    assertExpiresAt(core, 19_000);
  });

  it('waits no longer in a small cluster, after a reset, for 0.1.0, or as the only manager', () => {
    assertExpiresAt(afterLoss(withKeepalive(worker, 100), 1_000), 4_000);
    assertExpiresAt(afterLoss(withKeepalive(worker, 1 / 8), 1_000, false), 4_000);
    assertExpiresAt(afterLoss(withKeepalive(aNode(n1), 1 / 8), 1_000), 4_000);
    assertExpiresAt(afterLoss(withKeepalive(worker, 1 / 8, others.slice(1)), 1_000), 4_000);
  });

  it('grants the time to reconnect after a liveness notice, whatever heartbeat arrives late', () => {
    const core = withSession(worker);
    assert.equal(core.alive(n1, 's', 2_000), true);
    core.heartbeat(n1, 's', 2_100);
    assertExpiresAt(core, 16_500);
  });

  it('ignores the notice of an earlier session', () => {
    const core = withSession(worker);
    assert.equal(core.alive(n1, 'earlier', 2_000), false);
    assertExpiresAt(core, 3_000);
  });
});

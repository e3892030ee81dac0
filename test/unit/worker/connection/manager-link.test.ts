import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import {
  CONNECT_TIMEOUT_MS,
  LIVENESS_METHOD,
  RECONNECT_CAP_MS,
  type RelayRequest,
} from '../../../../src/model/session/reconnect.ts';
import { digestsNeeded } from '../../../../src/manager/cluster/dispatcher/responses.ts';
import type { ServiceId } from '../../../../src/model/ids.ts';
import { ALL_BUCKETS, Inventory } from '../../../../src/model/session/inventory.ts';
import type { SessionRequest } from '../../../../src/model/session/messages.ts';
import {
  DIRECT_RETRY_MS,
  ManagerLink,
  type ManagerLinkDependencies,
} from '../../../../src/worker/connection/manager-link.ts';
import { REPORT_DELAY_MS } from '../../../../src/worker/connection/session.ts';
import { FakeManager } from '../../../support/fakes/manager.ts';
import { plainDescription } from '../../../support/fixtures/worker.ts';

async function settle(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve));
}

function startLink(
  t: TestContext,
  addresses: readonly string[],
  connect: ManagerLinkDependencies['connect'],
  nextReport: ManagerLinkDependencies['nextReport'] = () => [],
  inventory: () => Inventory | null = () => null,
) {
  const clock = new ManualClock();
  const leases: number[] = [];
  const link = new ManagerLink(
    {
      connect,
      handlers: { calls: {}, streams: {}, notifications: {} },
      clock,
      random: seededRandom(1),
      log: silentLogger,
      nodeAddress: '',
      rpcAddress: '',
      description: () => plainDescription,
      onMessage: () => Promise.resolve(),
      nextReport,
      inventory,
      onAcknowledged: () => {},
      onLease: (endMs) => leases.push(endMs),
      onPartitioned: () => {},
    },
    addresses,
  );
  t.after(() => link.stop());
  link.start();
  return { link, clock, leases };
}

test('a recovering leader renews no lease until the node has all its assignments', async (t) => {
  const leader = Object.assign(new FakeManager('m1'), { isRecovering: true, onSession: () => {} });
  const { clock, leases } = startLink(t, ['m1'], (_, handlers, signal) => leader.connect(handlers, signal));
  const set = { kind: 'assignments', type: 'complete', sequence: 1, put: [], remove: [] } as const;
  await settle();
  leader.send({ ...set, more: true });
  clock.advance(leader.heartbeatMs);
  await settle();
  assert.equal(leases.length, 1, 'only the lease of its start');
  leader.send({ ...set, more: false });
  await settle();
  assert.equal(leases.length, 2);
});

test('however long no manager answers, each is retried within the wait that a new leader allows for', async (t) => {
  const tries = new Map<string, number[]>(['m1', 'm2', 'm3'].map((address) => [address, []]));
  let nowMs = 0;
  const { clock } = startLink(t, [...tries.keys()], (address) => {
    tries.get(address)?.push(nowMs);
    return Promise.reject(new Error('refused'));
  });
  while (nowMs < 120_000) {
    await settle();
    nowMs += 100;
    clock.advance(100);
  }
  for (const [address, at] of tries) {
    const pauses = [...at.slice(1), nowMs].map((time, i) => time - (at[i] ?? 0));
    assert.ok(Math.max(...pauses) <= RECONNECT_CAP_MS, `${address} was tried after ${pauses.join(', ')} ms`);
  }
});

test('managers that are silent delay nothing, and a redirect leads to a leader that the node did not know', async (t) => {
  const follower = new FakeManager('m3');
  follower.notLeader = { leaderAddress: 'm4' };
  const leader = new FakeManager('m4');
  const abandoned: string[] = [];
  const { link, clock } = startLink(t, ['m1', 'm2', 'm3'], (address, handlers, signal) => {
    const manager = [follower, leader].find((one) => one.address === address);
    if (manager !== undefined) return manager.connect(handlers, signal);
    return new Promise((_resolve, reject) => {
      signal.addEventListener('abort', () => {
        abandoned.push(address);
        reject(signal.reason as Error);
      });
    });
  });
  await settle();
  assert.ok(link.connected && leader.hasSession, 'no time has passed');
  clock.advance(CONNECT_TIMEOUT_MS);
  assert.deepEqual(abandoned, ['m1', 'm2']);
  assert.equal(leader.requests[0]?.description.dialsConcurrently, true);
});

test('a manager with two addresses gets one request, since a second session would end the first', async (t) => {
  const leader = new FakeManager('m1');
  startLink(t, ['m1', 'alias'], (_address, handlers, signal) => leader.connect(handlers, signal));
  await settle();
  assert.equal(leader.requests.length, 1);
});

test('a follower is retried over the same connection, and asked to relay once its leader cannot be dialed', async (t) => {
  const follower = new FakeManager('m2');
  follower.notLeader = { leaderAddress: 'm1' };
  let dials = 0;
  const { clock } = startLink(t, ['m1', 'm2'], (address, handlers, signal) => {
    if (address === 'm1') return Promise.reject(new Error('no route'));
    dials++;
    return follower.connect(handlers, signal);
  });
  await settle();
  clock.advance(RECONNECT_CAP_MS);
  await settle();
  assert.deepEqual(
    follower.requests.map((request) => (request as RelayRequest).relayTo),
    [undefined, 'm1'],
  );
  assert.equal(dials, 1);
});

test('the return of the former leader ends a relayed session, but not one with its successor', async (t) => {
  for (const leaderId of ['m1', 'm2']) {
    const former = Object.assign(new FakeManager('m1'), { down: true });
    const other = Object.assign(new FakeManager('m2'), { leaderId, heartbeatMs: 60_000 });
    other.notLeader = { leaderAddress: 'm1' };
    const { clock } = startLink(t, ['m1', 'm2'], (address, ...rest) =>
      (address === 'm1' ? former : other).connect(rest[0], rest[1]),
    );
    await settle();
    other.notLeader = null;
    clock.advance(RECONNECT_CAP_MS);
    await settle();
    former.down = false;
    clock.advance(DIRECT_RETRY_MS);
    await settle();
    assert.equal(other.hasSession, leaderId === 'm2');
  }
});

/** A link whose leader m1 has stopped answering. The other manager refuses each call with `details`. */
async function withStalledLeader(t: TestContext, details: () => Record<string, unknown>) {
  const leader = Object.assign(new FakeManager('m1'), { heartbeatMs: 1_000, silent: true });
  const other = Object.assign(new FakeManager('m2'), { notLeader: { leaderAddress: null } });
  const call = () => Promise.reject(new SwarmdError('FAILED_PRECONDITION', 'no', { details: details() }));
  const { link, clock } = startLink(t, ['m1', 'm2'], async (address, handlers, signal) =>
    address === 'm1'
      ? leader.connect(handlers, signal)
      : { ...(await other.connect(handlers, signal)), call },
  );
  await settle();
  const keepsSession = async (ms: number): Promise<boolean> => {
    for (let left = ms; left > 0; left -= 100) {
      clock.advance(100);
      await settle();
    }
    return link.connected && leader.requests.length === 1;
  };
  return { clock, keepsSession };
}

for (const news of [{ reason: 'unknown-session' }, { leaderAddress: 'm3' }])
  test(`a node leaves a stalled leader when a manager answers ${JSON.stringify(news)}`, async (t) => {
    let details: Record<string, unknown> = { leaderAddress: null };
    const { keepsSession } = await withStalledLeader(t, () => details);
    assert.equal(await keepsSession(5_000), true);
    details = news;
    assert.equal(await keepsSession(RECONNECT_CAP_MS), false);
  });

test('a session outlasts an overdue heartbeat by ten periods, not counting stalls of the node', async (t) => {
  const { clock, keepsSession } = await withStalledLeader(t, () => ({ leaderAddress: 'm1' }));
  await keepsSession(4_000);
  clock.stall(60_000);
  assert.equal(await keepsSession(8_000), true);
  assert.equal(await keepsSession(1_000), false);
});

for (const [outcome, expected] of [
  ['arrives is repeated only after 5 s', [1_500, 6_600, 11_700]],
  [
    'is rejected, as by 0.1.0, is repeated once a late heartbeat',
    [1_500, 3_200, 4_900, 6_600, 8_300, 10_000, 11_700],
  ],
] as const) {
  test(`a liveness notice that ${outcome}, and the session stays`, async (t) => {
    const leader = new FakeManager('m1');
    leader.heartbeatMs = 1_000;
    const follower = new FakeManager('m2');
    follower.notLeader = { leaderAddress: 'm1' };
    const notices: number[] = [];
    let nowMs = 0;
    const { link, clock } = startLink(t, ['m1', 'm2'], async (address, handlers, signal) => ({
      ...(await (address === 'm1' ? leader : follower).connect(handlers, signal)),
      call: (method) => {
        if (method !== LIVENESS_METHOD)
          return new Promise((resolve) => clock.setTimer(700, () => resolve({})));
        assert.equal(address, 'm2');
        notices.push(nowMs);
        const isRejected = outcome.startsWith('is rejected');
        return isRejected ? Promise.reject(new SwarmdError('NOT_FOUND', method)) : Promise.resolve(null);
      },
    }));
    while (nowMs < 12_000) {
      await settle();
      nowMs += 100;
      clock.advance(100);
    }
    assert.deepEqual(notices, expected);
    assert.deepEqual([link.connected, leader.requests.length], [true, 1]);
  });
}

test('an urgent report replaces the one that is scheduled', async (t) => {
  const leader = new FakeManager('m1');
  const nextReport = t.mock.fn(() => []);
  const { link, clock } = startLink(
    t,
    ['m1'],
    (_address, handlers, signal) => leader.connect(handlers, signal),
    nextReport,
  );
  const reportsWithin = (ms: number): number => {
    nextReport.mock.resetCalls();
    clock.advance(ms);
    return nextReport.mock.callCount();
  };
  await settle();
  clock.advance(1);
  link.reportSoon();
  assert.equal(reportsWithin(1), 0);
  link.reportSoon({ isUrgent: true });
  assert.equal(reportsWithin(1), 1);
  assert.equal(reportsWithin(REPORT_DELAY_MS), 0);
});

test('a leader that asks for digests gets those, then all, on one connection and without a delay', async (t) => {
  const claimed = new Inventory(
    Array.from({ length: 200 }, (_, at) => ({
      kind: 'credential',
      id: `s${at}` as ServiceId,
      value: { auths: {} },
    })),
  );
  const leader = new FakeManager('m1');
  const refused: unknown[] = [];
  const connect: ManagerLinkDependencies['connect'] = async (_address, handlers, signal) => {
    const connection = await leader.connect(handlers, signal);
    return {
      ...connection,
      openStream(method, params, options) {
        const stream = connection.openStream(method, params, options);
        if (refused.length === 2) return stream;
        const next = (): Promise<never> => Promise.reject(digestsNeeded([refused.length]));
        refused.push((params as SessionRequest).inventory);
        return { ...stream, [Symbol.asyncIterator]: () => ({ next }) };
      },
    };
  };
  const { link } = startLink(t, ['m1'], connect, undefined, () => claimed);
  await settle();
  assert.ok(link.connected, 'no time has passed');
  assert.deepEqual(refused, [claimed.claim([]), claimed.claim([1])]);
  assert.deepEqual(leader.requests.at(-1)?.inventory, claimed.claim(ALL_BUCKETS));
});

const interruptions: Record<string, (link: ManagerLink, leader: FakeManager) => void> = {
  'its description changes': (link) => link.descriptionChanged(),
  'its session ends': (_link, leader) => leader.endSession(),
};
for (const [name, interrupt] of Object.entries(interruptions))
  for (const when of ['before', 'after'])
    test(`the leader records a node's leave if ${name} just ${when} it begins`, async (t) => {
      const leader = new FakeManager('m1');
      const { link, clock } = startLink(t, ['m1'], (_address, ...rest) => leader.connect(rest[0], rest[1]));
      await settle();
      if (when === 'before') interrupt(link, leader);
      const left = link.stopForLeave();
      if (when === 'after') interrupt(link, leader);
      for (let step = 0; step < 20; step++) {
        await settle();
        clock.advance(100);
      }
      await left;
      assert.ok(leader.hasLeft);
    });

test('a node that reaches no manager leaves at once', async (t) => {
  const { link } = startLink(t, ['m1'], () => Promise.reject(new Error('refused')));
  await settle();
  await link.stopForLeave();
});

import assert from 'node:assert/strict';
import { afterEach, describe, it } from 'node:test';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { backlogMsOf } from '../../../../src/model/session/reconnect.ts';
import type { KeepaliveConnection } from '../../../../src/rpc/types.ts';
import { ManagerLink } from '../../../../src/worker/connection/manager-link.ts';
import { KEEPALIVE_RETRY_MS } from '../../../../src/worker/connection/session-keepalive.ts';
import { FakeManager } from '../../../support/fakes/manager.ts';
import { aWatch } from '../../../support/fixtures/manager.ts';
import { plainDescription } from '../../../support/fixtures/worker.ts';

const HEARTBEAT_MS = 1_000;
const NEXT_MS = 8_000;

async function settle(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
}

let links: ManagerLink[] = [];
afterEach(async () => {
  await Promise.all(links.map((link) => link.stop()));
  links = [];
});

/** A link with its first session open, to a leader that requests a keepalive and then a heartbeat every eighth period. */
async function aLink(openKeepalive: (token: string) => Promise<KeepaliveConnection>) {
  const clock = new ManualClock();
  const manager = new FakeManager('m1:2377');
  Object.assign(manager, { heartbeatMs: HEARTBEAT_MS, nextMs: NEXT_MS, watch: 'secret' });
  const opened: string[] = [];
  const cutOffs: number[] = [];
  const dialed: string[] = [];
  const link = new ManagerLink(
    {
      connect: (address, handlers, signal) => {
        dialed.push(address);
        return manager.connect(handlers, signal);
      },
      openKeepalive: (address, token) => {
        opened.push(`${address} ${token}`);
        return openKeepalive(token);
      },
      handlers: { calls: {}, streams: {}, notifications: {} },
      clock,
      random: seededRandom(1),
      log: silentLogger,
      nodeAddress: '',
      rpcAddress: '',
      description: () => plainDescription,
      onMessage: () => Promise.resolve(),
      nextReport: () => [],
      onAcknowledged: () => {},
      onPartitioned: () => cutOffs.push(clock.monotonicMs()),
    },
    [manager.address],
  );
  links.push(link);
  link.start();
  await settle();
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 100) {
      clock.advance(Math.min(100, left));
      await settle();
    }
  };
  return { link, manager, opened, dialed, cutOffs, pass };
}

describe('the keepalive connection of a session', () => {
  it('allows longer heartbeat intervals, while the leader counts as responsive', async () => {
    const { link, manager, opened, cutOffs, pass } = await aLink(() => Promise.resolve(aWatch()));
    await pass(HEARTBEAT_MS);
    assert.deepEqual(opened, ['m1:2377 secret']);
    await pass(HEARTBEAT_MS);
    assert.equal(manager.heartbeats, 2);
    await pass(NEXT_MS - 100);
    assert.equal(manager.heartbeats, 2);
    assert.ok(link.isResponsive);
    await pass(100);
    assert.equal(manager.heartbeats, 3);
    assert.equal(opened.length, 1);
    assert.deepEqual(cutOffs, []);
  });

  it('carries eight of nine heartbeats if the leader echoes pings, and none while a full one is needed', async () => {
    const asked: (() => void)[] = [];
    let isAnswering = true;
    const ping = (): Promise<void> =>
      new Promise((resolve) => {
        asked.push(resolve);
        if (isAnswering) resolve();
      });
    const { link, manager, cutOffs, pass } = await aLink(() => Promise.resolve({ ...aWatch(), ping }));
    manager.shortBeats = 8;
    await pass(2 * HEARTBEAT_MS);
    const whole = manager.heartbeats;
    await pass(8 * NEXT_MS);
    assert.deepEqual([asked.length, manager.heartbeats], [8, whole]);
    await pass(NEXT_MS);
    assert.deepEqual([asked.length, manager.heartbeats], [8, whole + 1]);
    isAnswering = false;
    await pass(NEXT_MS);
    assert.deepEqual([asked.length, manager.heartbeats], [9, whole + 1]);
    assert.ok(link.isResponsive);
    await pass(2 * HEARTBEAT_MS);
    assert.equal(
      manager.heartbeats,
      whole + 2,
      'one that is not answered in time is followed by a whole one',
    );
    await pass(NEXT_MS);
    assert.equal(asked.length, 10);
    manager.assign('incremental', [], [], { withdrawal: 7 });
    await settle();
    assert.equal(manager.confirmed, 7, 'that routes follow is told at once');
    manager.assign('incremental', [], [], { withdrawal: 8 });
    await settle();
    await pass(100);
    assert.deepEqual([asked.length, manager.confirmed], [10, 8], 'also between two pings');
    assert.deepEqual(cutOffs, []);
  });

  it('carries those of managers in a large cluster, which are a period apart', async () => {
    const answers: (() => void)[] = [];
    const ping = (): Promise<void> => new Promise((resolve) => answers.push(resolve));
    const { link, manager, cutOffs, pass } = await aLink(() => Promise.resolve({ ...aWatch(), ping }));
    Object.assign(manager, { shortBeats: 8, nextMs: HEARTBEAT_MS });
    await pass(2 * HEARTBEAT_MS);
    const whole = manager.heartbeats;
    for (let period = 1; period <= 8; period++) {
      await pass(HEARTBEAT_MS);
      assert.equal(answers.length, period);
      answers.at(-1)?.();
      assert.ok(link.isResponsive);
    }
    assert.equal(manager.heartbeats, whole);
    await pass(HEARTBEAT_MS);
    assert.equal(manager.heartbeats, whole + 1);
    assert.deepEqual(cutOffs, []);
  });

  it('is not needed in a small cluster: a partitioned node notices the silence within a second', async () => {
    const { link, manager, pass } = await aLink(() => Promise.reject(new Error('there are none here')));
    Object.assign(manager, { nextMs: 650, watch: undefined });
    await pass(HEARTBEAT_MS);
    manager.silent = true;
    await pass(900);
    assert.ok(link.isResponsive);
    await pass(100);
    assert.ok(!link.isResponsive);
  });

  for (const nodes of [100, 10_000]) {
    it(`among ${nodes} nodes, ${nodes > 100 ? 'delays' : 'does not delay'} a liveness notice until it is lost`, async () => {
      const watch = aWatch();
      const { link, manager, dialed, pass } = await aLink(() => Promise.resolve(watch));
      manager.send({ kind: 'managers', managers: [], backlogMs: backlogMsOf(nodes) });
      link.setAddresses([manager.address, 'm2:2377']);
      await pass(2 * HEARTBEAT_MS);
      manager.silent = true;
      await pass(NEXT_MS + 700);
      assert.equal(dialed.includes('m2:2377'), nodes === 100);
      watch.lose(0);
      await pass(700);
      assert.ok(link.connected && dialed.includes('m2:2377'));
    });
  }

  it('is followed by a heartbeat at once when it is lost, and by a new one', async () => {
    const watches = [aWatch(), aWatch()] as const;
    let next = 0;
    const { manager, opened, pass } = await aLink(() =>
      Promise.resolve(watches[next++] as KeepaliveConnection),
    );
    await pass(4 * HEARTBEAT_MS);
    const before = manager.heartbeats;
    watches[0].lose(2_000);
    await settle();
    await pass(1);
    assert.equal(manager.heartbeats, before + 1);
    assert.equal(opened.length, 2);
    assert.ok(manager.hasSession);
  });

  it('a node that loses it and the leader counts as partitioned six periods after the last response', async () => {
    const watch = aWatch();
    const { link, manager, cutOffs, pass } = await aLink(() => Promise.resolve(watch));
    await pass(6 * HEARTBEAT_MS);
    manager.down = true;
    await pass(2_000);
    watch.lose(2_000);
    await settle();
    assert.ok(!link.isResponsive);
    await pass(3_900);
    assert.deepEqual(cutOffs, []);
    await pass(100);
    assert.deepEqual(cutOffs, [12_000]);
  });

  it('is not retried for a while if it fails to open or closes at once; heartbeats are unchanged', async () => {
    for (const openKeepalive of [
      () => Promise.reject(new Error('refused')),
      () => {
        const watch = aWatch();
        watch.lose(0);
        return Promise.resolve(watch);
      },
    ]) {
      const { manager, opened, pass } = await aLink(openKeepalive);
      await pass(5 * HEARTBEAT_MS);
      assert.equal(opened.length, 1);
      assert.ok(manager.heartbeats >= 5);
      await pass(KEEPALIVE_RETRY_MS);
      assert.equal(opened.length, 2);
    }
  });

  it('ends with the session', async () => {
    const watch = aWatch();
    const { manager, pass } = await aLink(() => Promise.resolve(watch));
    await pass(2 * HEARTBEAT_MS);
    assert.ok(!watch.isClosed());
    manager.endSession();
    await settle();
    assert.ok(watch.isClosed());
  });
});

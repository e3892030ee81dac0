/** A node of a large cluster keeps a connection to each follower. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import type { ManagerPeer } from '../../../../src/model/session/messages.ts';
import {
  backlogMsOf,
  CONNECT_TIMEOUT_MS,
  type RelayRequest,
  retryCapMs,
} from '../../../../src/model/session/reconnect.ts';
import type { RpcConnection } from '../../../../src/rpc/types.ts';
import { ManagerLink } from '../../../../src/worker/connection/manager-link.ts';
import { FakeManager } from '../../../support/fakes/manager.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { plainDescription } from '../../../support/fixtures/worker.ts';

const BACKLOG_MS = backlogMsOf(1_000);

/** A node with a session at m1, one backlog after it has learned of m2 and m3. `change` alters their connections. */
async function standingBy(t: TestContext, backlogMs = BACKLOG_MS, change: Partial<RpcConnection> = {}) {
  const clock = new ManualClock();
  const [m1, m2, m3] = [new FakeManager('m1'), new FakeManager('m2'), new FakeManager('m3')];
  m2.notLeader = m3.notLeader = { leaderAddress: 'm1' };
  m1.heartbeatMs = m2.heartbeatMs = 5_000;
  const dials: string[] = [];
  const open = new Map<string, RpcConnection & { tcpTimeoutMs?: number | undefined }>();
  const link = new ManagerLink(
    {
      async connect(address, handlers, signal) {
        const manager = [m2, m3].find((one) => one.address === address);
        if (manager === undefined) return await m1.connect(handlers, signal);
        dials.push(address);
        const connection = await manager.connect(handlers, signal);
        const setTcpTimeout = (tcpTimeoutMs?: number) => Boolean(Object.assign(connection, { tcpTimeoutMs }));
        open.set(address, connection);
        void connection.closed.then(() => open.delete(address));
        return Object.assign(connection, { setTcpTimeout }, change);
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
      onPartitioned: () => {},
    },
    ['m1'],
  );
  t.after(() => link.stop());
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left >= 0; left -= 100) {
      await setImmediate();
      clock.advance(100);
    }
    await setImmediate();
  };
  const name = (...addresses: string[]): void => {
    link.setAddresses(addresses);
    const managers = addresses.map((address) => ({ address, nodeId: address }) as ManagerPeer);
    m1.send({ kind: 'managers', managers, backlogMs });
  };
  const electM2 = (): void => {
    [m1.down, m2.notLeader, m3.notLeader] = [true, null, { leaderAddress: 'm2' }];
    m1.endSession();
  };
  link.start();
  await pass(0);
  name('m1', 'm2', 'm3');
  await pass(BACKLOG_MS);
  return { link, m1, m2, m3, dials, open, pass, name, electM2 };
}

test('the session with a new leader needs no dial, and outlasts lost packets as any other', async (t) => {
  const { m2, dials, open, pass, electM2 } = await standingBy(t);
  assert.deepEqual(dials.splice(0).toSorted(), ['m2', 'm3']);
  electM2();
  await pass(200);
  assert.deepEqual([m2.hasSession, dials, open.get('m2')?.tcpTimeoutMs], [true, [], undefined]);
});

test('a small cluster has no such connections', async (t) => {
  assert.deepEqual((await standingBy(t, 0)).dials, []);
});

test('a lost path counts as a failed dial, within the same time, so a follower is asked to relay', async (t) => {
  const { m1, m2, m3, open, pass } = await standingBy(t);
  const lost = Promise.withResolvers<never>();
  const silent = { destroy() {}, [Symbol.asyncIterator]: () => ({ next: () => lost.promise }) };
  Object.assign(open.get('m2') ?? {}, { openStream: () => silent });
  m2.connect = () => new Promise(() => {});
  [m1.down, m3.notLeader] = [true, { leaderAddress: 'm2' }];
  m1.endSession();
  await pass(CONNECT_TIMEOUT_MS);
  assert.equal(open.get('m2')?.tcpTimeoutMs, CONNECT_TIMEOUT_MS);
  lost.reject(new SwarmdError('UNAVAILABLE', 'ETIMEDOUT'));
  await pass(retryCapMs(BACKLOG_MS));
  assert.equal((m3.requests.at(-1) as RelayRequest).relayTo, 'm2');
});

test('a closed one is replaced, and none stays to a former manager or after a stop', async (t) => {
  const { link, open, pass, name } = await standingBy(t);
  open.get('m2')?.close('restarted');
  name('m1', 'm2');
  await pass(0);
  assert.deepEqual([...open.keys()], []);
  await pass(BACKLOG_MS);
  assert.deepEqual([...open.keys()], ['m2']);
  await link.stop();
  assert.deepEqual([...open.keys()], []);
});

test('a rotation of the root replaces them', async (t) => {
  const { m1, dials, open, pass } = await standingBy(t);
  for (let repeated = 0; repeated < 2; repeated++) {
    m1.send({ kind: 'trust', rootsPem: 'new', signingRootPem: 'new' });
    await pass(BACKLOG_MS);
    assert.deepEqual([dials.length, open.size], [4, 2]);
  }
});

test('with older managers, or without the kernel to monitor it, a node seldom tries, and dials after an election', async (t) => {
  const call = () => Promise.reject(new SwarmdError('NOT_FOUND', 'no such method'));
  for (const change of [{ call }, { setTcpTimeout: () => false }]) {
    const { m2, dials, open, pass, electM2 } = await standingBy(t, BACKLOG_MS, change);
    await pass(10 * BACKLOG_MS);
    assert.ok(open.size === 0 && dials.length <= 8, `${dials.length} dials`);
    electM2();
    await pass(200);
    assert.ok(m2.requests.length > 0);
  }
});

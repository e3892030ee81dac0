/** A node of a large cluster keeps its place in a busy manager's queue, and retries seldom. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import {
  backlogMsOf,
  CONNECT_TIMEOUT_MS,
  retryCapMs,
  unpingedMs,
} from '../../../../src/model/session/reconnect.ts';
import { ManagerLink } from '../../../../src/worker/connection/manager-link.ts';
import { FakeManager } from '../../../support/fakes/manager.ts';
import { plainDescription } from '../../../support/fixtures/worker.ts';

const BUSY_MS = 60_000;

/** Ends the session of a node among `nodes`, and counts its dials during {@link BUSY_MS}, when the manager is `state`. */
async function failOver(t: TestContext, nodes: number, state: 'busy' | 'silent' | 'refusing') {
  const clock = new ManualClock();
  const manager = new FakeManager('m1:2377');
  const served = Promise.withResolvers<void>();
  let dials = 0;
  const link = new ManagerLink(
    {
      async connect(_address, handlers, signal, queueing) {
        if (dials++ === 0) return await manager.connect(handlers, signal);
        if (state === 'refusing') throw new SwarmdError('UNAVAILABLE', 'refused');
        if (state === 'busy') queueing?.onQueued();
        await new Promise((resolve, reject) => {
          signal.addEventListener('abort', () => reject(signal.reason as Error));
          if (state === 'busy') void served.promise.then(resolve);
        });
        return await manager.connect(handlers, signal);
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
    [manager.address],
  );
  t.after(() => link.stop());
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 100) {
      clock.advance(100);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  link.start();
  await pass(100);
  manager.send({ kind: 'managers', managers: [], backlogMs: backlogMsOf(nodes) });
  await pass(100);
  manager.endSession();
  await pass(BUSY_MS);
  const redials = dials - 1;
  served.resolve();
  await pass(200);
  return { redials, isConnected: link.connected };
}

it('dials a busy manager once, and is served when its turn comes', async (t) => {
  assert.deepEqual(await failOver(t, 10_000, 'busy'), { redials: 1, isConnected: true });
});

it('gives a busy manager of a small cluster only the connect timeout', async (t) => {
  const { redials } = await failOver(t, 500, 'busy');
  assert.ok(redials >= BUSY_MS / (CONNECT_TIMEOUT_MS + retryCapMs(0)), String(redials));
});

it('does not wait longer for a machine that accepts no connection', async (t) => {
  const { redials } = await failOver(t, 10_000, 'silent');
  assert.ok(redials >= BUSY_MS / (CONNECT_TIMEOUT_MS + retryCapMs(backlogMsOf(10_000))), String(redials));
});

it('redials a dead manager at most every four seconds', async (t) => {
  const { redials } = await failOver(t, 10_000, 'refusing');
  assert.ok(redials > 1 && redials <= BUSY_MS / 4_000, String(redials));
});

it('is not pinged within the allowance for a stall, which includes the backlog', () => {
  assert.deepEqual(
    [unpingedMs(60_000, backlogMsOf(600)), unpingedMs(60_000, backlogMsOf(500))],
    [792_800, 780_000],
  );
});

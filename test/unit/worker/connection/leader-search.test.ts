import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { backlogMsOf } from '../../../../src/model/session/reconnect.ts';
import { LeaderSearch } from '../../../../src/worker/connection/leader-search.ts';

/** Warnings logged in 10 s of dials that fail with these details. */
async function warningCount(details: Record<string, unknown>): Promise<number> {
  const clock = new ManualClock();
  const stop = new AbortController();
  const fail = (): Promise<never> =>
    Promise.reject(new SwarmdError('UNAVAILABLE', 'any wording', { details }));
  let count = 0;
  const log = { ...silentLogger, warn: () => count++ };
  const search = new LeaderSearch({
    dial: fail,
    open: fail,
    discard: () => {},
    clock,
    random: seededRandom(1),
    log,
  });
  const running = search.run(['m1:2377'], null, stop.signal);
  for (let second = 0; second < 10; second++) {
    await setImmediate();
    clock.advance(1_000);
  }
  stop.abort();
  await running;
  return count;
}

test('an unreachable manager is warned about once, unless the node is leaving its cluster', async () => {
  assert.equal(await warningCount({}), 1);
  assert.equal(await warningCount({ reason: 'leaving' }), 0);
});

test('a node in the queue of the leader asks the follower seldom, and often again once that dial fails', async () => {
  const clock = new ManualClock();
  const stop = new AbortController();
  const queued = Promise.withResolvers<never>();
  let requests = 0;
  const search = new LeaderSearch({
    dial: (address) => (address === 'leader' ? queued.promise : Promise.resolve({ close() {} })),
    open() {
      requests++;
      const details = { leaderAddress: 'leader' };
      return Promise.reject(new SwarmdError('FAILED_PRECONDITION', 'not the leader', { details }));
    },
    discard: () => {},
    backlogMs: backlogMsOf(1_024),
    clock,
    random: seededRandom(1),
    log: silentLogger,
  });
  const running = search.run(['follower'], null, stop.signal);
  const requestsIn = async (ms: number): Promise<number> => {
    requests = 0;
    for (let left = ms; left > 0; left -= 50) {
      await setImmediate();
      clock.advance(50);
    }
    return requests;
  };
  await requestsIn(20_000);
  const whileQueued = await requestsIn(40_000);
  assert.ok(whileQueued >= 4 && whileQueued <= 10, String(whileQueued));
  queued.reject(new SwarmdError('UNAVAILABLE', 'reset'));
  assert.ok((await requestsIn(40_000)) >= 37);
  stop.abort();
  await running;
});

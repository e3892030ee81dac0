import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Backoff, backoffMs, CONNECT_BACKOFF_MAX_MS, withJitter } from '../../../src/base/backoff.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';

it('the delay doubles from the minimum up to the maximum, however many failures there are', () => {
  const delays = [0, 1, 2, 3, 4, 5, 6, 5_000].map((failures) => backoffMs(failures, 100, 1_000));
  assert.deepEqual(delays, [100, 100, 200, 400, 800, 1_000, 1_000, 1_000]);
});

it('jitter covers exactly the upper half of the delay', () => {
  const random = seededRandom(1);
  const drawn = (delayMs: number): Set<number> =>
    new Set(Array.from({ length: 200 }, () => withJitter(delayMs, random)));
  assert.deepEqual(drawn(6), new Set([3, 4, 5, 6]));
  assert.deepEqual(drawn(5), new Set([2, 3, 4, 5]));
});

it('waits grow with each failure, and end early when the peer is known to be up', async () => {
  const clock = new ManualClock();
  const backoff = new Backoff({ clock, random: seededRandom(1) });
  const never = new AbortController().signal;
  let ended = 0;
  const wait = async (): Promise<void> => {
    await backoff.wait(never);
    ended += 1;
  };
  for (let failure = 1; failure <= 6; failure++) {
    const waiting = wait();
    clock.advance(CONNECT_BACKOFF_MAX_MS);
    await waiting;
  }
  assert.equal(backoff.failures, 6);

  const waiting = wait();
  backoff.retryNow();
  await waiting;
  assert.equal(backoff.failures, 0);

  // A call during an attempt that then fails skips exactly one wait.
  backoff.retryNow();
  await wait();
  const last = wait();
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(ended, 8);
  clock.advance(CONNECT_BACKOFF_MAX_MS);
  await last;
});

it('a wait ends when its signal aborts', async () => {
  const backoff = new Backoff({ clock: new ManualClock(), random: seededRandom(1) });
  await backoff.wait(AbortSignal.abort());
  assert.equal(backoff.failures, 1);
});

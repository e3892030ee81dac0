/** The keeper with a CA that suggests when to renew. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ok, refuse } from '../../../../../src/base/result.ts';
import { DAY_MS } from '../../../../../src/manager/controllers/certificates/core/orders.ts';
import { HOST, HOUR_MS, MINUTE_MS, setUp, START } from './keeper-harness.ts';

const days = (from: number, to: number, retryAfterMs?: number) =>
  ok({ window: { start: START + from * DAY_MS, end: START + to * DAY_MS }, retryAfterMs });

for (const [name, from, to, earliest, latest] of [
  ['earlier', 20, 22, 20, 22],
  ['later', 70, 72, 70, 72],
  ['after the expiry', 100, 102, 80, 81],
] as const)
  it(`follows a window that is ${name} than two thirds, and writes it once for all leaders`, async (t) => {
    const { ca, route, pass, elect, orders, log, store } = setUp(t);
    ca.answer = () => days(from, to);
    route([HOST]);
    await pass();
    const written = log.batches.length;
    await elect();
    await pass(earliest * DAY_MS - HOUR_MS, (earliest * DAY_MS - HOUR_MS) / 10);
    assert.deepEqual([orders.length, log.batches.length], [1, written]);
    const { renewAt = 0 } = store.get('certificate', HOST)?.issued ?? {};
    assert.ok(renewAt <= START + latest * DAY_MS);
    await pass(renewAt - log.nowMs);
    assert.equal(orders.length, 2);
  });

it('renews at the next question after a revocation, and keeps the certificate while that fails', async (t) => {
  const { ca, route, pass, orders, status } = setUp(t);
  ca.answer = () => days(59, 61, 10 * MINUTE_MS);
  route([HOST]);
  await pass();
  ca.answer = () => days(-2, -1);
  ca.error = { message: 'down' };
  await pass(15 * MINUTE_MS, MINUTE_MS);
  assert.deepEqual(orders, [0, 10, 11]);
  assert.deepEqual([status()?.issuedBy, status()?.error], ['acme', 'down']);
});

it('orders once an hour at a CA that finds every certificate due', async (t) => {
  const { ca, route, pass, orders } = setUp(t);
  ca.answer = () => days(-2, -1, 1);
  route([HOST]);
  await pass(130 * MINUTE_MS, MINUTE_MS);
  assert.deepEqual(orders, [0, 60, 120]);
});

for (const [name, answer, minutes] of [
  ['as Retry-After says', days(59, 61, 2 * HOUR_MS), 120],
  ['after a minute at the earliest', days(59, 61, 1), 1],
  ['after a day at the latest', days(59, 61, 30 * DAY_MS), 1_440],
  ['after six hours without Retry-After', days(59, 61), 360],
  ['an hour after a failure', refuse({ message: 'down' }), 60],
  ['daily whether a CA has begun to offer it', ok(null), 1_440],
] as const)
  it(`asks again ${name}, until the route is removed`, async (t) => {
    const { ca, route, pass, questions, status } = setUp(t);
    ca.answer = () => answer;
    route([HOST]);
    await pass(minutes * MINUTE_MS, (minutes * MINUTE_MS) / 4);
    assert.equal(status()?.error, undefined);
    route([]);
    await pass(2 * DAY_MS, DAY_MS);
    assert.deepEqual(questions, [0, minutes]);
  });

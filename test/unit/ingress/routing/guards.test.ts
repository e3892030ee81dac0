import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { RATE_CLIENTS_MAX, RateLimiter } from '../../../../src/ingress/routing/rate-limiter.ts';
import { decided, headersOf, outcome, route, routing, service, tableOf } from './fixture.ts';

test('only allowed addresses pass', () => {
  const table = tableOf([
    route('http://a.test', { allow: ['10.1.2.3/16', '192.0.2.7', '2001:db8::/32', 'fe80::1'] }),
  ]);
  for (const from of ['10.1.0.0', '::ffff:10.1.255.255', '192.0.2.7', '2001:db8:f::1', 'fe80::1%eth0']) {
    assert.equal(outcome(table, '/', { from }), 'a.test/', from);
  }
  for (const from of ['10.2.0.0', '192.0.2.8', '2001:db9::1', '::a01:1', '']) {
    assert.equal(outcome(table, '/', { from, headers: ['X-Forwarded-For: 192.0.2.7'] }), 403, from);
  }
  assert.equal(outcome(tableOf([route('http://a.test', { allow: [] })]), '/'), 403);
});

test('a client gets its burst, then its rate, and then the time to wait', () => {
  const clock = new ManualClock();
  const table = tableOf(
    [route('http://a.test', { rateLimit: { requests: 6, perMs: 60_000, burst: 2 } })],
    {},
    { clock },
  );
  const admitted = (from: string): number =>
    [1, 2, 3, 4].filter(() => outcome(table, '/', { from }) !== 429).length;
  assert.equal(admitted('192.0.2.1'), 2);
  assert.equal(headersOf(decided(table, '/'))['retry-after'], '10');
  assert.deepEqual(
    ['::ffff:192.0.2.1', '192.0.2.2', '2001:db8::1', '2001:db8::2', '2001:db8:0:1::1'].map(admitted),
    [0, 2, 2, 0, 2],
  );
  for (const [waitMs, count] of [
    [9_000, 0],
    [1_000, 1],
    [15_000, 1],
    [5_000, 1],
    [3_600_000, 2],
  ] as const) {
    clock.advance(waitMs);
    assert.equal(admitted('192.0.2.1'), count);
  }
});

test('rounding costs a burst no request', () => {
  for (const requests of [3, 7, 999, 30_000]) {
    const limiter = new RateLimiter({ requests, perMs: 1_000 });
    let admitted = 0;
    while (limiter.take({ text: 'a', ip: null }, 123_456_789.123) === 0) admitted++;
    assert.equal(admitted, requests);
  }
});

test('a flood of addresses takes bounded memory, and frees no client that keeps sending', () => {
  const limiter = new RateLimiter({ requests: 1, perMs: 1_000 });
  const steady = { text: 'steady', ip: null };
  limiter.take(steady, 0);
  for (let index = 0; index < 3 * RATE_CLIENTS_MAX; index++) {
    limiter.take({ text: String(index), ip: null }, 0);
    if (index % 1_000 === 0) assert.equal(limiter.take(steady, 0), 1_000);
  }
  assert.ok(limiter.size <= 2 * RATE_CLIENTS_MAX);
});

test('buckets survive any change but that of the limit', () => {
  const table = tableOf([route('http://a.test', { rateLimit: { requests: 1, perMs: 1_000 } })]);
  assert.equal(outcome(table, '/'), 'a.test/');
  table.update(
    routing([
      service('web', route('http://a.test', { sticky: true, rateLimit: { requests: 1, perMs: 1_000 } })),
    ]),
  );
  assert.equal(outcome(table, '/'), 429);
  table.update(
    routing([service('web', route('http://a.test', { rateLimit: { requests: 2, perMs: 1_000 } }))]),
  );
  assert.equal(outcome(table, '/'), 'a.test/');
});

test('a declared length over the limit gets 413', () => {
  const table = tableOf([route('http://a.test', { bodyBytesMax: 10 })]);
  assert.deepEqual(
    [10, 11].map((bytes) => outcome(table, '/', { headers: [`Content-Length: ${bytes}`] })),
    ['a.test/', 413],
  );
});

test('the maintenance page is not cached, and only allowed addresses see it', () => {
  const page = '<h1>Bientôt</h1>';
  const maintenance = { page: Buffer.from(page).toString('base64') };
  const table = tableOf([
    route('http://a.test', { maintenance, allow: ['192.0.2.1'] }),
    route('http://b.test', { maintenance: {} }),
  ]);
  const answer = decided(table, '/');
  assert.equal(answer.kind, 'answer');
  assert.deepEqual([answer.status, Buffer.from(answer.body).toString()], [503, page]);
  assert.partialDeepStrictEqual(headersOf(answer), {
    'content-type': 'text/html; charset=utf-8',
    'content-length': '17',
    'cache-control': 'no-store',
    'retry-after': '60',
  });
  assert.equal(outcome(table, '/', { from: '192.0.2.2' }), 403);
  assert.equal(outcome(table, '/', { host: 'b.test' }), 503);
});

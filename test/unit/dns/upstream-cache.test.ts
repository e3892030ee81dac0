import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { AddressChecks, CHECK_TTL_MS, CHECKS_MAX } from '../../../src/dns/address-checks.ts';
import { UpstreamCache, CACHED_ANSWERS_MAX, copyForCache, ttlOf } from '../../../src/dns/upstream-cache.ts';

const QUESTION = Buffer.from([1, 97, 0, 0, 1, 0, 1]);

function record(type: number, ttlS: number, data: readonly number[]): Buffer {
  const head = Buffer.alloc(12);
  head.writeUInt16BE(0xc00c, 0);
  head.writeUInt16BE(type, 2);
  head.writeUInt16BE(1, 4);
  head.writeUInt32BE(ttlS, 6);
  head.writeUInt16BE(data.length, 10);
  return Buffer.concat([head, Buffer.from(data)]);
}

function message(flags: number, answers: readonly Buffer[], authorities: readonly Buffer[] = []): Buffer {
  const header = Buffer.alloc(12);
  header.writeUInt16BE(0x8180 | flags, 2);
  header.writeUInt16BE(1, 4);
  header.writeUInt16BE(answers.length, 6);
  header.writeUInt16BE(authorities.length, 8);
  return Buffer.concat([header, QUESTION, ...answers, ...authorities]);
}

/** An SOA record whose last field, the negative TTL, is `minimumS`. */
const authority = (ttlS: number, minimumS: number): Buffer =>
  record(6, ttlS, [0, 0, ...Array<number>(16).fill(0), 0, 0, minimumS >> 8, minimumS & 255]);

test('a response expires with its shortest TTL, a negative one according to its SOA record', () => {
  const a = (ttlS: number): Buffer => record(1, ttlS, [9, 9, 9, 9]);
  const cases: readonly (readonly [Buffer, number | null])[] = [
    [message(0, [a(60), a(20)]), 20],
    [message(0, [a(0)]), null],
    [message(0, [a(1_000_000)]), 3_600],
    [message(0x0200, [a(60)]), null],
    [message(2, []), null],
    [message(3, [], [authority(100, 40)]), 40],
    [message(0, [], [authority(30, 40)]), 30],
    [message(3, []), null],
    [message(0, [a(60)]).subarray(0, -1), null],
  ];
  for (const [answer, ttlS] of cases) assert.equal(ttlOf(answer)?.ttlS ?? null, ttlS);
});

test('property: parsing terminates on any input', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      ttlOf(Buffer.from(bytes));
      ttlOf(Buffer.concat([message(0, []).subarray(0, 12), Buffer.from(bytes)]));
    }),
  );
});

test('a cached response does not retain a shared buffer', () => {
  const answer = message(0, []);
  const kept = copyForCache(answer);
  assert.deepEqual(kept, answer);
  assert.equal(kept.buffer.byteLength, answer.length);
});

test('cached TTLs count down, and the cache evicts the least recently used', () => {
  const cache = new UpstreamCache();
  const answer = message(0, [record(1, 10, [9, 9, 9, 9])]);
  cache.store('first', answer, 0);
  assert.equal(cache.find('first', 3_500)?.readUInt32BE(12 + QUESTION.length + 6), 7);
  assert.equal(cache.find('first', 10_000), null);
  for (let i = 0; i < CACHED_ANSWERS_MAX; i++) cache.store(`${i}`, answer, 0);
  assert.notEqual(cache.find('0', 1), null);
  cache.store('one more', answer, 0);
  assert.deepEqual(
    ['0', '1', 'one more'].map((key) => cache.find(key, 1) !== null),
    [true, false, true],
  );
  assert.equal(cache.size, CACHED_ANSWERS_MAX);
});

test('address checks are shared, expire, and are limited in number', async () => {
  const clock = new ManualClock();
  let probes = 0;
  const checks = new AddressChecks(clock, ({ port }) => {
    probes++;
    return Promise.resolve(port === 80 ? 'refused' : 'connected');
  });
  const target = { address: '10.0.0.1', port: 80 };
  assert.deepEqual(await Promise.all([checks.isAlive(target, true), checks.isAlive(target, true)]), [
    false,
    false,
  ]);
  assert.equal(probes, 1);
  clock.advance(CHECK_TTL_MS);
  assert.equal(await checks.isAlive(target, false), true);
  assert.equal(probes, 2);
  const all = Array.from({ length: CHECKS_MAX + 10 }, (_, port) =>
    checks.isAlive({ address: '10.0.0.2', port: port + 100 }, true),
  );
  assert.ok((await Promise.all(all)).every((answer) => answer));
  assert.equal(probes, 1 + CHECKS_MAX);
});

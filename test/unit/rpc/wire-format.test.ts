import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { SwarmdError } from '../../../src/base/errors.ts';
import { formatAddress, parseAddress } from '../../../src/rpc/address.ts';
import {
  sliceRecord,
  decodeRecord,
  encodeRecord,
  isMethodName,
  joinRecords,
  type RpcRecord,
} from '../../../src/rpc/frame.ts';
import { batchBytes, messageDepthMax } from '../../../src/rpc/limits.ts';
import { decodeValue, encodeMessage, encodeOnce, encodeValue } from '../../../src/rpc/message-pack.ts';
import { SendQueue } from '../../../src/rpc/send-queue.ts';
import { fromWireError, toWireError } from '../../../src/rpc/wire-error.ts';

/** The decoder gives a member called `__proto__` another name: it must not become a prototype. */
const plain = fc
  .jsonValue({ maxDepth: 6 })
  .map((value) => JSON.parse(JSON.stringify(value).replaceAll('"__proto__":', '"proto":')) as unknown);
const id = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER });
const method = fc.string({ minLength: 1, maxLength: 40 });
const bytes = fc.uint8Array({ maxLength: 300 }).map((value) => Uint8Array.from(value));
const error = fc.record({ code: fc.string(), message: fc.string(), details: fc.constant({ a: 1 }) });
const anyRecord: fc.Arbitrary<RpcRecord> = fc.oneof(
  fc.record({ kind: fc.constantFrom('call' as const, 'open' as const), id, method, params: plain }),
  fc.record({ kind: fc.constant('response' as const), id, value: plain }),
  fc.record({ kind: fc.constantFrom('call-error' as const, 'destroy' as const), id, error }),
  fc.record({ kind: fc.constantFrom('cancel' as const, 'end' as const, 'finish' as const), id }),
  fc.record({ kind: fc.constant('credit' as const), id, bytes: id }),
  fc.record({ kind: fc.constant('message' as const), id, value: bytes }),
  fc.record({ kind: fc.constant('notify' as const), method, data: bytes }),
);

/** Buffers as plain byte arrays, so that views of different classes compare. */
function comparable(value: unknown): unknown {
  if (value instanceof Uint8Array) return { bytes: [...value] };
  if (Array.isArray(value)) return value.map(comparable);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, comparable(item)]));
}

function cutAll(frame: Buffer): RpcRecord[] {
  const records: RpcRecord[] = [];
  for (let at = 0; at < frame.byteLength;) {
    const raw = sliceRecord(frame, at, 1_000_000);
    assert.ok(raw.ok);
    const record = decodeRecord(raw.value);
    assert.ok(record.ok, record.ok ? '' : record.reason);
    records.push(record.value);
    at = raw.value.next;
  }
  return records;
}

describe('the wire format', () => {
  it('round-trips every record of a frame in order', async () => {
    await fc.assert(
      fc.property(fc.array(anyRecord, { maxLength: 8 }), (records) => {
        const frame = joinRecords(records.map(encodeRecord));
        assert.deepEqual(comparable(cutAll(frame)), comparable(records));
      }),
    );
  });

  it('never throws on any bytes, and never accepts a truncated frame as complete', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), fc.nat(12), (body, kind) => {
        const head = Buffer.from([0, 0, 0, body.byteLength, kind]);
        const raw = sliceRecord(Buffer.concat([head, body]), 0, 1000);
        if (raw.ok) decodeRecord(raw.value);
        decodeValue(body);
      }),
      { numRuns: 2000 },
    );
    await fc.assert(
      fc.property(anyRecord, fc.nat(), (record, cut) => {
        const frame = joinRecords([encodeRecord(record)]);
        assert.ok(!sliceRecord(frame.subarray(0, cut % frame.byteLength), 0, 1_000_000).ok);
      }),
    );
  });

  it('carries dates, undefined, bytes and large numbers', () => {
    const value = {
      at: new Date(1_700_000_000_123),
      none: undefined,
      nan: Number.NaN,
      big: 2 ** 53 - 1,
      long: 'x'.repeat(70_000),
    };
    const decoded = decodeValue(encodeValue(value));
    assert.ok(decoded.ok);
    assert.deepEqual(decoded.value, value);
    const list = Array.from({ length: 70_000 }, (_, index) => index);
    assert.deepEqual(decodeValue(encodeValue(list)), { ok: true, value: list });
    const map = Object.fromEntries(list.map((key) => [`k${key}`, key]));
    assert.deepEqual(decodeValue(encodeValue(map)), { ok: true, value: map });
  });

  it('cannot be used to change the prototype of objects', () => {
    const hostile = Buffer.concat([
      Buffer.from([0x81, 0xa9]),
      Buffer.from('__proto__'),
      Buffer.from([0x81, 0xa1, 0x61, 1]),
    ]);
    const decoded = decodeValue(hostile);
    assert.ok(decoded.ok);
    assert.equal(Object.getPrototypeOf(decoded.value), Object.prototype);
    assert.equal(({} as { a?: unknown }).a, undefined);
  });

  it('refuses what would cost more to decode than to send', () => {
    for (const hostile of [
      [0xdd, 0x01, 0xff, 0xff, 0xff],
      [0xdf, 0xff, 0xff, 0xff, 0xff],
      [0xc6, 0xff, 0xff, 0xff, 0xff],
      [0xdb, 0xff, 0xff, 0xff, 0xff],
      [0xd4, 0x72, 0x40, 0x90],
      [0xc7, 0x02, 0x78, 0x61, 0x61],
    ]) {
      assert.equal(decodeValue(Uint8Array.from(hostile)).ok, false);
    }
    assert.ok(decodeValue(Buffer.concat([Buffer.alloc(messageDepthMax - 1, 0x91), Buffer.from([1])])).ok);
    assert.ok(!decodeValue(Buffer.concat([Buffer.alloc(messageDepthMax + 1, 0x91), Buffer.from([1])])).ok);
  });

  it('limits method names to 1 to 255 bytes', () => {
    assert.equal(isMethodName('a'), true);
    assert.equal(isMethodName(''), false);
    assert.equal(isMethodName('x'.repeat(255)), true);
    assert.equal(isMethodName('ü'.repeat(128)), false);
    assert.equal(isMethodName(7), false);
  });

  it('carries errors, and sanitizes malformed ones', () => {
    const sent = new SwarmdError('CONFLICT', 'm'.repeat(20_000), { details: { version: 1 } });
    const got = fromWireError(toWireError(sent));
    assert.equal(got.code, 'CONFLICT');
    assert.equal(got.message.length, 8192);
    assert.deepEqual(got.details, { version: 1 });
    const odd = fromWireError({ code: 'constructor', message: 'x', details: [1] });
    assert.equal(odd.code, 'INTERNAL');
    assert.deepEqual(odd.details, { unknownCode: 'constructor' });
    const unsendable = new SwarmdError('INTERNAL', 'x', { details: { huge: 'y'.repeat(100_000) } });
    assert.deepEqual(toWireError(unsendable).details, {});
  });
});

describe('the send queue', () => {
  it('batches one event-loop iteration into one frame, and splits at the batch size', async () => {
    const frames: { bytes: number; done: () => void }[] = [];
    const outbox = new SendQueue(
      (frame, done) => frames.push({ bytes: frame.byteLength, done }),
      () => {},
    );
    const record = (size: number) =>
      encodeRecord({ kind: 'notify', method: 'm', data: new Uint8Array(size) });
    for (let index = 0; index < 100; index++) outbox.post(record(10));
    assert.equal(frames.length, 0);
    assert.equal(outbox.unsentBytes, 100 * (10 + 2 + 5));
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(frames.length, 1);
    for (let index = 0; index < 100; index++) outbox.post(record(10_000));
    outbox.post(record(1_000_000));
    await new Promise((resolve) => setImmediate(resolve));
    assert.ok(frames.slice(0, -1).every((frame) => frame.bytes <= batchBytes));
    assert.equal(frames.at(-1)?.bytes, 1_000_007);
    assert.ok(outbox.unsentBytes > 2_000_000);
    for (const frame of frames) frame.done();
    assert.equal(outbox.unsentBytes, 0);
    outbox.stop();
    outbox.post(record(10));
    assert.equal(outbox.unsentBytes, 0);
  });
});

describe('addresses', () => {
  it('are parsed and formatted', () => {
    assert.deepEqual(parseAddress('10.0.0.1:99'), { ok: true, value: { host: '10.0.0.1', port: 99 } });
    assert.deepEqual(parseAddress('node-1.example'), {
      ok: true,
      value: { host: 'node-1.example', port: 2377 },
    });
    assert.deepEqual(parseAddress('[::1]:99'), { ok: true, value: { host: '::1', port: 99 } });
    assert.deepEqual(parseAddress('fe80::1'), { ok: true, value: { host: 'fe80::1', port: 2377 } });
    assert.equal(formatAddress('::1', 99), '[::1]:99');
    for (const bad of [
      '',
      ':1',
      'host:',
      'host:0',
      'host:65536',
      'a b:1',
      '[x]:1',
      'http://x:1',
      'host:1x',
    ]) {
      assert.equal(parseAddress(bad).ok, false, bad);
    }
  });
});

const sent = (message: unknown) => decodeValue(Buffer.concat(encodeMessage(message)));

it('a large byte array is copied only into its frame, which is reused once it is sent', () => {
  const frames: { frame: Buffer; done: () => void }[] = [];
  const queue = new SendQueue(
    (frame, done) => void frames.push({ frame, done }),
    () => {},
  );
  const bytes = Buffer.alloc(200_000);
  assert.equal(encodeMessage(bytes).at(-1), bytes);
  assert.ok(Buffer.concat(encodeMessage(bytes)).equals(encodeValue(bytes)));
  const post = (fill: number): void =>
    queue.post(encodeRecord({ kind: 'message', id: 1, value: encodeMessage(bytes.fill(fill)) }));
  post(1);
  post(2);
  frames[0]?.done();
  post(3);
  assert.deepEqual(
    frames.map(({ frame }) => frame.at(-1)),
    [3, 2, 3],
  );
});

it('a list that many messages carry is encoded once, and reads the same', () => {
  const list = [{ a: 1 }, ['twö €'], Uint8Array.of(0, 128, 255)];
  encodeOnce(list);
  for (const sequence of [1, 2]) {
    const value = { kind: 'set', sequence, put: list, remove: [], note: undefined };
    assert.deepEqual(sent(value), decodeValue(encodeValue(value)));
  }
});

it('a record that several lists carry is encoded once', () => {
  let reads = 0;
  const record = Object.defineProperty({}, 'id', { enumerable: true, get: () => ++reads });
  for (const put of [[record], [{ id: 0 }, record]]) {
    encodeOnce(put);
    const expected = { put: put.map((one) => (one === record ? { id: 1 } : one)) };
    assert.deepEqual(sent({ put }), { ok: true, value: expected });
  }
  assert.equal(reads, 1);
});

it('bytes are encoded without being enumerated', () => {
  const bytes = Object.defineProperty(Buffer.from('abc'), 'probe', {
    enumerable: true,
    get: () => assert.fail(),
  });
  assert.deepEqual(sent(bytes), { ok: true, value: Buffer.from('abc') });
});

/** A replica that read an entry as JSON must equal one that got the same objects from a snapshot. */
import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { LEVEL_0_3 } from '../../../../src/base/feature-level.ts';
import { type Action, BATCH_BYTES_MAX, type Batch } from '../../../../src/manager/state/actions.ts';
import { decodeBatch, encodeBatch } from '../../../../src/manager/state/codec.ts';
import { logProposer } from '../../../../src/manager/state/proposer.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { makeService, makeTask } from '../../../support/fixtures/planner.ts';

const isJson = (data: Uint8Array): boolean => data[0] === '{'.charCodeAt(0);

function batchWith(value: unknown): Batch {
  const object = { ...makeService('svc'), value };
  return { at: 1, actions: [{ kind: 'create', table: 'service', object }] };
}

function assertSameInBothFormats(batch: Batch): void {
  assert.deepStrictEqual(decodeBatch(encodeBatch(batch, LEVEL_0_3)), decodeBatch(encodeBatch(batch)));
}

test('entries are JSON only once every manager reads it', async () => {
  const sent: Uint8Array[] = [];
  let level = LEVEL_0_3 - 1;
  const proposer = logProposer(
    {
      propose(data) {
        sent.push(data);
        return Promise.resolve({ kind: 'committed', index: 1, result: { ok: true, index: 1 } });
      },
    },
    new ManualClock(),
    undefined,
    () => level,
  );
  const first = makeTask('t1');
  const tasks = [first, { ...first, slot: 2 }].map(
    (object): Action => ({ kind: 'create', table: 'task', object }),
  );
  const actions = [...batchWith('→').actions, ...tasks];
  for (; level <= LEVEL_0_3; level++) await proposer.propose(actions, new AbortController().signal);
  assert.deepEqual(sent.map(isJson), [false, true]);
  for (const data of sent) {
    const read = decodeBatch(data);
    assert.deepStrictEqual(read.ok && read.value.actions, actions);
  }
});

test('what JSON would change is written as MessagePack', () => {
  const values = [
    undefined,
    [undefined],
    Object.assign([], { length: 1 }),
    Infinity,
    NaN,
    1n,
    Buffer.from('a'),
    new Date(0),
    new Map([['a', 1]]),
    'a\ud800',
    `\ufeff${'a'.repeat(100)}`,
    { '\udc00': 1 },
    JSON.parse('{"__proto__":"a"}'),
    { constructor: 'a' },
    JSON.parse(`${'['.repeat(100)}${']'.repeat(100)}`),
  ];
  for (const [at, value] of values.entries())
    assert.equal(isJson(encodeBatch(batchWith(value), LEVEL_0_3)), false, `value ${at}`);
});

test('any value is read the same in both formats', async () => {
  const units = fc.constantFrom('a', '"', '\\', '\0', 'é', '→', '😀', '\ud83d', '\ufeff', '\uffff');
  const text = fc.oneof(
    fc.string({ unit: units, maxLength: 100, size: 'max' }),
    fc.string({ unit: 'binary' }),
  );
  const key = fc.oneof(text, fc.constantFrom('1', '__proto__', 'toJSON', 'hasOwnProperty'));
  const values = [text, fc.double(), fc.maxSafeInteger(), fc.boolean(), fc.constantFrom(null, undefined)];
  await fc.assert(
    fc.property(fc.anything({ key, values }), (value) => assertSameInBothFormats(batchWith(value))),
    { numRuns: 300 },
  );
  for (const length of [0, 10, 100, 100_000])
    assertSameInBothFormats(batchWith(`\ufeff${'é'.repeat(length)}`));
});

test('an entry that fits only as MessagePack is written so', () => {
  const batch = batchWith('"'.repeat(BATCH_BYTES_MAX - 10_000));
  assert.ok(encodeBatch(batch, LEVEL_0_3).length <= BATCH_BYTES_MAX);
  assertSameInBothFormats(batch);
});

test('malformed JSON refuses the entry', () => {
  for (const text of ['{"at":1,"actions":[', '[]', '{"at":1,"actions":[{"kind":"unknown"}]}'])
    assert.equal(decodeBatch(Buffer.from(text)).ok, false, text);
});

import assert from 'node:assert/strict';
import test from 'node:test';
import { zstdDecompressSync } from 'node:zlib';
import * as fc from 'fast-check';
import { Unpackr } from 'msgpackr';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import { toRows } from '../../../../../src/manager/records/history/event-rows.ts';
import { decodeEvents, encodeEvents } from '../../../../../src/manager/records/history/payloads.ts';
import type { HistoryEvent } from '../../../../../src/model/history/event.ts';

const base: HistoryEvent = {
  id: '7.0',
  atMs: 1,
  kind: 'task',
  action: 'created',
  objectId: 't1',
  name: 'web.1',
  message: 'web.1 created',
  attributes: {},
};

test('events come back as they were at every level, with members of later versions', async () => {
  const many = (value: number): object =>
    Object.fromEntries(Array.from({ length: 40 }, (_, at) => [`member${at}`, value]));
  const own = fc.record(
    {
      name: fc.constantFrom('a', 'b'),
      stack: fc.constantFrom('a', 'b'),
      by: fc.constantFrom('a', undefined),
      cause: fc.constantFrom({ kind: 'run', message: 'a' }, { kind: 'run', message: 'b' }),
    },
    { requiredKeys: [], noNullPrototype: true },
  );
  const later = fc.constantFrom({}, {}, { later: [1] }, many(1), many(2));
  const event = fc.tuple(own, later).map(([a, b]) => ({ ...base, ...a, ...b }) as HistoryEvent);
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 60, size: 'max' }), (events) => {
      for (const level of [LEVEL_0_3 - 1, LEVEL_0_3])
        assert.deepStrictEqual(decodeEvents(encodeEvents(events, level)), events);
    }),
    { numRuns: 300 },
  );
});

test('an event takes only what differs from the one before', () => {
  const next = { ...base, id: '7.1', action: 'assigned' };
  assert.deepEqual(toRows([base, next, next]), [base, [0b1001, '7.1', 'assigned'], [0]]);
});

test('while a manager of 0.2.0 may copy them, events are whole objects in MessagePack', () => {
  const events = [base, { ...base, id: '7.1' }];
  // The count of subjects comes first, and these events have none.
  const plain = zstdDecompressSync(encodeEvents(events, LEVEL_0_3 - 1).subarray(4));
  assert.deepEqual(new Unpackr({ useRecords: true }).unpack(plain), events);
});

import assert from 'node:assert/strict';
import { it } from 'node:test';
import fc from 'fast-check';
import { heardUntil, withoutWatch } from '../../../src/model/session/liveness.ts';

it('a lost watch counts for as long as its machine answered, and not beyond the next heartbeat', () => {
  const contact = { heardMs: 1_000, restMs: 7_000 };
  assert.deepEqual(withoutWatch(contact, 5_000), { heardMs: 5_000, restMs: 0 });
  assert.deepEqual(withoutWatch(contact, 500), { heardMs: 1_000, restMs: 0 });
  assert.deepEqual(withoutWatch(contact, 60_000), { heardMs: 8_000, restMs: 0 });
});

it('whatever is lost when: it never makes the other end count as heard of for longer, nor for less than it was', () => {
  const time = fc.nat(100_000);
  fc.assert(
    fc.property(time, time, time, (heardMs, restMs, seenMs) => {
      const before = { heardMs, restMs };
      const after = withoutWatch(before, seenMs);
      assert.ok(heardUntil(after) <= heardUntil(before));
      assert.ok(heardUntil(after) >= heardMs);
    }),
  );
});

import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { aliveUntil, withoutKeepalive } from '../../../src/model/session/liveness.ts';

it('a lost keepalive connection counts until its last response, and not beyond the next heartbeat', () => {
  const contact = { lastSeenMs: 1_000, keepaliveGraceMs: 7_000 };
  assert.deepEqual(withoutKeepalive(contact, 5_000), { lastSeenMs: 5_000, keepaliveGraceMs: 0 });
  assert.deepEqual(withoutKeepalive(contact, 500), { lastSeenMs: 1_000, keepaliveGraceMs: 0 });
  assert.deepEqual(withoutKeepalive(contact, 60_000), { lastSeenMs: 8_000, keepaliveGraceMs: 0 });
});

it('losing a keepalive connection never extends liveness, nor moves it before the last contact', async () => {
  const time = fc.nat(100_000);
  await fc.assert(
    fc.property(time, time, time, (lastSeenMs, keepaliveGraceMs, seenMs) => {
      const before = { lastSeenMs, keepaliveGraceMs };
      const after = withoutKeepalive(before, seenMs);
      assert.ok(aliveUntil(after) <= aliveUntil(before));
      assert.ok(aliveUntil(after) >= lastSeenMs);
    }),
  );
});

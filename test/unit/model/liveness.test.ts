import assert from 'node:assert/strict';
import { it } from 'node:test';
import fc from 'fast-check';
import { aliveUntil, withoutKeepalive } from '../../../src/model/session/liveness.ts';

it('a lost keepalive connection counts until its last response, and not beyond the next heartbeat', () => {
  const contact = { heardMs: 1_000, restMs: 7_000 };
  assert.deepEqual(withoutKeepalive(contact, 5_000), { heardMs: 5_000, restMs: 0 });
  assert.deepEqual(withoutKeepalive(contact, 500), { heardMs: 1_000, restMs: 0 });
  assert.deepEqual(withoutKeepalive(contact, 60_000), { heardMs: 8_000, restMs: 0 });
});

it('losing a keepalive connection never extends liveness, nor moves it before the last contact', () => {
  const time = fc.nat(100_000);
  fc.assert(
    fc.property(time, time, time, (heardMs, restMs, seenMs) => {
      const before = { heardMs, restMs };
      const after = withoutKeepalive(before, seenMs);
      assert.ok(aliveUntil(after) <= aliveUntil(before));
      assert.ok(aliveUntil(after) >= heardMs);
    }),
  );
});

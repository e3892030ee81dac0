import assert from 'node:assert/strict';
import { it } from 'node:test';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { decodeKeys, encodeKeys, UNLOCKED } from '../../../src/membership/identity/key-file.ts';
import { createUnlockKey, unlockText } from '../../../src/pki/unlock-key.ts';

const PEM = '-----BEGIN PRIVATE KEY-----\nMIGHAgEA\n-----END PRIVATE KEY-----\n';
const random = seededRandom(1);
const unlockKey = createUnlockKey(random);
const logKeys = ['bmV3ZXI=', 'b2xkZXI='];

it('keys round-trip, locked or not', () => {
  assert.equal(encodeKeys(PEM, UNLOCKED), PEM);
  for (const lock of [
    UNLOCKED,
    { unlockKey: null, logKeys },
    { unlockKey, logKeys },
    { unlockKey, logKeys: [] },
  ])
    assert.deepEqual(decodeKeys(encodeKeys(PEM, lock), unlockKey), { keyPem: PEM, lock });
});

it('locked keys are unreadable, and open only with their unlock key', () => {
  const locked = encodeKeys(PEM, { unlockKey, logKeys });
  for (const secret of ['PRIVATE', 'MIGHAgEA', ...logKeys]) assert.doesNotMatch(locked, new RegExp(secret));
  assert.match(unlockKey, /^SWMKEY-1-[A-Za-z0-9+/]{43}$/);
  assert.equal(decodeKeys(locked, null), 'locked');
  for (const other of [createUnlockKey(random), unlockKey.slice(0, -1), '', 'SWMKEY-1-', `${unlockKey}x`])
    assert.equal(decodeKeys(locked, other), 'wrong');
  assert.equal(unlockText('', unlockKey), null);
});

/**
 * The autolock key: 32 random bytes, written `SWMKEY-1-BASE64` like Docker's.
 *
 * The key plus a manager's data directory gives full access to the cluster. Without the key, the directory reveals only
 * the cluster's membership.
 */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import type { Random } from '../base/random.ts';

const PREFIX = 'SWMKEY-1-';
const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const CIPHER = 'aes-256-gcm';

export function createUnlockKey(random: Random): string {
  const bytes = Buffer.alloc(KEY_BYTES);
  for (let at = 0; at < KEY_BYTES; at += 4) bytes.writeUInt32BE(random.uint32(), at);
  return PREFIX + bytes.toString('base64').replace(/=+$/, '');
}

/** Decodes a key; null if it is malformed. */
function bytesOf(key: string): Buffer | null {
  const text = key.trim();
  if (!text.startsWith(PREFIX) || !/^[A-Za-z0-9+/]{43}$/.test(text.slice(PREFIX.length))) return null;
  return Buffer.from(text.slice(PREFIX.length), 'base64');
}

/** Encrypts `text` with AES-256-GCM. Returns nonce, tag and ciphertext in base64. */
export function lockText(text: string, key: string): string {
  const bytes = bytesOf(key);
  if (bytes === null) throw new TypeError('not an unlock key');
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(CIPHER, bytes, nonce);
  const body = Buffer.concat([cipher.update(text, 'utf8'), cipher.final()]);
  return Buffer.concat([nonce, cipher.getAuthTag(), body]).toString('base64');
}

/** Decrypts the output of {@link lockText}; null if the key is wrong or the data was modified. */
export function unlockText(locked: string, key: string): string | null {
  const bytes = bytesOf(key);
  const sealed = Buffer.from(locked, 'base64');
  if (bytes === null || sealed.length < NONCE_BYTES + TAG_BYTES) return null;
  const body = NONCE_BYTES + TAG_BYTES;
  const decipher = createDecipheriv(CIPHER, bytes, sealed.subarray(0, NONCE_BYTES));
  decipher.setAuthTag(sealed.subarray(NONCE_BYTES, body));
  try {
    return Buffer.concat([decipher.update(sealed.subarray(body)), decipher.final()]).toString('utf8');
  } catch {
    return null;
  }
}

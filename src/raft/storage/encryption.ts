/**
 * Encryption of what a log holds of the state: entries' data and snapshots' states. AES-256-GCM, a key of 32 bytes.
 *
 * Invariants: what is sealed names its key, so that older keys open what they sealed; it is bound to its place, so that it
 * opens nowhere else; without a key to seal with, everything is written as it is.
 */
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { SwarmdError } from '../../base/errors.ts';

const CIPHER = 'aes-256-gcm';
const KEY_ID_BYTES = 4;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** What sealing adds. */
export const SEAL_BYTES = KEY_ID_BYTES + NONCE_BYTES + TAG_BYTES;

/** The keys of a log. */
export interface LogKeys {
  /** Everything that was ever sealed opens with one of them; the newest first. */
  readonly keys: readonly Uint8Array[];
  /** Whether what is written from now on is sealed, by the newest. */
  readonly isSealing: boolean;
}

export const NO_KEYS: LogKeys = { keys: [], isSealing: false };

/** Seals and opens with the keys it was given last. */
export class Sealer {
  #keys: LogKeys = NO_KEYS;
  #byId = new Map<number, Uint8Array>();

  constructor(keys: LogKeys = NO_KEYS) {
    this.setKeys(keys);
  }

  setKeys(keys: LogKeys): void {
    this.#keys = keys;
    this.#byId = new Map(keys.keys.map((key) => [idOf(key), key]));
  }

  get isSealing(): boolean {
    return this.#keys.isSealing;
  }

  /** Whether bytes were sealed by the key that seals now. */
  isCurrent(sealed: Uint8Array): boolean {
    const [newest] = this.#keys.keys;
    return newest !== undefined && keyIdIn(sealed) === idOf(newest);
  }

  /** @param place what the bytes are bound to, such as an index. */
  seal(data: Uint8Array, place: number): Uint8Array {
    const [key] = this.#keys.keys;
    if (key === undefined) throw new SwarmdError('INTERNAL', 'there is no key to seal the log with');
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(CIPHER, key, nonce).setAAD(placeBytes(place));
    const body = cipher.update(data);
    cipher.final();
    const id = Buffer.alloc(KEY_ID_BYTES);
    id.writeUInt32BE(idOf(key));
    return Buffer.concat([id, nonce, cipher.getAuthTag(), body]);
  }

  /** The bytes as they were; null where no key opens them there. */
  open(sealed: Uint8Array, place: number): Uint8Array | null {
    const key = this.#byId.get(keyIdIn(sealed));
    if (key === undefined || sealed.length < SEAL_BYTES) return null;
    const body = KEY_ID_BYTES + NONCE_BYTES;
    const decipher = createDecipheriv(CIPHER, key, sealed.subarray(KEY_ID_BYTES, body));
    decipher.setAAD(placeBytes(place)).setAuthTag(sealed.subarray(body, SEAL_BYTES));
    const data = decipher.update(sealed.subarray(SEAL_BYTES));
    try {
      decipher.final();
      return data;
    } catch {
      return null;
    }
  }
}

function idOf(key: Uint8Array): number {
  return createHash('sha256').update(key).digest().readUInt32BE(0);
}

function keyIdIn(sealed: Uint8Array): number {
  return sealed.length < KEY_ID_BYTES
    ? -1
    : new DataView(sealed.buffer, sealed.byteOffset, KEY_ID_BYTES).getUint32(0);
}

function placeBytes(place: number): Uint8Array {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt(place));
  return bytes;
}

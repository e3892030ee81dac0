/**
 * Encryption at rest for entry payloads and snapshot states, with AES-256-GCM. "Seal" and "open" are the usual AEAD
 * terms.
 *
 * A ciphertext names its key, so data stays readable across key rotation. Its position is authenticated as associated
 * data, so it cannot be moved.
 */
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { SwarmdError } from '../../base/errors.ts';

const CIPHER = 'aes-256-gcm';
const KEY_ID_BYTES = 4;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** The bytes that encryption adds: key id, nonce and tag. */
export const SEAL_BYTES = KEY_ID_BYTES + NONCE_BYTES + TAG_BYTES;

/** A log's encryption keys, 32 bytes each. */
export interface LogKeys {
  /** Every key that stored data may be encrypted with, newest first. */
  readonly keys: readonly Uint8Array[];
  /** Whether new writes are encrypted, with the newest key. */
  readonly isSealing: boolean;
}

export const NO_KEYS: LogKeys = { keys: [], isSealing: false };

/** Encrypts and decrypts with a replaceable set of keys. */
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

  /** Whether `sealed` was encrypted with the newest key. */
  isCurrent(sealed: Uint8Array): boolean {
    const [newest] = this.#keys.keys;
    return newest !== undefined && keyIdIn(sealed) === idOf(newest);
  }

  /** Encrypts `data` and binds it to `position`, such as an entry's index. */
  seal(data: Uint8Array, position: number): Uint8Array {
    const [key] = this.#keys.keys;
    if (key === undefined) throw new SwarmdError('INTERNAL', 'no key to encrypt the raft log with');
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(CIPHER, key, nonce).setAAD(positionBytes(position));
    const body = cipher.update(data);
    cipher.final();
    const id = Buffer.alloc(KEY_ID_BYTES);
    id.writeUInt32BE(idOf(key));
    return Buffer.concat([id, nonce, cipher.getAuthTag(), body]);
  }

  /** Decrypts `sealed`; null if its key is unknown, or it is damaged or from another position. */
  open(sealed: Uint8Array, position: number): Uint8Array | null {
    const key = this.#byId.get(keyIdIn(sealed));
    if (key === undefined || sealed.length < SEAL_BYTES) return null;
    const body = KEY_ID_BYTES + NONCE_BYTES;
    const decipher = createDecipheriv(CIPHER, key, sealed.subarray(KEY_ID_BYTES, body));
    decipher.setAAD(positionBytes(position)).setAuthTag(sealed.subarray(body, SEAL_BYTES));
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

function positionBytes(position: number): Uint8Array {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt(position));
  return bytes;
}

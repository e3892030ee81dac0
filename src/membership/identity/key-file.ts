/**
 * `node.key`: the node's private key and its log encryption keys, themselves encrypted if the cluster has autolock on.
 *
 * All keys share one file, so that changing the lock is atomic and leaves no key exposed or lost.
 */
import { FIRST_FORMAT, rejectNewerFormat } from '../../base/stored-format.ts';
import { lockText, unlockText } from '../../pki/unlock-key.ts';
import type { LogKeys } from '../../raft/storage/encryption.ts';

/** The key file's lock, and the log keys in it. */
export interface KeyLock {
  /** Null if the file is not encrypted. */
  readonly unlockKey: string | null;
  /** The keys that the log has been encrypted with, in base64, newest first. */
  readonly logKeys: readonly string[];
}

export const UNLOCKED: KeyLock = { unlockKey: null, logKeys: [] };

/** The log's encryption settings for this lock. */
export function logKeysOf({ unlockKey, logKeys }: KeyLock): LogKeys {
  return { keys: logKeys.map((key) => Buffer.from(key, 'base64')), isSealing: unlockKey !== null };
}

const LOCKED = 'SWARMD LOCKED KEYS';
const LOG_KEY = 'SWARMD LOG KEY';

function block(label: string, body: string): string {
  return `-----BEGIN ${label}-----\n${body}\n-----END ${label}-----\n`;
}

function bodiesOf(label: string, text: string): string[] {
  const blocks = text.matchAll(
    new RegExp(`-----BEGIN ${label}-----\n([^-]*)\n-----END ${label}-----\n`, 'g'),
  );
  return [...blocks].map(([, body = '']) => body);
}

/** Throws FAILED_PRECONDITION for a newer format. The first format is plain PEM; later ones begin with a line `Format: N`. */
export function rejectNewerKeys(path: string, text: string): void {
  const stated = /^Format: (\d+)$/m.exec(text)?.[1];
  rejectNewerFormat(path, { format: Number(stated ?? FIRST_FORMAT) }, FIRST_FORMAT);
}

export function encodeKeys(keyPem: string, { unlockKey, logKeys }: KeyLock): string {
  if (unlockKey === null && logKeys.length === 0) return keyPem;
  const plain = `${keyPem.trimEnd()}\n${logKeys.map((key) => block(LOG_KEY, key)).join('')}`;
  return unlockKey === null ? plain : block(LOCKED, lockText(plain, unlockKey));
}

/** Decodes the key file. Returns `locked` if it needs an unlock key and none is given, and `wrong` for a wrong key. */
export function decodeKeys(
  text: string,
  unlockKey: string | null,
): { readonly keyPem: string; readonly lock: KeyLock } | 'locked' | 'wrong' {
  const [locked] = bodiesOf(LOCKED, text);
  if (locked !== undefined && unlockKey === null) return 'locked';
  const plain = locked === undefined ? text : unlockText(locked, unlockKey ?? '');
  if (plain === null) return 'wrong';
  const logKeys = bodiesOf(LOG_KEY, plain);
  const end = plain.indexOf(`-----BEGIN ${LOG_KEY}`);
  return {
    keyPem: end < 0 ? plain : plain.slice(0, end),
    lock: { unlockKey: locked === undefined ? null : unlockKey, logKeys },
  };
}

/**
 * `node.key`: the node's private key and the keys of its log, locked where the cluster locks its managers.
 *
 * Invariant: the file is all or nothing: whoever opens it has every key there is, and a lock that changes leaves none of
 * them readable or lost.
 */
import { FIRST_FORMAT, rejectNewerFormat } from '../../base/stored-format.ts';
import { lockText, unlockText } from '../../pki/unlock-key.ts';
import type { LogKeys } from '../../raft/storage/encryption.ts';

/** How a node keeps its keys. */
export interface KeyLock {
  /** Null: the keys are readable for whoever reads the file. */
  readonly unlockKey: string | null;
  /** Keys that the log was sealed with, base64, the newest first. */
  readonly logKeys: readonly string[];
}

export const UNLOCKED: KeyLock = { unlockKey: null, logKeys: [] };

/** What the log is to do with them. */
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

/** The keys; `locked` where there is no key to open them, `wrong` where it is another one. */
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

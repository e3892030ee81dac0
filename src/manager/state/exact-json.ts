/**
 * JSON for log entries and the history, where it is exact (ADR 127). V8 writes and reads it faster than a MessagePack
 * library can, and the parsed objects take less memory.
 * Invariant: a value is written as JSON only if MessagePack, which snapshots use, would give the same value back.
 */
import { Buffer } from 'node:buffer';
import { supports } from '../../base/feature-level.ts';

/** Deeper than any object of the state nests. */
const DEPTH_MAX = 32;
/** MessagePack changes a lone surrogate, which JSON escapes, this key and, without its addon, a leading byte order mark. */
const CHANGED_BY_MESSAGE_PACK = /\\ud|"__proto__"|"\uFEFF/;

/** The value as JSON; null if that would not be exact, or if a manager at the feature level `level` may not read it. */
export function exactJson(value: object, level: number): Uint8Array | null {
  if (!supports(level, 'packedRecords') || !isPlain(value, DEPTH_MAX)) return null;
  const text = JSON.stringify(value);
  return CHANGED_BY_MESSAGE_PACK.test(text) ? null : Buffer.from(text);
}

function isPlain(value: unknown, depth: number): boolean {
  if (typeof value !== 'object')
    return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value);
  if (value === null) return true;
  if (depth === 0) return false;
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) if (!isPlain(value[at], depth - 1)) return false;
    return true;
  }
  for (const name in value) {
    const member = (value as Record<string, unknown>)[name];
    if (typeof member !== 'string' && !isPlain(member, depth - 1)) return false;
  }
  return value.constructor === Object;
}

/** `[` and `{`. No array or object starts with them in MessagePack. */
const FIRST_BYTES: readonly unknown[] = [0x5b, 0x7b];

/** Reads what {@link exactJson} wrote; undefined if the bytes are not JSON. Throws if they are malformed. */
export function readJson(bytes: Uint8Array): unknown {
  if (!FIRST_BYTES.includes(bytes[0])) return undefined;
  return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString());
}

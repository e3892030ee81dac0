/** Encrypts log entries. Only payloads are encrypted, so terms and configuration changes stay readable. */
import type { Entry } from '../core/types.ts';
import { decodeEntry, encodeEntry } from './records.ts';
import type { Sealer } from './encryption.ts';

/**
 * Encodes an entry's record. Configuration changes hold only addresses, and must be readable while the keys are locked.
 */
export function entryRecord(sealer: Sealer, entry: Entry, previousTerm: number): Uint8Array {
  if (!sealer.isSealing || entry.kind === 'config') return encodeEntry({ entry, previousTerm });
  const data = sealer.seal(entry.data, entry.index);
  return encodeEntry({ entry: { ...entry, data }, previousTerm, isSealed: true });
}

/** The entry with its payload decrypted; null if no key decrypts it. */
export function decryptedEntry(sealer: Sealer, entry: Entry): Entry | null {
  const data = sealer.open(entry.data, entry.index);
  return data === null ? null : { ...entry, data };
}

/** The record encrypted with the newest key; `same` if it needs no rewrite, null if it cannot be read. */
export function reencryptedRecord(
  sealer: Sealer,
  index: number,
  bytes: Uint8Array,
): Uint8Array | 'same' | null {
  const stored = decodeEntry(index, bytes);
  if (stored === null) return null;
  const { entry, previousTerm, isSealed } = stored;
  if (entry.kind === 'config' || (isSealed && sealer.isCurrent(entry.data))) return 'same';
  const opened = isSealed ? decryptedEntry(sealer, entry) : entry;
  return opened === null ? null : entryRecord(sealer, opened, previousTerm);
}

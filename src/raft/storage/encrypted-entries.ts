/** Entries as a log writes them where it seals: only their data, so that terms and changes of the group stay readable. */
import type { Entry } from '../core/types.ts';
import { decodeEntry, encodeEntry } from './records.ts';
import type { Sealer } from './encryption.ts';

/** The record of an entry. Changes of the group hold addresses alone, and are looked at while the keys are locked. */
export function entryRecord(sealer: Sealer, entry: Entry, previousTerm: number): Uint8Array {
  if (!sealer.isSealing || entry.kind === 'config') return encodeEntry({ entry, previousTerm });
  const data = sealer.seal(entry.data, entry.index);
  return encodeEntry({ entry: { ...entry, data }, previousTerm, isSealed: true });
}

/** An entry with its data as they were; null where no key opens them. */
export function decryptedEntry(sealer: Sealer, entry: Entry): Entry | null {
  const data = sealer.open(entry.data, entry.index);
  return data === null ? null : { ...entry, data };
}

/** The record anew, sealed by the newest key: `same` where it is already, null where it cannot be read. */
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

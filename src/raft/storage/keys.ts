/**
 * All keys of the raft log's database.
 *
 * | key                   | value                                                     |
 * | `m`                   | format version, member id                                 |
 * | `h`                   | hard state, last index, sequence number of this write     |
 * | `l` + index (8 bytes) | one entry                                                 |
 * | `s`                   | the newest snapshot's metadata, and the compaction point  |
 *
 * A snapshot's state is in its own file (`../snapshot/files.ts`). The configuration has no key: it follows from the
 * snapshot and the later entries, so there is no second copy to disagree with them.
 */

const code = (letter: string): number => letter.charCodeAt(0);

export const META_KEY = Uint8Array.of(code('m'));
export const HARD_STATE_KEY = Uint8Array.of(code('h'));
export const SNAPSHOT_KEY = Uint8Array.of(code('s'));

const ENTRY_PREFIX = code('l');
const ENTRY_KEY_BYTES = 9;

/** The key of the entry at `index`. Keys sort in index order. */
export function entryKey(index: number): Uint8Array {
  const key = new Uint8Array(ENTRY_KEY_BYTES);
  key[0] = ENTRY_PREFIX;
  new DataView(key.buffer).setBigUint64(1, BigInt(index));
  return key;
}

/** The index in an entry's key; null for any other key. */
export function entryIndexOf(key: Uint8Array): number | null {
  if (key.length !== ENTRY_KEY_BYTES || key[0] !== ENTRY_PREFIX) return null;
  return Number(new DataView(key.buffer, key.byteOffset).getBigUint64(1));
}

/** The range of every entry from `index` on. */
export function entriesFrom(index: number): { gte: Uint8Array; lt: Uint8Array } {
  return { gte: entryKey(index), lt: Uint8Array.of(ENTRY_PREFIX + 1) };
}

/** The range of every entry before `index`. */
export function entriesBefore(index: number): { gte: Uint8Array; lt: Uint8Array } {
  return { gte: Uint8Array.of(ENTRY_PREFIX), lt: entryKey(index) };
}

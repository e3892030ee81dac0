/** Reads the records of a raft log at startup, and rejects with CORRUPT if one is missing or damaged. It never writes. */
import type { Entry } from '../core/types.ts';
import { entriesFrom, entryIndexOf, HARD_STATE_KEY, META_KEY, SNAPSHOT_KEY } from './keys.ts';
import { type LogDatabase, READ_AHEAD_BYTES } from './level-database.ts';
import {
  decodeEntry,
  decodeHardState,
  decodeMeta,
  decodeSnapshotRecord,
  type HardStateRecord,
  type SnapshotRecord,
  termProblem,
} from './records.ts';
import { decryptedEntry } from './encrypted-entries.ts';
import type { Sealer } from './encryption.ts';
import { damaged, requireReadableFormat } from './storage-error.ts';

const READ_AHEAD = 1000;

export class LogReader {
  readonly #directory: string;
  readonly #db: LogDatabase;
  readonly #sealer: Sealer;

  constructor(directory: string, db: LogDatabase, sealer: Sealer) {
    this.#directory = directory;
    this.#db = db;
    this.#sealer = sealer;
  }

  /** The member that owns the log, and the storage format. Null if the database is empty. */
  async owner(): Promise<{ readonly memberId: number; readonly version: number } | null> {
    const bytes = await this.#get(META_KEY);
    if (bytes === null) {
      const keys = this.#db.keys({ limit: 1 });
      const anything = await keys.nextv(1);
      await keys.close();
      if (anything.length > 0) throw damaged(this.#directory, 'the record of its owner is missing');
      return null;
    }
    const meta = decodeMeta(bytes);
    if (meta === null) throw damaged(this.#directory, 'the record of its owner is damaged');
    requireReadableFormat(this.#directory, meta.version);
    return meta;
  }

  async snapshot(): Promise<SnapshotRecord | null> {
    const bytes = await this.#get(SNAPSHOT_KEY);
    if (bytes === null) return null;
    const record = decodeSnapshotRecord(bytes);
    if (record === null) throw damaged(this.#directory, 'the snapshot record is damaged');
    return record;
  }

  async hardState(): Promise<HardStateRecord> {
    const bytes = await this.#get(HARD_STATE_KEY);
    const stored = bytes === null ? null : decodeHardState(bytes);
    if (stored === null) throw damaged(this.#directory, 'the record of term and vote is missing or damaged');
    return stored;
  }

  /** The entries after the compaction point up to `lastIndex`, and the indexes of any that are stored beyond it. */
  async entries(
    compactedIndex: number,
    compactedTerm: number,
    lastIndex: number,
  ): Promise<{ entries: Entry[]; beyond: number[] }> {
    const entries: Entry[] = [];
    const beyond: number[] = [];
    let term = compactedTerm;
    const iterator = this.#db.iterator({
      ...entriesFrom(compactedIndex + 1),
      highWaterMarkBytes: READ_AHEAD_BYTES,
    } as object);
    try {
      for (;;) {
        const page = await iterator.nextv(READ_AHEAD);
        if (page.length === 0) break;
        for (const [key, value] of page) {
          const index = entryIndexOf(key);
          if (index === null) throw damaged(this.#directory, 'a key of the log is damaged');
          if (index > lastIndex) {
            // Never acknowledged: the record of the last index is written in the same batch.
            beyond.push(index);
            continue;
          }
          const expected = compactedIndex + entries.length + 1;
          if (index !== expected) throw damaged(this.#directory, `entry ${expected} is missing`);
          const stored = decodeEntry(index, value);
          if (stored === null) throw damaged(this.#directory, `entry ${index} fails its checksum`);
          const { previousTerm } = stored;
          const entry = stored.isSealed ? decryptedEntry(this.#sealer, stored.entry) : stored.entry;
          if (entry === null)
            throw damaged(this.#directory, `entry ${index} cannot be decrypted with any key`);
          const problem = termProblem(entry, previousTerm, term);
          if (problem !== null) throw damaged(this.#directory, problem);
          term = entry.term;
          entries.push(entry);
        }
      }
    } finally {
      await iterator.close();
    }
    const found = compactedIndex + entries.length;
    if (found < lastIndex) throw damaged(this.#directory, `entry ${found + 1} is missing`);
    return { entries, beyond };
  }

  async #get(key: Uint8Array): Promise<Uint8Array | null> {
    return (await this.#db.get(key)) ?? null;
  }
}

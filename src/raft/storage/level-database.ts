/**
 * Opens the LevelDB database of a raft log. No other file imports the database library.
 *
 * Invariant: a directory whose files contradict the database's manifest is rejected, never reinitialized.
 */
import { existsSync, readdirSync } from 'node:fs';
import { chmod } from 'node:fs/promises';
import { join } from 'node:path';
import { Level } from 'level';
import { damaged, openError } from './storage-error.ts';
import { damageInTables, listTables } from './table-check.ts';

type Database = Level<Uint8Array, Uint8Array> & Pick<LogDatabase, 'compactRange'>;
/** One operation of a batch. */
export type Operation =
  { type: 'put'; key: Uint8Array; value: Uint8Array } | { type: 'del'; key: Uint8Array };

/** A paged iterator; an empty page marks the end. */
interface Pages<T> {
  nextv(count: number): Promise<T[]>;
  close(): Promise<void>;
}

/** The database operations that the log uses. Keys iterate in order, and batches are atomic. */
export interface LogDatabase {
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  batch(operations: Operation[], options: object): Promise<void>;
  iterator(range: object): Pages<[Uint8Array, Uint8Array]>;
  keys(range: object): Pages<Uint8Array>;
  compactRange(from: Uint8Array, to: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

/** The memtable size. Flushing it to a table competes with log writes. */
const WRITE_BUFFER_BYTES = 8 * 1024 * 1024;
/** Read-ahead for range scans, in bytes. */
export const READ_AHEAD_BYTES = 4 * 1024 * 1024;

/** Raw read access to a log, for offline inspection. */
export interface LogRecords {
  get(key: Uint8Array): Promise<Uint8Array | null>;
  /** Records in a range of keys, in order. */
  range(range: {
    readonly gte: Uint8Array;
    readonly lt: Uint8Array;
  }): AsyncIterable<[Uint8Array, Uint8Array]>;
  close(): Promise<void>;
}

/**
 * Opens the database and runs the integrity checks that LevelDB omits.
 * @throws SwarmdError LOCKED, CORRUPT, PERMISSION_DENIED, RESOURCE_EXHAUSTED or UNAVAILABLE
 */
export async function openDatabase(directory: string, createIfMissing: boolean): Promise<Database> {
  try {
    // Check first, because a `Level` object starts opening as soon as it is constructed.
    assertRoot(directory);
    const tables = listTables(directory);
    const db = new Level(directory, {
      keyEncoding: 'view',
      valueEncoding: 'view',
      createIfMissing,
      compression: false,
      writeBufferSize: WRITE_BUFFER_BYTES,
    }) as Level<Uint8Array, Uint8Array> as Database;
    await db.open();
    // LevelDB's files are world-readable, and the parent directory may be traversable by the users of process tasks.
    if (createIfMissing) await chmod(directory, 0o700);
    const damage = damageInTables(directory, tables);
    if (damage === null) return db;
    await db.close();
    throw damaged(directory, damage);
  } catch (error) {
    throw openError(directory, error);
  }
}

/** Keys that sort before and after every key of a log. */
const [BEFORE, AFTER] = [Uint8Array.of(0), Uint8Array.of(0xff, 0xff)];

/** Maximum rounds of {@link eraseReplaced}. Two suffice unless a background compaction interferes. */
const ERASE_ROUNDS_MAX = 10;

/**
 * Removes overwritten values from the disk. LevelDB rewrites a table only if a newer one overlaps it, so each round
 * deletes two keys that span the whole range and then compacts; the first round also flushes the memtable. A table that
 * is only moved to another level is not rewritten, so rounds repeat until none survives from the previous one.
 */
export async function eraseReplaced(db: LogDatabase, directory: string): Promise<void> {
  let old: readonly string[] = [];
  for (let round = 0; round < ERASE_ROUNDS_MAX; round++) {
    await db.batch(
      [BEFORE, AFTER].map((key) => ({ type: 'del', key })),
      { sync: true },
    );
    await db.compactRange(BEFORE, AFTER);
    const tables = listTables(directory);
    if (round > 0 && !old.some((name) => tables.has(name))) return;
    old = [...tables.keys()];
  }
}

/** Without its CURRENT file, LevelDB would create a new database and delete the remains of the old one. */
function assertRoot(directory: string): void {
  if (!existsSync(directory) || existsSync(join(directory, 'CURRENT'))) return;
  // These files are created after CURRENT, so a crash during the very first open leaves none of them.
  const left = readdirSync(directory).filter((name) => /^(.*\.(ldb|log)|witness)$/.test(name));
  if (left.length > 0) throw damaged(directory, `the file CURRENT is missing, beside ${left.join(', ')}`);
}

/** Opens an existing log for inspection. Rejects like {@link openDatabase}. */
export async function openRecords(directory: string): Promise<LogRecords> {
  const db = await openDatabase(directory, false);
  return {
    get: async (key) => ((await db.get(key)) as Uint8Array | undefined) ?? null,
    range: (range) => db.iterator({ ...range, highWaterMarkBytes: READ_AHEAD_BYTES } as object),
    close: () => db.close(),
  };
}

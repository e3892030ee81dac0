/**
 * The raft log in LevelDB.
 *
 * Data owned: one database folder, for the log alone.
 * Invariants: every batch is synced, and term, vote, new entries and the removal of replaced ones go in one
 * batch; a snapshot's state is durable before the record that names it; entries before the beginning of
 * the log are ignored. A batch that was cut short by a crash is dropped whole by the database; that nothing of it
 * was acknowledged, the witness says (`write-watermark.ts`). Anything else missing or damaged makes this member refuse to
 * start, because it may have voted or acknowledged what it no longer knows: the database itself skips damaged parts
 * of its journal in silence.
 */
import type { SwarmdError } from '../../base/errors.ts';
import type { Entry, HardState, Snapshot } from '../core/types.ts';
import {
  entriesBefore,
  entriesFrom,
  entryIndexOf,
  entryKey,
  HARD_STATE_KEY,
  META_KEY,
  SNAPSHOT_KEY,
} from './keys.ts';
import {
  eraseReplaced,
  type LogDatabase,
  openDatabase,
  type Operation,
  READ_AHEAD_BYTES,
} from './level-database.ts';
import { WriteWatermark, lossSince, readWatermark } from './write-watermark.ts';
import {
  decodeEntry,
  decodeHardState,
  decodeMeta,
  decodeSnapshotRecord,
  encodeHardState,
  encodeMeta,
  encodeSnapshotRecord,
  type HardStateRecord,
  type SnapshotRecord,
  STORAGE_FORMAT,
  termProblem,
} from './records.ts';
import { entryRecord, decryptedEntry, reencryptedRecord } from './encrypted-entries.ts';
import { type LogKeys, Sealer } from './encryption.ts';
import { SnapshotFiles, type SnapshotStates } from '../snapshot/files.ts';
import { damaged, openError, requireReadableFormat, storageError } from './storage-error.ts';
import {
  type LogBatch,
  type RaftStorage,
  readSnapshotState,
  type SnapshotSize,
  sizeOf,
  type StoredState,
} from './interface.ts';
import { TermRuns } from './term-runs.ts';

/** Keys removed in one batch: a removal must not hold up the writes of the log for long. */
const REMOVALS_A_BATCH = 500;
const READ_AHEAD = 1000;
/** Entries written anew at a time: appends wait for that long. */
const RESEALED_AT_ONCE = 100;

const NO_HARD_STATE: HardState = { term: 0, vote: 0, commit: 0 };

/** One member's log in a LevelDB folder. */
export class LevelStorage implements RaftStorage {
  readonly #folder: string;
  readonly #db: LogDatabase;
  readonly #states: SnapshotStates;
  /** Null where there is no folder to keep it in. */
  readonly #witness: WriteWatermark | null;
  readonly #sealer: Sealer;
  readonly #terms = new TermRuns();
  /** Writes of the log so far, one under way included. */
  #writes = 0;
  #hardState: HardState = NO_HARD_STATE;
  #lastIndex = 0;
  #snapshot: SnapshotRecord | null = null;
  #nextSnapshotId = 1;
  /** Snapshot work is done one after another; appends run beside it. */
  #snapshotWork: Promise<void> = Promise.resolve();
  /** The latest append, and what appends have to wait for: entries are being written anew. */
  #appending: Promise<void> = Promise.resolve();
  #resealing: Promise<void> | null = null;
  #failure: SwarmdError | null = null;

  /**
   * Opens (and creates) the folder. Rejects with LOCKED, CORRUPT, PERMISSION_DENIED or RESOURCE_EXHAUSTED.
   * @param keys what is sealed in it opens with, and whether what is written is sealed.
   */
  static async open(folder: string, keys?: LogKeys): Promise<LevelStorage> {
    const db = await openDatabase(folder, true);
    const sealer = new Sealer(keys);
    try {
      return new LevelStorage(
        folder,
        db,
        new SnapshotFiles(folder, sealer),
        new WriteWatermark(folder),
        sealer,
      );
    } catch (error) {
      await db.close();
      throw openError(folder, error);
    }
  }

  /** A storage on an open database; `folder` is its name in messages. */
  static over(folder: string, db: LogDatabase, states: SnapshotStates): LevelStorage {
    return new LevelStorage(folder, db, states, null, new Sealer());
  }

  private constructor(
    folder: string,
    db: LogDatabase,
    states: SnapshotStates,
    witness: WriteWatermark | null,
    sealer: Sealer,
  ) {
    this.#folder = folder;
    this.#db = db;
    this.#states = states;
    this.#witness = witness;
    this.#sealer = sealer;
  }

  load(): Promise<StoredState> {
    return this.#load().catch((error: unknown) => Promise.reject(storageError(this.#folder, 'read', error)));
  }

  async initialise(memberId: number, batch: LogBatch): Promise<void> {
    const owner: Operation = { type: 'put', key: META_KEY, value: encodeMeta(memberId) };
    await this.#write([owner, ...this.#logOperations(batch)]);
    this.#noteLog(batch);
  }

  async append(batch: LogBatch): Promise<void> {
    while (this.#resealing !== null) await this.#resealing;
    const written = this.#write(this.#logOperations(batch));
    this.#appending = written.catch(() => {});
    await written;
    this.#noteLog(batch);
  }

  /**
   * Seals with other keys from now on. Where they seal, resolves once nothing is on disk any more that is not sealed by the
   * newest; appends go on meanwhile.
   */
  setKeys(keys: LogKeys): Promise<void> {
    this.#sealer.setKeys(keys);
    return this.#inTurn(async () => {
      if (!this.#sealer.isSealing) return;
      let next = (this.#snapshot?.compactedIndex ?? 0) + 1;
      while (next <= this.#lastIndex) next = await this.#resealFrom(next);
      await this.#resealSnapshot();
      await this.#guarded(() => eraseReplaced(this.#db, this.#folder));
    });
  }

  saveSnapshot(
    snapshot: Snapshot,
    state: readonly Uint8Array[],
    compacted: { readonly index: number; readonly term: number },
  ): Promise<void> {
    return this.#inTurn(async () => {
      if (snapshot.index <= (this.#snapshot?.snapshot.index ?? 0)) return;
      const record = await this.#writeState(snapshot, state, compacted);
      await this.#write([{ type: 'put', key: SNAPSHOT_KEY, value: encodeSnapshotRecord(record) }]);
      await this.#replaceSnapshot(record, record.compactedIndex);
    });
  }

  installSnapshot(snapshot: Snapshot, state: Uint8Array, hardState: HardState): Promise<void> {
    return this.#inTurn(async () => {
      const record = await this.#writeState(snapshot, [state], snapshot);
      const flip: Operation[] = [
        { type: 'put', key: SNAPSHOT_KEY, value: encodeSnapshotRecord(record) },
        {
          type: 'put',
          key: HARD_STATE_KEY,
          value: encodeHardState({ hardState, lastIndex: snapshot.index, writes: ++this.#writes }),
        },
      ];
      // What stands after the snapshot contradicts it; what stands before is ignored, and removed below.
      for (let index = snapshot.index + 1; index <= this.#lastIndex; index++) {
        flip.push({ type: 'del', key: entryKey(index) });
      }
      await this.#write(flip);
      this.#hardState = hardState;
      const held = Math.min(snapshot.index, this.#lastIndex);
      this.#lastIndex = snapshot.index;
      this.#terms.set(snapshot.index, snapshot.term);
      this.#noteWrite();
      await this.#replaceSnapshot(record, held);
    });
  }

  async snapshotSize(index: number, term: number): Promise<SnapshotSize | null> {
    const record = this.#snapshotAt(index, term);
    return record === null ? null : { chunks: record.chunks, bytes: record.bytes };
  }

  async readSnapshotChunk(
    index: number,
    term: number,
    chunk: number,
    into?: Uint8Array,
  ): Promise<Uint8Array | null> {
    const record = this.#snapshotAt(index, term);
    if (record === null) return null;
    const state = await this.#readState(record.id, chunk, into);
    // It may have been replaced and removed while it was being read.
    if (this.#snapshotAt(index, term) !== record) return null;
    if (state === null)
      throw damaged(this.#folder, `chunk ${chunk} of snapshot ${index} is missing or damaged`);
    return state;
  }

  async close(): Promise<void> {
    await this.#snapshotWork.catch(() => {});
    try {
      this.#witness?.close();
    } finally {
      await this.#db.close();
    }
  }

  async #load(): Promise<StoredState> {
    const memberId = await this.#loadOwner();
    const witness = this.#witness === null ? null : readWatermark(this.#folder);
    if (memberId === null) {
      const loss = lossSince(witness, { writes: 0, lastIndex: 0 });
      if (loss !== null) throw damaged(this.#folder, loss);
      return {
        memberId,
        hardState: NO_HARD_STATE,
        compactedIndex: 0,
        compactedTerm: 0,
        entries: [],
        snapshot: null,
      };
    }
    const record = await this.#loadSnapshot();
    const stored = await this.#loadHardState();
    const loss = lossSince(witness, stored);
    if (loss !== null) throw damaged(this.#folder, loss);
    const compactedIndex = record?.compactedIndex ?? 0;
    const compactedTerm = record?.compactedTerm ?? 0;
    const entries = await this.#loadEntries(compactedIndex, compactedTerm, stored.lastIndex);
    const { hardState } = stored;
    const lastIndex = compactedIndex + entries.length;
    if (hardState.commit > lastIndex)
      throw damaged(this.#folder, `committed entry ${hardState.commit} is missing`);
    this.#hardState = hardState;
    this.#lastIndex = lastIndex;
    this.#writes = stored.writes;
    await this.#removeLeftovers();
    return {
      memberId,
      hardState,
      compactedIndex,
      compactedTerm,
      entries,
      snapshot: record?.snapshot ?? null,
    };
  }

  async #loadOwner(): Promise<number | null> {
    const bytes = await this.#get(META_KEY);
    if (bytes === null) {
      const keys = this.#db.keys({ limit: 1 });
      const anything = await keys.nextv(1);
      await keys.close();
      if (anything.length > 0) throw damaged(this.#folder, 'the record of its owner is missing');
      return null;
    }
    const meta = decodeMeta(bytes);
    if (meta === null) throw damaged(this.#folder, 'the record of its owner is damaged');
    requireReadableFormat(this.#folder, meta.version);
    if (meta.version < STORAGE_FORMAT)
      await this.#write([{ type: 'put', key: META_KEY, value: encodeMeta(meta.memberId) }]);
    return meta.memberId;
  }

  async #loadSnapshot(): Promise<SnapshotRecord | null> {
    const bytes = await this.#get(SNAPSHOT_KEY);
    if (bytes === null) return null;
    const record = decodeSnapshotRecord(bytes);
    if (record === null) throw damaged(this.#folder, 'the snapshot record is damaged');
    this.#snapshot = record;
    this.#nextSnapshotId = record.id + 1;
    return record;
  }

  async #loadHardState(): Promise<HardStateRecord> {
    const bytes = await this.#get(HARD_STATE_KEY);
    const stored = bytes === null ? null : decodeHardState(bytes);
    if (stored === null) throw damaged(this.#folder, 'the record of term and vote is missing or damaged');
    return stored;
  }

  async #loadEntries(compactedIndex: number, compactedTerm: number, lastIndex: number): Promise<Entry[]> {
    const entries: Entry[] = [];
    const beyond: number[] = [];
    let term = compactedTerm;
    this.#terms.set(compactedIndex, compactedTerm);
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
          if (index === null) throw damaged(this.#folder, 'a key of the log is damaged');
          if (index > lastIndex) {
            // Never acknowledged: the record of the last index is written in the same batch.
            beyond.push(index);
            continue;
          }
          const expected = compactedIndex + entries.length + 1;
          if (index !== expected) throw damaged(this.#folder, `entry ${expected} is missing`);
          const stored = decodeEntry(index, value);
          if (stored === null) throw damaged(this.#folder, `entry ${index} fails its checksum`);
          const { previousTerm } = stored;
          const entry = stored.isSealed ? decryptedEntry(this.#sealer, stored.entry) : stored.entry;
          if (entry === null) throw damaged(this.#folder, `entry ${index} opens with none of the keys`);
          const problem = termProblem(entry, previousTerm, term);
          if (problem !== null) throw damaged(this.#folder, problem);
          term = entry.term;
          this.#terms.set(index, term);
          entries.push(entry);
        }
      }
    } finally {
      await iterator.close();
    }
    const found = compactedIndex + entries.length;
    if (found < lastIndex) throw damaged(this.#folder, `entry ${found + 1} is missing`);
    await this.#remove(beyond.map(entryKey));
    return entries;
  }

  async #readState(id: number, chunk: number, into?: Uint8Array): Promise<Uint8Array | null> {
    try {
      return await this.#states.read(id, chunk, into);
    } catch (error) {
      throw storageError(this.#folder, 'read', error);
    }
  }

  async #get(key: Uint8Array): Promise<Uint8Array | null> {
    return (await this.#db.get(key)) ?? null;
  }

  #snapshotAt(index: number, term: number): SnapshotRecord | null {
    const snapshot = this.#snapshot?.snapshot;
    return snapshot?.index === index && snapshot.term === term ? this.#snapshot : null;
  }

  #logOperations(batch: LogBatch): Operation[] {
    let previousTerm = this.#terms.at((batch.entries[0]?.index ?? 0) - 1);
    const operations: Operation[] = batch.entries.map((entry) => {
      const value = entryRecord(this.#sealer, entry, previousTerm);
      previousTerm = entry.term;
      return { type: 'put', key: entryKey(entry.index), value };
    });
    const last = batch.entries.at(-1)?.index ?? this.#lastIndex;
    for (let index = last + 1; index <= this.#lastIndex; index++) {
      operations.push({ type: 'del', key: entryKey(index) });
    }
    const hardState = batch.hardState ?? this.#hardState;
    const value = encodeHardState({ hardState, lastIndex: last, writes: ++this.#writes });
    operations.push({ type: 'put', key: HARD_STATE_KEY, value });
    return operations;
  }

  /** Writes some entries anew, with no append beside it: one may replace them. @returns the first one left. */
  async #resealFrom(first: number): Promise<number> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#resealing = promise;
    try {
      await this.#appending;
      const end = Math.min(first + RESEALED_AT_ONCE, this.#lastIndex + 1);
      const operations: Operation[] = [];
      for (let index = first; index < end; index++) {
        const key = entryKey(index);
        const value = reencryptedRecord(this.#sealer, index, (await this.#get(key)) ?? new Uint8Array());
        if (value === null) throw damaged(this.#folder, `entry ${index} cannot be sealed anew`);
        if (value !== 'same') operations.push({ type: 'put', key, value });
      }
      await this.#write(operations);
      return end;
    } finally {
      this.#resealing = null;
      resolve();
    }
  }

  /** The state of the snapshot under a new id, as if it had just been taken. */
  async #resealSnapshot(): Promise<void> {
    const old = this.#snapshot;
    if (old === null || (await this.#states.isCurrent(old.id))) return;
    const { index, term } = old.snapshot;
    const state = await readSnapshotState(this, index, term);
    if (state === null) throw damaged(this.#folder, `the state of snapshot ${index} is missing`);
    const record = { ...old, id: this.#nextSnapshotId++ };
    await this.#guarded(() => this.#states.write(record.id, [state]));
    await this.#write([{ type: 'put', key: SNAPSHOT_KEY, value: encodeSnapshotRecord(record) }]);
    this.#snapshot = record;
    await this.#guarded(() => this.#states.keepOnly(record.id));
  }

  #noteLog(batch: LogBatch): void {
    this.#hardState = batch.hardState ?? this.#hardState;
    this.#lastIndex = batch.entries.at(-1)?.index ?? this.#lastIndex;
    for (const { index, term } of batch.entries) this.#terms.set(index, term);
    this.#noteWrite();
  }

  /** Witnesses the latest write of the log, which is durable. */
  #noteWrite(): void {
    try {
      this.#witness?.note({ writes: this.#writes, lastIndex: this.#lastIndex });
    } catch (error) {
      this.#failure = storageError(this.#folder, 'write', error);
      throw this.#failure;
    }
  }

  async #writeState(
    snapshot: Snapshot,
    state: readonly Uint8Array[],
    compacted: { readonly index: number; readonly term: number },
  ): Promise<SnapshotRecord> {
    const id = this.#nextSnapshotId++;
    await this.#guarded(() => this.#states.write(id, state));
    const { index: compactedIndex, term: compactedTerm } = compacted;
    return { snapshot, id, ...sizeOf(state), compactedIndex, compactedTerm };
  }

  /** Makes `record` the snapshot, and removes what it made superfluous: entries up to `held`, older states. */
  async #replaceSnapshot(record: SnapshotRecord, held: number): Promise<void> {
    const old = this.#snapshot;
    this.#snapshot = record;
    this.#terms.forgetBefore(record.compactedIndex);
    const first = (old?.compactedIndex ?? 0) + 1;
    for (let index = first; index <= held; index += REMOVALS_A_BATCH) {
      const count = Math.min(REMOVALS_A_BATCH, held + 1 - index);
      await this.#remove(Array.from({ length: count }, (_, i) => entryKey(index + i)));
    }
    // By itself the database keeps up to a gigabyte of what was removed.
    if (first <= held) await this.#guarded(() => this.#db.compactRange(entryKey(first), entryKey(held)));
    await this.#guarded(() => this.#states.keepOnly(record.id));
  }

  /** Removes what a crash left: entries before the beginning of the log, states that no record names. */
  async #removeLeftovers(): Promise<void> {
    const first = (this.#snapshot?.compactedIndex ?? 0) + 1;
    const keys = this.#db.keys(entriesBefore(first));
    try {
      for (;;) {
        const page = await keys.nextv(REMOVALS_A_BATCH);
        if (page.length === 0) break;
        await this.#remove(page);
      }
    } finally {
      await keys.close();
    }
    await this.#states.keepOnly(this.#snapshot?.id ?? 0);
  }

  #remove(keys: readonly Uint8Array[]): Promise<void> {
    return this.#write(keys.map((key) => ({ type: 'del', key })));
  }

  async #write(operations: readonly Operation[]): Promise<void> {
    if (operations.length === 0) return;
    await this.#guarded(() => this.#db.batch([...operations], { sync: true } as object));
  }

  /** Writes to the disk; after a failure nothing is written any more. */
  async #guarded(write: () => Promise<void>): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    try {
      await write();
    } catch (error) {
      this.#failure = storageError(this.#folder, 'write', error);
      throw this.#failure;
    }
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#snapshotWork.then(work);
    this.#snapshotWork = done.catch(() => {});
    return done;
  }
}

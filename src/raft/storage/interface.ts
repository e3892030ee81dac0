/**
 * The interface between the driver and its disk.
 *
 * Invariants:
 * - A write is atomic, and durable once its promise resolves.
 * - Writes become durable in order.
 * - After a failed write, the disk's content is unknown, and the storage must be reopened before further use.
 *   {@link SnapshotSkipped} is the exception.
 */
import type { Entry, HardState, Snapshot } from '../core/types.ts';

/** Bytes of the state in one chunk of a snapshot, on disk and on the wire. */
export const SNAPSHOT_CHUNK_BYTES = 512 * 1024;

/** Concurrent chunk reads when loading a whole state. */
const CHUNKS_READ_AT_ONCE = 4;

/** `saveSnapshot` found no room for the state. The storage is unchanged, and its log may still have room to grow. */
export class SnapshotSkipped extends Error {}

/** The content of a storage. */
export interface StoredState {
  /** The member that owns the log; null for an empty storage. */
  readonly memberId: number | null;
  readonly hardState: HardState;
  /** Index and term of the last compacted entry; both 0 if there is none. */
  readonly compactedIndex: number;
  readonly compactedTerm: number;
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | null;
}

/** One atomic write. Its entries replace all stored entries at or after their first index. */
export interface LogBatch {
  readonly hardState: HardState | null;
  readonly entries: readonly Entry[];
}

export interface SnapshotSize {
  readonly chunks: number;
  readonly bytes: number;
}

/** One member's persistent Raft state. Failures are SwarmdErrors that name the location. */
export interface RaftStorage {
  /** Reads and verifies everything; rejects with CORRUPT on damage. Call it once, before any other method. */
  load(): Promise<StoredState>;
  /** Records the owner of an empty storage, together with its first batch. */
  initialise(memberId: number, batch: LogBatch): Promise<void>;
  append(batch: LogBatch): Promise<void>;
  /** Stores a snapshot of this member's own state, given in pieces, and drops entries up to `compacted.index`. */
  saveSnapshot(
    snapshot: Snapshot,
    state: readonly Uint8Array[],
    compacted: { readonly index: number; readonly term: number },
  ): Promise<void>;
  /** Atomically replaces the whole log with a snapshot from the leader, and writes the hard state. */
  installSnapshot(snapshot: Snapshot, state: Uint8Array, hardState: HardState): Promise<void>;
  /** The size of the snapshot with this index and term; null if it has been replaced. */
  snapshotSize(index: number, term: number): Promise<SnapshotSize | null>;
  /**
   * Reads a chunk (numbered from 0) of that snapshot's state; null if the snapshot has been replaced. `into` is an
   * optional buffer of the chunk's length, which is returned if it was used.
   */
  readSnapshotChunk(
    index: number,
    term: number,
    chunk: number,
    into?: Uint8Array,
  ): Promise<Uint8Array | null>;
  close(): Promise<void>;
}

/** Number of chunks of a state of `bytes`; an empty state has one empty chunk. */
export function chunkCount(bytes: number): number {
  return Math.max(1, Math.ceil(bytes / SNAPSHOT_CHUNK_BYTES));
}

/** The total size of a state given in pieces. */
export function sizeOf(state: readonly Uint8Array[]): SnapshotSize {
  const bytes = state.reduce((sum, piece) => sum + piece.length, 0);
  return { chunks: chunkCount(bytes), bytes };
}

/** Regroups pieces of any length into chunks. */
export function* chunksOf(state: readonly Uint8Array[]): Generator<Uint8Array, undefined> {
  let parts: Uint8Array[] = [];
  let left = SNAPSHOT_CHUNK_BYTES;
  for (const piece of state) {
    for (let at = 0; at < piece.length;) {
      const part = piece.subarray(at, at + left);
      parts.push(part);
      at += part.length;
      left -= part.length;
      if (left > 0) continue;
      yield parts.length === 1 ? part : Buffer.concat(parts);
      parts = [];
      left = SNAPSHOT_CHUNK_BYTES;
    }
  }
  if (parts.length > 0 || sizeOf(state).bytes === 0) yield Buffer.concat(parts);
}

/** A view of one chunk of `state`. */
export function chunkOf(state: Uint8Array, chunk: number): Uint8Array {
  return state.subarray(chunk * SNAPSHOT_CHUNK_BYTES, (chunk + 1) * SNAPSHOT_CHUNK_BYTES);
}

/** The whole state of the stored snapshot, or null when there is none of that index and term. */
export async function readSnapshotState(
  storage: RaftStorage,
  index: number,
  term: number,
): Promise<Uint8Array | null> {
  const size = await storage.snapshotSize(index, term);
  if (size === null) return null;
  const state = new Uint8Array(size.bytes);
  let next = 0;
  let isComplete = true;
  const read = async (): Promise<void> => {
    while (isComplete && next < size.chunks) {
      const chunk = next++;
      const target = chunkOf(state, chunk);
      const bytes = await storage.readSnapshotChunk(index, term, chunk, target);
      if (bytes === null) isComplete = false;
      else if (bytes !== target) target.set(bytes);
    }
  };
  await Promise.all(Array.from({ length: CHUNKS_READ_AT_ONCE }, read));
  return isComplete ? state : null;
}

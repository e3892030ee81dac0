/**
 * The encodings of the records in the raft log's database. Decoders return null for damaged input.
 *
 * - Every record begins with the CRC-32 of the rest.
 * - An entry's checksum also covers its index, which detects an entry stored under the wrong key.
 * - An entry includes the previous entry's term, which detects a lost write even if that write only replaced entries.
 */
import { crc32 } from 'node:zlib';
import { BASE_FEATURE_LEVEL, SUPPORTED_FEATURE_LEVEL } from '../../base/feature-level.ts';
import { ByteReader, ByteWriter, Malformed, U48_BYTES } from '../bytes.ts';
import type { Entry, HardState, Snapshot } from '../core/types.ts';
import { readSnapshot, snapshotBytes, writeSnapshot } from '../snapshot/codec.ts';
import { SNAPSHOT_CHUNK_BYTES } from './interface.ts';

/** The format that swarmd 0.1.0 reads and writes. */
export const OLDEST_FORMAT = 3;
/**
 * The same records as {@link OLDEST_FORMAT}. The higher number locks out 0.1.0, which would ignore the cluster's
 * feature level.
 */
export const NEWEST_FORMAT = 4;
/** The format that this version writes. It marks the log before it can report a feature level above the base. */
export const STORAGE_FORMAT = SUPPORTED_FEATURE_LEVEL > BASE_FEATURE_LEVEL ? NEWEST_FORMAT : OLDEST_FORMAT;
/** Length of the checksum that every record begins with. */
export const CRC_BYTES = 4;

export interface HardStateRecord {
  readonly hardState: HardState;
  /** The log's last index at the time of this write. All entries up to it must exist. */
  readonly lastIndex: number;
  /** The sequence number of this write. */
  readonly writes: number;
}

/** The latest log write that may have been acknowledged. */
export type WatermarkRecord = Pick<HardStateRecord, 'writes' | 'lastIndex'>;

export interface EntryRecord {
  readonly entry: Entry;
  /** The previous entry's term; 0 for the first entry of the log. */
  readonly previousTerm: number;
  /** Whether the payload is encrypted. */
  readonly isSealed?: boolean;
}

const kindCodes = { normal: 0, config: 1, sealed: 2 } as const;

export interface SnapshotRecord {
  readonly snapshot: Snapshot;
  /** The id in the name of the state's file. */
  readonly id: number;
  readonly chunks: number;
  readonly bytes: number;
  /** Entries up to this index are deleted or about to be. */
  readonly compactedIndex: number;
  readonly compactedTerm: number;
}

function withChecksum(length: number, seed: number, write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter(CRC_BYTES + length);
  writer.u32(0);
  write(writer);
  const crc = crc32(writer.bytes.subarray(CRC_BYTES), seed);
  new DataView(writer.bytes.buffer).setUint32(0, crc);
  return writer.bytes;
}

function readChecked<T>(bytes: Uint8Array, seed: number, read: (reader: ByteReader) => T): T | null {
  try {
    const reader = new ByteReader(bytes);
    if (reader.u32() !== crc32(bytes.subarray(CRC_BYTES), seed)) return null;
    const value = read(reader);
    return reader.left === 0 ? value : null;
  } catch (error) {
    if (error instanceof Malformed) return null;
    throw error;
  }
}

/** Encodes the format version and the owning member. */
export function encodeMeta(memberId: number): Uint8Array {
  return withChecksum(1 + U48_BYTES, 0, (writer) => {
    writer.u8(STORAGE_FORMAT);
    writer.u48(memberId);
  });
}

/** Decodes the format version and the owner. For a newer format, only `version` is meaningful. */
export function decodeMeta(
  bytes: Uint8Array,
): { readonly version: number; readonly memberId: number } | null {
  return readChecked(bytes, 0, (reader) => {
    const version = reader.u8();
    if (version <= NEWEST_FORMAT) return { version, memberId: reader.u48() };
    // The rest of a newer record may have any layout.
    reader.view(reader.left);
    return { version, memberId: 0 };
  });
}

export function encodeHardState(record: HardStateRecord): Uint8Array {
  const { term, vote, commit } = record.hardState;
  return withChecksum(5 * U48_BYTES, 0, (writer) => {
    for (const value of [term, vote, commit, record.lastIndex, record.writes]) writer.u48(value);
  });
}

export function decodeHardState(bytes: Uint8Array): HardStateRecord | null {
  return readChecked(bytes, 0, (reader) => {
    const hardState = { term: reader.u48(), vote: reader.u48(), commit: reader.u48() };
    return { hardState, lastIndex: reader.u48(), writes: reader.u48() };
  });
}

export function encodeWatermark(record: WatermarkRecord): Uint8Array {
  return withChecksum(2 * U48_BYTES, 0, (writer) => {
    writer.u48(record.writes);
    writer.u48(record.lastIndex);
  });
}

export function decodeWatermark(bytes: Uint8Array): WatermarkRecord | null {
  return readChecked(bytes, 0, (reader) => ({ writes: reader.u48(), lastIndex: reader.u48() }));
}

/** Encodes an entry: checksum, kind, term, previous term, length, payload. */
export function encodeEntry({ entry, previousTerm, isSealed }: EntryRecord): Uint8Array {
  return withChecksum(1 + 2 * U48_BYTES + 4 + entry.data.length, indexSeed(entry.index), (writer) => {
    writer.u8(kindCodes[isSealed === true ? 'sealed' : entry.kind]);
    writer.u48(entry.term);
    writer.u48(previousTerm);
    writer.u32(entry.data.length);
    writer.raw(entry.data);
  });
}

/** Decodes the entry stored under `index`. Its payload is a view into `bytes`. */
export function decodeEntry(index: number, bytes: Uint8Array): Required<EntryRecord> | null {
  return readChecked(bytes, indexSeed(index), (reader) => {
    const code = reader.u8();
    const kind = code === kindCodes.config ? 'config' : 'normal';
    const isSealed = code === kindCodes.sealed;
    const term = reader.u48();
    const previousTerm = reader.u48();
    return { entry: { index, term, kind, data: reader.view(reader.u32()) }, previousTerm, isSealed };
  });
}

/**
 * Checks an entry and its recorded `previousTerm` against the actual term `before` it. Returns the problem, or null.
 */
export function termProblem({ index, term }: Entry, previousTerm: number, before: number): string | null {
  if (term < before) return `entry ${index} is of an older term than the one before`;
  if (previousTerm === before) return null;
  return `entry ${index - 1} is not the one that entry ${index} was written after`;
}

function indexSeed(index: number): number {
  return (index ^ Math.floor(index / 0x1_0000_0000)) >>> 0;
}

export function encodeSnapshotRecord(record: SnapshotRecord): Uint8Array {
  return withChecksum(snapshotBytes(record.snapshot) + 4 * U48_BYTES + 4, 0, (writer) => {
    writeSnapshot(writer, record.snapshot);
    for (const value of [record.id, record.bytes, record.compactedIndex, record.compactedTerm])
      writer.u48(value);
    writer.u32(record.chunks);
  });
}

export function decodeSnapshotRecord(bytes: Uint8Array): SnapshotRecord | null {
  return readChecked(bytes, 0, (reader) => {
    const snapshot = readSnapshot(reader);
    const [id, size, compactedIndex, compactedTerm] = [
      reader.u48(),
      reader.u48(),
      reader.u48(),
      reader.u48(),
    ];
    return { snapshot, id, bytes: size, compactedIndex, compactedTerm, chunks: reader.u32() };
  });
}

/** The length of a chunk record; only the last one may be shorter. */
export const CHUNK_RECORD_BYTES_MAX = CRC_BYTES + SNAPSHOT_CHUNK_BYTES;

export function encodeChunkRecord(chunk: number, state: Uint8Array): Uint8Array {
  return withChecksum(state.length, chunk, (writer) => writer.raw(state));
}

/** Whether a chunk matches the checksum stored before it. */
export function isChunkIntact(chunk: number, checksum: Uint8Array, state: Uint8Array): boolean {
  return new ByteReader(checksum).u32() === crc32(state, chunk);
}

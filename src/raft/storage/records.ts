/**
 * The values in the raft log's database: what each record holds, and its checksum.
 *
 * Invariants: every record begins with the CRC-32 of the rest; an entry's checksum also covers its index, so an
 * entry that landed under another key is noticed; an entry names the term of the one before it, so that a write
 * missing between two others is noticed even where it replaced entries; decoding gives null for anything damaged.
 */
import { crc32 } from 'node:zlib';
import { BASE_FEATURE_LEVEL, SUPPORTED_FEATURE_LEVEL } from '../../base/feature-level.ts';
import { ByteReader, ByteWriter, Malformed, U48_BYTES } from '../bytes.ts';
import type { Entry, HardState, Snapshot } from '../core/types.ts';
import { readSnapshot, snapshotBytes, writeSnapshot } from '../snapshot/codec.ts';
import { SNAPSHOT_CHUNK_BYTES } from './interface.ts';

/** The format that swarmd 0.1.0 reads and writes. */
export const OLDEST_FORMAT = 3;
/** The same records as {@link OLDEST_FORMAT}. The number keeps out 0.1.0, which would ignore the cluster's feature level. */
export const NEWEST_FORMAT = 4;
/** The format this code writes. A program marks its log before it can report a level above the base. */
export const STORAGE_FORMAT = SUPPORTED_FEATURE_LEVEL > BASE_FEATURE_LEVEL ? NEWEST_FORMAT : OLDEST_FORMAT;
/** Length of the checksum that every record begins with. */
export const CRC_BYTES = 4;

/** The hard state as it is stored. */
export interface HardStateRecord {
  readonly hardState: HardState;
  /** Index of the last entry of the log when this was written: entries up to it must be there. */
  readonly lastIndex: number;
  /** How many writes the log has had, this one included. */
  readonly writes: number;
}

/** What is witnessed of a log: its latest write that was acknowledged. */
export type WatermarkRecord = Pick<HardStateRecord, 'writes' | 'lastIndex'>;

/** An entry as it is stored. */
export interface EntryRecord {
  readonly entry: Entry;
  /** The term of the entry before it; 0 before the first. */
  readonly previousTerm: number;
  /** Whether the entry's data are sealed. */
  readonly isSealed?: boolean;
}

const kindCodes = { normal: 0, config: 1, sealed: 2 } as const;

/** The newest snapshot as it is stored. */
export interface SnapshotRecord {
  readonly snapshot: Snapshot;
  /** Under which id its chunks are. */
  readonly id: number;
  readonly chunks: number;
  readonly bytes: number;
  /** The entries up to here are gone, or about to go. */
  readonly compactedIndex: number;
  readonly compactedTerm: number;
}

function seal(length: number, seed: number, write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter(CRC_BYTES + length);
  writer.u32(0);
  write(writer);
  const crc = crc32(writer.bytes.subarray(CRC_BYTES), seed);
  new DataView(writer.bytes.buffer).setUint32(0, crc);
  return writer.bytes;
}

function unseal<T>(bytes: Uint8Array, seed: number, read: (reader: ByteReader) => T): T | null {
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

/** Encodes the owner. */
export function encodeMeta(memberId: number): Uint8Array {
  return seal(1 + U48_BYTES, 0, (writer) => {
    writer.u8(STORAGE_FORMAT);
    writer.u48(memberId);
  });
}

/** Decodes the owner; `version` tells a newer format from a damaged one. */
export function decodeMeta(
  bytes: Uint8Array,
): { readonly version: number; readonly memberId: number } | null {
  return unseal(bytes, 0, (reader) => {
    const version = reader.u8();
    if (version <= NEWEST_FORMAT) return { version, memberId: reader.u48() };
    // The rest of a newer record may have any layout.
    reader.view(reader.left);
    return { version, memberId: 0 };
  });
}

/** Encodes the hard state. */
export function encodeHardState(record: HardStateRecord): Uint8Array {
  const { term, vote, commit } = record.hardState;
  return seal(5 * U48_BYTES, 0, (writer) => {
    for (const value of [term, vote, commit, record.lastIndex, record.writes]) writer.u48(value);
  });
}

/** Decodes the hard state. */
export function decodeHardState(bytes: Uint8Array): HardStateRecord | null {
  return unseal(bytes, 0, (reader) => {
    const hardState = { term: reader.u48(), vote: reader.u48(), commit: reader.u48() };
    return { hardState, lastIndex: reader.u48(), writes: reader.u48() };
  });
}

/** Encodes what is witnessed of a log. */
export function encodeWatermark(record: WatermarkRecord): Uint8Array {
  return seal(2 * U48_BYTES, 0, (writer) => {
    writer.u48(record.writes);
    writer.u48(record.lastIndex);
  });
}

/** Decodes what is witnessed of a log. */
export function decodeWatermark(bytes: Uint8Array): WatermarkRecord | null {
  return unseal(bytes, 0, (reader) => ({ writes: reader.u48(), lastIndex: reader.u48() }));
}

/** Encodes an entry: checksum, kind, term, term of the one before, length, payload. */
export function encodeEntry({ entry, previousTerm, isSealed }: EntryRecord): Uint8Array {
  return seal(1 + 2 * U48_BYTES + 4 + entry.data.length, indexSeed(entry.index), (writer) => {
    writer.u8(kindCodes[isSealed === true ? 'sealed' : entry.kind]);
    writer.u48(entry.term);
    writer.u48(previousTerm);
    writer.u32(entry.data.length);
    writer.raw(entry.data);
  });
}

/** Decodes the entry stored under `index`; its data are a part of `bytes`. */
export function decodeEntry(index: number, bytes: Uint8Array): Required<EntryRecord> | null {
  return unseal(bytes, indexSeed(index), (reader) => {
    const code = reader.u8();
    const kind = code === kindCodes.config ? 'config' : 'normal';
    const isSealed = code === kindCodes.sealed;
    const term = reader.u48();
    const previousTerm = reader.u48();
    return { entry: { index, term, kind, data: reader.view(reader.u32()) }, previousTerm, isSealed };
  });
}

/** What is wrong with an entry after one of `term`; null: nothing. */
export function termProblem({ index, term }: Entry, previousTerm: number, before: number): string | null {
  if (term < before) return `entry ${index} is of an older term than the one before`;
  if (previousTerm === before) return null;
  return `entry ${index - 1} is not the one that entry ${index} was written after`;
}

function indexSeed(index: number): number {
  return (index ^ Math.floor(index / 0x1_0000_0000)) >>> 0;
}

/** Encodes the newest snapshot's description. */
export function encodeSnapshotRecord(record: SnapshotRecord): Uint8Array {
  return seal(snapshotBytes(record.snapshot) + 4 * U48_BYTES + 4, 0, (writer) => {
    writeSnapshot(writer, record.snapshot);
    for (const value of [record.id, record.bytes, record.compactedIndex, record.compactedTerm])
      writer.u48(value);
    writer.u32(record.chunks);
  });
}

/** Decodes the newest snapshot's description. */
export function decodeSnapshotRecord(bytes: Uint8Array): SnapshotRecord | null {
  return unseal(bytes, 0, (reader) => {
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

/** Bytes of every chunk's record but the last one's, which may be shorter. */
export const CHUNK_RECORD_BYTES_MAX = CRC_BYTES + SNAPSHOT_CHUNK_BYTES;

/** Encodes a chunk of a snapshot's state. */
export function encodeChunkRecord(chunk: number, state: Uint8Array): Uint8Array {
  return seal(state.length, chunk, (writer) => writer.raw(state));
}

/** Whether a chunk's state, and the checksum before it in its record, belong together. */
export function isChunkWhole(chunk: number, checksum: Uint8Array, state: Uint8Array): boolean {
  return new ByteReader(checksum).u32() === crc32(state, chunk);
}

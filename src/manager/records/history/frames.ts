/**
 * The frames of a segment file. Each has a header, a checksum over header and payload, and may be encrypted.
 *
 * A segment is the frames of a keyframe, followed by blocks. A block is an optional `events` frame and the `changes`
 * frame that completes it; the first one also completes the keyframe. Whatever follows the last complete block is a torn
 * tail.
 */
import { crc32 } from 'node:zlib';

const kinds = ['keyframe', 'events', 'changes'] as const;

export interface Frame {
  readonly kind: (typeof kinds)[number];
  /** The last log entry that its block covers. */
  readonly index: number;
  /** The times of its block's first and last entry. */
  readonly fromMs: number;
  readonly toMs: number;
  readonly isSealed: boolean;
  readonly payload: Uint8Array;
}

/** Encryption with the keys of the Raft log. */
export interface Cipher {
  readonly isSealing: boolean;
  isCurrent(sealed: Uint8Array): boolean;
  seal(data: Uint8Array, position: number): Uint8Array;
  open(sealed: Uint8Array, position: number): Uint8Array | null;
}

/** Checksum (4 bytes), payload length (4), kind (1), sealed (1), index (8) and two times (8 each). */
const HEADER_BYTES = 34;
/** Enough of a file for {@link startsSealedBy}. */
export const START_BYTES = HEADER_BYTES + 16;

export function encodeFrame({ kind, index, fromMs, toMs, isSealed, payload }: Frame): Buffer {
  const bytes = Buffer.allocUnsafe(HEADER_BYTES + payload.length);
  bytes.writeUInt32BE(payload.length, 4);
  bytes.writeUInt8(kinds.indexOf(kind), 8);
  bytes.writeUInt8(Number(isSealed), 9);
  bytes.writeDoubleBE(index, 10);
  bytes.writeDoubleBE(fromMs, 18);
  bytes.writeDoubleBE(toMs, 26);
  bytes.set(payload, HEADER_BYTES);
  bytes.writeUInt32BE(crc32(bytes.subarray(4)));
  return bytes;
}

export function frameBytes({ payload }: Frame): number {
  return HEADER_BYTES + payload.length;
}

/** The frames up to the last complete block before any damage. Their payloads share the memory of `bytes`. */
export function decodeFrames(bytes: Buffer): Frame[] {
  const frames: Frame[] = [];
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const end = at + HEADER_BYTES + bytes.readUInt32BE(at + 4);
    const kind = kinds[bytes.readUInt8(at + 8)];
    if (end > bytes.length || kind === undefined) break;
    if (crc32(bytes.subarray(at + 4, end)) !== bytes.readUInt32BE(at)) break;
    frames.push({
      kind,
      isSealed: bytes.readUInt8(at + 9) === 1,
      index: bytes.readDoubleBE(at + 10),
      fromMs: bytes.readDoubleBE(at + 18),
      toMs: bytes.readDoubleBE(at + 26),
      payload: bytes.subarray(at + HEADER_BYTES, end),
    });
    at = end;
  }
  return completeBlocks(frames);
}

export function completeBlocks(frames: readonly Frame[]): Frame[] {
  return frames.slice(0, frames.findLastIndex(({ kind }) => kind === 'changes') + 1);
}

/** Whether the first frame of a file is encrypted with the newest key. All later ones then are, too. */
export function startsSealedBy(cipher: Cipher, start: Buffer): boolean {
  return start[9] === 1 && cipher.isCurrent(start.subarray(HEADER_BYTES));
}

/** A plain frame as it is stored: encrypted while autolock is on. */
export function sealFrame(cipher: Cipher, frame: Frame): Frame {
  if (!cipher.isSealing) return frame;
  return { ...frame, isSealed: true, payload: cipher.seal(frame.payload, frame.index) };
}

/** Throws if the frame's key is unknown. */
export function openFrame(cipher: Cipher, frame: Frame): Frame {
  if (!frame.isSealed) return frame;
  const payload = cipher.open(frame.payload, frame.index);
  if (payload === null) throw new Error(`the block of entry ${frame.index} cannot be decrypted`);
  return { ...frame, isSealed: false, payload };
}

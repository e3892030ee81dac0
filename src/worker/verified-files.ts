/** Reads, stores and transfers files that are known by their digests: those of images, and of volumes' repositories. */
import { createHash, randomUUID } from 'node:crypto';
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { crc32 } from 'node:zlib';
import { BufferPool, type Loan } from '../base/buffer-pool.ts';
import type { Clock } from '../base/clock.ts';
import { SwarmdError } from '../base/errors.ts';
import type { RpcConnection, RpcStream } from '../rpc/types.ts';
import { countTransferred } from '../system/trim-memory.ts';

/** Free space that is left alone: a manager that cannot write its log exits. */
export const RESERVED_BYTES = 512 * 1024 * 1024;
/** A holder that sends nothing for this long is given up. */
export const FETCH_SILENCE_MS = 60_000;
/** Files that are received at once. Each stream has its own window. */
const STREAMS = 3;
/** Just under a stream's window, so that the next message is sent while one is being stored. */
const MESSAGE_BYTES = 252 * 1024;
/** Files are read and written in large chunks, because each call wakes two threads. */
const largeChunks = new BufferPool(4 * MESSAGE_BYTES);
/** Further transfers get small chunks, so that a holder with many readers needs little memory for each. */
const LARGE_CHUNKS_MAX = 12;
const smallChunks = new BufferPool(MESSAGE_BYTES);

const borrowChunk = (): Loan => (largeChunks.lent < LARGE_CHUNKS_MAX ? largeChunks : smallChunks).borrow();

/** Chunks that share their memory: each is valid only until the next is requested. */
export type BorrowedChunks = AsyncIterable<Uint8Array>;

/** A file that was received, and does not have its name yet. */
export interface Incoming {
  readonly path: string;
  readonly digest: string;
  /** The CRC-32 of the same bytes. */
  readonly checksum: number;
  readonly bytes: number;
}

/**
 * Yields a file as {@link BorrowedChunks}, and returns its CRC-32. If it is damaged, CORRUPT is thrown in place of its
 * last chunk.
 * @param known the CRC-32 that the file had when its digest was checked. It finds later damage at a fraction of the cost.
 */
export async function* readVerified(
  path: string,
  digest: string,
  known?: number,
): AsyncGenerator<Buffer, number> {
  const sum = known === undefined ? createHash('sha256') : null;
  let checksum = 0;
  using buffer = borrowChunk();
  await using file = await open(path);
  let { size: left } = await file.stat();
  let chunk: Buffer;
  for (;;) {
    chunk = buffer.bytes.subarray(0, (await file.read(buffer.bytes)).bytesRead);
    sum?.update(chunk);
    checksum = crc32(chunk, checksum);
    left -= chunk.length;
    if (left <= 0 || chunk.length === 0) break;
    yield chunk;
  }
  const isIntact = sum === null ? checksum === known : `sha256:${sum.digest('hex')}` === digest;
  if (!isIntact) throw new SwarmdError('CORRUPT', `${path} is damaged`);
  if (chunk.length > 0) yield chunk;
  return checksum;
}

/** Joins the small pieces that sockets deliver. Each piece is garbage at once, and so is cheap to collect. */
async function* gathered(pieces: AsyncIterable<Uint8Array>): BorrowedChunks {
  using buffer = borrowChunk();
  let filled = 0;
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length;) {
      const part = piece.subarray(at, at + buffer.bytes.length - filled);
      buffer.bytes.set(part, filled);
      at += part.length;
      filled = (filled + part.length) % buffer.bytes.length;
      if (filled === 0) yield buffer.bytes;
    }
    countTransferred(piece.length);
  }
  if (filled > 0) yield buffer.bytes.subarray(0, filled);
}

/**
 * Writes one chunk at a time, and ends the target. Stops early if the target closes. If `chunks` fails, the caller must
 * destroy the target.
 */
export async function writeChunks(
  chunks: BorrowedChunks | Iterable<Uint8Array>,
  target: Writable,
): Promise<void> {
  let resume = (): void => {};
  // An HTTP message that has lost its socket may never call back.
  target.once('close', () => resume());
  for await (const chunk of chunks) {
    if (target.destroyed) return;
    await new Promise<void>((resolve) => {
      resume = resolve;
      target.write(chunk, () => resolve());
    });
  }
  target.end();
}

/** Writes bytes to a temporary file in `directory`, and syncs it. */
export async function receiveFile(directory: string, source: AsyncIterable<Uint8Array>): Promise<Incoming> {
  const path = join(directory, randomUUID());
  const sum = createHash('sha256');
  let [bytes, checksum] = [0, 0];
  try {
    await using file = await open(path, 'w', 0o600);
    for await (const chunk of gathered(source)) {
      const written = file.writeFile(chunk);
      sum.update(chunk);
      checksum = crc32(chunk, checksum);
      bytes += chunk.length;
      await written;
    }
    await file.sync();
  } catch (error) {
    await rm(path, { force: true });
    throw error;
  }
  return { path, digest: `sha256:${sum.digest('hex')}`, checksum, bytes };
}

export async function sendChunks(stream: RpcStream, chunks: BorrowedChunks): Promise<void> {
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += MESSAGE_BYTES)
      await stream.write(chunk.subarray(at, at + MESSAGE_BYTES));
    // Only a short message leaves garbage: full ones share their frames.
    countTransferred(chunk.length % MESSAGE_BYTES);
  }
}

/** What a holder answers on a new stream. Throws TIMEOUT if it falls silent. */
export async function* messagesOf(stream: RpcStream, clock: Clock): AsyncGenerator {
  stream.end();
  const giveUp = (): void => stream.destroy(new SwarmdError('TIMEOUT', 'it stopped sending'));
  let silence = clock.setTimer(FETCH_SILENCE_MS, giveUp);
  try {
    for await (const message of stream) {
      silence.cancel();
      silence = clock.setTimer(FETCH_SILENCE_MS, giveUp);
      yield message;
    }
  } finally {
    silence.cancel();
  }
}

/** Receives a file from a holder, which is not trusted. `onBytes` is called with the size of every message. */
export async function fetchFile(
  messages: AsyncIterable<unknown>,
  digest: string,
  directory: string,
  onBytes: (bytes: number) => void,
): Promise<Incoming> {
  const wrongBytes = (): SwarmdError =>
    new SwarmdError('CORRUPT', `it sent bytes that do not have the digest ${digest}`);
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for await (const message of messages) {
      if (!(message instanceof Uint8Array) || message.length === 0) throw wrongBytes();
      onBytes(message.length);
      yield message;
    }
  }
  const file = await receiveFile(directory, chunks());
  if (file.digest === digest) return file;
  await rm(file.path, { force: true });
  throw wrongBytes();
}

/** Fetches a few at a time, in order. A failure closes the connection, and is thrown once the others have ended. */
export async function fetchAll<T>(
  connection: RpcConnection,
  files: Iterable<T>,
  fetch: (file: T) => Promise<void>,
): Promise<void> {
  const waiting = [...files].values();
  const lanes = Array.from({ length: STREAMS }, async () => {
    for (const file of waiting) await fetch(file);
  });
  await Promise.all(lanes).catch(async (error: unknown) => {
    connection.close('the fetch failed');
    await Promise.allSettled(lanes);
    throw error;
  });
}

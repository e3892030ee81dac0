/** Reads, stores and transfers files that are known by their digests: those of images, and of volumes' repositories. */
import { createHash, randomUUID } from 'node:crypto';
import { createWriteStream } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import type { Clock } from '../base/clock.ts';
import { SwarmdError } from '../base/errors.ts';
import type { RpcConnection, RpcStream } from '../rpc/types.ts';
import { countTransferred } from '../system/trim-memory.ts';

/** Free space that is left alone: a manager that cannot write its log exits. */
export const RESERVED_BYTES = 512 * 1024 * 1024;
const IO_BYTES = 1024 * 1024;
/** A holder that sends nothing for this long is given up. */
export const FETCH_SILENCE_MS = 60_000;
/** Files that are received at once. Each stream has its own window. */
const STREAMS = 3;
/** Just under a stream's window, so that the next message is sent while one is being stored. */
const MESSAGE_BYTES = 252 * 1024;

/** A file that was received, and does not have its name yet. */
export interface Incoming {
  readonly path: string;
  readonly digest: string;
  readonly bytes: number;
}

/** Small, so that it is used up before the young generation is collected twice. */
function newBuffer(): Buffer {
  countTransferred(MESSAGE_BYTES);
  return Buffer.allocUnsafe(MESSAGE_BYTES);
}

/**
 * Yields a file. If it is damaged, CORRUPT is thrown in place of its last chunk.
 * @param buffer gives the memory for each chunk. A reader that is done with a chunk when it asks for the next may
 *   give the same every time.
 */
export async function* readVerified(
  path: string,
  digest: string,
  buffer = newBuffer,
): AsyncGenerator<Buffer> {
  const sum = createHash('sha256');
  await using file = await open(path);
  let { size: left } = await file.stat();
  let chunk: Buffer;
  for (;;) {
    const read = await file.read(buffer());
    chunk = read.buffer.subarray(0, read.bytesRead);
    sum.update(chunk);
    left -= chunk.length;
    if (left <= 0 || chunk.length === 0) break;
    yield chunk;
  }
  if (`sha256:${sum.digest('hex')}` !== digest) throw new SwarmdError('CORRUPT', `${path} is damaged`);
  if (chunk.length > 0) yield chunk;
}

/** Writes bytes to a temporary file in `directory`, and syncs it. */
export async function receiveFile(directory: string, source: AsyncIterable<Uint8Array>): Promise<Incoming> {
  const path = join(directory, randomUUID());
  const sum = createHash('sha256');
  let bytes = 0;
  async function* counted(): AsyncGenerator<Uint8Array> {
    for await (const chunk of source) {
      sum.update(chunk);
      bytes += chunk.length;
      countTransferred(chunk.length);
      yield chunk;
    }
  }
  try {
    await pipeline(counted, createWriteStream(path, { mode: 0o600, flush: true, highWaterMark: IO_BYTES }));
  } catch (error) {
    await rm(path, { force: true });
    throw error;
  }
  return { path, digest: `sha256:${sum.digest('hex')}`, bytes };
}

/** A buffer that has served a whole file is in the old generation, where one for each file would pile up. */
const spareBuffers: Buffer[] = [];

export async function sendChunks(
  stream: RpcStream,
  read: (buffer: () => Buffer) => AsyncIterable<Buffer>,
): Promise<void> {
  // A write encodes its message at once. New buffers would cost a full garbage collection every few dozen megabytes.
  const buffer = spareBuffers.pop() ?? Buffer.allocUnsafe(MESSAGE_BYTES);
  for await (const chunk of read(() => buffer)) {
    await stream.write(chunk);
    countTransferred(chunk.length);
  }
  if (spareBuffers.length < STREAMS) spareBuffers.push(buffer);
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

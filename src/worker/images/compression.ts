/** The compressed forms of layers. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import type { GzipForm } from '../../model/images/messages.ts';
import { countTransferred } from '../../system/trim-memory.ts';
import { type Incoming, receiveFile } from '../verified-files.ts';

const GZIP_MAGIC = '1f8b08';
const ZSTD_MAGIC = '28b52ffd';

/** With `gzip`, the file is compressed, and `digest` is that of its uncompressed bytes. */
export interface IncomingLayer extends Incoming {
  readonly gzip?: GzipForm;
}

/** @param head at least the first four bytes of a file, if it has them. */
function compressionOf(head: Buffer): 'gzip' | 'zstd' | null {
  const magic = head.toString('hex', 0, 4);
  if (magic.startsWith(GZIP_MAGIC)) return 'gzip';
  return magic === ZSTD_MAGIC ? 'zstd' : null;
}

/** The bytes of a file, decompressed if they are gzip or zstd: the containerd store exports layers as it got them. */
export async function* uncompressed(file: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const chunks = file[Symbol.asyncIterator]();
  let head: Buffer = Buffer.alloc(0);
  while (head.length < 4) {
    const next = await chunks.next();
    if (next.done === true) return yield head;
    head = Buffer.concat([head, next.value]);
  }
  async function* whole(): AsyncGenerator<Buffer> {
    yield head;
    yield* { [Symbol.asyncIterator]: () => chunks };
  }
  const compression = compressionOf(head);
  if (compression === null) return yield* whole();
  const { createGunzip, createZstdDecompress } = await import('node:zlib');
  const options = { chunkSize: 256 * 1024 };
  const decoder = compression === 'zstd' ? createZstdDecompress(options) : createGunzip(options);
  // A failure destroys the decoder, and so reaches the reader.
  pipeline(whole, decoder).catch(() => {});
  yield* decoder as AsyncIterable<Buffer>;
}

/** Finds which layer an engine's upload is. Gzip is kept; zstd, which not every engine loads, is not. */
export async function identify(file: Incoming): Promise<IncomingLayer> {
  const compression = compressionOf(await buffer(createReadStream(file.path, { end: 3 })));
  if (compression === null) return file;
  const plain = uncompressed(createReadStream(file.path, { highWaterMark: 256 * 1024 }));
  if (compression === 'zstd')
    return await receiveFile(dirname(file.path), plain).finally(() => rm(file.path));
  const sum = createHash('sha256');
  let plainBytes = 0;
  for await (const chunk of plain) {
    sum.update(chunk);
    plainBytes += chunk.length;
    countTransferred(chunk.length);
  }
  return { ...file, digest: `sha256:${sum.digest('hex')}`, gzip: { digest: file.digest, plainBytes } };
}

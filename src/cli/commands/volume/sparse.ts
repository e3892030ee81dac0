/** Writes files with holes in place of their blocks of zeros. */
import { constants, type FileHandle, open } from 'node:fs/promises';
import { Writable } from 'node:stream';
import { callbackify } from 'node:util';

const ZEROS = Buffer.alloc(4_096);
/** A pipe from an earlier copy fails, instead of waiting for a reader. */
const FLAGS = constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC | constants.O_NONBLOCK;

/** Returns the position after `piece`. */
async function writeAt(file: FileHandle, piece: Uint8Array, position: number): Promise<number> {
  let start = 0;
  const flush = async (end: number): Promise<void> => {
    while (start < end) start += (await file.write(piece, start, end - start, position + start)).bytesWritten;
  };
  for (let at = 0, end = 0; at < piece.length; at = end) {
    end = Math.min(piece.length, at + ZEROS.length - ((position + at) % ZEROS.length));
    if (ZEROS.compare(piece, at, end, 0, end - at) !== 0) continue;
    await flush(at);
    start = end;
  }
  await flush(piece.length);
  return position + piece.length;
}

/** `file` must be empty. */
export async function writeSparse(file: FileHandle, bytes: AsyncIterable<Uint8Array>): Promise<void> {
  let size = 0;
  for await (const piece of bytes) size = await writeAt(file, piece, size);
  await file.truncate(size);
}

export function sparseStream(path: string): Writable {
  let [file, size]: [FileHandle | undefined, number] = [undefined, 0];
  const opened = async (): Promise<FileHandle> => (file ??= await open(path, FLAGS, 0o600));
  const append = callbackify(async (piece: Buffer) => {
    size = await writeAt(await opened(), piece, size);
  });
  const close = callbackify(async () => await file?.close());
  return new Writable({
    construct: callbackify(async () => {
      await opened();
    }),
    write: (piece: Buffer, _encoding, done) => append(piece, done),
    final: callbackify(async () => await file?.truncate(size)),
    destroy: (error, done) => close((failure) => done(error ?? failure)),
  });
}

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable, Writable } from 'node:stream';
import { after, test } from 'node:test';
import { readVerified, receiveFile, sendChunks, writeChunks } from '../../../src/worker/verified-files.ts';

const directory = mkdtempDisposableSync(join(tmpdir(), 'swarmd-files-'));
after(() => directory.remove());
const pieces = [7, 1_100_000, 0, 1_000_000].map((bytes) => randomBytes(bytes));
const { path, digest, checksum } = await receiveFile(directory.path, Readable.from(pieces));
const read = () => readVerified(path, digest, checksum);

test('senders need one buffer for each stream, however many files they send', async () => {
  const buffers = new Set<ArrayBufferLike>();
  const stream = { write: async (chunk: Buffer) => void buffers.add(chunk.buffer) };
  const send = (): Promise<void> => sendChunks(stream as never, read());
  for (let n = 0; n < 10; n++) await Promise.all([send(), send(), send()]);
  assert.equal(buffers.size, 3);
});

test('of many readers, only twelve get a large buffer', async () => {
  const readers = Array.from({ length: 20 }, read);
  const chunks = await Promise.all(readers.map(async (reader) => (await reader.next()).value as Buffer));
  await Promise.all(readers.map((reader) => reader.return(0)));
  assert.equal(chunks.filter(({ length }) => length > 256 * 1024).length, 12);
});

test('a chunk is not overwritten while its target queues it', async () => {
  const written: Buffer[] = [];
  const target = new Writable({
    highWaterMark: 1e8,
    write(chunk: Buffer, _encoding, done) {
      setImmediate(() => {
        written.push(Buffer.from(chunk));
        done();
      });
    },
  });
  await writeChunks(read(), target);
  assert.ok(Buffer.concat(written).equals(Buffer.concat(pieces)));
});

test('a target that closes without calling back ends the read', async () => {
  const target: Writable = new Writable({ write: () => void target.destroy() });
  const chunks = read();
  await writeChunks(chunks, target);
  assert.deepEqual(await chunks.next(), { done: true, value: undefined });
});

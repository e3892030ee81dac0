import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sendChunks } from '../../../src/worker/verified-files.ts';

test('senders need one buffer for each stream, however many files they send', async () => {
  const buffers = new Set<Buffer>();
  const stream = { write: async (chunk: Buffer) => void buffers.add(chunk) };
  const send = (): Promise<void> =>
    sendChunks(stream as never, async function* (buffer) {
      yield buffer();
    });
  for (let n = 0; n < 10; n++) await Promise.all([send(), send(), send()]);
  assert.equal(buffers.size, 3);
});

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { SocketChannel } from '../../../src/http/socket-channel.ts';

test('a client that is still writing when its channel is rejected can read the error', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-channel-'));
  const server = createServer({ allowHalfOpen: true }).listen(join(directory, 'socket'));
  await once(server, 'listening');
  t.after(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  const socket = connect({ path: join(directory, 'socket'), allowHalfOpen: true });
  const [accepted] = (await once(server, 'connection')) as [Socket];
  const refused = new SocketChannel(accepted, Buffer.alloc(0));
  const client = new SocketChannel(socket, Buffer.alloc(0));
  refused.destroy(new SwarmdError('NOT_FOUND', 'there is no such task'));
  // Time enough for a socket that is closed at once to be gone.
  await new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
  await client.write({ kind: 'data', bytes: Buffer.from('more') });
  client.end();
  await assert.rejects(client[Symbol.asyncIterator]().next(), { code: 'NOT_FOUND' });
  client.destroy();
  if (!accepted.destroyed) await once(accepted, 'close');
});

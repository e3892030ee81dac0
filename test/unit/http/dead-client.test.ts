/** The server notices a client that dies after its input has ended, while the command is silent. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { test } from 'node:test';
import { ChannelServer } from '../../../src/http/channel-server.ts';
import { SocketChannel } from '../../../src/http/socket-channel.ts';
import { OWN_CALLER } from '../../../src/model/access/caller.ts';
import { FrameChannel } from '../../../src/worker/runtime/frame-channel.ts';

const purposes = [
  { kind: 'attach', stdin: true },
  { kind: 'exec', command: ['sleep'], env: [], tty: false, stdin: true, detach: false },
];

for (const purpose of purposes) {
  test(`${purpose.kind} is abandoned when its client dies`, async (t) => {
    const [inputEnded, released] = [Promise.withResolvers<void>(), Promise.withResolvers<boolean>()];
    const task = new FrameChannel({
      frames: async function* () {
        await released.promise;
        yield* [];
      },
      write: () => Promise.resolve(),
      end: inputEnded.resolve,
      release: released.resolve,
    });
    const channels = new ChannelServer(() => Promise.resolve(task));
    const server = createServer({ allowHalfOpen: true }, (accepted) =>
      channels.take(accepted, Buffer.alloc(0), OWN_CALLER, t.signal),
    );
    t.after(() => server.close());
    const path = `\0swarmd-${crypto.randomUUID()}`;
    await once(server.listen(path), 'listening');
    const socket = connect(path);
    await once(socket, 'data');
    const client = new SocketChannel(socket, Buffer.alloc(0));
    await client.sendRequest({ ref: 'web', purpose });
    client.end();
    await inputEnded.promise;
    socket.destroy();
    assert.equal(await released.promise, false);
  });
}

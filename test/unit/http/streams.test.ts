/** WebSocket streams: back-pressure, limits and the frames of channels. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { test, type TestContext } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { streamMethodOf } from '../../../src/http/streams/handshake.ts';
import {
  CALLER_STREAMS_MAX,
  FIRST_MESSAGE_MS,
  STREAM_MESSAGE_BYTES_MAX,
  StreamServer,
} from '../../../src/http/streams/server.ts';
import { PING_MS } from '../../../src/http/streams/socket.ts';
import { STREAM_ACK_MESSAGES, STREAM_WINDOW } from '../../../src/http/wire.ts';
import { TestStream } from '../../support/access/stream.ts';

/** Echoes its input, one frame at a time, and then exits. */
function echoChannel() {
  const { readable, writable } = new TransformStream();
  const writer = writable.getWriter();
  return {
    closed: new Promise(() => {}),
    write: (frame) => writer.write(frame),
    end: () => void writer.write({ kind: 'exit', code: 0 }).then(() => writer.close()),
    destroy: () => {},
    [Symbol.asyncIterator]: () => readable.values(),
  };
}

async function serve(t: TestContext) {
  const clock = new ManualClock();
  const streams = new StreamServer(clock);
  const lost = new AbortController();
  const released = Promise.withResolvers<void>();
  async function* count() {
    try {
      for (let n = 0; ; n++) yield { n };
    } finally {
      released.resolve();
    }
  }
  const source = { watch: count, logs: count, channel: echoChannel };
  const server = createServer().on('upgrade', (request, client, head) => {
    const caller = String(request.headers['sec-websocket-protocol']);
    const grant = { method: streamMethodOf(request), caller, source, lost: AbortSignal.any([lost.signal]) };
    streams.serve({ request, client, head }, grant);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    streams.close(new SwarmdError('UNAVAILABLE', 'stopped'));
    server.close();
  });
  const open = (method: string, params?: unknown, token = 'ann', options = {}) =>
    new TestStream(`ws://127.0.0.1:${server.address().port}/swarmd/v1/${method}`, token, params, options);
  return { clock, lost, open, released: released.promise };
}

test('it sends one window ahead of the acknowledgements, and the reason when access is lost', async (t) => {
  const { open, lost, released } = await serve(t);
  const stream = open('cluster.watch', {});
  for (let n = 0; n < STREAM_WINDOW; n++) assert.deepEqual(await stream.next(), { n });
  assert.equal(stream.socket.protocol, 'swarmd.v1');
  stream.send('ack');
  for (let n = 0; n < STREAM_ACK_MESSAGES; n++)
    assert.deepEqual(await stream.next(), { n: STREAM_WINDOW + n });
  lost.abort(new SwarmdError('UNAUTHENTICATED', 'revoked'));
  assert.deepEqual(await stream.next(), {
    error: { code: 'UNAUTHENTICATED', message: 'revoked', details: {} },
  });
  await released;
});

test('a channel carries more input than fits in any buffer, and its end', async (t) => {
  const stream = (await serve(t)).open('task.channel', {});
  await once(stream.socket, 'open');
  const frames = Array.from({ length: 100 }, (_, n) => ({
    kind: 'data',
    bytes: Buffer.alloc(30_000, n).toString('base64'),
  }));
  for (const frame of [...frames, { kind: 'end' }]) stream.send(frame);
  for (const [index, frame] of [...frames, { kind: 'exit', code: 0 }].entries()) {
    assert.deepEqual(await stream.next(), frame);
    if ((index + 1) % STREAM_ACK_MESSAGES === 0) stream.send('ack');
  }
  assert.equal((await stream.ended).code, 1000);
});

test('bad messages end the stream with an error', async (t) => {
  const { open } = await serve(t);
  for (const [method, text] of [
    ['task.channel', '{'],
    ['task.channel', 'null'],
    ['task.channel', '{"kind":"data","bytes":"not base64!"}'],
    ['task.channel', '{"kind":"resize"}'],
    ['service.logs', '{}'],
  ]) {
    const stream = open(method, {});
    stream.socket.on('open', () => stream.socket.send(text));
    assert.equal((await stream.ended).error?.code, 'INVALID_ARGUMENT', text);
  }
  assert.equal((await open('service.logs', 'x'.repeat(STREAM_MESSAGE_BYTES_MAX)).ended).code, 1009);
});

test('a client that sends no parameters, or answers no ping, is dropped', async (t) => {
  const { open, clock } = await serve(t);
  const silent = open('service.logs');
  const deaf = open('service.logs', {}, 'ann', { autoPong: false });
  await Promise.all([once(silent.socket, 'open'), deaf.next()]);
  clock.advance(FIRST_MESSAGE_MS);
  assert.equal((await silent.ended).error?.code, 'TIMEOUT');
  clock.advance(2 * PING_MS);
  assert.equal((await deaf.ended).code, 1006);
});

test('pings are answered, but not those that arrive while a pong is unsent', async (t) => {
  const stream = (await serve(t)).open('cluster.watch');
  await once(stream.socket, 'open');
  let pongs = 0;
  stream.socket.on('pong', () => pongs++);
  for (let n = 0; n < 1_000; n++) stream.socket.ping();
  stream.send({});
  await stream.next();
  assert.ok(pongs > 0 && pongs < 1_000, String(pongs));
});

test('one caller has a limited number of streams', async (t) => {
  const { open } = await serve(t);
  for (let n = 0; n < CALLER_STREAMS_MAX; n++) await once(open('service.logs').socket, 'open');
  assert.equal((await open('service.logs', {}).ended).error?.code, 'RESOURCE_EXHAUSTED');
  assert.deepEqual(await open('service.logs', {}, 'bob').next(), { n: 0 });
});

/** What the real clients cannot be made to send or show: broken frames, a log's last lines, and odd warnings. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, validateHeaderValue } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Duplex, duplexPair, PassThrough, Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { test } from 'node:test';
import { constants, deflateSync } from 'node:zlib';
import { SwarmdError } from '../../../src/base/errors.ts';
import { warningHeaders } from '../../../src/kubernetes/server/replies.ts';
import { LOG_PROTOCOLS, logText, serveLog } from '../../../src/kubernetes/streams/logs.ts';
import { serveSpdy, type SpdyStream } from '../../../src/kubernetes/streams/spdy.ts';
import { DICTIONARY } from '../../../src/kubernetes/streams/spdy-headers.ts';
import type { ServiceLogBatch } from '../../../src/model/api.ts';
import { parsePorts, serveChannels } from '../../../src/kubernetes/streams/port-forward.ts';
import { FrameChannel } from '../../../src/worker/runtime/frame-channel.ts';
import type { ChannelFrame } from '../../../src/model/task-io.ts';
import { negotiate } from '../../../src/kubernetes/streams/upgrade.ts';

const hex = (digits: string): Buffer => Buffer.from(digits.replaceAll(' ', ''), 'hex');

function firstStream(block: Buffer): Buffer {
  const headers = deflateSync(block, { dictionary: DICTIONARY, finishFlush: constants.Z_SYNC_FLUSH });
  const head = hex('80030001 00000000 00000001 00000000 0000');
  head.writeUInt32BE(10 + headers.length, 4);
  return Buffer.concat([head, headers]);
}

function connect(accept: (stream: SpdyStream) => void): { client: Duplex; ended: Promise<void> } {
  const [client, server] = duplexPair();
  return { client: client.on('error', () => {}).resume(), ended: serveSpdy(server, accept) };
}

test('frames of SPDY may arrive a byte at a time', async () => {
  const accepted = Promise.withResolvers<SpdyStream>();
  const { client, ended } = connect(accepted.resolve);
  const frames = [firstStream(hex('00000001 00000001 61 00000001 62')), hex('00000001 01000002 6869')];
  for (const byte of Buffer.concat(frames)) await new Promise((done) => client.write(Buffer.of(byte), done));
  const { headers, data } = await accepted.promise;
  assert.deepEqual([[...headers], await text(data)], [[['a', 'b']], 'hi']);
  client.end();
  await ended;
});

for (const [what, bytes] of [
  ['another version', hex('80020001 00000000')],
  ['a frame of 16 MB', hex('00000001 00ffffff')],
  ['headers that are not compressed', hex('80030001 0000000e 00000001 00000000 0000 ffffffff')],
  ['fewer headers than announced', firstStream(hex('ffffffff'))],
  ['headers that expand to a megabyte', firstStream(Buffer.alloc(1_000_000))],
] as const) {
  test(`${what} ends a connection of SPDY`, async () => {
    const accepted: SpdyStream[] = [];
    const { client, ended } = connect((stream) => accepted.push(stream));
    client.write(bytes);
    await ended;
    assert.deepEqual(accepted, []);
  });
}

test('a followed log has the lines that came after the exit was seen, up to its limit', async () => {
  const read = async (limitBytes: number): Promise<string> => {
    const exit = Promise.withResolvers<void>();
    const batch = (line: string, position: string): ServiceLogBatch =>
      ({
        kind: 'lines',
        taskId: 't',
        position,
        records: [{ stream: 'stdout', atMs: 0, line }],
      }) as unknown as ServiceLogBatch;
    const chunks = logText({
      params: { ref: 't', follow: true, tail: null, sinceMs: null },
      hasTimestamps: false,
      limitBytes,
      signal: new AbortController().signal,
      exited: () => exit.promise,
      async *read({ follow, after }, signal) {
        if (after?.['t'] === undefined) yield batch('first', '1');
        exit.resolve();
        if (follow) await once(signal, 'abort');
        else yield batch('last', '2');
      },
    });
    return (await buffer(chunks)).toString();
  };
  assert.deepEqual([await read(Infinity), await read(8)], ['first\nlast\n', 'first\nla']);
});

test('a followed log ends well if its pod is deleted, and with an error if its node cannot be read', async () => {
  const notice = (taskId: string): ServiceLogBatch =>
    ({ kind: 'notice', taskId, nodeId: 'n', hostname: 'h', message: 'unreadable' }) as ServiceLogBatch;
  const gone = new SwarmdError('NOT_FOUND', 'no such task');
  const read = (during: ServiceLogBatch[], last: ServiceLogBatch | Error): Promise<Buffer> =>
    buffer(
      logText({
        params: { ref: 't', follow: true, tail: null, sinceMs: null },
        hasTimestamps: false,
        limitBytes: Infinity,
        signal: new AbortController().signal,
        exited: () => Promise.resolve(),
        async *read({ follow }) {
          if (follow) yield* during;
          else if (last instanceof Error) throw last;
          else yield last;
        },
      }),
    );
  for (const last of [gone, notice('t')]) assert.equal((await read([], last)).length, 0);
  await assert.rejects(read([], notice('')), /unreadable/);
  await assert.rejects(read([notice('')], gone), /no such task/);
  await assert.rejects(read([], new SwarmdError('UNAVAILABLE', 'no leader')), /no leader/);
});

test('a warning stays one quoted line of UTF-8, and many are counted', () => {
  const [header = ''] = warningHeaders(['a "b" \\ ü\r\nX-Other: \u001b[2J']);
  validateHeaderValue('Warning', header);
  assert.equal(Buffer.from(header, 'latin1').toString(), '299 - "a \\"b\\" \\\\ ü X-Other:  [2J"');
  assert.equal(
    warningHeaders(Array.from({ length: 40 }, (_, i) => `w${i}`)).at(-1),
    '299 - "and 10 more warnings"',
  );
});

test('each port has a channel for data and one for its error, and both begin with the port', async () => {
  for (const bad of [[], [''], ['0'], ['80,http'], ['65536'], Array<string>(129).fill('80')])
    assert.throws(() => parsePorts(bad), { code: 'INVALID_ARGUMENT' });
  const [client, server] = duplexPair({ objectMode: true });
  const echo = new PassThrough({ objectMode: true });
  const served = serveChannels(server, parsePorts(['81,443']), async (port) => {
    if (port === 81) throw new Error('no');
    return new FrameChannel({
      frames: () => echo as AsyncIterable<ChannelFrame>,
      write: async (frame) => void echo.write(frame),
      end: () => echo.end(),
      release() {},
    });
  });
  for (const message of ['00 aa', '03 bb', 'fe cc', '02 dd']) client.write(hex(message));
  const received = (await client.end().toArray()) as Buffer[];
  assert.deepEqual(received, ['00 5100', '01 5100', '02 bb01', '03 bb01', '01 6e6f', '02 dd'].map(hex));
  await served;
});

test('a log goes over WebSocket as bytes, or as text in base64', async () => {
  await using server = createServer().on('upgrade', (request, socket, head) => {
    void serveLog(negotiate({ request, socket, head }, LOG_PROTOCOLS), Readable.from([Buffer.from('hi')]));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const messages: unknown[] = [];
  for (const protocol of LOG_PROTOCOLS.websocket) {
    const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`, protocol);
    client.binaryType = 'arraybuffer';
    client.addEventListener('message', ({ data }) => messages.push(data));
    await once(client, 'close');
  }
  assert.deepEqual(messages, [new TextEncoder().encode('hi').buffer, 'aGk=']);
});

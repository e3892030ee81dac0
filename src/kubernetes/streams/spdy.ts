/**
 * The server's side of the part of SPDY/3.1 that Kubernetes' clients use: streams that the client opens, data, resets
 * and pings (ADR 122). Those clients have no flow control, so a stream that is not read stops the whole connection.
 */
import { Duplex } from 'node:stream';
import { invalidArgument } from '../../base/errors.ts';
import { emptyHeaderBlock, HeaderReader } from './spdy-headers.ts';

const HEAD_BYTES = 8;
/** The control bit and version 3. */
const CONTROL = 0x8003;
const SYN_STREAM = 1;
const SYN_REPLY = 2;
const RST_STREAM = 3;
const PING = 6;
const HEADERS = 8;
const FLAG_FIN = 1;
const REFUSED_STREAM = 3;
const CANCEL = 5;
const ID_MASK = 0x7fff_ffff;
/** Clients send at most 32 KiB. */
const FRAME_BYTES_MAX = 1024 * 1024;
/** A forwarded connection takes two. */
const STREAMS_MAX = 1_024;

export interface SpdyStream {
  readonly headers: ReadonlyMap<string, string>;
  readonly data: Duplex;
}

interface Frame {
  /** Of a control frame; null for data. */
  readonly type: number | null;
  readonly flags: number;
  /** Of a data frame. */
  readonly streamId: number;
  readonly body: Buffer;
}

interface Open {
  readonly data: Duplex;
  /** Lets the connection continue after the stream's buffer was full. */
  resume: () => void;
  hasEnded: boolean;
}

const words = (...values: readonly number[]): Buffer => Buffer.from(Uint32Array.from(values).buffer).swap32();

function frameOf(first: number, flags: number, body: Uint8Array): Buffer {
  return Buffer.concat([words(first, flags * 2 ** 24 + body.length), body]);
}

const controlFrame = (type: number, body: Buffer): Buffer => frameOf(CONTROL * 2 ** 16 + type, 0, body);

/** A ping of the server's, which has an even id. */
export const SPDY_PING: Buffer = controlFrame(PING, words(2));

async function* framesOf(transport: Duplex): AsyncGenerator<Frame> {
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of transport as AsyncIterable<Buffer>) {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    while (rest.length >= HEAD_BYTES) {
      const length = rest.readUIntBE(5, 3);
      const isControl = rest.readInt8(0) < 0;
      if (length > FRAME_BYTES_MAX || (isControl && rest.readUInt16BE(0) !== CONTROL))
        throw invalidArgument('invalid frame of SPDY');
      if (rest.length < HEAD_BYTES + length) break;
      yield {
        type: isControl ? rest.readUInt16BE(2) : null,
        flags: rest.readUInt8(4),
        streamId: rest.readUInt32BE(0),
        body: rest.subarray(HEAD_BYTES, HEAD_BYTES + length),
      };
      rest = rest.subarray(HEAD_BYTES + length);
    }
  }
}

/** Calls `accept` with each stream, and resolves once the connection has ended. Then all streams are destroyed. */
export async function serveSpdy(transport: Duplex, accept: (stream: SpdyStream) => void): Promise<void> {
  const streams = new Map<number, Open>();
  const destroyAll = (): void => {
    for (const { data } of streams.values()) data.destroy();
  };
  // Waiting for the write keeps a client that does not read from filling the memory with replies.
  const send = (frame: Buffer): Promise<unknown> => new Promise((done) => transport.write(frame, done));
  using headerReader = new HeaderReader();
  let lastId = 0;
  let hasReplied = false;
  transport.once('close', destroyAll);
  try {
    for await (const { type, flags, streamId, body } of framesOf(transport)) {
      const id = type === null ? streamId : body.length < 4 ? 0 : body.readUInt32BE(0) & ID_MASK;
      if (type === SYN_STREAM) {
        const headers = await headerReader.read(body.subarray(10));
        if (id <= lastId) throw invalidArgument('the ids of SPDY streams must rise');
        lastId = id;
        if (streams.size >= STREAMS_MAX) {
          await send(controlFrame(RST_STREAM, words(id, REFUSED_STREAM)));
          continue;
        }
        await send(controlFrame(SYN_REPLY, Buffer.concat([words(id), emptyHeaderBlock(!hasReplied)])));
        hasReplied = true;
        accept({ headers, data: openStream(id, transport, streams) });
      } else if (type === HEADERS) await headerReader.read(body.subarray(4));
      else if (type === PING && id % 2 === 1) await send(controlFrame(PING, body));
      const open = streams.get(id);
      if (open === undefined) continue;
      if (type === RST_STREAM) {
        streams.delete(id);
        open.data.destroy();
      } else if (!open.hasEnded && (type === null || type === SYN_STREAM))
        await deliver(open, type === null ? body : null, (flags & FLAG_FIN) !== 0);
    }
  } catch {
    // A broken connection and a malformed frame end it alike: there is no stream on which to tell the client.
  } finally {
    transport.destroy();
    destroyAll();
  }
}

async function deliver(open: Open, bytes: Buffer | null, isLast: boolean): Promise<void> {
  if (bytes !== null && bytes.length > 0 && !open.data.push(bytes) && !isLast)
    await new Promise<void>((resume) => (open.resume = resume));
  open.hasEnded = isLast;
  if (isLast) open.data.push(null);
}

function openStream(id: number, transport: Duplex, streams: Map<number, Open>): Duplex {
  const data = new Duplex({
    read: () => open.resume(),
    write: (bytes: Buffer, _encoding, done) => void transport.write(frameOf(id, 0, bytes), done),
    final: (done) => void transport.write(frameOf(id, FLAG_FIN, Buffer.alloc(0)), done),
    destroy(error, done) {
      if (streams.delete(id) && !data.writableFinished && transport.writable)
        transport.write(controlFrame(RST_STREAM, words(id, CANCEL)));
      open.resume();
      done(error);
    },
  }).on('error', () => {});
  const open: Open = { data, resume: () => {}, hasEnded: false };
  streams.set(id, open);
  return data;
}

/**
 * Unary gRPC calls over HTTP/2 frames that are written by hand, so that a request to etcd costs the client as little as
 * one to swarmd: Node's HTTP/2 client makes a stream object for each.
 *
 * Response headers are not decoded. A call has succeeded if a message came before the end of its stream, since a
 * failed one is answered with headers alone.
 */
import type { Socket } from 'node:net';

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const HEAD_BYTES = 9;
const types = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 } as const;
const flags = { endStream: 1, ack: 1, endHeaders: 4 } as const;
const MAX_CONCURRENT_STREAMS = 3;
const FIRST_WINDOW_BYTES = 65_535;
/** Received bytes are returned to the server's window in steps of this size. */
const CREDIT_BYTES = 2 ** 24;

interface Call {
  readonly path: string;
  readonly message: Buffer;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
  isAnswered: boolean;
}

function u32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** HPACK: a header that the server adds to its table. Both strings are shorter than 127 bytes. */
function literal([name, value]: readonly [string, string]): Buffer {
  const sized = (text: string): string => String.fromCharCode(text.length) + text;
  return Buffer.from(`\x40${sized(name)}${sized(value)}`, 'latin1');
}

/** HPACK: the six newest headers of the table, oldest first. */
const SAME_HEADERS = Buffer.from([67, 66, 65, 64, 63, 62].map((index) => 0x80 | index));

export class GrpcConnection {
  readonly #socket: Socket;
  readonly #url: URL;
  readonly #waiting: Call[] = [];
  readonly #open = new Map<number, Call>();
  #output: Buffer[] = [PREFACE];
  #input: Buffer = Buffer.alloc(0);
  #nextStream = 1;
  #lastPath = '';
  /** 0 until the server's settings arrive. */
  #streamsMax = 0;
  #windowBytes = FIRST_WINDOW_BYTES;
  #receivedBytes = 0;
  #isFlushDue = false;

  constructor(socket: Socket, url: URL) {
    this.#socket = socket.setNoDelay(true);
    this.#url = url;
    socket.on('data', (bytes: Buffer) => this.#onBytes(bytes));
    socket.on('error', () => {});
    socket.on('close', () => this.#flush());
    this.#frame(types.settings, 0, 0);
    this.#frame(types.windowUpdate, 0, 0, u32(CREDIT_BYTES));
    this.#flush();
  }

  /** `message` must fit in one frame of 16 KiB. */
  call(path: string, message: Buffer): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ path, message, resolve, reject, isAnswered: false });
      this.#flushSoon();
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #frame(type: number, flag: number, stream: number, ...payload: readonly Buffer[]): void {
    const head = Buffer.allocUnsafe(HEAD_BYTES);
    const length = payload.reduce((sum, part) => sum + part.length, 0);
    head.writeUIntBE(length, 0, 3);
    head[3] = type;
    head[4] = flag;
    head.writeUInt32BE(stream, 5);
    this.#output.push(head, ...payload);
  }

  #headers(path: string): Buffer {
    if (path === this.#lastPath) return SAME_HEADERS;
    this.#lastPath = path;
    const headers = {
      ':method': 'POST',
      ':scheme': this.#url.protocol.slice(0, -1),
      ':authority': this.#url.host,
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
    };
    return Buffer.concat(Object.entries(headers).map(literal));
  }

  /** Like swarmd's RPC, writes once per iteration of the event loop. */
  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    setImmediate(() => this.#flush());
  }

  #flush(): void {
    this.#isFlushDue = false;
    if (this.#socket.destroyed) {
      for (const call of [...this.#open.values(), ...this.#waiting.splice(0)])
        call.reject(new Error('the connection is closed'));
      return this.#open.clear();
    }
    for (let call = this.#waiting[0]; call !== undefined; call = this.#waiting[0]) {
      const body = [Buffer.of(0), u32(call.message.length), call.message];
      const bytes = 5 + call.message.length;
      if (this.#open.size >= this.#streamsMax || bytes > this.#windowBytes) break;
      this.#waiting.shift();
      this.#windowBytes -= bytes;
      this.#open.set(this.#nextStream, call);
      this.#frame(types.headers, flags.endHeaders, this.#nextStream, this.#headers(call.path));
      this.#frame(types.data, flags.endStream, this.#nextStream, ...body);
      this.#nextStream += 2;
    }
    if (this.#output.length > 0) this.#socket.write(Buffer.concat(this.#output));
    this.#output = [];
  }

  #onBytes(bytes: Buffer): void {
    const input = this.#input.length === 0 ? bytes : Buffer.concat([this.#input, bytes]);
    let at = 0;
    while (at + HEAD_BYTES <= input.length) {
      const end = at + HEAD_BYTES + input.readUIntBE(at, 3);
      if (end > input.length) break;
      const payload = input.subarray(at + HEAD_BYTES, end);
      this.#onFrame(input.readUInt8(at + 3), input.readUInt8(at + 4), input.readUInt32BE(at + 5), payload);
      at = end;
    }
    this.#input = input.subarray(at);
    if (this.#output.length > 0 || this.#waiting.length > 0) this.#flushSoon();
  }

  #onFrame(type: number, flag: number, stream: number, payload: Buffer): void {
    if (stream !== 0) return this.#onStreamFrame(type, flag, stream, payload);
    if (type === types.windowUpdate) this.#windowBytes += payload.readUInt32BE(0);
    if ((flag & flags.ack) !== 0) return;
    if (type === types.ping) this.#frame(type, flags.ack, 0, payload);
    if (type !== types.settings) return;
    this.#streamsMax ||= Infinity;
    for (let at = 0; at < payload.length; at += 6) {
      if (payload.readUInt16BE(at) === MAX_CONCURRENT_STREAMS)
        this.#streamsMax = payload.readUInt32BE(at + 2);
    }
    this.#frame(type, flags.ack, 0);
  }

  #onStreamFrame(type: number, flag: number, stream: number, payload: Buffer): void {
    const call = this.#open.get(stream);
    if (call === undefined) return;
    if (type === types.data) {
      call.isAnswered ||= payload.length > 0;
      this.#receivedBytes += payload.length;
      if (this.#receivedBytes < CREDIT_BYTES) return;
      this.#frame(types.windowUpdate, 0, 0, u32(this.#receivedBytes));
      this.#receivedBytes = 0;
    } else if (type === types.reset || (type === types.headers && (flag & flags.endStream) !== 0)) {
      this.#open.delete(stream);
      if (call.isAnswered && type === types.headers) call.resolve();
      else call.reject(new Error(`${call.path} failed`));
    }
  }
}

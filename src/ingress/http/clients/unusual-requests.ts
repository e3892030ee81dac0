/**
 * Requests whose first line llhttp refuses although it is harmless: a method outside its list, such as Vault's `LIST`,
 * or a target with bytes that are not ASCII.
 *
 * After the refusal the request is parsed again, with a stand-in for that line. So llhttp still reads every header and
 * decides where the body ends. It is the last request of its connection.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

/** What Node's server reports with `clientError`. */
export interface ParseError extends Error {
  readonly code?: string;
  /** The bytes of the read in which the parser failed, and how many of them it took. */
  readonly rawPacket?: Buffer;
  readonly bytesParsed?: number;
}

export interface UnusualRequest {
  readonly method: string;
  readonly target: string;
  /** What has arrived of it, with the stand-in. */
  readonly bytes: Buffer;
}

/** llhttp has these errors in a request line only. */
const OF_REQUEST_LINES = new Set(['HPE_INVALID_METHOD', 'HPE_INVALID_URL', 'HPE_INVALID_CONSTANT']);
const LINE = /^(?:\r\n)?([\w!#$%&'*+.^`|~-]{1,64}) ([!-~\x80-\xff]+)( HTTP\/1\.[01]\r\n)/;

/** Null unless the parser failed in such a line, which must be whole and at the start of its read. */
export function unusualRequestOf(error: ParseError, headBytesMax: number): UnusualRequest | null {
  const { code = '', rawPacket, bytesParsed = Infinity } = error;
  if (rawPacket === undefined || !OF_REQUEST_LINES.has(code)) return null;
  const [line, method = '', target = '', version] =
    LINE.exec(rawPacket.toString('latin1', 0, headBytesMax)) ?? [];
  if (line === undefined || bytesParsed >= line.length) return null;
  // Its length is that of the target, which counts towards the limit of the head.
  const standIn = `${method === 'HEAD' ? method : 'POST'} ${'/'.repeat(target.length)}${version}`;
  return { method, target, bytes: Buffer.concat([Buffer.from(standIn), rawPacket.subarray(line.length)]) };
}

/** Takes a socket from the parser that has failed on it, and presents it as a new connection that starts with `bytes`. */
export function reopened(socket: Socket, bytes: Buffer): Socket {
  const stream = new Duplex({
    read: () => void socket.resume(),
    write: (chunk: Buffer, _, done) => void socket.write(chunk, done),
    final: (done) => void socket.end(done),
    destroy: (error, done) => {
      socket.destroy();
      done(error);
    },
  });
  stream.push(bytes);
  socket.removeAllListeners('data');
  socket.on('data', (chunk: Buffer) => {
    if (!stream.push(chunk)) socket.pause();
  });
  socket.on('end', () => stream.push(null)).on('close', () => stream.destroy());
  return asSocket(stream);
}

/** Adds the one method of a socket that Node's server and the router need beyond those of a stream. */
export function asSocket(stream: Duplex): Socket {
  return Object.assign(stream, { destroySoon: () => void stream.end(() => stream.destroy()) }) as Socket;
}

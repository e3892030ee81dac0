/**
 * The far end of a tunnel (`swarmd dial-stdio`): HTTP/2 on standard input and output, where every CONNECT stream is a
 * new connection to the daemon's socket. HTTP/2 supplies the multiplexing and the flow control of each stream.
 */
import { once } from 'node:events';
import { performServerHandshake, type ServerHttp2Stream } from 'node:http2';
import { connect } from 'node:net';
import { type Duplex, duplexPair, type Readable, type Writable } from 'node:stream';
import { systemErrorCode } from '../../base/errors.ts';

/** The line that precedes the HTTP/2 bytes. Its number is the version of this protocol. */
export const TUNNEL_GREETING = 'swarmd-tunnel/1';
/** Response header of a failed CONNECT, with the system's error code. */
export const ERROR_HEADER = 'swarmd-error';
/** Exit status of `dial-stdio` when the user may not open the socket (EX_NOPERM). */
export const NO_PERMISSION = 77;
/** Flow-control window of a stream and of the connection; HTTP/2's 64 KiB would limit `cp` to that per round trip. */
export const TUNNEL_WINDOW_BYTES = 2 * 1024 * 1024;

/** TCP notices a client that vanished only when it has something to send. A suspended client need not answer. */
const PING_MS = 15_000;

/** Options of both ends. Node's limits against hostile peers would reject new streams while others are busy. */
export const HTTP2_OPTIONS = {
  settings: { initialWindowSize: TUNNEL_WINDOW_BYTES },
  // Megabytes; back-pressure bounds what each stream holds.
  maxSessionMemory: 4096,
  streamResetBurst: 1_000_000,
  streamResetRate: 1_000_000,
} as const;

/**
 * One stream that reads from `input` and writes to `output`. Destroy it, and not its HTTP/2 session: Node throws if the
 * session's last frame meets an unfinished write.
 */
export function joinStreams(input: Readable, output: Writable): Duplex {
  const [near, far] = duplexPair();
  input.pipe(far.on('error', () => {})).pipe(output);
  return near;
}

/** The system's error code for a connection to `socketPath`; null if it succeeds. */
export async function probeSocket(socketPath: string): Promise<string | null> {
  const socket = connect(socketPath);
  try {
    await once(socket, 'connect');
    return null;
  } catch (error) {
    return systemErrorCode(error) ?? 'EIO';
  } finally {
    socket.destroy();
  }
}

/** Serves the tunnel until the client closes it or `signal` aborts. */
export async function serveTunnel(
  socketPath: string,
  input: Readable,
  output: Writable,
  signal: AbortSignal,
): Promise<void> {
  output.write(`${TUNNEL_GREETING}\n`);
  const transport = joinStreams(input, output);
  const session = performServerHandshake(transport, HTTP2_OPTIONS);
  // Each connection listens for the end of the session.
  session.setMaxListeners(0);
  session.setLocalWindowSize(TUNNEL_WINDOW_BYTES);
  session.on('stream', (stream) => forward(stream as ServerHttp2Stream, socketPath));
  // A client that disappears is the usual end.
  session.on('error', () => {});
  signal.addEventListener('abort', () => transport.destroy(), { once: true });
  input.once('end', () => transport.destroy());
  const pings = setInterval(() => session.destroyed || session.ping(() => {}), PING_MS);
  await new Promise((resolve) => session.once('close', resolve));
  clearInterval(pings);
  input.destroy();
}

function forward(stream: ServerHttp2Stream, socketPath: string): void {
  const socket = connect({ path: socketPath, allowHalfOpen: true });
  stream.on('error', () => {});
  const { session } = stream;
  const destroy = (): void => void socket.destroy();
  session?.once('close', destroy);
  socket.once('close', () => session?.off('close', destroy));
  // Drain the socket: a daemon that is blocked on its output would never read the rest of its input.
  stream.once('close', () => socket.unpipe(stream).resume().destroySoon());
  socket.once('connect', () => {
    if (stream.destroyed) return;
    stream.respond({ ':status': 200 });
    stream.pipe(socket).pipe(stream);
  });
  socket.on('error', (error) => {
    if (stream.destroyed) return;
    // What the daemon wrote before it closed is still delivered.
    if (stream.headersSent) stream.resume().end();
    else stream.respond({ ':status': 502, [ERROR_HEADER]: systemErrorCode(error) }, { endStream: true });
  });
}

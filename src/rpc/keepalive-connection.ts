/**
 * A keepalive connection (a "watch" on the wire): a second, idle TCP connection to a peer that only the kernels
 * monitor.
 *
 * Both kernels send a TCP keepalive probe every second, and close the connection when one goes unacknowledged for a
 * second. A failed host or network path is thus detected within {@link KEEPALIVE_SILENCE_MS}, without waking either
 * process before that. A single lost packet has the same effect, so a lost connection is a reason to check the peer,
 * not proof of failure.
 *
 * The side that opened it may also ping the daemon with one byte, which is echoed. SO_RCVLOWAT keeps these bytes from
 * waking the receiver, which polls for them and so serves a thousand nodes in one wake-up.
 *
 * It is plain TCP: TLS would not protect the kernels' probes, and nothing secret is sent. A single-use token, received
 * over the authenticated RPC connection, identifies the peer.
 */
import { connect, type Socket } from 'node:net';
import type { Clock } from '../base/clock.ts';
import { invalidArgument, SwarmdError, systemErrorCode } from '../base/errors.ts';
import { parseAddress } from './address.ts';
import { connectTimeoutMs } from './limits.ts';
import { SO_RCVLOWAT, SOL_SOCKET, type Libc, loadLibc } from '../system/libc.ts';
import type { KeepaliveConnection } from './types.ts';
import { cancelled } from './wire-error.ts';

const IDLE_MS = 1_000;
const PROBE_TIMEOUT_MS = 1_000;
/** Time from the peer host's last acknowledgement until the connection counts as lost. */
export const KEEPALIVE_SILENCE_MS = IDLE_MS + PROBE_TIMEOUT_MS;

const GREETING = 'swarmd-watch/1 ';
const greetingPattern = /^swarmd-watch\/1 ([\w.-]{1,200})\n$/;

/** The token in the first bytes of a new connection; null if it is not a keepalive connection. */
export function keepaliveTokenOf(head: Buffer): string | null {
  if (head[0] !== GREETING.charCodeAt(0)) return null;
  return greetingPattern.exec(head.toString('latin1', 0, 256))?.[1] ?? null;
}

/** Enables TCP keepalive on the socket and reports when it closes. */
function monitor(socket: Socket): KeepaliveConnection {
  const lost = new Promise<number>((resolve) => {
    let silentMs = 0;
    socket.on('error', (error) => {
      // A reset comes from a live host; any other error means that a probe went unacknowledged.
      silentMs = systemErrorCode(error) === 'ECONNRESET' ? 0 : KEEPALIVE_SILENCE_MS;
    });
    socket.once('close', () => resolve(silentMs));
  });
  socket.setKeepAlive(true, IDLE_MS, PROBE_TIMEOUT_MS, 1);
  return { lost, close: () => void socket.destroy() };
}

/** Sets up the accepting side of a keepalive connection. */
export function acceptKeepalive(socket: Socket, library = loadLibc()): KeepaliveConnection {
  const keepalive = monitor(socket);
  // Data arrives here only if the peer exceeded the low-water mark, which pings never do.
  socket.on('data', () => socket.destroy());
  const echo = library === null ? null : pingEchoer(socket, library);
  return echo === null ? keepalive : { ...keepalive, echoPings: echo };
}

/** The SO_RCVLOWAT value: fewer unread bytes do not wake the process. */
const LOW_WATER_BYTES = 64;
const pings = Buffer.alloc(LOW_WATER_BYTES);

function pingEchoer(socket: Socket, { functions, addressOf }: Libc): (() => boolean) | null {
  const { fd = -1 } = (socket as unknown as { readonly _handle?: { readonly fd?: number } })._handle ?? {};
  const lowWater = new Int32Array([LOW_WATER_BYTES]);
  if (fd < 0 || functions.setsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, addressOf(lowWater), 4) !== 0) return null;
  const at = addressOf(pings);
  return () => {
    const bytes = socket.destroyed ? 0 : functions.read(fd, at, BigInt(LOW_WATER_BYTES));
    if (bytes > 0) functions.write(fd, at, BigInt(bytes));
    return bytes > 0;
  };
}

/** Sets up the connecting side, which can send pings. */
function pingingKeepalive(socket: Socket): KeepaliveConnection {
  let sequence = 0;
  let onEcho = (): void => {};
  socket.on('data', (echoes: Buffer) => {
    if (echoes.at(-1) === sequence) onEcho();
  });
  const ping = (): Promise<void> => {
    sequence = (sequence + 1) % 256;
    socket.write(Buffer.from([sequence]));
    return new Promise((resolve) => (onEcho = resolve));
  };
  return { ...monitor(socket), ping };
}

/**
 * Opens a keepalive connection to `HOST:PORT` with the token that node issued. Rejects with UNAVAILABLE or CANCELLED.
 */
export function openKeepalive(
  address: string,
  token: string,
  clock: Clock,
  signal: AbortSignal,
): Promise<KeepaliveConnection> {
  return new Promise((resolve, reject) => {
    const target = parseAddress(address);
    if (!target.ok) return reject(invalidArgument(target.reason));
    if (signal.aborted) return reject(cancelled(signal, `opening a keepalive connection to ${address}`));
    const socket = connect({ ...target.value, noDelay: true });
    const settle = (): void => {
      timer.cancel();
      signal.removeEventListener('abort', onAbort);
      socket.off('error', fail);
    };
    const fail = (cause: Error): void => {
      settle();
      socket.on('error', () => {});
      socket.destroy();
      const message = `cannot open a keepalive connection to ${address}: ${cause.message}`;
      reject(cause instanceof SwarmdError ? cause : new SwarmdError('UNAVAILABLE', message, { cause }));
    };
    const onAbort = (): void => fail(cancelled(signal, `opening a keepalive connection to ${address}`));
    const timer = clock.setTimer(connectTimeoutMs, () => fail(new Error('timed out')));
    signal.addEventListener('abort', onAbort, { once: true });
    socket.once('error', fail);
    socket.once('connect', () => {
      settle();
      socket.write(`${GREETING}${token}\n`);
      resolve(pingingKeepalive(socket));
    });
  });
}

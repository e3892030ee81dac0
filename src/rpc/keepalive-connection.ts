/**
 * A watch: a second connection to a peer, which the kernels at both ends look after.
 *
 * The kernels at both ends ask each other once a second whether they are there, and close it when one question stays
 * without an answer for a second. So the loss of a machine, or of the way to it, shows within
 * {@link KEEPALIVE_SILENCE_MS}, and until then no process is woken. One lost packet does the same: a lost watch is a reason
 * to ask, not a verdict.
 *
 * The end that opened the watch may ask whether the daemon at the other runs, a byte a question. Questions lie in the
 * kernel there until somebody looks for them, so that a thousand nodes are answered with one wake-up.
 *
 * It is plain TCP: TLS would protect neither the kernels' questions nor a secret, for there is none. The token says whose
 * watch it is; it came over the connection that is watched, and is good once.
 */
import { connect, type Socket } from 'node:net';
import type { Clock } from '../base/clock.ts';
import { SwarmdError, systemErrorCode } from '../base/errors.ts';
import { parseAddress } from './address.ts';
import { connectTimeoutMs } from './limits.ts';
import { SO_RCVLOWAT, SOL_SOCKET, type Libc, loadLibc } from '../system/libc.ts';
import type { KeepaliveConnection } from './types.ts';
import { cancelled } from './wire-error.ts';

const IDLE_MS = 1_000;
const ANSWER_MS = 1_000;
/** Milliseconds from the last answer of the peer's machine until the watch is lost. */
export const KEEPALIVE_SILENCE_MS = IDLE_MS + ANSWER_MS;

const GREETING = 'swarmd-watch/1 ';
const greetingPattern = /^swarmd-watch\/1 ([\w.-]{1,200})\n$/;

/** The token that a new connection begins with, if it is to be a watch. */
export function keepaliveTokenOf(head: Buffer): string | null {
  if (head[0] !== GREETING.charCodeAt(0)) return null;
  return greetingPattern.exec(head.toString('latin1', 0, 256))?.[1] ?? null;
}

/** Leaves the socket to the kernel. */
function leave(socket: Socket): KeepaliveConnection {
  const lost = new Promise<number>((resolve) => {
    let silentMs = 0;
    socket.on('error', (error) => {
      // Whoever resets a connection is there; any other failure is that of a question nobody answered.
      silentMs = systemErrorCode(error) === 'ECONNRESET' ? 0 : KEEPALIVE_SILENCE_MS;
    });
    socket.once('close', () => resolve(silentMs));
  });
  socket.setKeepAlive(true, IDLE_MS, ANSWER_MS, 1);
  return { lost, close: () => void socket.destroy() };
}

/** The watch that a peer opened. */
export function acceptKeepalive(socket: Socket, library = loadLibc()): KeepaliveConnection {
  const watch = leave(socket);
  // More than a peer may ask.
  socket.on('data', () => socket.destroy());
  const answer = library === null ? null : answerTo(socket, library);
  return answer === null ? watch : { ...watch, answer };
}

/** Bytes below which the kernel wakes nobody. */
const QUESTIONS_BYTES = 64;
const questions = Buffer.alloc(QUESTIONS_BYTES);

function answerTo(socket: Socket, { functions, addressOf }: Libc): (() => boolean) | null {
  const { fd = -1 } = (socket as unknown as { readonly _handle?: { readonly fd?: number } })._handle ?? {};
  const least = new Int32Array([QUESTIONS_BYTES]);
  if (fd < 0 || functions.setsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, addressOf(least), 4) !== 0) return null;
  const at = addressOf(questions);
  return () => {
    const bytes = socket.destroyed ? 0 : functions.read(fd, at, BigInt(QUESTIONS_BYTES));
    if (bytes > 0) functions.write(fd, at, BigInt(bytes));
    return bytes > 0;
  };
}

/** The watch that this end opened. */
function askingWatch(socket: Socket): KeepaliveConnection {
  let number = 0;
  let onAnswer = (): void => {};
  socket.on('data', (answers: Buffer) => {
    if (answers.at(-1) === number) onAnswer();
  });
  const ask = (): Promise<void> => {
    number = (number + 1) % 256;
    socket.write(Buffer.from([number]));
    return new Promise((resolve) => (onAnswer = resolve));
  };
  return { ...leave(socket), ask };
}

/** Opens a watch to `HOST:PORT` with the token that was given there. Rejects with UNAVAILABLE or CANCELLED. */
export function openKeepalive(
  address: string,
  token: string,
  clock: Clock,
  signal: AbortSignal,
): Promise<KeepaliveConnection> {
  return new Promise((resolve, reject) => {
    const target = parseAddress(address);
    if (!target.ok) return reject(new SwarmdError('INVALID_ARGUMENT', target.reason));
    if (signal.aborted) return reject(cancelled(signal, `watching ${address}`));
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
      const message = `no watch to ${address} could be opened: ${cause.message}`;
      reject(cause instanceof SwarmdError ? cause : new SwarmdError('UNAVAILABLE', message, { cause }));
    };
    const onAbort = (): void => fail(cancelled(signal, `watching ${address}`));
    const timer = clock.setTimer(connectTimeoutMs, () => fail(new Error('no answer')));
    signal.addEventListener('abort', onAbort, { once: true });
    socket.once('error', fail);
    socket.once('connect', () => {
      settle();
      socket.write(`${GREETING}${token}\n`);
      resolve(askingWatch(socket));
    });
  });
}

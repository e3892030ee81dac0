/**
 * Connections whose loss the kernel notices, so that neither process wakes up for pings.
 *
 * It closes one when the peer's machine did not acknowledge what was sent to it, or answer its questions on an idle
 * connection, for as long as pings would wait. It cannot tell a process that hangs from one that is well.
 */
import type { Socket } from 'node:net';
import { IPPROTO_TCP, type Libc, loadLibc, TCP_USER_TIMEOUT } from '../system/libc.ts';
import { defaultLimits, type RpcLimits } from './limits.ts';

const { pingIntervalMs: ASK_MS, pingTimeoutMs: SILENCE_MS } = defaultLimits;
/** Pings that are left, as a second line: one in so many. */
const RARER = 10;

/** Bounds of connections that are left to the kernel; the usual ones where it cannot be asked to look after them. */
export function tcpKeepaliveLimits(library: Libc | null = loadLibc()): Partial<RpcLimits> {
  if (library === null) return {};
  return {
    unansweredMs: SILENCE_MS,
    pingIntervalMs: RARER * ASK_MS,
    pingTimeoutMs: RARER * SILENCE_MS,
  };
}

/**
 * Has the kernel close the connection once its peer's machine gave no answer for so long. It asks after a third of that, which
 * also keeps an idle connection in the tables of firewalls on its way.
 */
export function enableTcpKeepalive(socket: Socket, unansweredMs: number): void {
  const library = loadLibc();
  const { fd = -1 } = (socket as unknown as { readonly _handle?: { readonly fd?: number } })._handle ?? {};
  if (library === null || fd < 0) return;
  const { functions, addressOf } = library;
  const timeout = new Uint32Array([unansweredMs]);
  functions.setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, addressOf(timeout), 4);
  socket.setKeepAlive(true, Math.max(ASK_MS, unansweredMs / 3), ASK_MS, 1);
}

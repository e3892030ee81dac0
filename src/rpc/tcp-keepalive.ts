/**
 * Leaves failure detection to TCP keepalive and TCP_USER_TIMEOUT, so that neither process wakes up for pings.
 *
 * The kernel closes the connection when data or probes go unacknowledged for the usual ping timeout. It cannot detect a
 * process that hangs.
 */
import type { Socket } from 'node:net';
import { IPPROTO_TCP, type Libc, loadLibc, TCP_USER_TIMEOUT } from '../system/libc.ts';
import { defaultLimits, type RpcLimits } from './limits.ts';

const { pingIntervalMs: PROBE_INTERVAL_MS, pingTimeoutMs: SILENCE_MS } = defaultLimits;
/** Pings remain as a fallback, less frequent by this factor. */
const PING_SLOWDOWN = 10;

/** Limits for connections that rely on TCP keepalive. Empty if libc is unavailable, so that the defaults apply. */
export function tcpKeepaliveLimits(library: Libc | null = loadLibc()): Partial<RpcLimits> {
  if (library === null) return {};
  return {
    tcpTimeoutMs: SILENCE_MS,
    pingIntervalMs: PING_SLOWDOWN * PROBE_INTERVAL_MS,
    pingTimeoutMs: PING_SLOWDOWN * SILENCE_MS,
  };
}

/**
 * Makes the kernel close the connection after `timeoutMs` without an acknowledgement. Probes start after a third of
 * that, which also keeps an idle connection alive in stateful firewalls. False if that is not possible.
 */
export function enableTcpKeepalive(socket: Socket, timeoutMs: number): boolean {
  const library = loadLibc();
  const { fd = -1 } = (socket as unknown as { readonly _handle?: { readonly fd?: number } })._handle ?? {};
  if (library === null || fd < 0) return false;
  const { functions, addressOf } = library;
  const timeout = new Uint32Array([timeoutMs]);
  functions.setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, addressOf(timeout), 4);
  socket.setKeepAlive(true, Math.max(PROBE_INTERVAL_MS, timeoutMs / 3), PROBE_INTERVAL_MS, 1);
  return true;
}

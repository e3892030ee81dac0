/**
 * State and helpers shared by the sockets of a relay.
 *
 * The scratch buffers, whose addresses are passed to the kernel, live as long as the context. Their contents are valid
 * only within one method call of a socket.
 */
import type { Clock } from '../../base/clock.ts';
import { Slab } from '../../base/slab.ts';
import { SOL_SOCKET, type Libc } from '../../system/libc.ts';
import {
  type AddressFamily,
  readSocketAddress,
  SOCKET_ADDRESS_BYTES,
  writeSocketAddress,
} from '../../system/socket-address.ts';
import { Epoll } from '../../system/epoll.ts';
import type { SocketEndpoint } from '../proxy-protocol.ts';
import { KEEP_ALIVE_S, type TcpSocket } from '../tcp-sockets.ts';

// From the Linux headers; the same on x86-64 and arm64.
export const SO_REUSEADDR = 2;
const SO_KEEPALIVE = 9;
export const SO_LINGER = 13;
export const IPPROTO_TCP = 6;
export const TCP_NODELAY = 1;
const TCP_KEEPIDLE = 4;
const TCP_KEEPINTVL = 5;
const TCP_KEEPCNT = 6;
export const IPPROTO_IPV6 = 41;
export const IPV6_V6ONLY = 26;

/** Bytes per read, and so the most that is buffered for a slow receiver without a pipe. */
export const BUFFER_BYTES = 64 * 1024;

export interface RelayContext {
  readonly library: Libc;
  readonly epoll: Epoll;
  /** All open sockets. */
  readonly sockets: Slab<TcpSocket & { markLongLived(): void }>;
  readonly clock: Clock;
  /** Scratch buffer that holds bytes between a read and the following write. */
  readonly buffer: Buffer;
  readonly bufferAt: bigint;
  /** Scratch buffer for `setsockopt` values. */
  readonly option: Int32Array;
  readonly optionAt: bigint;
  /** Open splice pipes; at most `PIPES_MAX`. */
  openPipes: number;
}

export function createRelayContext(library: Libc, clock: Clock): RelayContext {
  const buffer = Buffer.alloc(BUFFER_BYTES);
  const option = new Int32Array(2);
  return {
    library,
    epoll: new Epoll(library),
    sockets: new Slab(),
    clock,
    buffer,
    bufferAt: library.addressOf(buffer),
    option,
    optionAt: library.addressOf(option),
    openPipes: 0,
  };
}

/** A `struct sockaddr`, and the pointer to it. */
export interface SystemAddress {
  readonly family: AddressFamily;
  readonly bytes: Buffer;
  readonly at: bigint;
}

/** Converts an endpoint to a `sockaddr`; null if its address is not an IP address. */
export function systemAddress(library: Libc, endpoint: SocketEndpoint): SystemAddress | null {
  const bytes = Buffer.alloc(SOCKET_ADDRESS_BYTES);
  const family = writeSocketAddress(library, bytes, endpoint);
  return family === null ? null : { family, bytes, at: library.addressOf(bytes) };
}

/** Sets a socket option to an integer, or to a structure of two integers. */
export function setOption(
  context: RelayContext,
  fd: number,
  level: number,
  name: number,
  value: number,
  second?: number,
): void {
  context.option[0] = value;
  context.option[1] = second ?? 0;
  context.library.functions.setsockopt(fd, level, name, context.optionAt, second === undefined ? 4 : 8);
}

/** Enables TCP keepalive. */
export function keepAlive(context: RelayContext, fd: number): void {
  setOption(context, fd, SOL_SOCKET, SO_KEEPALIVE, 1);
  setOption(context, fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEP_ALIVE_S);
  // The same values as Node: ten probes, one second apart.
  setOption(context, fd, IPPROTO_TCP, TCP_KEEPINTVL, 1);
  setOption(context, fd, IPPROTO_TCP, TCP_KEEPCNT, 10);
}

/** The remote or local endpoint of the connection `fd`. */
export function endpointOf(
  { library }: RelayContext,
  fd: number,
  call: 'getpeername' | 'getsockname',
): SocketEndpoint {
  const address = Buffer.alloc(SOCKET_ADDRESS_BYTES);
  const length = Buffer.from([SOCKET_ADDRESS_BYTES, 0, 0, 0]);
  library.functions[call](fd, address, length);
  return readSocketAddress(library, address);
}

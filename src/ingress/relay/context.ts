/**
 * What the sockets of a relay share: memory that the kernel is told of, options, addresses.
 *
 * Invariant: the memory is used within one call of a socket's method, and is there as long as the kit.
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

// Read from the headers of Linux; the same on every processor that the library serves.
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

/** Bytes read at once, and so the most that is kept for a side that does not take them. */
export const BUFFER_BYTES = 64 * 1024;

/** What all sockets of one relay share. */
export interface RelayContext {
  readonly library: Libc;
  readonly watcher: Epoll;
  /** All that are there. */
  readonly sockets: Slab<TcpSocket & { stay(): void }>;
  readonly clock: Clock;
  /** Holds bytes between reading and writing, never longer. */
  readonly buffer: Buffer;
  readonly bufferAt: bigint;
  /** For values of options, just as long. */
  readonly option: Int32Array;
  readonly optionAt: bigint;
  /** How many there are. */
  pipes: number;
}

/** What the sockets of a new relay share. */
export function createRelayContext(library: Libc, clock: Clock): RelayContext {
  const buffer = Buffer.alloc(BUFFER_BYTES);
  const option = new Int32Array(2);
  return {
    library,
    watcher: new Epoll(library),
    sockets: new Slab(),
    clock,
    buffer,
    bufferAt: library.addressOf(buffer),
    option,
    optionAt: library.addressOf(option),
    pipes: 0,
  };
}

/** An address of the system's form, with its length. */
export interface SystemAddress {
  readonly family: AddressFamily;
  readonly bytes: Buffer;
  readonly at: bigint;
}

/** `end` in the system's form; null where its address is none. */
export function systemAddress(library: Libc, end: SocketEndpoint): SystemAddress | null {
  const bytes = Buffer.alloc(SOCKET_ADDRESS_BYTES);
  const family = writeSocketAddress(library, bytes, end);
  return family === null ? null : { family, bytes, at: library.addressOf(bytes) };
}

/** Sets an option of the socket `fd` to an integer, or to two for those that are a structure. */
export function setOption(
  kit: RelayContext,
  fd: number,
  level: number,
  name: number,
  value: number,
  second?: number,
): void {
  kit.option[0] = value;
  kit.option[1] = second ?? 0;
  kit.library.functions.setsockopt(fd, level, name, kit.optionAt, second === undefined ? 4 : 8);
}

/** Has the kernel find out whether the other side of a connection that says nothing is there. */
export function keepAlive(kit: RelayContext, fd: number): void {
  setOption(kit, fd, SOL_SOCKET, SO_KEEPALIVE, 1);
  setOption(kit, fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEP_ALIVE_S);
  // As Node does: it is gone when it does not answer ten times, a second apart.
  setOption(kit, fd, IPPROTO_TCP, TCP_KEEPINTVL, 1);
  setOption(kit, fd, IPPROTO_TCP, TCP_KEEPCNT, 10);
}

/** One end of the connection `fd`. */
export function endOf(
  { library }: RelayContext,
  fd: number,
  call: 'getpeername' | 'getsockname',
): SocketEndpoint {
  const address = Buffer.alloc(SOCKET_ADDRESS_BYTES);
  const length = Buffer.from([SOCKET_ADDRESS_BYTES, 0, 0, 0]);
  library.functions[call](fd, address, length);
  return readSocketAddress(library, address);
}

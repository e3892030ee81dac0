/**
 * Addresses of internet sockets as the kernel takes and gives them (`struct sockaddr_in`, `sockaddr_in6`).
 *
 * Invariant: text is as Node writes it: `::ffff:10.0.0.1` for IPv4 on an IPv6 socket.
 */
import { AF_INET, AF_INET6, type Libc } from './libc.ts';

/** One end of a connection. */
export interface SocketEnd {
  readonly address: string;
  readonly port: number;
}

/** Of IPv4 or IPv6. */
export type AddressFamily = typeof AF_INET | typeof AF_INET6;

/** The longer of the two structures, bytes. */
export const SOCKET_ADDRESS_BYTES = 28;
const TEXT_BYTES = 46;

/** Writes `address` and `port` into `target`; gives the family, or null where `address` is a name. */
export function writeSocketAddress(
  { functions }: Libc,
  target: Buffer,
  { address, port }: SocketEnd,
): AddressFamily | null {
  const isSix = address.includes(':');
  const error = (isSix ? functions.uv_ip6_addr : functions.uv_ip4_addr)(address, port, target);
  if (error !== 0) return null;
  return isSix ? AF_INET6 : AF_INET;
}

/** Bytes of the structure of `family`. */
export function socketAddressBytes(family: AddressFamily): number {
  return family === AF_INET ? 16 : SOCKET_ADDRESS_BYTES;
}

/** What `source` says; an empty address where it is of another family. */
export function readSocketAddress({ functions }: Libc, source: Buffer): SocketEnd {
  const text = Buffer.alloc(TEXT_BYTES);
  if (functions.uv_ip_name(source, text, BigInt(TEXT_BYTES)) !== 0) return { address: '', port: 0 };
  return { address: text.toString('latin1', 0, text.indexOf(0)), port: source.readUInt16BE(2) };
}

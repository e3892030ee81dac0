/**
 * Converts between text and `struct sockaddr_in` or `sockaddr_in6`. Text is in Node's format: `::ffff:10.0.0.1` for
 * IPv4 on an IPv6 socket.
 */
import { AF_INET, AF_INET6, type Libc } from './libc.ts';

/** One end of a connection. */
export interface SocketEnd {
  readonly address: string;
  readonly port: number;
}

export type AddressFamily = typeof AF_INET | typeof AF_INET6;

/** Size of `sockaddr_in6`, the larger of the two structures. */
export const SOCKET_ADDRESS_BYTES = 28;
const TEXT_BYTES = 46;

/** Writes `address` and `port` into `target`. Returns the family, or null if `address` is not an IP address. */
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

/** Size of the `sockaddr` of `family`. */
export function socketAddressBytes(family: AddressFamily): number {
  return family === AF_INET ? 16 : SOCKET_ADDRESS_BYTES;
}

/** Decodes a `sockaddr`. The address is empty for a family other than IPv4 or IPv6. */
export function readSocketAddress({ functions }: Libc, source: Buffer): SocketEnd {
  const text = Buffer.alloc(TEXT_BYTES);
  if (functions.uv_ip_name(source, text, BigInt(TEXT_BYTES)) !== 0) return { address: '', port: 0 };
  return { address: text.toString('latin1', 0, text.indexOf(0)), port: source.readUInt16BE(2) };
}

/**
 * Encodes PROXY protocol headers, v1 (text) and v2 (binary), which give a task the client's address.
 *
 * Both addresses have the same family; an IPv4 client on an IPv6 socket is reported as IPv4.
 *
 * @see https://www.haproxy.org/download/3.0/doc/proxy-protocol.txt
 */
import { Buffer } from 'node:buffer';
import { formatIpAddress, type IpAddress, parseIpAddress } from '../model/network/ip-address.ts';

/** One end of a connection. */
export interface SocketEndpoint {
  readonly address: string;
  readonly port: number;
}

const SIGNATURE = Buffer.from([0x0d, 0x0a, 0x0d, 0x0a, 0x00, 0x0d, 0x0a, 0x51, 0x55, 0x49, 0x54, 0x0a]);
const PROXIED = 0x21;
const TCP_OVER: Readonly<Record<4 | 6, number>> = { 4: 0x11, 6: 0x21 };

/** The header for a TCP connection from `source` that came in at `destination`. */
export function proxyHeader(
  version: 'v1' | 'v2',
  source: SocketEndpoint,
  destination: SocketEndpoint,
): Buffer {
  const from = parseIpAddress(source.address);
  const to = parseIpAddress(destination.address);
  if (from === null || to === null || from.version !== to.version) {
    return version === 'v1'
      ? Buffer.from('PROXY UNKNOWN\r\n')
      : Buffer.concat([SIGNATURE, Buffer.from([PROXIED, 0, 0, 0])]);
  }
  if (version === 'v1') {
    const addresses = `${formatIpAddress(from)} ${formatIpAddress(to)}`;
    return Buffer.from(`PROXY TCP${from.version} ${addresses} ${source.port} ${destination.port}\r\n`);
  }
  const ports = Buffer.alloc(4);
  ports.writeUInt16BE(source.port, 0);
  ports.writeUInt16BE(destination.port, 2);
  const payload = Buffer.concat([bytesOf(from), bytesOf(to), ports]);
  return Buffer.concat([
    SIGNATURE,
    Buffer.from([PROXIED, TCP_OVER[from.version], 0, payload.length]),
    payload,
  ]);
}

function bytesOf({ version, value }: IpAddress): Buffer {
  return Buffer.from(value.toString(16).padStart(version === 4 ? 8 : 32, '0'), 'hex');
}

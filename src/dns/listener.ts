/**
 * The DNS server's UDP and TCP sockets on one address and port, which exchange raw messages with a handler.
 *
 * There are at most {@link CONNECTIONS_MAX} TCP connections, each with an idle timeout and a limit on queries in
 * flight. An oversized message closes its connection.
 */
import { once } from 'node:events';
import { createServer, isIPv6, type Server, type Socket } from 'node:net';
import { SwarmdError, systemErrorCode } from '../base/errors.ts';
import { type DatagramSocket, openDatagramSocket } from '../system/datagrams.ts';
import { listenTcp } from '../system/listeners.ts';
import type { NetworkNamespace } from '../system/network-namespace.ts';

export type Transport = 'udp' | 'tcp';

/** Where a message came from. */
export interface MessageOrigin {
  readonly address: string;
  readonly transport: Transport;
}

/**
 * Returns the response to a message, or null for none. `message` is valid only during the call. It must neither throw
 * nor reject.
 */
export type MessageHandler = (
  message: Buffer,
  origin: MessageOrigin,
) => Buffer | null | Promise<Buffer | null>;

/** Largest DNS query accepted, bytes. */
export const QUERY_BYTES_MAX = 4_096;
/** TCP connections of one listener; more are closed at once. */
export const CONNECTIONS_MAX = 256;
const PIPELINE_MAX = 16;
const IDLE_MS = 10_000;
const PORT_TRIES = 10;

/** UDP and TCP sockets bound to one address. */
export class DnsListener {
  readonly host: string;
  readonly port: number;
  readonly #udp: DatagramSocket;
  readonly #tcp: Server;
  readonly #connections = new Set<Socket>();
  readonly #handler: MessageHandler;

  private constructor(host: string, udp: DatagramSocket, tcp: Server, handler: MessageHandler) {
    this.host = host;
    this.port = udp.port;
    this.#udp = udp;
    this.#tcp = tcp;
    this.#handler = handler;
    tcp.on('error', () => {});
    tcp.maxConnections = CONNECTIONS_MAX;
    tcp.on('connection', (socket) => this.#serve(socket));
  }

  /**
   * Binds both sockets; port 0 takes any port free for both. Rejects with PORT_IN_USE, UNAVAILABLE (the address does
   * not exist on this machine, yet) or PERMISSION_DENIED.
   */
  static async open(host: string, port: number, handler: MessageHandler): Promise<DnsListener> {
    for (let tries = 1; ; tries++) {
      const tcp = createServer({ allowHalfOpen: true, noDelay: true });
      try {
        await listenTcp(tcp, { host, port }, `dns/tcp/${host}/${port}`);
        const bound = tcp.address();
        const boundPort = typeof bound === 'object' && bound !== null ? bound.port : port;
        const udp = await openDatagramSocket(
          host,
          boundPort,
          (message, address) => handler(message, { address, transport: 'udp' }),
          `dns/udp/${host}/${port}`,
        );
        return new DnsListener(host, udp, tcp, handler);
      } catch (cause) {
        if (tcp.listening) tcp.close();
        // With port 0, the port chosen for TCP may be taken for UDP.
        if (port === 0 && systemErrorCode(cause) === 'EADDRINUSE' && tries < PORT_TRIES) continue;
        throw listenError(host, port, cause);
      }
    }
  }

  /** Binds both sockets to an IPv4 address in another network namespace. A successor creates its own. */
  static async openIn(
    namespace: NetworkNamespace,
    host: string,
    port: number,
    handler: MessageHandler,
  ): Promise<DnsListener> {
    const tcp = createServer({ allowHalfOpen: true, noDelay: true });
    try {
      tcp.listen({ fd: namespace.bindTcp(host, port) });
      await once(tcp, 'listening');
      const udp = await namespace.run(() =>
        openDatagramSocket(host, port, (message, address) => handler(message, { address, transport: 'udp' })),
      );
      return new DnsListener(host, udp, tcp, handler);
    } catch (cause) {
      if (tcp.listening) tcp.close();
      throw listenError(host, port, cause);
    }
  }

  /** Closes the sockets and every connection. */
  async close(): Promise<void> {
    for (const socket of this.#connections) socket.destroy();
    await Promise.all([new Promise<void>((resolve) => this.#tcp.close(() => resolve())), this.#udp.close()]);
  }

  #serve(socket: Socket): void {
    this.#connections.add(socket);
    const origin: MessageOrigin = { address: socket.remoteAddress ?? '', transport: 'tcp' };
    let pending: Buffer = Buffer.alloc(0);
    let inFlight = 0;
    let ended = false;
    const settle = (): void => {
      if (inFlight < PIPELINE_MAX) socket.resume();
      if (ended && inFlight === 0) socket.end();
    };
    const respond = async (message: Buffer): Promise<void> => {
      const response = await this.#handler(message, origin);
      inFlight--;
      if (response === null) socket.destroy();
      else if (socket.writable) socket.write(frame(response));
      settle();
    };
    socket.setTimeout(IDLE_MS, () => socket.destroy());
    socket.on('error', () => {});
    socket.on('close', () => this.#connections.delete(socket));
    socket.on('end', () => {
      ended = true;
      settle();
    });
    socket.on('data', (chunk: Buffer) => {
      pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk]);
      while (pending.length >= 2) {
        const length = pending.readUInt16BE(0);
        if (length > QUERY_BYTES_MAX) {
          socket.destroy();
          return;
        }
        if (pending.length < 2 + length) break;
        const message = pending.subarray(2, 2 + length);
        pending = pending.subarray(2 + length);
        inFlight++;
        void respond(message);
      }
      if (inFlight >= PIPELINE_MAX) socket.pause();
    });
  }
}

/** Prefixes a message with its two-byte length, for TCP. */
export function frame(message: Buffer): Buffer {
  const length = Buffer.alloc(2);
  length.writeUInt16BE(message.length);
  return Buffer.concat([length, message]);
}

function listenError(host: string, port: number, cause: unknown): SwarmdError {
  const where = `${isIPv6(host) ? `[${host}]` : host}:${port}`;
  const details = { host, port };
  switch (systemErrorCode(cause)) {
    case 'EADDRINUSE':
      return new SwarmdError(
        'PORT_IN_USE',
        `the DNS address ${where} is in use by another process; stop it or choose another address`,
        { cause, details },
      );
    case 'EADDRNOTAVAIL':
      return new SwarmdError('UNAVAILABLE', `the DNS address ${where} is not on this machine`, {
        cause,
        details,
      });
    case 'EACCES':
      return new SwarmdError(
        'PERMISSION_DENIED',
        `the DNS address ${where} requires root; choose a port above 1023`,
        { cause, details },
      );
    default:
      return new SwarmdError('INTERNAL', `the DNS server cannot listen on ${where}`, { cause, details });
  }
}

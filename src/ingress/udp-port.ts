/**
 * One published UDP port. Each client address and port is a session, with its own socket to one backend.
 *
 * At `sessionsMax` the least recently used session is evicted. A session also ends when it is idle, or its backend is
 * removed or unreachable; the client's next datagram starts a new one. The kernel chooses the source address of
 * replies, which on a host with several addresses may not be the one that the client used.
 */
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import type { Clock, Timer } from '../base/clock.ts';
import { bindUdp } from '../system/listeners.ts';
import { backendKey } from './balancer.ts';
import type { PortBackends } from './backends.ts';
import type { Backend } from './table.ts';
import { isWithoutIpv6 } from './tcp-port.ts';

export interface UdpPortOptions {
  readonly port: number;
  /** The only address to listen on. Default: all of them. */
  readonly address?: string | undefined;
  readonly sessionsMax: number;
  /** A session expires after this long without a datagram in either direction. */
  readonly idleMs: number;
}

interface Session {
  readonly backend: Backend;
  readonly socket: Socket;
  /** Datagrams from before the socket was connected; null once it is. */
  early: Buffer[] | null;
  lastUsedMs: number;
  closed: boolean;
}

/** Datagrams kept for a session whose socket is not connected yet; later ones are dropped. */
const EARLY_MAX = 16;
const NONE: ReadonlySet<string> = new Set();

/** A published UDP port. */
export class UdpPort {
  readonly #options: UdpPortOptions;
  readonly #backends: PortBackends;
  readonly #clock: Clock;
  /** By client `address port`, least recently used first. */
  readonly #sessions = new Map<string, Session>();
  #socket: Socket | null = null;
  #sweep: Timer | null = null;
  /** Datagrams dropped because there was no backend. */
  unserved = 0;

  constructor(options: UdpPortOptions, deps: { readonly backends: PortBackends; readonly clock: Clock }) {
    this.#options = options;
    this.#backends = deps.backends;
    this.#clock = deps.clock;
  }

  get connections(): number {
    return this.#sessions.size;
  }

  /** The bound port, or the requested one before `open`. */
  get port(): number {
    return this.#socket?.address().port ?? this.#options.port;
  }

  /** Listens on its address, or on all of IPv4 and IPv6. Rejects with the system's error. */
  async open(): Promise<void> {
    const { address } = this.#options;
    try {
      await this.#listen(address === undefined || address.includes(':') ? 'udp6' : 'udp4');
    } catch (error) {
      if (address !== undefined || !isWithoutIpv6(error)) throw error;
      await this.#listen('udp4');
    }
    this.#scheduleSweep();
  }

  /** Closes the sessions of removed backends. */
  dropRemoved(): void {
    const keys = new Set(this.#backends.all.map(backendKey));
    for (const [client, session] of this.#sessions) {
      if (!keys.has(backendKey(session.backend))) this.#end(client, session);
    }
  }

  /** Closes the port and every session. */
  async close(): Promise<void> {
    this.#sweep?.cancel();
    this.#sweep = null;
    for (const [client, session] of this.#sessions) this.#end(client, session);
    const socket = this.#socket;
    this.#socket = null;
    if (socket !== null) await new Promise<void>((resolve) => socket.close(() => resolve()));
  }

  async #listen(type: 'udp4' | 'udp6'): Promise<void> {
    const { port, address } = this.#options;
    const socket = createSocket({ type });
    try {
      const at = address === undefined ? { port } : { address, port };
      await bindUdp(socket, at, `ingress/${address ?? type}/${port}`);
    } catch (error) {
      socket.close();
      throw error;
    }
    socket.on('error', () => {});
    socket.on('message', (datagram, from) => this.#receive(datagram, from));
    // A successor has taken over: clients start new sessions there.
    socket.once('close', () => {
      if (this.#socket !== socket) return;
      this.#socket = null;
      void this.close();
    });
    this.#socket = socket;
  }

  #receive(datagram: Buffer, from: RemoteInfo): void {
    const client = `${from.address} ${from.port}`;
    let session = this.#sessions.get(client);
    if (session === undefined) {
      const backend = this.#backends.choose(NONE, { remote: from });
      if (backend === null) {
        this.unserved++;
        return;
      }
      this.#evictIfFull();
      session = this.#begin(client, from, backend);
    } else {
      this.#sessions.delete(client);
    }
    this.#sessions.set(client, session);
    session.lastUsedMs = this.#clock.monotonicMs();
    if (session.early === null) send(session.socket, datagram);
    else if (session.early.length < EARLY_MAX) session.early.push(datagram);
  }

  #begin(client: string, from: RemoteInfo, backend: Backend): Session {
    const socket = createSocket(backend.host.includes(':') ? 'udp6' : 'udp4');
    const session: Session = { backend, socket, early: [], lastUsedMs: 0, closed: false };
    socket.on('error', () => {
      // Usually ICMP port unreachable from the backend.
      this.#backends.failed(backend);
      this.#end(client, session);
    });
    socket.on('message', (reply) => {
      session.lastUsedMs = this.#clock.monotonicMs();
      this.#backends.succeeded(backend);
      try {
        this.#socket?.send(reply, from.port, from.address, () => {});
      } catch {
        // The client's address is unusable; drop the datagram.
      }
    });
    socket.connect(backend.port, backend.host, () => {
      if (session.closed) return;
      for (const datagram of session.early ?? []) send(socket, datagram);
      session.early = null;
    });
    return session;
  }

  #evictIfFull(): void {
    if (this.#sessions.size < this.#options.sessionsMax) return;
    const oldest = this.#sessions.entries().next();
    if (oldest.done !== true) this.#end(...oldest.value);
  }

  #end(client: string, session: Session): void {
    if (this.#sessions.get(client) === session) this.#sessions.delete(client);
    if (session.closed) return;
    session.closed = true;
    session.socket.close();
  }

  #scheduleSweep(): void {
    this.#sweep = this.#clock.setTimer(Math.max(50, this.#options.idleMs / 4), () => {
      const idleSinceMs = this.#clock.monotonicMs() - this.#options.idleMs;
      for (const [client, session] of this.#sessions) {
        if (session.lastUsedMs <= idleSinceMs) this.#end(client, session);
      }
      this.#scheduleSweep();
    });
  }
}

/** Sends a datagram, or drops it on an error. */
function send(socket: Socket, datagram: Buffer): void {
  try {
    socket.send(datagram, () => {});
  } catch {
    // The socket was closed by an error that is still to be reported.
  }
}

/**
 * The socket interface that published TCP ports use, and its implementation on Node's sockets. The other implementation
 * is `relay/`.
 *
 * In both, each direction of a joined pair has backpressure and half-closes independently. A reset on one side resets
 * the other, so that a truncated body never looks complete.
 */
import { connect, createServer, type Socket } from 'node:net';
import { systemErrorCode } from '../base/errors.ts';
import { listenTcp } from '../system/listeners.ts';
import type { SocketEndpoint } from './proxy-protocol.ts';

/** The result of a connect. `own-failure` is a resource shortage on this node, and says nothing about the backend. */
export type DialOutcome = 'connected' | 'failed' | 'own-failure';

/** A connection from a client or to a backend. Its owner must join or reset it. */
export interface TcpSocket {
  readonly remote: SocketEndpoint;
  readonly local: SocketEndpoint;
  /** Called once, when the connection is closed. */
  onClose: (() => void) | null;
  /** Relays data in both directions until both have ended. `first` is sent to `upstream` before any other data. */
  join(upstream: TcpSocket, first: Buffer | null): void;
  /** Resets this connection and the one it is joined with. */
  reset(): void;
}

/** Where to connect: an address or a name. */
export interface Target {
  readonly host: string;
  readonly port: number;
}

export interface TcpListener {
  readonly port: number;
  /** Releases the port at once; connections continue. Resolves no later than when the last of them has closed. */
  close(): Promise<void>;
}

/** A factory for listeners and outgoing connections. */
export interface TcpSockets {
  /** Rejects with the system's error. */
  listen(at: SocketEndpoint, onClient: (client: TcpSocket) => void): Promise<TcpListener>;
  /** Connects to `to`. `onOutcome` is called once, asynchronously, unless the socket is reset first. */
  connect(to: Target, onOutcome: (outcome: DialOutcome) => void): TcpSocket;
  /** Releases all remaining resources. */
  close(): void;
}

/** Listen backlog of a published TCP port. */
export const BACKLOG = 4_096;
/** Idle time before TCP keepalive probes start on a proxied connection, seconds. */
export const KEEP_ALIVE_S = 60;
const OWN_FAILURES = new Set(['EMFILE', 'ENFILE', 'ENOBUFS', 'ENOMEM', 'EADDRNOTAVAIL', 'EAGAIN']);

/** Classifies a connect error by its system code. */
export function outcomeOf(code: string | undefined): DialOutcome {
  return OWN_FAILURES.has(code ?? '') ? 'own-failure' : 'failed';
}

/** The name under which a listening socket passes to the next data-plane process. */
export function listenerName({ address, port }: SocketEndpoint): string {
  return `ingress/tcp/${address}/${port}`;
}

export const nodeSockets: TcpSockets = {
  async listen(at, onClient) {
    const server = createServer({ allowHalfOpen: true, noDelay: true, pauseOnConnect: true });
    server.on('connection', (client) => onClient(new NodeSocket(client)));
    await listenTcp(server, { host: at.address, port: at.port, backlog: BACKLOG }, listenerName(at));
    // A failed accept, as with EMFILE, must not close the port.
    server.on('error', () => {});
    const bound = server.address();
    return {
      port: typeof bound === 'object' && bound !== null ? bound.port : at.port,
      close: () => new Promise((closed) => void server.close(() => closed())),
    };
  },
  connect({ host, port }, onOutcome) {
    const socket = connect({ host, port, allowHalfOpen: true, noDelay: true });
    const onError = (error: Error): void => onOutcome(outcomeOf(systemErrorCode(error)));
    socket.once('error', onError);
    socket.once('connect', () => {
      socket.off('error', onError);
      onOutcome('connected');
    });
    return new NodeSocket(socket);
  },
  close() {},
};

class NodeSocket implements TcpSocket {
  readonly #socket: Socket;
  onClose: (() => void) | null = null;

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('error', () => socket.destroy());
    socket.once('close', () => this.onClose?.());
  }

  get remote(): SocketEndpoint {
    return { address: this.#socket.remoteAddress ?? '', port: this.#socket.remotePort ?? 0 };
  }

  get local(): SocketEndpoint {
    return { address: this.#socket.localAddress ?? '', port: this.#socket.localPort ?? 0 };
  }

  join(upstream: NodeSocket, first: Buffer | null): void {
    const [one, other] = [this.#socket, upstream.#socket];
    if (one.destroyed) {
      upstream.reset();
      return;
    }
    if (first !== null) other.write(first);
    for (const socket of [one, other]) socket.setKeepAlive(true, KEEP_ALIVE_S * 1_000);
    linkClose(one, other);
    linkClose(other, one);
    one.pipe(other);
    other.pipe(one);
  }

  reset(): void {
    // A reset would first wait for the connect to finish.
    if (this.#socket.connecting) this.#socket.destroy();
    else this.#socket.resetAndDestroy();
  }
}

/** Resets `to` if `from` closes before both its directions have ended. Otherwise `to` flushes and closes by itself. */
function linkClose(from: Socket, to: Socket): void {
  from.once('close', (hadError) => {
    if (to.destroyed || (!hadError && from.readableEnded && from.writableFinished)) return;
    to.resetAndDestroy();
  });
}

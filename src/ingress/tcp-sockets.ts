/**
 * What a published TCP port needs of sockets, and Node's own as one way to have it; the others are {@link Relay}.
 *
 * Invariants of every way: once joined, each direction ends on its own (half-close) and is read no faster than the other
 * side takes it; a reset on one side is a reset on the other, so that a cut body never looks complete.
 */
import { connect, createServer, type Socket } from 'node:net';
import { systemErrorCode } from '../base/errors.ts';
import { listenTcp } from '../system/listeners.ts';
import type { SocketEndpoint } from './proxy-protocol.ts';

/** How a try to connect ended; a failure of this node's own says nothing about the other side. */
export type DialOutcome = 'connected' | 'failed' | 'own-failure';

/** A connection: a client's, or one to a task. Whoever gets it joins or resets it. */
export interface TcpSocket {
  readonly remote: SocketEndpoint;
  readonly local: SocketEndpoint;
  /** Called once, when the connection is gone. */
  onGone: (() => void) | null;
  /** Carries bytes both ways from now on, `first` before all others to `upstream`, until both sides are done. */
  join(upstream: TcpSocket, first: Buffer | null): void;
  /** Ends it, and what it is joined with, at once. */
  reset(): void;
}

/** Where to connect: an address or a name. */
export interface Target {
  readonly host: string;
  readonly port: number;
}

/** Where clients come in. */
export interface TcpListener {
  readonly port: number;
  /** Lets go of the port at once; connections go on. Resolves, at the latest, when the last of them has ended. */
  close(): Promise<void>;
}

/** Makes sockets. */
export interface TcpSockets {
  /** Rejects with the system's error. */
  listen(at: SocketEndpoint, onClient: (client: TcpSocket) => void): Promise<TcpListener>;
  /** Connects to `to`; `onOutcome` is called once, in a later turn, unless the socket is reset before. */
  connect(to: Target, onOutcome: (outcome: DialOutcome) => void): TcpSocket;
  /** Ends everything that is left. */
  close(): void;
}

/** Connections that wait to be accepted. */
export const BACKLOG = 4_096;
/** Time after which a connection that says nothing is asked whether it is there, seconds. */
export const KEEP_ALIVE_S = 60;
const OWN_FAILURES = new Set(['EMFILE', 'ENFILE', 'ENOBUFS', 'ENOMEM', 'EADDRNOTAVAIL', 'EAGAIN']);

/** What a failure to connect with this code of the system says. */
export function outcomeOf(code: string | undefined): DialOutcome {
  return OWN_FAILURES.has(code ?? '') ? 'own-failure' : 'failed';
}

/** The name under which a listening socket passes to the next data-plane process. */
export function listenerName({ address, port }: SocketEndpoint): string {
  return `ingress/tcp/${address}/${port}`;
}

/** Node's sockets. */
export const nodeSockets: TcpSockets = {
  async listen(at, onClient) {
    const server = createServer({ allowHalfOpen: true, noDelay: true, pauseOnConnect: true });
    server.on('connection', (client) => onClient(new NodeSocket(client)));
    await listenTcp(server, { host: at.address, port: at.port, backlog: BACKLOG }, listenerName(at));
    // Failing to accept one connection (no file descriptor left) must not end the port.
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
  onGone: (() => void) | null = null;

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('error', () => socket.destroy());
    socket.once('close', () => this.onGone?.());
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
    // One that is not connected yet would first wait for that.
    if (this.#socket.connecting) this.#socket.destroy();
    else this.#socket.resetAndDestroy();
  }
}

/** When `from` is gone before it had said and heard everything, `to` is reset. Else `to` ends by itself, flushed. */
function linkClose(from: Socket, to: Socket): void {
  from.once('close', (hadError) => {
    if (to.destroyed || (!hadError && from.readableEnded && from.writableFinished)) return;
    to.resetAndDestroy();
  });
}

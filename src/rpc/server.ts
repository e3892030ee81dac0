/**
 * The RPC server: one TCP port for all node-to-node traffic. It owns the listener and every accepted socket.
 *
 * A client presents a certificate issued by this cluster's root, or none, in which case the handlers only let it join.
 * Any other certificate is rejected with a reason. Handshakes are limited in number and duration, and further sockets
 * may queue for them (ADR 83).
 */
import { constants } from 'node:crypto';
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import { createServer as createHttpsServer, type Server as HttpsServer } from 'node:https';
import {
  type AddressInfo,
  createServer as createNetServer,
  type Server as NetServer,
  type Socket,
} from 'node:net';
import { type TlsOptions, TLSSocket } from 'node:tls';
import { type WebSocket, WebSocketServer } from 'ws';
import { timesOf } from '../base/steady-time.ts';
import type { Clock, Timer } from '../base/clock.ts';
import { errorMessage, invalidArgument, SwarmdError, systemErrorCode } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { Result } from '../base/result.ts';
import { describeCertificateRefusal, verifyNodeCertificate } from '../pki/node-certificate.ts';
import { boundHost, formatAddress, type HostPort } from './address.ts';
import { rpcPath } from './client.ts';
import { frameBytesMax, PeerConnection } from './connection.ts';
import { createRpcCounters, type RpcCounters } from './counters.ts';
import {
  anonymousLimits,
  defaultLimits,
  defaultServerLimits,
  type RpcLimits,
  type ServerLimits,
  socketsMax,
} from './limits.ts';
import { verifyClient } from './peer-verification.ts';
import { type SharedTimer, sharedTimerOf } from './shared-timer.ts';
import type {
  PeerIdentity,
  RpcConnection,
  RpcHandlers,
  ServerCredentials,
  KeepaliveConnection,
} from './types.ts';
import { acceptKeepalive, keepaliveTokenOf } from './keepalive-connection.ts';
import { unmapped } from '../model/network/ip-address.ts';
import { isRouterHello } from './router-connection.ts';

export interface ListenOptions {
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
  readonly credentials: ServerCredentials;
  readonly handlers: RpcHandlers;
  readonly clock: Clock;
  readonly log: Logger;
  /** Authorizes an authenticated node. A rejected one (a removed node) gets PERMISSION_DENIED with the reason. */
  readonly admit?: (peer: PeerIdentity) => Result<PeerIdentity>;
  /** Receives a keepalive connection and its token. Returns false if the token is unknown. */
  readonly onKeepalive?: (token: string, keepalive: KeepaliveConnection) => boolean;
  /** Receives a router's connection before its handshake. Resolves with whether it was accepted. */
  readonly onRouter?: (socket: Socket) => Promise<boolean>;
  /** Called for each new connection before any of its messages is handled. */
  readonly onConnection?: (connection: RpcConnection) => void;
  /** How many sockets may wait for a handshake now. If omitted, none. */
  readonly queueMax?: () => number;
  readonly limits?: Partial<RpcLimits>;
  readonly serverLimits?: Partial<ServerLimits>;
  readonly counters?: RpcCounters;
}

/** A long queue means a busy server, whose own slowness must not end the handshakes that it has begun. */
const HANDSHAKE_MS_PER_QUEUED = 10;
const HANDSHAKE_STEP_MS = 1_000;
/** In this period, a host's refusal is logged once, for so many hosts. */
const REFUSAL_LOG_MS = 600_000;
const REFUSALS_LOGGED_MAX = 256;

/** A socket that is still in its handshake, or whose client has no certificate. */
interface PendingSocket {
  readonly timer: Timer;
  isOpen: boolean;
}

/** Accepts connections from members and joining nodes. */
export class RpcServer {
  readonly #options: ListenOptions;
  readonly #limits: RpcLimits;
  readonly #ticks: SharedTimer;
  readonly #serverLimits: ServerLimits;
  readonly #counters: RpcCounters;
  readonly #net: NetServer;
  readonly #https: HttpsServer;
  readonly #members: WebSocketServer;
  readonly #joiners: WebSocketServer;
  /** Unauthenticated sockets, by remote address. */
  readonly #unauthenticated = new Map<string, PendingSocket>();
  /** Unread sockets that wait for a handshake, oldest first. The newest go first, since the oldest may have given up. */
  readonly #queue: Socket[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #connections = new Set<PeerConnection>();
  #logged = { untilMs: -Infinity, keys: new Set<string>() };
  #rootPem: string;
  #port: number;
  #closing: Promise<void> | null = null;

  /**
   * Starts a server. Rejects with PORT_IN_USE, PERMISSION_DENIED or INVALID_ARGUMENT (not a local address, or unusable
   * credentials).
   */
  static async listen(options: ListenOptions): Promise<RpcServer> {
    const server = new RpcServer(options);
    await server.#listen();
    return server;
  }

  private constructor(options: ListenOptions) {
    this.#options = options;
    this.#limits = { ...defaultLimits, ...options.limits };
    this.#ticks = sharedTimerOf(options.clock, this.#limits.pingIntervalMs);
    this.#serverLimits = { ...defaultServerLimits, connectionsMax: socketsMax(), ...options.serverLimits };
    this.#counters = options.counters ?? createRpcCounters();
    this.#rootPem = options.credentials.rootPem;
    this.#port = options.port;
    this.#https = createHttpsServer({
      ...tlsOptions(options.credentials),
      maxHeaderSize: 8192,
    });
    this.#members = socketServer(this.#limits.messageBytesMax);
    this.#joiners = socketServer(Math.min(anonymousLimits.messageBytesMax, this.#limits.messageBytesMax));
    this.#net = createNetServer({ noDelay: true, pauseOnConnect: true }, (socket) => this.#onSocket(socket));
    this.#https.on('upgrade', (request, socket, head) => {
      if (socket instanceof TLSSocket) this.#onUpgrade(request, socket, head);
      else socket.destroy();
    });
    this.#https.on('request', (_request, response) => {
      response.writeHead(426, { 'content-type': 'text/plain', connection: 'close' });
      response.end('This is the node-to-node port of swarmd. Use the swarmd command, or its HTTP API.\n');
    });
    this.#https.on('tlsClientError', (error, socket) => {
      options.log.debug('a TLS handshake failed', { error: error.message });
      socket.destroy();
    });
    this.#https.on('clientError', (_error, socket) => socket.destroy());
  }

  #listen(): Promise<void> {
    const { host, port } = this.#options;
    return new Promise((resolve, reject) => {
      const onError = (error: Error): void => reject(describeListenFailure(error, formatAddress(host, port)));
      this.#net.once('error', onError);
      // After a failover all nodes connect at once. The kernel caps this at net.core.somaxconn.
      this.#net.listen({ host: boundHost(host), port, backlog: this.#serverLimits.connectionsMax }, () => {
        this.#net.off('error', onError);
        this.#port = (this.#net.address() as AddressInfo).port;
        this.#net.on('error', (error) => this.#options.log.error('the RPC port failed to accept', { error }));
        resolve();
      });
    });
  }

  /** The configured host and the port actually bound. */
  get address(): HostPort {
    return { host: this.#options.host, port: this.#port };
  }

  connections(): Iterable<RpcConnection> {
    return this.#connections.values();
  }

  /** Uses new credentials for new connections; open ones stay. Throws INVALID_ARGUMENT when unusable. */
  setCredentials(credentials: ServerCredentials): void {
    this.#https.setSecureContext(tlsOptions(credentials));
    this.#rootPem = credentials.rootPem;
  }

  #onSocket(socket: Socket): void {
    socket.on('error', () => {});
    if (this.#closing !== null || this.#sockets.size >= this.#serverLimits.connectionsMax)
      return this.#refuse(socket);
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    this.#queue.push(socket);
    this.#beginHandshakes();
    const surplus = this.#queue.length - (this.#options.queueMax?.() ?? 0);
    for (const oldest of this.#queue.splice(0, surplus)) this.#refuse(oldest);
  }

  #refuse(socket: Socket): void {
    this.#counters.clientsRefused++;
    socket.destroy();
  }

  #beginHandshakes(): void {
    while (this.#closing === null && this.#unauthenticated.size < this.#serverLimits.unauthenticatedMax) {
      const socket = this.#queue.pop();
      if (socket === undefined) return;
      // A socket that was reset while it waited has no address.
      if (socket.remoteAddress === undefined) socket.destroy();
      else this.#beginHandshake(socket);
    }
  }

  #beginHandshake(socket: Socket): void {
    const key = keyOf(socket);
    let isLate = false;
    const timer = this.#setHandshakeTimer(() => {
      isLate = true;
      socket.destroy();
    });
    let hasSent = false;
    const pending: PendingSocket = { timer, isOpen: false };
    this.#unauthenticated.set(key, pending);
    socket.once('close', () => {
      this.#unauthenticated.delete(key);
      timer.cancel();
      // A peer that connects and leaves without a byte has only probed the port.
      if (!pending.isOpen && (hasSent || isLate) && this.#closing === null) this.#counters.clientsRefused++;
      this.#beginHandshakes();
    });
    socket.once('readable', () => {
      hasSent = socket.readableLength > 0;
      this.#onFirstBytes(socket, key);
    });
  }

  /**
   * Counts the time in steps, so that a stall of this process counts as one. The queue is measured at each step, since
   * the first handshakes of a failover begin before it has grown.
   */
  #setHandshakeTimer(onLate: () => void): Timer {
    let queuedMax = 0;
    let countedMs = 0;
    let timer: Timer | undefined;
    const step = (): void => {
      queuedMax = Math.max(queuedMax, this.#queue.length);
      const allowedMs = this.#serverLimits.handshakeTimeoutMs + queuedMax * HANDSHAKE_MS_PER_QUEUED;
      if (countedMs >= allowedMs) return onLate();
      const stepMs = Math.min(HANDSHAKE_STEP_MS, allowedMs - countedMs);
      countedMs += stepMs;
      timer = this.#options.clock.setTimer(stepMs, step);
    };
    step();
    return { cancel: () => timer?.cancel() };
  }

  /** Hands the socket to TLS, unless it starts with the greeting of a keepalive connection. */
  #onFirstBytes(socket: Socket, key: string): void {
    const head = socket.read() as Buffer | null;
    const token = head === null ? null : keepaliveTokenOf(head);
    if (token === null) {
      if (head !== null) socket.unshift(head);
      if (head !== null && isRouterHello(head)) void this.#onRouter(socket, key);
      else this.#https.emit('connection', socket);
      return;
    }
    const keepalive = acceptKeepalive(socket);
    if (this.#options.onKeepalive?.(token, keepalive) !== true) return keepalive.close();
    this.#onHandshakeDone(key, true);
  }

  async #onRouter(socket: Socket, key: string): Promise<void> {
    const isAccepted = await this.#options.onRouter?.(socket).catch((error: unknown) => {
      this.#options.log.warn("failed to accept a router's connection", { error: errorMessage(error) });
    });
    if (isAccepted === true) this.#onHandshakeDone(key, true);
    else socket.destroy();
  }

  /** Marks a socket's handshake as complete. */
  #onHandshakeDone(key: string, isMember: boolean): void {
    const pending = this.#unauthenticated.get(key);
    pending?.timer.cancel();
    if (pending !== undefined) pending.isOpen = true;
    // A joining node still counts as unauthenticated, so that such nodes cannot use up the members' connections.
    if (!isMember) return;
    this.#unauthenticated.delete(key);
    this.#beginHandshakes();
  }

  #onUpgrade(request: IncomingMessage, socket: TLSSocket, head: Buffer): void {
    const refuseClient = (status: number, why: string): void => {
      this.#logRefusal(socket, status, why);
      endWith(socket, status, why);
    };
    if (request.url !== rpcPath)
      return refuseClient(404, `this node speaks only ${rpcPath}; run the same version on both`);
    const peer = verifyClient(socket, this.#rootPem, timesOf(this.#options.clock));
    if (!peer.ok) return refuseClient(401, peer.reason);
    const admitted = peer.value === null ? null : this.#options.admit?.(peer.value);
    if (admitted?.ok === false) return refuseClient(403, admitted.reason);
    const sockets = peer.value === null ? this.#joiners : this.#members;
    sockets.handleUpgrade(request, socket, head, (webSocket) => this.#onOpen(webSocket, socket, peer.value));
  }

  /** A node that waits to be readmitted dials every second, maybe for months. */
  #logRefusal(socket: Socket, status: number, why: string): void {
    const { clock, log } = this.#options;
    if (clock.monotonicMs() >= this.#logged.untilMs)
      this.#logged = { untilMs: clock.monotonicMs() + REFUSAL_LOG_MS, keys: new Set() };
    const { keys } = this.#logged;
    const key = `${socket.remoteAddress} ${status}`;
    const isNew = !keys.has(key) && keys.size < REFUSALS_LOGGED_MAX;
    if (isNew) keys.add(key);
    log[isNew ? 'info' : 'debug']('a client was refused', { remoteAddress: keyOf(socket), why });
  }

  #onOpen(webSocket: WebSocket, transport: TLSSocket, peer: PeerIdentity | null): void {
    const key = keyOf(transport);
    this.#onHandshakeDone(key, peer !== null);
    const connection = new PeerConnection({
      socket: webSocket,
      transport,
      side: 'server',
      peer,
      anonymousClient: peer === null,
      remoteAddress: key,
      handlers: this.#options.handlers,
      clock: this.#options.clock,
      ticks: this.#ticks,
      log: this.#options.log,
      limits: this.#limits,
      counters: this.#counters,
    });
    this.#connections.add(connection);
    void connection.closed.then(() => this.#connections.delete(connection));
    this.#options.onConnection?.(connection);
  }

  /** Stops listening, closes every connection and waits until all sockets are gone. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const stopped = new Promise<void>((resolve) => this.#net.close(() => resolve()));
    const open = [...this.#connections];
    for (const connection of open) connection.close('the node is stopping');
    await Promise.all(open.map((connection) => connection.closed));
    for (const socket of this.#sockets) socket.destroy();
    await stopped;
    this.#https.close();
  }
}

function socketServer(messageBytesMax: number): WebSocketServer {
  return new WebSocketServer({
    noServer: true,
    clientTracking: false,
    perMessageDeflate: false,
    maxPayload: frameBytesMax(messageBytesMax),
  });
}

/** The server's TLS settings. The chain includes the root, because joining nodes know only its digest. */
function tlsOptions(credentials: ServerCredentials): TlsOptions {
  const { rootPem, certificatePem, keyPem } = credentials;
  // Peers judge the dates. A node whose certificate has expired must run to get another.
  const own = verifyNodeCertificate(certificatePem, rootPem, 'any-time');
  if (!own.ok) {
    const why = describeCertificateRefusal(own.reason);
    throw invalidArgument(`this node cannot listen with its own certificate: ${why}`);
  }
  return {
    cert: `${certificatePem.trimEnd()}\n${rootPem}`,
    key: keyPem,
    // verifyClient checks the chain. With a root, OpenSSL would do so too.
    ca: [],
    minVersion: 'TLSv1.3',
    requestCert: true,
    // Clients are verified at the upgrade, where the response can say why they are rejected.
    rejectUnauthorized: false,
    // A resumed session would reuse a verification made under older credentials.
    secureOptions: constants.SSL_OP_NO_TICKET,
  };
}

function keyOf(socket: Socket): string {
  return formatAddress(unmapped(socket.remoteAddress ?? 'unknown'), socket.remotePort ?? 0);
}

/** Rejects an upgrade request with a plain-text reason. */
function endWith(socket: Socket, status: number, why: string): void {
  const body = `${why}\n`;
  socket.on('error', () => socket.destroy());
  socket.end(
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n` +
      `Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  );
}

function describeListenFailure(error: Error, address: string): SwarmdError {
  const failure = (
    code: 'PORT_IN_USE' | 'INVALID_ARGUMENT' | 'PERMISSION_DENIED' | 'UNAVAILABLE',
    why: string,
  ) => new SwarmdError(code, `cannot listen on ${address}: ${why}`, { details: { address }, cause: error });
  switch (systemErrorCode(error)) {
    case 'EADDRINUSE':
      return failure('PORT_IN_USE', 'another process listens there; stop it or choose another --listen-addr');
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
      return failure('INVALID_ARGUMENT', 'not an address of this machine; choose another --listen-addr');
    case 'EACCES':
      return failure('PERMISSION_DENIED', 'ports below 1024 need root; choose a higher port');
    default:
      return failure('UNAVAILABLE', errorMessage(error));
  }
}

/**
 * Tells who sent a request, before its body is read, and ends the request if they lose access.
 * Invariants:
 * 1. No route runs for a request that has no caller.
 * 2. A token that is presented and bad is never treated as absent.
 * 3. A client of a unix socket without a token is let in without looking at any state.
 */
import { type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { systemClock } from '../../base/clock.ts';
import { SwarmdError, toSwarmdError } from '../../base/errors.ts';
import { type Caller, anonymousCaller } from '../../model/access/caller.ts';
import type { Credential } from '../../model/access/identity.ts';
import { allowsAnonymous, findContract } from '../../model/access/permissions.ts';
import { unauthenticated } from '../../model/access/token.ts';
import { SUBSCRIBE_METHOD } from '../../model/frameworks/api.ts';
import { API_PREFIX, statusOfCode, WATCH_METHOD } from '../wire.ts';
import {
  clientBehind,
  isCredential,
  type Peer,
  type Proof,
  proofOf,
  tlsPeer,
  tokenOnlyPeer,
} from './credentials.ts';
import { SignInLimits } from './sign-in-limits.ts';
import { AnonymousConnections } from './anonymous-connections.ts';
import { pathOf } from '../docker/url.ts';
import type { AccessObserver } from './gate.ts';
import type { RefusalPacer } from './pacer.ts';

/** A manager's check of credentials. @see IdentityVerifier */
export interface Verifier {
  verify(credential: Credential, from: string, isRechecked: boolean): Promise<Caller>;
  rechecks(method: string): boolean;
  watch(caller: Caller, end: (reason: SwarmdError) => void, followsReplica?: boolean): () => void;
}

export interface AuthenticatorOptions {
  /** The caller of requests without a token on a unix socket; null on TCP. */
  readonly socketCaller: Caller | null;
  /** Throws NOT_A_MANAGER on a node that has no copy of the state. */
  readonly verifier: (() => Verifier | Promise<Verifier>) | undefined;
  readonly observer?: AccessObserver | undefined;
  readonly pacer: RefusalPacer;
  /** Aborts the signal of a request. */
  abort(response: ServerResponse, reason: SwarmdError): void;
}

/** How long a stream has to send the reason for its end. */
const LAST_WORDS_MS = 1_000;
/** The Docker routes that do nothing but call methods which a manager rechecks. */
const RECHECKED_ROUTES = /^\/(?:services|tasks|nodes|secrets|configs)(?:$|\/(?!.*logs$))/;
/** The Docker routes that change the cluster in one step. */
const CHANGE_ROUTES = /^\/(?:services|nodes|secrets|configs|swarm)\//;
/** The streams whose format can carry the reason for their end. */
const EXPLAINING_ROUTES = /logs$|watch$|subscribe$|^\/events$/;

const NO_CREDENTIALS: Peer = { from: '', proof: unauthenticated('missing', 'the client is not known') };

const callers = new WeakMap<IncomingMessage, Caller>();

/** The caller of a request that {@link Authenticator} has let in. */
export function callerOf(request: IncomingMessage): Caller {
  const caller = callers.get(request);
  if (caller !== undefined) return caller;
  throw unauthenticated('missing', 'the request was not authenticated');
}

/** Authenticates the requests of one server. */
export class Authenticator {
  readonly #options: AuthenticatorOptions;
  readonly #peers = new WeakMap<Socket, Peer>();
  readonly #signIns = new SignInLimits(systemClock());
  readonly #anonymous = new AnonymousConnections(systemClock());
  /** The peer of every connection of a unix socket. */
  readonly #socketPeer: Peer | null;

  constructor(options: AuthenticatorOptions) {
    const { socketCaller } = options;
    this.#options = options;
    this.#socketPeer = socketCaller === null ? null : { from: socketCaller.from, proof: socketCaller };
  }

  /** Takes note of a new TCP connection. */
  connected(socket: Socket): void {
    socket.once('close', this.#anonymous.add(socket));
  }

  /** Takes note of a completed handshake. Call it before the connection's first request is read. */
  secured(socket: TLSSocket, hasOwnCa: boolean): void {
    socket.disableRenegotiation();
    this.#peers.set(socket, tlsPeer(socket, hasOwnCa));
  }

  /** Instead of {@link secured}, for a connection on which only tokens count. */
  tokenOnly(socket: Socket, isRouter = false): void {
    this.#peers.set(socket, { ...tokenOnlyPeer(socket), isRouter });
  }

  /** Takes note of a request that needs no credentials. The connection is an anonymous client's, with its time started again. */
  anonymous({ socket }: IncomingMessage): void {
    this.#anonymous.admit(socket);
    this.#anonymous.add(socket);
  }

  /** Closes the connections that have not authenticated, which would delay the server's stop. */
  close(): void {
    this.#anonymous.closeAll();
  }

  /** Applies to every route that is added afterwards. */
  guard(app: FastifyInstance): void {
    app.addHook('onRequest', (request, reply, done) => {
      const proof = proofOf(request.raw, this.#peerOf(request.raw));
      if (proof === this.#socketPeer?.proof) {
        callers.set(request.raw, proof as Caller);
        done();
        return;
      }
      const route = routeOf(request);
      const end = (reason: SwarmdError): void => this.#endRequest(request.raw, reply.raw, route, reason);
      const isRechecked = (verifier: Verifier): boolean =>
        route.method === null ? RECHECKED_ROUTES.test(route.url) : verifier.rechecks(route.method);
      const admitted = isSignIn(proof, route)
        ? this.#admitAnonymous(request.raw)
        : this.#admit(request.raw, proof, { isRechecked, stream: reply.raw, end });
      admitted.then(
        () => done(),
        (error: unknown) => {
          reply.hijack();
          const refusal = this.#refuse(request.raw, error);
          this.#options.pacer.pace(() => sendError(request.raw, reply.raw, refusal));
        },
      );
    });
  }

  /**
   * Authenticates an upgrade, or a request of a server without {@link guard}. Resolves with a signal that aborts when
   * the caller loses access, shortly before `client` is destroyed, or with null after rejecting the request. `reject`
   * replaces the HTTP response.
   */
  async upgrade(
    request: IncomingMessage,
    client: Duplex | ServerResponse,
    reject?: (error: SwarmdError) => void,
  ): Promise<AbortSignal | null> {
    const lost = new AbortController();
    const end = (reason: SwarmdError): void => {
      lost.abort(reason);
      setTimeout(() => client.destroy(), LAST_WORDS_MS).unref();
    };
    try {
      const proof = proofOf(request, this.#peerOf(request));
      await this.#admit(request, proof, { isRechecked: () => false, stream: client, end });
      return lost.signal;
    } catch (error) {
      const refusal = this.#refuse(request, error);
      await new Promise<void>((resolve) => this.#options.pacer.pace(resolve));
      if (reject === undefined) rejectUpgrade(request, client as Duplex, refusal);
      else reject(refusal);
      return null;
    }
  }

  #peerOf(request: IncomingMessage): Peer {
    return this.#socketPeer ?? clientBehind(this.#peers.get(request.socket) ?? NO_CREDENTIALS, request);
  }

  async #admit(request: IncomingMessage, proof: Proof, use: Use): Promise<void> {
    if (proof instanceof SwarmdError) throw proof;
    if (isCredential(proof)) {
      const verifier = await this.#verifier();
      const caller = await verifier.verify(proof, this.#peerOf(request).from, use.isRechecked(verifier));
      // Its `close` event has passed, so nothing would cancel the watch or the request.
      if (request.socket.destroyed) throw new SwarmdError('CANCELLED', 'the client went away');
      const cancel = verifier.watch(caller, use.end, request.url === `${API_PREFIX}/${WATCH_METHOD}`);
      use.stream.once('close', cancel);
      callers.set(request, caller);
    } else callers.set(request, proof);
    this.#anonymous.admit(request.socket);
  }

  async #admitAnonymous(request: IncomingMessage): Promise<void> {
    const { from } = this.#peerOf(request);
    this.#signIns.admit(from, request.headers);
    // A worker's error would tell an anonymous client the managers' addresses.
    await this.#verifier();
    if (request.socket.destroyed) throw new SwarmdError('CANCELLED', 'the client went away');
    this.anonymous(request);
    callers.set(request, anonymousCaller(from));
  }

  async #verifier(): Promise<Verifier> {
    let state = 'is a worker';
    try {
      if (this.#options.verifier !== undefined) return await this.#options.verifier();
    } catch (error) {
      const { code, details } = toSwarmdError(error);
      if (code !== 'NOT_A_MANAGER') throw error;
      if (details['isMember'] === false)
        state = details['isLocked'] === true ? 'is locked' : 'is in no cluster';
    }
    throw unauthenticated(
      'unverifiable',
      `this node ${state}, so it cannot verify a token or certificate; use a manager, or this node's unix socket without a token`,
    );
  }

  /** Every request that is not let in passes here. */
  #refuse(request: IncomingMessage, error: unknown): SwarmdError {
    if (this.#socketPeer === null && !request.socket.destroyed) this.#anonymous.add(request.socket);
    const refusal = toSwarmdError(error);
    if (refusal.code === 'UNAUTHENTICATED') {
      const { from } = this.#peerOf(request);
      const asked = `${request.method} ${pathOf(request.url ?? '')}`;
      this.#options.observer?.unauthenticated({ from, request: asked, error: refusal });
    }
    return refusal;
  }

  #endRequest(request: IncomingMessage, response: ServerResponse, route: Route, reason: SwarmdError): void {
    // The change may already be committed, as when a caller removes its own token, so its outcome must be reported.
    if (route.isChange && request.complete) return;
    // Nothing more is produced, and the connection may already carry the next request.
    if (response.writableEnded) return;
    this.#options.abort(response, reason);
    if (!response.headersSent) sendError(request, response, reason);
    else if (!EXPLAINING_ROUTES.test(route.url)) response.destroy();
    else {
      const timer = setTimeout(() => response.destroy(), LAST_WORDS_MS).unref();
      response.once('close', () => clearTimeout(timer));
    }
  }
}

/** What a request does with its caller's access. */
interface Use {
  isRechecked(verifier: Verifier): boolean;
  /** The use lasts until this closes. */
  readonly stream: ServerResponse | Duplex;
  readonly end: (reason: SwarmdError) => void;
}

interface Route {
  /** The pattern that matched. */
  readonly url: string;
  /** The method of swarmd's own API, if it is a call of one. */
  readonly method: string | null;
  readonly isChange: boolean;
}

function isSignIn(proof: Proof, { method }: Route): boolean {
  return (
    proof instanceof SwarmdError &&
    proof.details['authentication'] === 'missing' &&
    allowsAnonymous(method ?? '')
  );
}

function routeOf(request: FastifyRequest): Route {
  const { url = '' } = request.routeOptions;
  if (!url.startsWith(`${API_PREFIX}/`))
    return { url, method: null, isChange: request.method !== 'GET' && CHANGE_ROUTES.test(url) };
  const { method = url.slice(API_PREFIX.length + 1) } = request.params as { readonly method?: string };
  const isChange = findContract(method)?.effect === 'change';
  // A subscription lasts after its change, and must end with its caller's access.
  return { url, method, isChange: isChange && method !== SUBSCRIBE_METHOD };
}

/** An error in the format of the API that the request is for. */
function errorResponse(
  { url = '' }: IncomingMessage,
  { code, message, details }: SwarmdError,
): { readonly status: number; readonly headers: Record<string, string>; readonly body: string } {
  const isOwnApi = url.startsWith(`${API_PREFIX}/`) || url === '/metrics';
  const body = `${JSON.stringify(isOwnApi ? { code, message, details } : { message })}\n`;
  const headers = {
    'Content-Type': 'application/json',
    'Content-Length': String(Buffer.byteLength(body)),
    ...(code === 'UNAUTHENTICATED' ? { 'WWW-Authenticate': 'Bearer realm="swarmd"' } : {}),
  };
  return { status: statusOfCode[code], headers, body };
}

function sendError(request: IncomingMessage, response: ServerResponse, error: SwarmdError): void {
  const { status, headers, body } = errorResponse(request, error);
  // A client that is still sending would get a reset instead of the response if the connection closed now.
  response.writeHead(status, { ...headers, Connection: request.complete ? 'close' : 'keep-alive' }).end(body);
}

function rejectUpgrade(request: IncomingMessage, client: Duplex, error: SwarmdError): void {
  const { status, headers, body } = errorResponse(request, error);
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  client.end(
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${lines.join('')}Connection: close\r\n\r\n${body}`,
  );
  client.resume();
}

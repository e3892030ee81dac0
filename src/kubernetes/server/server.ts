/**
 * Serves Kubernetes' API over TLS (ADR 122).
 * Invariants:
 * - Only the health checks are answered before the caller is known, and no body is read before the gate.
 * - A watch or stream ends when its caller loses access, and when the server stops.
 */
import { once } from 'node:events';
import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Server } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { systemClock } from '../../base/clock.ts';
import { hasCode, SwarmdError, toSwarmdError } from '../../base/errors.ts';
import { Authenticator, callerOf } from '../../http/access/authentication.ts';
import { Gate } from '../../http/access/gate.ts';
import { RefusalPacer } from '../../http/access/pacer.ts';
import { ActiveRequests } from '../../http/active-requests.ts';
import type { ApiEndpoint } from '../../http/api-routes.ts';
import { HEADER_BYTES_MAX, rejectMalformed } from '../../http/oversized.ts';
import {
  contextOf,
  type HttpServerOptions,
  IDLE_TIMEOUT_MS,
  secureServer,
  type TlsCredentials,
  type TlsOptions,
} from '../../http/server.ts';
import { CALLER_STREAMS_MAX } from '../../http/streams/server.ts';
import { admitPipelined, foreignError } from '../../http/web/front.ts';
import {
  forbidden,
  serviceUnavailable,
  StatusError,
} from '../../manager/controllers/kubernetes/schema/status.ts';
import type { Upgrade } from '../streams/upgrade.ts';
import { countOpen, type Reader } from '../../manager/controllers/kubernetes/views/reader.ts';
import { documentAt } from './documents.ts';
import { failureReply, statusOf } from './failures.ts';
import { type Reply, sendStream, sendWhole, textReply, type WholeReply } from './replies.ts';
import { routeOf } from './routes.ts';
import { type Target, targetOf } from './target.ts';

const HEALTH = /^\/(?:healthz|livez|readyz)$/;
const UPGRADED = /\/(?:exec|attach|portforward)$/;
const LONG = /^(?:exec|attach|portforward|log)$/;
/**
 * These commands go on after a refused cordon: they evict the caller's pods and report success. kubectl names
 * its command in each request, so the first read is refused instead.
 */
const CORDONS = /^kubectl (?:drain|cordon|uncordon)$/;
/** How long a client has to close a connection whose stream is over. */
const CLOSE_MS = 30_000;

interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly upgrade: Upgrade | null;
  readonly path: string;
  readonly query: URLSearchParams;
}

function locationOf({ url = '' }: IncomingMessage): Pick<Exchange, 'path' | 'query'> {
  const [, path = '', query = ''] = /^([^?]*)\??(.*)$/s.exec(url) ?? [];
  return { path, query: new URLSearchParams(query) };
}

/** A log that offers no subprotocol of WebSocket is sent as plain text. */
function isUpgraded(request: IncomingMessage): boolean {
  const { path } = locationOf(request);
  return UPGRADED.test(path) || (path.endsWith('/log') && 'sec-websocket-protocol' in request.headers);
}

export class KubernetesServer {
  readonly #options: HttpServerOptions;
  readonly #tls: TlsOptions;
  readonly #reader: Reader;
  readonly #server: Server;
  readonly #requests = new ActiveRequests();
  readonly #pacer = new RefusalPacer(systemClock());
  readonly #authenticator: Authenticator;
  readonly #gate: Gate;
  readonly #endpoint: ApiEndpoint;
  readonly #connections = new Set<Duplex>();
  /** The open streams of each caller. The reader counts the watches. */
  readonly #streams = new Map<string, number>();
  #caPem: string;

  constructor(options: HttpServerOptions, tls: TlsOptions, reader: Reader) {
    const { verifier, observer } = options;
    this.#options = options;
    this.#tls = tls;
    this.#reader = reader;
    this.#caPem = tls.credentials.caPem;
    const abort = this.#requests.abort.bind(this.#requests);
    this.#authenticator = new Authenticator({
      socketCaller: null,
      verifier,
      observer,
      pacer: this.#pacer,
      abort,
    });
    this.#gate = new Gate(callerOf, observer);
    this.#endpoint = this.#gate.around(options.endpoint);
    const settings = {
      maxHeaderSize: HEADER_BYTES_MAX,
      keepAliveTimeout: IDLE_TIMEOUT_MS,
      // Otherwise the quiet watch of a client that vanished would last until its time is over.
      keepAlive: true,
      keepAliveInitialDelay: 60_000,
      shouldUpgradeCallback: isUpgraded,
    };
    this.#server = secureServer(settings, tls, (request, response) => {
      if (admitPipelined(request, response))
        void this.#handle({ request, response, upgrade: null, ...locationOf(request) });
    }) as Server;
    this.#server
      .on('connection', (socket: Socket) => {
        this.#connections.add(socket);
        socket.once('close', () => this.#connections.delete(socket));
        this.#authenticator.connected(socket);
      })
      .prependListener('secureConnection', (socket) => this.#authenticator.secured(socket, tls.hasOwnCa))
      .on('clientError', rejectMalformed)
      .on('upgrade', (request, socket, head) => this.#upgrade({ request, socket, head }));
  }

  /** Rejects with the system's error. */
  async listen(): Promise<void> {
    await once(this.#server.listen(this.#tls.port, this.#tls.host), 'listening');
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** Replaces the certificates for new connections. If the CA changed, existing connections are closed. */
  setCredentials(credentials: TlsCredentials): void {
    this.#server.setSecureContext(contextOf(credentials));
    if (credentials.caPem !== this.#caPem) for (const socket of this.#connections) socket.destroy();
    this.#caPem = credentials.caPem;
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#requests.close();
    for (const socket of this.#connections) socket.destroy();
    await closed;
  }

  /** Until its route takes the connection, the request has a response like any other. */
  #upgrade(upgrade: Upgrade): void {
    const { request, socket } = upgrade;
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    socket.on('error', () => socket.destroy());
    response.assignSocket(socket as Socket);
    void this.#handle({ request, response, upgrade, ...locationOf(request) }).then(() => {
      if (response.headersSent) socket.end().resume();
      setTimeout(() => socket.destroy(), CLOSE_MS).unref();
    });
  }

  /** Never rejects. */
  async #handle(exchange: Exchange): Promise<void> {
    const { request, response, path } = exchange;
    const left = this.#requests.signalOf(response);
    let signal = left;
    let target: Target | null = null;
    try {
      if (HEALTH.test(path)) return await sendWhole(response, await this.#health(exchange));
      const refusal = Promise.withResolvers<never>();
      const lost = await this.#authenticator.upgrade(request, response, refusal.reject);
      signal = AbortSignal.any([left, lost ?? (await refusal.promise)]);
      // Any page may open a WebSocket, and its browser may hold a client certificate.
      const foreign = foreignError(request, 'https');
      if (foreign !== null && request.headers.authorization === undefined) throw foreign;
      target = targetOf(request.method ?? '', path, exchange.query);
      const isLong = LONG.test(target?.subresource ?? '');
      using _stream = isLong
        ? countOpen(this.#streams, callerOf(request), 'streams', CALLER_STREAMS_MAX)
        : null;
      const reply = await this.#reply(exchange, target, signal);
      if ('body' in reply) await sendWhole(response, reply);
      else if ('chunks' in reply) await sendStream(response, reply, signal);
      else await reply.serve().catch(() => response.destroy());
    } catch (thrown) {
      const error = signal.aborted ? signal.reason : thrown;
      const failure = statusOf(error);
      if (!(error instanceof StatusError) && toSwarmdError(error).code === 'INTERNAL' && !response.destroyed)
        this.#options.log.error("a request to Kubernetes' API failed", {
          path,
          error: (error as Error).stack ?? '',
        });
      if (failure.status.code === 403) await new Promise<void>((resolve) => this.#pacer.pace(resolve));
      if (response.headersSent) response.destroy();
      else await sendWhole(response, failureReply(failure, target === null && failure.status.code !== 404));
    }
  }

  /** They need no credential, so that a load balancer can choose a manager. */
  async #health({ request, path }: Exchange): Promise<WholeReply> {
    this.#authenticator.anonymous(request);
    try {
      if (path !== '/livez') await this.#options.verifier?.();
    } catch {
      // The error would tell an anonymous client the managers' addresses.
      throw serviceUnavailable('this node is not an unlocked manager');
    }
    return textReply('ok');
  }

  async #reply(
    { request, upgrade, path, query }: Exchange,
    target: Target | null,
    signal: AbortSignal,
  ): Promise<Reply> {
    const caller = callerOf(request);
    // Ignoring it would run `kubectl --as` with the caller's own rights.
    if (Object.keys(request.headers).some((name) => name.startsWith('impersonate-')))
      throw new SwarmdError(
        'PERMISSION_DENIED',
        'swarmd has no impersonation; use "swarmd kubeconfig --role"',
      );
    if (target === null) {
      this.#gate.admit(caller, 'openapi');
      return documentAt(request.method ?? '', path, request.headers.accept);
    }
    const { resource, operation, serve } = routeOf(target);
    try {
      const name = [resource.kind, target.namespace, target.name].filter(Boolean).join('/');
      this.#gate.admit(caller, operation, undefined, { name });
      if (CORDONS.test(String(request.headers['kubectl-command'])))
        this.#gate.admit(caller, 'node.update', undefined, { name });
      return await serve({
        request,
        upgrade,
        query,
        target,
        resource,
        caller,
        signal,
        reader: this.#reader,
        endpoint: this.#endpoint,
      });
    } catch (error) {
      throw hasCode(error, 'PERMISSION_DENIED')
        ? forbidden(resource, target.name, (error as Error).message)
        : error;
    }
  }
}

/**
 * Forwards queries for names outside the cluster to upstream servers as raw messages, and caches the responses.
 *
 * - Identical concurrent queries share one upstream query.
 * - At most `inFlightMax` upstream queries and {@link WAITING_CLIENTS_MAX} clients wait at a time, each with a timeout.
 * - Every attempt has its own socket, and accepts only a response from the queried server with the random id that was
 *   sent.
 */
import { createSocket } from 'node:dgram';
import { setMaxListeners } from 'node:events';
import { BoundSocket, isIPv6, Socket } from 'node:net';
import type { Clock, Timer } from '../base/clock.ts';
import { type Random, randomBelow } from '../base/random.ts';
import { NetworkNamespace } from '../system/network-namespace.ts';
import { UpstreamCache } from './upstream-cache.ts';
import { frame, type Transport } from './listener.ts';

export interface Upstream {
  readonly host: string;
  readonly port: number;
  /** Path of the network namespace to query from. Such responses are not cached: the engine's have a TTL of minutes. */
  readonly namespace?: string;
}

export interface ForwarderOptions {
  /** Time until the next server is tried as well, milliseconds; a query fails after three times that. Default 1,500. */
  readonly timeoutMs?: number;
  /** Upstream queries in flight; further ones get SERVFAIL. Default 512. */
  readonly inFlightMax?: number;
}

/** Clients waiting for upstream DNS servers; further ones get SERVFAIL. */
export const WAITING_CLIENTS_MAX = 8_192;
const HEADER_BYTES = 12;
/** Servers that are tried, as in stub resolvers. */
const UPSTREAMS_MAX = 3;
/** SERVFAIL, NOTIMP and REFUSED: another server may do better. */
const FAILURE_RCODES = new Set([2, 4, 5]);

/** The servers to try for a list of `nameserver` addresses. */
export function upstreamsAt(addresses: readonly string[]): Upstream[] {
  return addresses.slice(0, UPSTREAMS_MAX).map((host) => ({ host, port: 53 }));
}

export class DnsForwarder {
  readonly #timeoutMs: number;
  readonly #inFlightMax: number;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #closing = new AbortController();
  readonly #cache = new UpstreamCache();
  /** Upstream queries in flight, by cache key. */
  readonly #inFlight = new Map<string, Promise<Buffer | null>>();
  #waitingClients = 0;

  constructor(options: ForwarderOptions, deps: { readonly clock: Clock; readonly random: Random }) {
    this.#timeoutMs = options.timeoutMs ?? 1_500;
    this.#inFlightMax = options.inFlightMax ?? 512;
    this.#clock = deps.clock;
    this.#random = deps.random;
    setMaxListeners(this.#inFlightMax, this.#closing.signal);
  }

  /** The cached response, with the query's id; null on a miss. */
  cached(query: Buffer, transport: Transport, upstreams: readonly Upstream[]): Buffer | null {
    const response = this.#cache.find(keyOf(query, transport, upstreams), this.#clock.monotonicMs());
    if (response !== null) query.copy(response, 0, 0, 2);
    return response;
  }

  /** The first response of `upstreams`, tried in order, that is not a failure; null without one. Never rejects. */
  async forward(query: Buffer, transport: Transport, upstreams: readonly Upstream[]): Promise<Buffer | null> {
    if (this.#waitingClients >= WAITING_CLIENTS_MAX) return null;
    this.#waitingClients++;
    const key = keyOf(query, transport, upstreams);
    const found = await (this.#inFlight.get(key) ?? this.#begin(key, query, transport, upstreams));
    this.#waitingClients--;
    if (found === null) return null;
    const response = Buffer.from(found);
    query.copy(response, 0, 0, 2);
    return response;
  }

  #begin(
    key: string,
    query: Buffer,
    transport: Transport,
    upstreams: readonly Upstream[],
  ): Promise<Buffer | null> {
    if (this.#inFlight.size >= this.#inFlightMax) return Promise.resolve(null);
    const pending = this.#queryAll(query, transport, upstreams).then((response) => {
      this.#inFlight.delete(key);
      const isCacheable = upstreams.every(({ namespace }) => namespace === undefined);
      if (response !== null && isCacheable) this.#cache.store(key, response, this.#clock.monotonicMs());
      return response;
    });
    this.#inFlight.set(key, pending);
    return pending;
  }

  /** A slow server's response still counts while the next servers are tried. */
  #queryAll(query: Buffer, transport: Transport, upstreams: readonly Upstream[]): Promise<Buffer | null> {
    const { signal } = this.#closing;
    if (signal.aborted) return Promise.resolve(null);
    const message = Buffer.from(query);
    message.writeUInt16BE(randomBelow(this.#random, 65_536), 0);
    const { promise, resolve } = Promise.withResolvers<Buffer | null>();
    const untried = [...upstreams];
    const pending = new Set<() => void>();
    let nextTimer: Timer | null = null;
    const finish = (response: Buffer | null): void => {
      deadline.cancel();
      nextTimer?.cancel();
      signal.removeEventListener('abort', abort);
      for (const cancel of pending) cancel();
      pending.clear();
      resolve(response);
    };
    const abort = (): void => finish(null);
    const tryNext = (): void => {
      nextTimer?.cancel();
      const upstream = untried.shift();
      if (upstream === undefined) {
        if (pending.size === 0) abort();
        return;
      }
      nextTimer = this.#clock.setTimer(this.#timeoutMs, tryNext);
      const cancel = sendQuery(transport, message, upstream, (response) => {
        if (!pending.delete(cancel)) return;
        cancel();
        if (response === null || FAILURE_RCODES.has(response.readUInt8(3) & 15)) tryNext();
        else finish(response);
      });
      pending.add(cancel);
    };
    const deadline = this.#clock.setTimer(UPSTREAMS_MAX * this.#timeoutMs, abort);
    signal.addEventListener('abort', abort, { once: true });
    tryNext();
    return promise;
  }

  /** Cancels all queries in flight. */
  close(): void {
    this.#closing.abort();
  }
}

/** Everything but the id: a response depends on the servers, flags and extensions, and repeats the name's case. */
function keyOf(query: Buffer, transport: Transport, upstreams: readonly Upstream[]): string {
  return `${transport} ${upstreams.map(({ host, namespace }) => namespace ?? host).join()} ${query.toString('latin1', 2)}`;
}

function isResponseTo(query: Buffer, response: Buffer): boolean {
  if (response.length < HEADER_BYTES || (response.readUInt8(2) & 0x80) === 0) return false;
  return response.readUInt16BE(0) === query.readUInt16BE(0);
}

type Finish = (response: Buffer | null) => void;

/** Sends one query and later calls `finish` with the response or null. Returns a function that cancels it. */
function sendQuery(transport: Transport, message: Buffer, upstream: Upstream, finish: Finish): () => void {
  if (upstream.namespace === undefined)
    return transport === 'udp'
      ? queryUdp(message, upstream, finish)
      : queryTcp(message, upstream, finish, new Socket());
  let namespace: NetworkNamespace | null = null;
  try {
    namespace = new NetworkNamespace(upstream.namespace);
    if (transport === 'udp') return namespace.run(() => queryUdp(message, upstream, finish));
    return queryTcp(
      message,
      upstream,
      finish,
      new Socket({ handle: namespace.run(() => new BoundSocket()) }),
    );
  } catch {
    queueMicrotask(() => finish(null));
    return () => {};
  } finally {
    namespace?.close();
  }
}

function queryUdp(message: Buffer, { host, port }: Upstream, finish: Finish): () => void {
  let ended = false;
  const family = isIPv6(host) ? 6 : 4;
  // With a synchronous lookup, the socket is created before this returns, in the caller's network namespace.
  const socket = createSocket({
    type: `udp${family}`,
    lookup: (address, _, done) => done(null, address, family),
  });
  socket.on('error', () => finish(null));
  socket.on('message', (response) => {
    if (isResponseTo(message, response)) finish(response);
  });
  socket.connect(port, host, (error?: Error) => {
    if (error !== undefined) finish(null);
    else if (!ended) socket.send(message, (failure) => failure && finish(null));
  });
  return () => {
    if (!ended) socket.close();
    ended = true;
  };
}

function queryTcp(message: Buffer, { host, port }: Upstream, finish: Finish, socket: Socket): () => void {
  socket.setNoDelay().connect({ host, port }, () => socket.write(frame(message)));
  let received: Buffer = Buffer.alloc(0);
  socket.on('error', () => finish(null));
  socket.on('close', () => finish(null));
  socket.on('data', (chunk: Buffer) => {
    received = Buffer.concat([received, chunk]);
    if (received.length < 2 || received.length < 2 + received.readUInt16BE(0)) return;
    const response = received.subarray(2, 2 + received.readUInt16BE(0));
    finish(isResponseTo(message, response) ? response : null);
  });
  return () => socket.destroy();
}

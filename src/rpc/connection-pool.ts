/**
 * Keeps one outgoing connection per peer address, and reconnects when it is lost.
 *
 * Invariants:
 * - An address has at most one connection or attempt.
 * - Attempts use exponential backoff with jitter, to avoid a reconnect storm when a peer returns.
 * - A connection to a node other than the expected one is never returned.
 */
import { Backoff, CONNECT_BACKOFF_MAX_MS } from '../base/backoff.ts';
import { invalidArgument, SwarmdError, toSwarmdError } from '../base/errors.ts';
import type { Random } from '../base/random.ts';
import { parseAddress } from './address.ts';
import { connect, type ConnectOptions } from './client.ts';
import { createRpcCounters, type RpcCounters } from './counters.ts';
import type { ClientCredentials, RpcConnection } from './types.ts';
import { limitReached, cancelled } from './wire-error.ts';

/** Maximum number of addresses in a pool. Further ones fail with RESOURCE_EXHAUSTED. */
export const pooledPeersMax = 256;

export interface ConnectionPoolOptions
  extends Omit<ConnectOptions, 'host' | 'port' | 'credentials' | 'signal' | 'queueing'> {
  /** Read at each attempt, so that renewed certificates are used. */
  readonly credentials: () => Extract<ClientCredentials, { kind: 'node' }>;
  /** For jitter. */
  readonly random: Random;
}

interface Waiter {
  readonly resolve: (connection: RpcConnection) => void;
  readonly reject: (error: SwarmdError) => void;
}

interface PooledPeer {
  readonly address: string;
  readonly host: string;
  readonly port: number;
  /** The node id expected at this address; null until a caller specifies one. */
  expectNodeId: string | null;
  readonly stop: AbortController;
  readonly waiters: Set<Waiter>;
  connection: RpcConnection | null;
  readonly backoff: Backoff;
  done: Promise<void>;
}

export class ConnectionPool {
  readonly #options: ConnectionPoolOptions;
  readonly #counters: RpcCounters;
  readonly #peers = new Map<string, PooledPeer>();
  #closed = false;

  constructor(options: ConnectionPoolOptions) {
    this.#options = options;
    this.#counters = options.counters ?? createRpcCounters();
  }

  /**
   * Returns the open connection to `address` (`host:port`), or waits for the current or next attempt and rejects if
   * that fails. The pool keeps the connection open from then on. `expectNodeId` pins the address to that node, for
   * later callers too.
   */
  async get(address: string, expectNodeId?: string, signal?: AbortSignal): Promise<RpcConnection> {
    if (signal?.aborted === true) throw cancelled(signal, `waiting for a connection to ${address}`);
    const peer = this.#peer(address, expectNodeId);
    if (peer instanceof SwarmdError) throw peer;
    if (peer.connection !== null) return peer.connection;
    return new Promise((resolve, reject) => {
      const unregister = (): void => {
        peer.waiters.delete(waiter);
        signal?.removeEventListener('abort', onAbort);
      };
      const waiter: Waiter = {
        resolve: (connection) => {
          unregister();
          resolve(connection);
        },
        reject: (error) => {
          unregister();
          reject(error);
        },
      };
      const onAbort = (): void => {
        waiter.reject(cancelled(signal as AbortSignal, `waiting for a connection to ${address}`));
      };
      peer.waiters.add(waiter);
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }

  /** The open connection to `address`, or null; never starts one. */
  current(address: string): RpcConnection | null {
    return this.#peers.get(address)?.connection ?? null;
  }

  /**
   * Sends a notification if the connection is open. Otherwise starts connecting, counts the notification as dropped and
   * returns false.
   */
  notify(address: string, method: string, data: Uint8Array, expectNodeId?: string): boolean {
    const peer = this.#peer(address, expectNodeId);
    if (!(peer instanceof SwarmdError) && peer.connection !== null)
      return peer.connection.notify(method, data);
    this.#counters.notificationsDropped++;
    return false;
  }

  /** Skips the reconnect backoff for `address`. Call it when the node is known to be up. */
  retryNow(address: string): void {
    this.#peers.get(address)?.backoff.retryNow();
  }

  /** Closes the connection to `address` and stops reconnecting: the peer left or moved. */
  release(address: string): void {
    const peer = this.#peers.get(address);
    if (peer !== undefined) this.#drop(peer, 'the peer is no longer needed');
  }

  /** Closes every connection. Each is reopened on its next use, with the credentials current then. */
  releaseAll(): void {
    for (const peer of [...this.#peers.values()]) this.#drop(peer, 'the credentials of this node changed');
  }

  /** Closes every connection and waits for them. The pool cannot be used afterwards. */
  async closeAll(): Promise<void> {
    this.#closed = true;
    const peers = [...this.#peers.values()];
    for (const peer of peers) this.#drop(peer, 'the node is stopping');
    await Promise.all(peers.map((peer) => peer.done));
  }

  #drop(peer: PooledPeer, reason: string): void {
    if (this.#peers.get(peer.address) === peer) this.#peers.delete(peer.address);
    const error = new SwarmdError('UNAVAILABLE', `the connection to ${peer.address} was closed: ${reason}`);
    peer.stop.abort(error);
    peer.connection?.close(reason);
    peer.connection = null;
    for (const waiter of [...peer.waiters]) waiter.reject(error);
  }

  #peer(address: string, expectNodeId: string | undefined): PooledPeer | SwarmdError {
    if (this.#closed)
      return new SwarmdError('UNAVAILABLE', 'the node is stopping; it opens no new connections');
    const known = this.#peers.get(address);
    if (known !== undefined) {
      const nodeId = known.connection?.peer?.nodeId ?? known.expectNodeId ?? expectNodeId;
      if (expectNodeId === undefined || nodeId === expectNodeId) {
        known.expectNodeId ??= expectNodeId ?? null;
        return known;
      }
      this.#drop(known, `node ${expectNodeId} is expected there now`);
    }
    const parsed = parseAddress(address);
    if (!parsed.ok) return invalidArgument(parsed.reason);
    if (this.#peers.size >= pooledPeersMax) {
      return limitReached(`no connection to ${address} was opened`, 'pooledPeersMax', pooledPeersMax);
    }
    const { host, port } = parsed.value;
    const peer: PooledPeer = {
      address,
      host,
      port,
      expectNodeId: expectNodeId ?? null,
      stop: new AbortController(),
      waiters: new Set(),
      connection: null,
      backoff: new Backoff(this.#options),
      done: Promise.resolve(),
    };
    this.#peers.set(address, peer);
    peer.done = this.#reconnectLoop(peer);
    return peer;
  }

  /** The reconnect loop of one peer. Runs until the peer is dropped. */
  async #reconnectLoop(peer: PooledPeer): Promise<void> {
    const { clock, log } = this.#options;
    const { backoff } = peer;
    const { signal } = peer.stop;
    while (!signal.aborted) {
      const startedMs = clock.monotonicMs();
      try {
        const connection = await this.#connect(peer);
        if (signal.aborted) connection.close('no longer needed');
        else this.#onOpen(peer, connection);
        const reason = await connection.closed;
        peer.connection = null;
        if (!signal.aborted) log.info('a connection to a peer was lost', { address: peer.address, reason });
        // Only a connection that lasted resets the backoff; one that closes at once must not cause a busy loop.
        if (clock.monotonicMs() - startedMs >= CONNECT_BACKOFF_MAX_MS) backoff.succeeded();
      } catch (error) {
        if (!signal.aborted && backoff.failures === 0)
          log.warn('a peer cannot be reached', { address: peer.address, error });
        for (const waiter of [...peer.waiters]) waiter.reject(toSwarmdError(error));
      }
      await backoff.wait(signal);
    }
  }

  #connect(peer: PooledPeer): Promise<RpcConnection> {
    const { credentials, handlers, clock, log, connectTimeoutMs, limits } = this.#options;
    return connect({
      host: peer.host,
      port: peer.port,
      credentials: {
        ...credentials(),
        ...(peer.expectNodeId === null ? {} : { expectNodeId: peer.expectNodeId }),
      },
      handlers,
      clock,
      log,
      signal: peer.stop.signal,
      counters: this.#counters,
      ...(connectTimeoutMs === undefined ? {} : { connectTimeoutMs }),
      ...(limits === undefined ? {} : { limits }),
    });
  }

  #onOpen(peer: PooledPeer, connection: RpcConnection): void {
    const nodeId = connection.peer?.nodeId;
    if (peer.expectNodeId !== null && nodeId !== peer.expectNodeId) {
      // A caller set the expected node id while this attempt was in flight.
      connection.close('another node is expected here');
      const message = `the node at ${peer.address} was refused: it is node ${nodeId}, not ${peer.expectNodeId}`;
      throw new SwarmdError('UNAUTHENTICATED', message, { details: { address: peer.address } });
    }
    peer.connection = connection;
    for (const waiter of [...peer.waiters]) waiter.resolve(connection);
  }
}

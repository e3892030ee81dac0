/**
 * One search for the leader: dials all known managers concurrently and requests a session from each until one accepts.
 *
 * Invariants:
 * - Each address has its own retry loop and at most one connection, so no address delays another.
 * - An address is retried within {@link retryCapMs}, unless the node waits in the queue of a large cluster's leader.
 * - A manager with several addresses gets one request at a time, since a second session would end the first.
 * - A standby connection stands for the first dial, and over a lost path fails as soon as that would.
 * - Only the winner's connection stays open.
 */
import { onAbort } from '../../base/abort.ts';
import { backoffMs, withJitter } from '../../base/backoff.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage, hasCode, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Random } from '../../base/random.ts';
import { CONNECT_TIMEOUT_MS, retryCapMs } from '../../model/session/reconnect.ts';
import type { RpcConnection } from '../../rpc/types.ts';

export interface LeaderSearchDependencies<Opened> {
  /** Rejects after its own timeout. It is left to finish: a manager counts an abandoned handshake as a refused client. */
  dial(address: string): Promise<RpcConnection>;
  /**
   * Requests a session, and resolves once it is accepted. It must reject when the connection is closed. `relayTo` is the
   * address of a leader that this node cannot reach: a manager that follows it is asked to relay the session.
   */
  open(connection: RpcConnection, relayTo: string | null, address: string): Promise<Opened>;
  /** Ends a session that was accepted after the winner's. */
  discard(opened: Opened): void;
  /** How long this node may have to queue at a manager; 0 in a small cluster. */
  readonly backlogMs?: number;
  /** Open connections by address, which the search takes over. */
  readonly standby?: ReadonlyMap<string, RpcConnection>;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

/** The manager that accepted. The caller closes the connection. */
export interface Found<Opened> {
  readonly address: string;
  readonly connection: RpcConnection;
  readonly opened: Opened;
  /** Address of the leader, if the manager was asked to relay the session to it. */
  readonly relayTo: string | null;
}

/** Delay after the first failure, before jitter; it doubles up to {@link retryCapMs}. */
export const RECONNECT_BASE_MS = 100;
/** Addresses that one search dials; further ones that managers redirect to are ignored. */
const ADDRESSES_MAX = 64;
/** A search that ends within this time is a normal change of leader, and logs no warning. */
const QUIET_MS = 3_000;

/** Retries that the other addresses skip in a row while the leader has this node in its queue. */
const SKIPS_MAX = 7;

/** The delay with jitter before the next attempt; `failures` counts from 0. */
export function retryDelayMs(failures: number, random: Random, backlogMs = 0): number {
  return withJitter(backoffMs(failures + 1, RECONNECT_BASE_MS, retryCapMs(backlogMs)), random);
}

export class LeaderSearch<Opened> {
  readonly #dependencies: LeaderSearchDependencies<Opened>;
  readonly #done = new AbortController();
  readonly #result = Promise.withResolvers<Found<Opened> | null>();
  readonly #addresses = new Set<string>();
  readonly #connections = new Set<RpcConnection>();
  /** Node ids of managers with a request in flight. */
  readonly #requested = new Set<string>();
  /** Addresses whose last dial failed. */
  readonly #unreachable = new Set<string>();
  /** Addresses with a dial or a request in flight. */
  readonly #pending = new Set<string>();
  /** The leader's address, by the latest redirect. */
  #leader: string | null = null;
  readonly #warned = new Set<string>();
  readonly #startedMs: number;

  constructor(dependencies: LeaderSearchDependencies<Opened>) {
    this.#dependencies = dependencies;
    this.#startedMs = dependencies.clock.monotonicMs();
  }

  /** Searches until a manager accepts; null if `signal` aborts first. `silentLeader` has just stopped responding. */
  async run(
    addresses: readonly string[],
    silentLeader: string | null,
    signal: AbortSignal,
  ): Promise<Found<Opened> | null> {
    const { standby, backlogMs = 0 } = this.#dependencies;
    for (const connection of standby?.values() ?? []) {
      this.#connections.add(connection);
      connection.allowSilence(backlogMs);
      connection.setTcpTimeout?.(CONNECT_TIMEOUT_MS);
    }
    using _listener = onAbort(signal, () => this.#finish(null));
    if (silentLeader !== null) this.#unreachable.add(silentLeader);
    for (const address of addresses) this.#add(address, silentLeader);
    return await this.#result.promise;
  }

  /** Tries one more address, unless the search has ended. */
  add(address: string): void {
    this.#add(address, null);
  }

  #finish(found: Found<Opened> | null): void {
    this.#done.abort(new SwarmdError('CANCELLED', 'the search for the leader has ended'));
    if (found !== null) {
      this.#connections.delete(found.connection);
      if (this.#isStandby(found.address, found.connection)) found.connection.setTcpTimeout?.();
    }
    for (const connection of this.#connections) this.#close(connection);
    this.#result.resolve(found);
  }

  #isStandby(address: string, connection: RpcConnection): boolean {
    return this.#dependencies.standby?.get(address) === connection;
  }

  #close(connection: RpcConnection): void {
    if (this.#connections.delete(connection)) connection.close('no session here');
  }

  #add(address: string, leader: string | null): void {
    if (this.#addresses.has(address) || this.#addresses.size >= ADDRESSES_MAX) return;
    this.#addresses.add(address);
    void this.#keepTrying(address, leader);
  }

  /** `leader` is the address that this manager is believed to follow. Never rejects. */
  async #keepTrying(address: string, leader: string | null): Promise<void> {
    const { clock, random, standby, backlogMs = 0 } = this.#dependencies;
    const { signal } = this.#done;
    let connection = standby?.get(address) ?? null;
    for (let failures = 0; !signal.aborted; failures++) {
      this.#pending.add(address);
      try {
        connection ??= await this.#dial(address);
        const isRelayed = leader !== null && leader !== address && this.#unreachable.has(leader);
        await this.#request(address, connection, isRelayed ? leader : null);
      } catch (error) {
        if (signal.aborted) break;
        this.#logFailure(address, error);
        // Keep the connection to a follower: it may soon be the leader, and each retry saves a handshake.
        if (error instanceof SwarmdError && error.code === 'FAILED_PRECONDITION') {
          this.#leader = leader = redirectOf(error);
          if (leader !== null) this.#add(leader, null);
        } else if (connection !== null) {
          if (this.#isStandby(address, connection) && hasCode(error, 'UNAVAILABLE'))
            this.#unreachable.add(address);
          this.#close(connection);
          connection = null;
        }
      }
      this.#pending.delete(address);
      // In a large cluster, quick retries of all nodes would keep a manager from serving any of them.
      const isDialFailure = backlogMs > 0 && connection === null;
      const delayMs = retryDelayMs(isDialFailure ? Infinity : failures, random, backlogMs);
      let skips = 0;
      do await sleep(clock, delayMs, signal).catch(() => {});
      while (backlogMs > 0 && this.#isQueuedAtLeader && skips++ < SKIPS_MAX);
    }
    if (connection !== null) this.#close(connection);
  }

  get #isQueuedAtLeader(): boolean {
    return this.#leader !== null && this.#pending.has(this.#leader) && !this.#unreachable.has(this.#leader);
  }

  async #dial(address: string): Promise<RpcConnection> {
    try {
      const connection = await this.#dependencies.dial(address);
      this.#connections.add(connection);
      this.#unreachable.delete(address);
      return connection;
    } catch (error) {
      this.#unreachable.add(address);
      throw error;
    }
  }

  async #request(address: string, connection: RpcConnection, relayTo: string | null): Promise<void> {
    const manager = connection.peer?.nodeId ?? address;
    if (this.#done.signal.aborted || this.#requested.has(manager)) return;
    this.#requested.add(manager);
    try {
      const opened = await this.#dependencies.open(connection, relayTo, address);
      if (this.#done.signal.aborted) this.#dependencies.discard(opened);
      else this.#finish({ address, connection, opened, relayTo });
    } finally {
      this.#requested.delete(manager);
    }
  }

  #logFailure(address: string, error: unknown): void {
    const { clock, log } = this.#dependencies;
    const fields = { address, error: errorMessage(error) };
    // A node that is leaving its cluster does not really dial, so a warning would mislead.
    const isLeaving = error instanceof SwarmdError && error.details['reason'] === 'leaving';
    if (isLeaving || clock.monotonicMs() - this.#startedMs <= QUIET_MS || this.#warned.has(address)) {
      log.debug('no session with this manager', fields);
      return;
    }
    this.#warned.add(address);
    log.warn('no session with this manager; retrying, tasks keep running', fields);
  }
}

/** The leader's address, as a manager that does not lead reports it. */
export function redirectOf(error: SwarmdError): string | null {
  const leader = error.details['leaderAddress'];
  return typeof leader === 'string' && leader !== '' ? leader : null;
}

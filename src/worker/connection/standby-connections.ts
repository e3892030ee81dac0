/**
 * In a large cluster, a node keeps an idle connection to each follower, so that a new leader needs no handshakes (ADR 132).
 *
 * Invariants:
 * - There is at most one connection to each address, and only to the managers that the leader last named.
 * - Dials are spread over the backlog, and none begins while the node searches for a leader.
 */
import { backoffMs, withJitter } from '../../base/backoff.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Random } from '../../base/random.ts';
import { STANDBY_METHOD } from '../../model/session/reconnect.ts';
import { standBy } from '../../rpc/standby.ts';
import type { RpcConnection } from '../../rpc/types.ts';

export interface StandbyDependencies {
  /** Rejects after its own timeout. */
  dial(address: string): Promise<RpcConnection>;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

/** Longest wait before the next dial of a manager that is down, or too old for these connections. */
const STANDBY_RETRY_CAP_MS = 300_000;
const ROOTS_CHANGED = "the cluster's roots have changed";

export class StandbyConnections {
  readonly #dependencies: StandbyDependencies;
  readonly #loops = new Map<string, AbortController>();
  #ready = new Map<string, RpcConnection>();
  #backlogMs = 0;
  #rootsPem = '';

  constructor(dependencies: StandbyDependencies) {
    this.#dependencies = dependencies;
  }

  /** Keeps a connection to each of these addresses, and to no other. Without a backlog it keeps none. */
  keep(addresses: readonly string[], backlogMs: number): void {
    this.#backlogMs = backlogMs;
    const wanted = new Set(backlogMs > 0 ? addresses : []);
    for (const [address, loop] of this.#loops) {
      if (wanted.has(address)) continue;
      this.#loops.delete(address);
      this.#ready.get(address)?.close('no standby connection is needed');
      this.#ready.delete(address);
      loop.abort();
    }
    for (const address of wanted.difference(this.#loops)) {
      const loop = new AbortController();
      this.#loops.set(address, loop);
      void this.#maintain(address, loop.signal);
    }
  }

  /** Replaces the connections that were verified under other roots. */
  trust(rootsPem: string): void {
    if (rootsPem === this.#rootsPem) return;
    this.#rootsPem = rootsPem;
    for (const connection of this.#ready.values()) connection.close(ROOTS_CHANGED);
  }

  /** The open connection to `address`, which stays here. */
  peek(address: string): RpcConnection | undefined {
    return this.#ready.get(address);
  }

  /** Hands over the open connections by address, and dials no more. The caller closes them. */
  take(): ReadonlyMap<string, RpcConnection> {
    const taken = this.#ready;
    this.#ready = new Map();
    this.close();
    return taken;
  }

  close(): void {
    this.keep([], 0);
  }

  /** Never rejects. */
  async #maintain(address: string, signal: AbortSignal): Promise<void> {
    const { dial, clock, random, log } = this.#dependencies;
    for (let attempt = 1; !signal.aborted; attempt++) {
      const backlogMs = this.#backlogMs;
      let connection: RpcConnection | undefined;
      try {
        await sleep(clock, withJitter(backoffMs(attempt, backlogMs, STANDBY_RETRY_CAP_MS), random), signal);
        const rootsPem = this.#rootsPem;
        connection = await dial(address);
        await connection.call(STANDBY_METHOD, null, { signal, timeoutMs: backlogMs });
        signal.throwIfAborted();
        if (rootsPem !== this.#rootsPem) throw new Error(ROOTS_CHANGED);
        standBy(connection);
        this.#ready.set(address, connection);
        await connection.closed;
        if (!signal.aborted) this.#ready.delete(address);
        attempt = 0;
      } catch (error) {
        connection?.close('it cannot stand by');
        if (!signal.aborted) log.debug('no standby connection', { address, error: errorMessage(error) });
      }
    }
  }
}

/**
 * Tells the leader, through the other managers, that this node is alive while a heartbeat of one session has no response.
 * The leader then waits until the node has had the time to find a relay (ADR 34).
 *
 * Data owned: at most one connection an address. Invariant: no address delays another.
 */
import type { Clock } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { CONNECT_TIMEOUT_MS, LIVENESS_METHOD, NOTICE_INTERVAL_MS } from '../../model/session/reconnect.ts';
import type { RpcConnection } from '../../rpc/types.ts';

export interface LivenessNoticesDependencies {
  /** The managers other than the one that has the session. */
  addresses(): readonly string[];
  /** Rejects after its own timeout. */
  dial(address: string): Promise<RpcConnection>;
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

export class LivenessNotices {
  readonly #dependencies: LivenessNoticesDependencies;
  readonly #inFlight = new Set<string>();
  #notBeforeMs = 0;

  constructor(dependencies: LivenessNoticesDependencies) {
    this.#dependencies = dependencies;
  }

  /** Sends a notice through each manager, unless a recent one still holds. `onDelivered` is called for each that arrives. */
  send(sessionId: string, onDelivered: () => void): void {
    const { addresses, clock } = this.#dependencies;
    if (clock.monotonicMs() < this.#notBeforeMs) return;
    for (const address of addresses())
      if (!this.#inFlight.has(address)) void this.#sendThrough(address, sessionId, onDelivered);
  }

  /** Never rejects. */
  async #sendThrough(address: string, sessionId: string, onDelivered: () => void): Promise<void> {
    const { dial, clock, log, signal } = this.#dependencies;
    const sentMs = clock.monotonicMs();
    let connection: RpcConnection | null = null;
    this.#inFlight.add(address);
    try {
      connection = await dial(address);
      await connection.call(LIVENESS_METHOD, { sessionId }, { signal, timeoutMs: CONNECT_TIMEOUT_MS });
      this.#notBeforeMs = sentMs + NOTICE_INTERVAL_MS;
      onDelivered();
    } catch (error) {
      log.debug('liveness notice not delivered', { address, error: errorMessage(error) });
    } finally {
      this.#inFlight.delete(address);
      connection?.close('the notice is over');
    }
  }
}

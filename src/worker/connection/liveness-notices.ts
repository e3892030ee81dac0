/**
 * While a heartbeat has no response, notifies the leader through the other managers that this node is alive. The leader
 * then gives the node time to find a relay (ADR 34).
 *
 * Each address has at most one connection, and no address delays another.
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

  /** Sends a notice through each manager, unless one was delivered recently. Calls `onDelivered` for each delivery. */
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
      connection?.close('the notice is finished');
    }
  }
}

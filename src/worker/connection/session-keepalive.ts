/**
 * The keepalive connection to the leader that accompanies a session, so that heartbeats can be less frequent.
 *
 * There is at most one, and it closes with the session. If it cannot be established, only RPC heartbeats are used for
 * {@link KEEPALIVE_RETRY_MS}.
 */
import type { Clock } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { KeepaliveConnection } from '../../rpc/types.ts';

export interface SessionKeepaliveDependencies {
  open(token: string, signal: AbortSignal): Promise<KeepaliveConnection>;
  readonly clock: Clock;
  readonly log: Logger;
  /** An established connection was lost, after the leader's host had been unresponsive for `silentMs`. */
  onLost(silentMs: number): void;
}

/** Delay after a keepalive connection that failed to open, or closed within {@link MIN_LIFETIME_MS}. */
export const KEEPALIVE_RETRY_MS = 60_000;
/** A connection that closes sooner was dropped by a middlebox or rejected by the leader. */
const MIN_LIFETIME_MS = 500;

export class SessionKeepalive {
  readonly #dependencies: SessionKeepaliveDependencies;
  readonly #abort = new AbortController();
  #connection: KeepaliveConnection | null = null;
  #isOpening = false;
  #cancelPing: (() => void) | null = null;
  #notBeforeMs = 0;

  constructor(dependencies: SessionKeepaliveDependencies) {
    this.#dependencies = dependencies;
  }

  get isOpen(): boolean {
    return this.#connection !== null;
  }

  /** Opens the connection that the leader requested, unless one exists or failed recently. */
  request(token: string): void {
    const canOpen = this.#connection === null && !this.#isOpening && !this.#abort.signal.aborted;
    if (canOpen && this.#dependencies.clock.monotonicMs() >= this.#notBeforeMs) void this.#hold(token);
  }

  /** Pings the leader's daemon. False on a timeout, on {@link cancelPing} and if the connection is lost. */
  async ping(timeoutMs: number): Promise<boolean> {
    const echo = this.#connection?.ping?.();
    if (echo === undefined) return false;
    const { promise: end, resolve } = Promise.withResolvers<boolean>();
    const cancel = (): void => resolve(false);
    const timer = this.#dependencies.clock.setTimer(timeoutMs, cancel);
    this.#cancelPing = cancel;
    void echo.then(() => resolve(true));
    const isAnswered = await end;
    this.#cancelPing = null;
    timer.cancel();
    return isAnswered;
  }

  cancelPing(): void {
    this.#cancelPing?.();
  }

  close(): void {
    this.#abort.abort();
    this.#connection?.close();
  }

  async #hold(token: string): Promise<void> {
    const { open, clock, log, onLost } = this.#dependencies;
    const { signal } = this.#abort;
    this.#isOpening = true;
    try {
      this.#connection = await open(token, signal);
    } catch (error) {
      this.#notBeforeMs = clock.monotonicMs() + KEEPALIVE_RETRY_MS;
      log.debug('no keepalive connection to the leader; using RPC heartbeats only', {
        error: errorMessage(error),
      });
      return;
    } finally {
      this.#isOpening = false;
    }
    if (signal.aborted) this.#connection.close();
    const openedMs = clock.monotonicMs();
    const silentMs = await this.#connection.lost;
    this.#connection = null;
    this.cancelPing();
    if (signal.aborted) return;
    if (clock.monotonicMs() - openedMs < MIN_LIFETIME_MS) this.#notBeforeMs = openedMs + KEEPALIVE_RETRY_MS;
    onLost(silentMs);
  }
}

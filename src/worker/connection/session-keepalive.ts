/**
 * The watch that this node holds to its leader beside a session, so that heartbeats may be further apart.
 *
 * Invariants: at most one at a time, only as long as the session; one that cannot be kept is not tried again for
 * {@link KEEPALIVE_RETRY_MS}, and heartbeats do without it.
 */
import type { Clock } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { KeepaliveConnection } from '../../rpc/types.ts';

export interface SessionKeepaliveDependencies {
  open(token: string, signal: AbortSignal): Promise<KeepaliveConnection>;
  readonly clock: Clock;
  readonly log: Logger;
  /** It stood and is lost; the leader's machine had not answered for `silentMs` by then. */
  onLost(silentMs: number): void;
}

/** Wait after a watch that did not come about, or did not last for {@link WATCH_LASTS_MS}. */
export const KEEPALIVE_RETRY_MS = 60_000;
/** Something in between ends a watch that does not last for this long, or the leader refused it. */
const WATCH_LASTS_MS = 500;

export class SessionKeepalive {
  readonly #dependencies: SessionKeepaliveDependencies;
  readonly #abort = new AbortController();
  #watch: KeepaliveConnection | null = null;
  #isOpening = false;
  #stopBeat: (() => void) | null = null;
  #notBeforeMs = 0;

  constructor(dependencies: SessionKeepaliveDependencies) {
    this.#dependencies = dependencies;
  }

  get stands(): boolean {
    return this.#watch !== null;
  }

  /** The leader asks for a watch. */
  ask(token: string): void {
    const isWanted = this.#watch === null && !this.#isOpening && !this.#abort.signal.aborted;
    if (isWanted && this.#dependencies.clock.monotonicMs() >= this.#notBeforeMs) void this.#hold(token);
  }

  /** Whether the leader's daemon answers over the watch in time; {@link stopBeat} and the loss of the watch end it. */
  async beat(timeoutMs: number): Promise<boolean> {
    const answer = this.#watch?.ask?.();
    if (answer === undefined) return false;
    const { promise: end, resolve } = Promise.withResolvers<boolean>();
    const giveUp = (): void => resolve(false);
    const timer = this.#dependencies.clock.setTimer(timeoutMs, giveUp);
    this.#stopBeat = giveUp;
    void answer.then(() => resolve(true));
    const isAnswered = await end;
    this.#stopBeat = null;
    timer.cancel();
    return isAnswered;
  }

  stopBeat(): void {
    this.#stopBeat?.();
  }

  close(): void {
    this.#abort.abort();
    this.#watch?.close();
  }

  async #hold(token: string): Promise<void> {
    const { open, clock, log, onLost } = this.#dependencies;
    const { signal } = this.#abort;
    this.#isOpening = true;
    try {
      this.#watch = await open(token, signal);
    } catch (error) {
      this.#notBeforeMs = clock.monotonicMs() + KEEPALIVE_RETRY_MS;
      log.debug('no watch to the leader; heartbeats do without', { error: errorMessage(error) });
      return;
    } finally {
      this.#isOpening = false;
    }
    if (signal.aborted) this.#watch.close();
    const openedMs = clock.monotonicMs();
    const silentMs = await this.#watch.lost;
    this.#watch = null;
    this.stopBeat();
    if (signal.aborted) return;
    if (clock.monotonicMs() - openedMs < WATCH_LASTS_MS) this.#notBeforeMs = openedMs + KEEPALIVE_RETRY_MS;
    onLost(silentMs);
  }
}

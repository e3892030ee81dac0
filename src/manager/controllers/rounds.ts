/** Runs a controller's rounds, one at a time. Invariant: at most one waits, for the earliest time that was asked for. */
import type { Clock, Timer } from '../../base/clock.ts';

export class Rounds {
  readonly #clock: Clock;
  readonly #round: () => Promise<void> | void;
  #next: { readonly timer: Timer; readonly atMs: number } | null = null;
  #running = Promise.resolve();
  #isStopped = false;

  /** @param round must not fail. */
  constructor(clock: Clock, round: () => Promise<void> | void) {
    this.#clock = clock;
    this.#round = round;
  }

  runWithin(delayMs: number): void {
    const atMs = this.#clock.monotonicMs() + delayMs;
    if (this.#isStopped || atMs >= (this.#next?.atMs ?? Infinity)) return;
    this.#next?.timer.cancel();
    const timer = this.#clock.setTimer(delayMs, () => {
      this.#running = this.#running.then(() => {
        this.#next = null;
        return this.#isStopped ? undefined : this.#round();
      });
    });
    this.#next = { timer, atMs };
  }

  /** Resolves once no round runs. */
  stop(): Promise<void> {
    this.#isStopped = true;
    this.#next?.timer.cancel();
    return this.#running;
  }
}

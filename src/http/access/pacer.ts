/**
 * Delays refusals once there are many, so that a client that floods the API with denied calls waits instead of taking
 * the event loop. Calls that are allowed are never delayed.
 */
import type { Clock } from '../../base/clock.ts';

export const REFUSALS_PER_SECOND = 400;
/** Refusals that are sent at once after a quiet time. */
export const REFUSAL_BURST = 200;
/** It bounds the memory of the requests that wait. */
const REFUSAL_DELAY_MS_MAX = 2_000;
const STEP_MS = 1_000 / REFUSALS_PER_SECOND;
/** Refusals that are due within this time are sent together, which saves wake-ups. */
const ROUND_MS = 10;

export class RefusalPacer {
  readonly #clock: Clock;
  /** When the next refusal is due (virtual scheduling). */
  #dueMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `refuse` now, or when it is due. */
  pace(refuse: () => void): void {
    const nowMs = this.#clock.monotonicMs();
    const dueMs = Math.max(this.#dueMs, nowMs - (REFUSAL_BURST - 1) * STEP_MS);
    if (dueMs > nowMs + REFUSAL_DELAY_MS_MAX) return refuse();
    this.#dueMs = dueMs + STEP_MS;
    if (dueMs <= nowMs) refuse();
    else this.#clock.setTimer(Math.ceil(dueMs / ROUND_MS) * ROUND_MS - nowMs, refuse);
  }
}

/** Runs an asynchronous step at a fixed interval, never two at once, and without a timer while it is inactive. */
import type { Clock, Timer } from '../../../base/clock.ts';

export class Poll {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #step: () => Promise<void>;
  #isActive = false;
  #timer: Timer | null = null;
  #running: Promise<void> | null = null;

  /** `step` must not reject. */
  constructor(clock: Clock, intervalMs: number, step: () => Promise<void>) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
    this.#step = step;
  }

  /** On becoming active, the first step follows at once. */
  setActive(isActive: boolean): void {
    if (isActive === this.#isActive) return;
    this.#isActive = isActive;
    this.#timer?.cancel();
    this.#schedule(0);
  }

  async stop(): Promise<void> {
    this.setActive(false);
    await this.#running;
  }

  #schedule(delayMs: number): void {
    if (!this.#isActive || this.#running !== null) return;
    this.#timer = this.#clock.setTimer(delayMs, () => {
      const nextMs = this.#clock.monotonicMs() + this.#intervalMs;
      this.#running = this.#step().finally(() => {
        this.#running = null;
        this.#schedule(Math.max(0, nextMs - this.#clock.monotonicMs()));
      });
    });
  }
}

/** One timer that is set anew all the time, and tells when it shows that this process did not run. */
import type { Clock, Timer } from '../../base/clock.ts';

/** A timer that is this much late shows that this process did not run, milliseconds. */
const LATE_MS = 100;

export class StallTimer {
  readonly #clock: Clock;
  readonly #onDue: () => void;
  readonly #onLate: (lateMs: number) => void;
  #timer: Timer | null = null;
  #dueMs = Infinity;

  /** `onLate` is called before `onDue`, and before the timer is set anew. */
  constructor(clock: Clock, onDue: () => void, onLate: (lateMs: number) => void) {
    this.#clock = clock;
    this.#onDue = onDue;
    this.#onLate = onLate;
  }

  /** Sets it to what `dueMs` gives, monotonic time; null: to nothing. */
  set(dueMs: (nowMs: number) => number | null): void {
    this.#noteLateness();
    this.#timer?.cancel();
    const next = dueMs(this.#clock.monotonicMs());
    if (next === null) return;
    this.#dueMs = Math.max(this.#clock.monotonicMs() + 1, next);
    this.#timer = this.#clock.setTimer(this.#dueMs - this.#clock.monotonicMs(), () => {
      this.#noteLateness();
      this.#onDue();
    });
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#dueMs = Infinity;
  }

  #noteLateness(): void {
    const lateMs = this.#clock.monotonicMs() - this.#dueMs;
    this.#dueMs = Infinity;
    if (lateMs > LATE_MS) this.#onLate(lateMs);
  }
}

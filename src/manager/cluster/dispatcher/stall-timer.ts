/** A resettable timer that also detects process stalls, by noticing that it is overdue. */
import type { Clock, Timer } from '../../../base/clock.ts';

/** Lateness above which the process counts as having stalled. */
const LATE_MS = 100;

export class StallTimer {
  readonly #clock: Clock;
  readonly #onDue: () => void;
  readonly #onLate: (lateMs: number) => void;
  #timer: Timer | null = null;
  #dueMs = Infinity;

  /** `onLate` is called before `onDue`, and before the timer is reset. */
  constructor(clock: Clock, onDue: () => void, onLate: (lateMs: number) => void) {
    this.#clock = clock;
    this.#onDue = onDue;
    this.#onLate = onLate;
  }

  /** Resets the timer to the monotonic time that `dueMs` returns; null leaves it unset. */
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

  /** Makes the timer fire within `delayMs`. */
  within(delayMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#dueMs < nowMs - LATE_MS || this.#dueMs > nowMs + delayMs) this.set(() => nowMs + delayMs);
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

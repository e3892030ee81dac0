/** A fake clock that is advanced explicitly, for tests and the simulator. */
import type { Clock, Timer } from '../../../src/base/clock.ts';

export class ManualClock implements Clock {
  #now: number;
  #sequence = 0;
  readonly #timers: { at: number; sequence: number; callback: () => void }[] = [];

  constructor(startMs = 0) {
    this.#now = startMs;
  }

  nowMs(): number {
    return this.#now;
  }

  monotonicMs(): number {
    return this.#now;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const entry = { at: this.#now + Math.max(0, delayMs), sequence: this.#sequence++, callback };
    this.#timers.push(entry);
    return {
      cancel: () => {
        const index = this.#timers.indexOf(entry);
        if (index >= 0) this.#timers.splice(index, 1);
      },
    };
  }

  /** Simulates a process stall: advances time without firing timers. They fire late, at the next {@link advance}. */
  stall(deltaMs: number): void {
    this.#now += deltaMs;
  }

  /** Advances time by `deltaMs` and fires the timers that expire, in order. */
  advance(deltaMs: number): void {
    const end = this.#now + deltaMs;
    for (;;) {
      this.#timers.sort((a, b) => a.at - b.at || a.sequence - b.sequence);
      const next = this.#timers[0];
      if (next === undefined || next.at > end) break;
      this.#timers.shift();
      this.#now = Math.max(this.#now, next.at);
      next.callback();
    }
    this.#now = end;
  }
}

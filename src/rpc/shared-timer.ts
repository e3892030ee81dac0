/**
 * One interval timer for many connections: a thousand separate timers would wake the process a thousand times a second.
 * The timer runs only while it has subscribers.
 */
import type { Clock, Timer } from '../base/clock.ts';

const shared = new WeakMap<Clock, Map<number, SharedTimer>>();

/** The one timer for this clock and interval. */
export function sharedTimerOf(clock: Clock, intervalMs: number): SharedTimer {
  const ofClock = shared.getOrInsertComputed(clock, () => new Map());
  return ofClock.getOrInsertComputed(intervalMs, () => new SharedTimer(clock, intervalMs));
}

/** Calls each subscriber in turn every `intervalMs`. */
export class SharedTimer {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #subscribers = new Set<() => void>();
  /** Paused subscribers, by the number of the last tick that they skip. Until then they cost nothing. */
  readonly #paused = new Map<number, Set<() => void>>();
  #count = 0;
  #timer: Timer | null = null;

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  /** Skips the next `skipTicks` ticks, then calls `onTick` on each. Returns a function that unsubscribes. */
  subscribe(onTick: () => void, skipTicks = 0): () => void {
    const until = this.#count + skipTicks;
    const paused = this.#paused;
    if (skipTicks === 0) this.#subscribers.add(onTick);
    else paused.set(until, (paused.get(until) ?? new Set<() => void>()).add(onTick));
    if (this.#timer === null) this.#schedule();
    return () => {
      this.#subscribers.delete(onTick);
      paused.get(until)?.delete(onTick);
      if (paused.get(until)?.size === 0) paused.delete(until);
      if (this.#subscribers.size + paused.size > 0) return;
      this.#timer?.cancel();
      this.#timer = null;
    };
  }

  #schedule(): void {
    this.#timer = this.#clock.setTimer(this.#intervalMs, () => {
      this.#schedule();
      for (const onTick of this.#paused.get(this.#count) ?? []) this.#subscribers.add(onTick);
      this.#paused.delete(this.#count++);
      for (const onTick of this.#subscribers) onTick();
    });
  }
}

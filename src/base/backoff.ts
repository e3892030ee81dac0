/** Capped exponential backoff. The two functions are pure; {@link Backoff} also sleeps. */
import { type Clock, sleep } from './clock.ts';
import { type Random, randomBelow } from './random.ts';

/** First delay between attempts to connect to a peer; it doubles with each failure. */
export const CONNECT_BACKOFF_MIN_MS = 50;
/** Longest delay between attempts to connect to a peer. */
export const CONNECT_BACKOFF_MAX_MS = 1000;

/** The delay after `failures` consecutive failures: `minMs` up to the first, then doubling up to `maxMs`. */
export function backoffMs(failures: number, minMs: number, maxMs: number): number {
  return Math.min(maxMs, minMs * 2 ** Math.max(0, failures - 1));
}

/** A uniform integer between half of `delayMs` and all of it, so that clients do not retry in step. */
export function withJitter(delayMs: number, random: Random): number {
  const half = Math.floor(delayMs / 2);
  return half + randomBelow(random, delayMs - half + 1);
}

/** Paces the attempts to connect to one peer, with exponential backoff and jitter. */
export class Backoff {
  readonly #clock: Clock;
  readonly #random: Random;
  #failures = 0;
  #skip = new AbortController();

  constructor({ clock, random }: { readonly clock: Clock; readonly random: Random }) {
    this.#clock = clock;
    this.#random = random;
  }

  /** Failures since the last success. */
  get failures(): number {
    return this.#failures;
  }

  /** Resets the delay after a successful attempt. */
  succeeded(): void {
    this.#failures = 0;
  }

  /** Resets the delay and skips the current wait, or else the next one. Call it when the peer is known to be up. */
  retryNow(): void {
    this.#failures = 0;
    this.#skip.abort();
  }

  /** Counts a failure and sleeps for the resulting delay. Resolves early when `signal` aborts. */
  async wait(signal: AbortSignal): Promise<void> {
    this.#failures += 1;
    const delayMs = backoffMs(this.#failures, CONNECT_BACKOFF_MIN_MS, CONNECT_BACKOFF_MAX_MS);
    const interrupted = AbortSignal.any([signal, this.#skip.signal]);
    await sleep(this.#clock, withJitter(delayMs, this.#random), interrupted).catch(() => {});
    if (this.#skip.signal.aborted) this.#skip = new AbortController();
  }
}

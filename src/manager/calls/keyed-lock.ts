/** A FIFO lock by key: calls with disjoint keys run concurrently. No call overtakes another, so none starves. */

/** The keys that a call holds exclusively. `'all'` excludes every other call. */
export type Claims = readonly string[] | 'all';

interface Waiting {
  readonly claims: Claims;
  readonly start: () => void;
}

/** Concurrency limit. Running calls all wait for the Raft log, which admits only so many proposals. */
const RUNNING_MAX = 128;

export class KeyedLock {
  /** The keys held by running calls. */
  readonly #held = new Set<string>();
  #running = 0;
  #isAllHeld = false;
  readonly #waiting: Waiting[] = [];

  /** Runs `task` under the lock, and returns its result. */
  async run<T>(claims: Claims, task: () => Promise<T>): Promise<T> {
    await new Promise<void>((start) => {
      this.#waiting.push({ claims, start });
      this.#startNext();
    });
    try {
      return await task();
    } finally {
      this.#running -= 1;
      if (claims === 'all') this.#isAllHeld = false;
      else for (const claim of claims) this.#held.delete(claim);
      this.#startNext();
    }
  }

  #startNext(): void {
    for (
      let next = this.#waiting[0];
      next !== undefined && this.#isFree(next.claims);
      next = this.#waiting[0]
    ) {
      this.#waiting.shift();
      this.#running += 1;
      if (next.claims === 'all') this.#isAllHeld = true;
      else for (const claim of next.claims) this.#held.add(claim);
      next.start();
    }
  }

  #isFree(claims: Claims): boolean {
    if (claims === 'all') return this.#running === 0;
    return !this.#isAllHeld && this.#running < RUNNING_MAX && !claims.some((claim) => this.#held.has(claim));
  }
}

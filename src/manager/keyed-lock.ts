/**
 * Runs calls in the order they came, side by side where they cannot get into each other's way.
 *
 * Invariants: two calls that claim the same never run at once; nobody overtakes, so each gets its turn.
 */

/** What no other call may hold meanwhile, by names of the caller's choice; 'all': nothing else may run. */
export type Claims = readonly string[] | 'all';

interface Waiting {
  readonly claims: Claims;
  readonly start: () => void;
}

/** Calls that run at once at most: those under way all wait for the log, which takes only so many. */
const RUNNING_MAX = 128;

/** The queue of one manager. */
export class KeyedLock {
  /** What the calls under way claim, and how many they are. */
  readonly #held = new Set<string>();
  #running = 0;
  #isAllHeld = false;
  readonly #waiting: Waiting[] = [];

  /** Runs `task` in its turn; settles as it does. */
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

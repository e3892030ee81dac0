/**
 * Spreads work over turns of the event loop, so that heartbeats and requests are served in between.
 * Invariant: who waits gets through in the order of coming.
 */
export class Throttle {
  readonly #each: number;
  readonly #waiting: (() => void)[] = [];

  /** Lets `each` through in one turn. */
  constructor(each: number) {
    this.#each = each;
  }

  /** Resolves in this turn's last phase, or in a later turn's. */
  pass(): Promise<void> {
    if (this.#waiting.length === 0) setImmediate(() => this.#open());
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #open(): void {
    for (const resolve of this.#waiting.splice(0, this.#each)) resolve();
    if (this.#waiting.length > 0) setImmediate(() => this.#open());
  }
}

/** Spreads work over event loop iterations in FIFO order, so that heartbeats and requests are served in between. */
export class Throttle {
  readonly #perIteration: number;
  readonly #waiting: (() => void)[] = [];

  /** Admits `perIteration` callers per event loop iteration. */
  constructor(perIteration: number) {
    this.#perIteration = perIteration;
  }

  /** Resolves in the check phase of this or a later iteration. */
  pass(): Promise<void> {
    if (this.#waiting.length === 0) setImmediate(() => this.#open());
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #open(): void {
    for (const resolve of this.#waiting.splice(0, this.#perIteration)) resolve();
    if (this.#waiting.length > 0) setImmediate(() => this.#open());
  }
}

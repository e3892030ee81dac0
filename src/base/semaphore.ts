/** Limits how many asynchronous operations run at once. */

/** A FIFO counting semaphore. */
export class Semaphore {
  readonly #capacity: number;
  readonly #waiting: (() => void)[] = [];
  #active = 0;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get isFull(): boolean {
    return this.#active >= this.#capacity;
  }

  async run<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    while (this.isFull) {
      signal.throwIfAborted();
      await new Promise<void>((resolve) => {
        const go = (): void => {
          signal.removeEventListener('abort', go);
          const index = this.#waiting.indexOf(go);
          if (index >= 0) this.#waiting.splice(index, 1);
          resolve();
        };
        this.#waiting.push(go);
        signal.addEventListener('abort', go, { once: true });
      });
    }
    if (signal.aborted) {
      // Pass the permit on to the next waiter.
      this.#waiting[0]?.();
      signal.throwIfAborted();
    }
    this.#active += 1;
    try {
      return await work();
    } finally {
      this.#active -= 1;
      this.#waiting[0]?.();
    }
  }
}

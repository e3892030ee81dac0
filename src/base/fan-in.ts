/** Fan-in: merges values from many writers into one reader. */

interface Offer<T> {
  readonly value: T;
  readonly done: () => void;
}

/**
 * An unbuffered channel with many writers and one reader. A writer blocks until its value is taken, so a slow reader
 * applies backpressure to all of them. Values are delivered in FIFO order.
 */
export class FanIn<T> {
  readonly #offers: Offer<T>[] = [];
  #wake: () => void = () => {};
  #end: { readonly error: unknown } | null = null;

  /** Resolves once the reader has taken the value or abandoned the channel, and at once if it is closed. */
  offer(value: T): Promise<void> {
    if (this.#end !== null) return Promise.resolve();
    return new Promise((done) => {
      this.#offers.push({ value, done });
      this.#wake();
    });
  }

  /** The next value, or undefined once the channel is closed and drained. One caller at a time. */
  async take(): Promise<T | undefined> {
    while (this.#offers.length === 0) {
      if (this.#end !== null) {
        if (this.#end.error !== null) throw this.#end.error;
        return undefined;
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const offer = this.#offers.shift() as Offer<T>;
    offer.done();
    return offer.value;
  }

  /** Accepts no more values. The reader receives the pending ones, then `error` if given. */
  close(error: unknown = null): void {
    this.#end ??= { error };
    this.#wake();
  }

  /** Called when the reader stops: unblocks all writers and discards their values. */
  abandon(): void {
    this.close();
    for (const { done } of this.#offers.splice(0)) done();
  }
}

/** Yields the values of all sources as they arrive. Finishes with the last source, or throws the first failure. */
export async function* merge<T>(sources: readonly AsyncIterable<T>[]): AsyncGenerator<T, undefined> {
  const fanIn = new FanIn<T>();
  let open = sources.length;
  let isAbandoned = false;
  for (const source of sources) {
    const pump = async (): Promise<void> => {
      for await (const value of source) {
        await fanIn.offer(value);
        if (isAbandoned) return;
      }
      open -= 1;
      if (open === 0) fanIn.close();
    };
    pump().catch((error: unknown) => fanIn.close(error));
  }
  try {
    if (open === 0) return;
    for (let value = await fanIn.take(); value !== undefined; value = await fanIn.take()) yield value;
  } finally {
    isAbandoned = true;
    fanIn.abandon();
  }
}

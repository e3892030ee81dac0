/**
 * Many writers hand values to one reader, and nothing is kept in between.
 *
 * Invariants: a writer waits until its value was taken, so a slow reader slows all of them and holds one value each at
 * most; values of one writer keep their order; writers take turns.
 */

interface Offer<T> {
  readonly value: T;
  readonly done: () => void;
}

/** A meeting point of writers with their reader. */
export class FanIn<T> {
  readonly #offers: Offer<T>[] = [];
  #wake: () => void = () => {};
  #end: { readonly error: unknown } | null = null;

  /** Offers a value; resolves once it was taken, or the handover is over. */
  offer(value: T): Promise<void> {
    if (this.#end !== null) return Promise.resolve();
    return new Promise((done) => {
      this.#offers.push({ value, done });
      this.#wake();
    });
  }

  /** The next value; undefined once it is over and everything offered before was taken. One caller at a time. */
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

  /** No more values; `error` is thrown to the reader after those that are there. */
  close(error: unknown = null): void {
    this.#end ??= { error };
    this.#wake();
  }

  /** The reader left: whoever waits goes on, and what was offered is gone. */
  abandon(): void {
    this.close();
    for (const { done } of this.#offers.splice(0)) done();
  }
}

/** Everything the sources give, as it comes. Ends with the last of them; the first failure ends it at once. */
export async function* merge<T>(sources: readonly AsyncIterable<T>[]): AsyncGenerator<T, undefined> {
  const handover = new FanIn<T>();
  let open = sources.length;
  let left = false;
  for (const source of sources) {
    const carry = async (): Promise<void> => {
      for await (const value of source) {
        await handover.offer(value);
        if (left) return;
      }
      open -= 1;
      if (open === 0) handover.close();
    };
    carry().catch((error: unknown) => handover.close(error));
  }
  try {
    if (open === 0) return;
    for (let value = await handover.take(); value !== undefined; value = await handover.take()) yield value;
  } finally {
    left = true;
    handover.abandon();
  }
}

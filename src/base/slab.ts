/**
 * A slab allocator: stores items under small, reused integer keys, for thousands of insertions and removals a second.
 *
 * Under such churn V8 rebuilds the table of a Map or Set every few dozen changes, and each old table keeps its
 * successor and its entries from being garbage-collected for a long time.
 */
export class Slab<T> {
  readonly #items: (T | undefined)[] = [];
  readonly #free: number[] = [];

  get size(): number {
    return this.#items.length - this.#free.length;
  }

  /** Stores `item` and returns its key, which is valid until it is removed. */
  add(item: T): number {
    const slot = this.#free.pop() ?? this.#items.length;
    this.#items[slot] = item;
    return slot;
  }

  get(slot: number): T | undefined {
    return this.#items[slot];
  }

  /** Frees `slot`, which must be occupied. */
  remove(slot: number): void {
    this.#items[slot] = undefined;
    this.#free.push(slot);
  }

  /** A snapshot of the items; the slab may be modified while it is iterated. */
  all(): T[] {
    return this.#items.filter((item) => item !== undefined);
  }
}

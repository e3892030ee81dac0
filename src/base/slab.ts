/**
 * Items under small numbers that are used again: for what comes and goes thousands of times a second.
 *
 * A Map or Set does as well with less, but is made anew every few dozen changes, and each old table keeps the next one
 * and what was in it from being collected for a long time.
 */
export class Slab<T> {
  readonly #items: (T | undefined)[] = [];
  readonly #free: number[] = [];

  get size(): number {
    return this.#items.length - this.#free.length;
  }

  /** Gives the number under which `item` is until it is removed. */
  add(item: T): number {
    const slot = this.#free.pop() ?? this.#items.length;
    this.#items[slot] = item;
    return slot;
  }

  get(slot: number): T | undefined {
    return this.#items[slot];
  }

  /** Frees `slot`, which must be taken. */
  remove(slot: number): void {
    this.#items[slot] = undefined;
    this.#free.push(slot);
  }

  /** What is there now; may be changed meanwhile. */
  all(): T[] {
    return this.#items.filter((item) => item !== undefined);
  }
}

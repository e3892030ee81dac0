/** A binary heap of keys by time, in which a key has at most one entry, so that moving a deadline leaves nothing behind. */

interface Entry<Key> {
  readonly key: Key;
  readonly at: number;
  index: number;
}

export class Deadlines<Key> {
  readonly #heap: Entry<Key>[] = [];
  readonly #entries = new Map<Key, Entry<Key>>();

  /** The earliest deadline; Infinity if there is none. */
  get next(): number {
    return this.#heap[0]?.at ?? Infinity;
  }

  set(key: Key, at: number): void {
    if (this.#entries.get(key)?.at === at) return;
    this.delete(key);
    if (at === Infinity) return;
    const entry = { key, at, index: this.#heap.length };
    this.#entries.set(key, entry);
    this.#heap.push(entry);
    this.#settle(entry);
  }

  delete(key: Key): void {
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    this.#entries.delete(key);
    const last = this.#heap.pop();
    if (last === undefined || last === entry) return;
    last.index = entry.index;
    this.#heap[last.index] = last;
    this.#settle(last);
  }

  /** Removes and returns the earliest key, if it is due. */
  takeDue(now: number): Key | undefined {
    const first = this.#heap[0];
    if (first === undefined || first.at > now) return undefined;
    this.delete(first.key);
    return first.key;
  }

  #settle(entry: Entry<Key>): void {
    for (;;) {
      const parent = entry.index > 0 ? this.#heap[(entry.index - 1) >> 1] : undefined;
      const left = this.#heap[2 * entry.index + 1];
      const right = this.#heap[2 * entry.index + 2];
      const child = left !== undefined && right !== undefined && right.at < left.at ? right : left;
      if (parent !== undefined && parent.at > entry.at) this.#swap(entry, parent);
      else if (child !== undefined && child.at < entry.at) this.#swap(entry, child);
      else return;
    }
  }

  #swap(a: Entry<Key>, b: Entry<Key>): void {
    [a.index, b.index] = [b.index, a.index];
    this.#heap[a.index] = a;
    this.#heap[b.index] = b;
  }
}

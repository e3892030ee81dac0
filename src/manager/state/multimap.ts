/**
 * A multimap for the store's indexes. Each group is a circular doubly linked list in insertion order, so the holder of
 * a link can replace or remove its value without a lookup; a plan does that several times per task. No group is empty.
 */

/** A list node. */
export class Link<T> {
  readonly key: string;
  value: T;
  previous: Link<T> = this;
  next: Link<T> = this;
  isFirst = false;

  constructor(key: string, value: T) {
    this.key = key;
    this.value = value;
  }
}

export class Multimap<T> {
  readonly #firsts = new Map<string, Link<T>>();

  /** A copy of a group's values, in insertion order. */
  of(key: string): T[] {
    const first = this.#firsts.get(key);
    if (first === undefined) return [];
    const values = [first.value];
    for (let link = first.next; link !== first; link = link.next) values.push(link.value);
    return values;
  }

  /**
   * Replaces the entry `link` (null: none) with `value` in the group `key`.
   * @returns the new link; null if `key` is empty or `value` is null, which removes the entry.
   */
  move(link: Link<T> | null, key: string, value: T | null): Link<T> | null {
    if (link?.key === key && value !== null) {
      link.value = value;
      return link;
    }
    if (link !== null) this.#leave(link);
    return key === '' || value === null ? null : this.#join(new Link(key, value));
  }

  #join(link: Link<T>): Link<T> {
    const first = this.#firsts.get(link.key);
    if (first === undefined) this.#makeFirst(link);
    else {
      link.next = first;
      link.previous = first.previous;
      first.previous.next = link;
      first.previous = link;
    }
    return link;
  }

  #leave(link: Link<T>): void {
    link.previous.next = link.next;
    link.next.previous = link.previous;
    if (link.next === link) this.#firsts.delete(link.key);
    else if (link.isFirst) this.#makeFirst(link.next);
  }

  #makeFirst(link: Link<T>): void {
    link.isFirst = true;
    this.#firsts.set(link.key, link);
  }
}

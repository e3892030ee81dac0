/**
 * PURE: values in groups by key, for the store's indexes.
 *
 * Each group is a ring of links in the order of joining. Who keeps its link changes its value, or leaves, without a lookup:
 * a plan does that several times for every task. Invariant: no group is empty.
 */

/** The place of one value in its group. */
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

  /** The values of a group as they are now, in the order of joining. */
  of(key: string): T[] {
    const first = this.#firsts.get(key);
    if (first === undefined) return [];
    const values = [first.value];
    for (let link = first.next; link !== first; link = link.next) values.push(link.value);
    return values;
  }

  /**
   * Puts `value` in the place of what `link` held (null: nothing), in the group `key`.
   * @returns its link; null where it is in no group now: the key is empty, or there is no value.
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

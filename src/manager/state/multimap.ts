/**
 * A multimap for the store's indexes. Each group is a circular doubly linked list in insertion order, so the holder of
 * a link can replace or remove its value without a lookup; a plan does that several times per task. No group is empty.
 */

/** A list node. */
export class Link<T> {
  readonly group: Group<T>;
  value: T;
  previous: Link<T> = this;
  next: Link<T> = this;

  constructor(group: Group<T>, value: T) {
    this.group = group;
    this.value = value;
  }
}

interface Group<T> {
  readonly key: string;
  first: Link<T> | null;
  /** Kept until the group changes, because most planners read a service's tasks and change none. */
  values: readonly T[] | null;
}

const NONE: readonly never[] = [];

function newGroup<T>(key: string): Group<T> {
  return { key, first: null, values: null };
}

export class Multimap<T> {
  readonly #groups = new Map<string, Group<T>>();

  /** A group's values, in insertion order. Later changes do not affect the result. */
  of(key: string): readonly T[] {
    const group = this.#groups.get(key);
    if (!group?.first) return NONE;
    if (group.values !== null) return group.values;
    const { first } = group;
    const values = [first.value];
    for (let link = first.next; link !== first; link = link.next) values.push(link.value);
    group.values = values;
    return values;
  }

  /**
   * Replaces the entry `link` (null: none) with `value` in the group `key`.
   * @returns the new link; null if `key` is empty or `value` is null, which removes the entry.
   */
  move(link: Link<T> | null, key: string, value: T | null): Link<T> | null {
    if (link !== null) {
      link.group.values = null;
      if (link.group.key === key && value !== null) {
        link.value = value;
        return link;
      }
      this.#leave(link);
    }
    return key === '' || value === null ? null : this.#join(key, value);
  }

  #join(key: string, value: T): Link<T> {
    const group = this.#groups.getOrInsertComputed(key, newGroup<T>);
    const link = new Link(group, value);
    const { first } = group;
    group.values = null;
    if (first === null) group.first = link;
    else {
      link.next = first;
      link.previous = first.previous;
      first.previous.next = link;
      first.previous = link;
    }
    return link;
  }

  #leave(link: Link<T>): void {
    const { group, previous, next } = link;
    previous.next = next;
    next.previous = previous;
    if (next === link) this.#groups.delete(group.key);
    else if (group.first === link) group.first = next;
  }
}

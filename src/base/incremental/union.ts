/**
 * The union of maps that each have an owner. Replacing one costs as much as that map, and the versions of the union
 * can be compared with `changedKeys`. If several owners have a key, the least owner's value counts.
 */
import { type MapChange, NO_ENTRIES, withChanges } from '../map-changes.ts';

export class Union<Value> {
  readonly #parts = new Map<string, ReadonlyMap<string, Value>>();
  /** By key, sorted. */
  readonly #owners = new Map<string, readonly string[]>();
  readonly #dirty = new Set<string>();
  #merged: ReadonlyMap<string, Value> = NO_ENTRIES;

  /** Replaces the entries of `owner`. */
  set(owner: string, entries: ReadonlyMap<string, Value>): void {
    const before = this.#parts.get(owner) ?? NO_ENTRIES;
    if (entries.size === 0) this.#parts.delete(owner);
    else this.#parts.set(owner, entries);
    for (const key of before.keys()) {
      if (entries.has(key)) continue;
      const others = this.#owners.get(key)?.filter((one) => one !== owner) ?? [];
      if (others.length === 0) this.#owners.delete(key);
      else this.#owners.set(key, others);
      this.#dirty.add(key);
    }
    for (const [key, value] of entries) {
      if (!before.has(key)) this.#owners.set(key, [...(this.#owners.get(key) ?? []), owner].sort());
      if (before.get(key) !== value) this.#dirty.add(key);
    }
  }

  /** The same object for as long as nothing has changed. */
  get merged(): ReadonlyMap<string, Value> {
    const changes: MapChange<Value>[] = [];
    for (const key of this.#dirty) {
      const [owner] = this.#owners.get(key) ?? [];
      const value = owner === undefined ? undefined : this.#parts.get(owner)?.get(key);
      if (value !== this.#merged.get(key)) changes.push([key, value ?? null]);
    }
    this.#dirty.clear();
    if (changes.length > 0) this.#merged = withChanges(this.#merged, changes);
    return this.#merged;
  }
}

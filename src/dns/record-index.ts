/** An incrementally updated multi-key index. A record's keys must depend only on the record. */
import { changedKeys } from '../base/map-changes.ts';

const NONE: ReadonlySet<never> = new Set();

/** A record may have several keys, and a key several records. */
export class RecordIndex<Value> {
  readonly #keysOf: (value: Value) => readonly string[];
  readonly #values = new Map<string, Set<Value>>();

  constructor(keysOf: (value: Value) => readonly string[]) {
    this.#keysOf = keysOf;
  }

  get(key: string): ReadonlySet<Value> {
    return this.#values.get(key) ?? NONE;
  }

  add(value: Value): void {
    for (const key of this.#keysOf(value)) {
      this.#values.getOrInsertComputed(key, () => new Set()).add(value);
    }
  }

  remove(value: Value): void {
    for (const key of this.#keysOf(value)) {
      const known = this.#values.get(key);
      known?.delete(value);
      if (known?.size === 0) this.#values.delete(key);
    }
  }
}

/** Updates `indexes` from the records of `before` to those of `after`. Records that are the same object are skipped. */
export function updateIndexes<Value>(
  before: ReadonlyMap<string, Value>,
  after: ReadonlyMap<string, Value>,
  indexes: readonly RecordIndex<Value>[],
): void {
  for (const id of changedKeys(before, after)) {
    const [old, value] = [before.get(id), after.get(id)];
    for (const index of indexes) {
      if (old !== undefined) index.remove(old);
      if (value !== undefined) index.add(value);
    }
  }
}

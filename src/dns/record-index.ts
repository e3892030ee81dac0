/** An incrementally updated multi-key index. A record's keys must depend only on the record. */
import { changedKeys } from '../base/map-changes.ts';
import { SetMap } from '../base/set-map.ts';

/** A record may have several keys, and a key several records. */
export class RecordIndex<Value> {
  readonly #keysOf: (value: Value) => readonly string[];
  readonly #values = new SetMap<Value>();

  constructor(keysOf: (value: Value) => readonly string[]) {
    this.#keysOf = keysOf;
  }

  get(key: string): ReadonlySet<Value> {
    return this.#values.get(key);
  }

  add(value: Value): void {
    for (const key of this.#keysOf(value)) this.#values.set(key, value, true);
  }

  remove(value: Value): void {
    for (const key of this.#keysOf(value)) this.#values.set(key, value, false);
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

/** An incrementally updated multi-key index. A record's keys must depend only on the record. */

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
      const known = this.#values.get(key);
      if (known === undefined) this.#values.set(key, new Set([value]));
      else known.add(value);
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
  if (before === after) return;
  for (const [id, value] of before) {
    if (after.get(id) !== value) for (const index of indexes) index.remove(value);
  }
  for (const [id, value] of after) {
    if (before.get(id) !== value) for (const index of indexes) index.add(value);
  }
}

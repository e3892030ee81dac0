/** Sets of values by key. A key is dropped with its last value. */

const NONE: ReadonlySet<never> = new Set();

export class SetMap<Value> {
  readonly #sets = new Map<string, Set<Value>>();

  get isEmpty(): boolean {
    return this.#sets.size === 0;
  }

  has(key: string): boolean {
    return this.#sets.has(key);
  }

  get(key: string): ReadonlySet<Value> {
    return this.#sets.get(key) ?? NONE;
  }

  set(key: string, value: Value, isMember: boolean): void {
    const values = this.#sets.get(key);
    if (isMember) this.#sets.set(key, (values ?? new Set<Value>()).add(value));
    else if (values?.delete(value) === true && values.size === 0) this.#sets.delete(key);
  }
}

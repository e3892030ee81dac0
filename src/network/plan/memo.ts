/**
 * Memoises by object identity, for the object's lifetime. Most inputs of a plan are unchanged from the last one.
 */

/** Values keyed by a source object and by a string that encodes all other inputs. */
export class Memo<Source extends object, Value> {
  readonly #values = new WeakMap<Source, Map<string, Value>>();

  of(source: Source, key: string, compute: () => Value): Value {
    const values = this.#values.getOrInsertComputed(source, () => new Map());
    return values.getOrInsertComputed(key, () => compute());
  }
}

/** The last result, for inputs that are several objects. */
export class LastResult<Value> {
  #last: { readonly inputs: readonly unknown[]; readonly value: Value } | null = null;

  of(inputs: readonly unknown[], compute: () => Value): Value {
    if (this.#last === null || !sameItems(this.#last.inputs, inputs))
      this.#last = { inputs, value: compute() };
    return this.#last.value;
  }
}

/** Whether two lists hold the same objects in the same order. */
export function sameItems(a: readonly unknown[], b: readonly unknown[]): boolean {
  return a.length === b.length && a.every((item, index) => item === b[index]);
}

/**
 * Memoises by object identity, for the object's lifetime. Plans are recomputed on every change, but most of their
 * inputs are unchanged.
 */

/** Values keyed by a source object and by a string that encodes all other inputs. */
export class Memo<Source extends object, Value> {
  readonly #values = new WeakMap<Source, Map<string, Value>>();

  of(source: Source, key: string, compute: () => Value): Value {
    let values = this.#values.get(source);
    if (values === undefined) this.#values.set(source, (values = new Map()));
    let value = values.get(key);
    if (value === undefined) values.set(key, (value = compute()));
    return value;
  }
}

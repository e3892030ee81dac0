/**
 * Memoises by object identity, for the object's lifetime. Plans are recomputed on every change, but most of their
 * inputs are unchanged.
 */

/** Values keyed by a source object and by a string that encodes all other inputs. */
export class Memo<Source extends object, Value> {
  readonly #values = new WeakMap<Source, Map<string, Value>>();

  of(source: Source, rest: string, make: () => Value): Value {
    let values = this.#values.get(source);
    if (values === undefined) this.#values.set(source, (values = new Map()));
    let value = values.get(rest);
    if (value === undefined) values.set(rest, (value = make()));
    return value;
  }
}

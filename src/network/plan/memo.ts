/**
 * PURE: what was made of an object, kept for as long as the object lives. Plans are made anew at every change, and most of
 * what they are made of is as it was.
 */

/** Values by object, and by a text with everything else that they depend on. */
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

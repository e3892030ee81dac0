/**
 * The differences between versions of an immutable map. A version remembers how it was made from its predecessor, so
 * those who follow each version need not compare all entries.
 */

/** Weak in both versions, so that neither keeps the other alive. */
const origins = new WeakMap<object, WeakMap<object, ReadonlySet<string>>>();

export const NO_ENTRIES: ReadonlyMap<string, never> = new Map<string, never>();

/** A copy of `before` with the changes applied in order; null removes a key. */
export function withChanges<Value>(
  before: ReadonlyMap<string, Value>,
  changes: Iterable<readonly [key: string, value: Value | null]>,
): ReadonlyMap<string, Value> {
  const after = new Map(before);
  const keys = new Set<string>();
  for (const [key, value] of changes) {
    if (value === null) after.delete(key);
    else after.set(key, value);
    if (after.get(key) === before.get(key)) keys.delete(key);
    else keys.add(key);
  }
  origins.set(after, new WeakMap([[before, keys]]));
  return after;
}

/** The keys that were added or removed, or whose value is another object. */
export function changedKeys<Value>(
  before: ReadonlyMap<string, Value>,
  after: ReadonlyMap<string, Value>,
): ReadonlySet<string> {
  const known = origins.get(after)?.get(before);
  if (known !== undefined) return known;
  const keys = new Set<string>();
  if (before === after) return keys;
  for (const key of before.keys()) if (!after.has(key)) keys.add(key);
  for (const [key, value] of after) if (before.get(key) !== value) keys.add(key);
  return keys;
}

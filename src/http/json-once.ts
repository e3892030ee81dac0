/** Encodes an object once, however many streams send it. */

const texts = new WeakMap<object, string>();

/** The JSON of a value that is never modified. */
export function jsonOnce(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  return texts.getOrInsertComputed(value, () => JSON.stringify(value));
}

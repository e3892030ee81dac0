/** Comparison and search for sorted lists. */

/** Orders by UTF-16 code unit, so that the result does not depend on the locale. */
export function compareTexts(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}

/**
 * The index of the first item in `from` .. `to`-1 for which `holds` is true, or `to`. It must be true for all later
 * items too.
 */
export function binarySearch<T>(
  sorted: ArrayLike<T>,
  holds: (item: T) => boolean,
  from = 0,
  to = sorted.length,
): number {
  let low = from;
  let high = to;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(sorted[middle] as T)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Arithmetic on amounts of CPU, memory and generic resources. All are whole numbers, so sums are exact. */

export interface Amount {
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly generic: Readonly<Record<string, number>>;
}

const NO_GENERIC: Amount['generic'] = Object.freeze({});
export const NOTHING: Amount = { nanoCpus: 0, memoryBytes: 0, generic: NO_GENERIC };

/** Users name the kinds, so one may be called `constructor`. */
function countOf({ generic }: Amount, kind: string): number {
  return Object.hasOwn(generic, kind) ? (generic[kind] ?? 0) : 0;
}

function combine(a: Amount, b: Amount, operation: (a: number, b: number) => number): Amount {
  const kinds = [...Object.keys(a.generic), ...Object.keys(b.generic)];
  const counts = kinds.map((kind) => [kind, operation(countOf(a, kind), countOf(b, kind))] as const);
  return {
    nanoCpus: operation(a.nanoCpus, b.nanoCpus),
    memoryBytes: operation(a.memoryBytes, b.memoryBytes),
    generic: kinds.length === 0 ? NO_GENERIC : Object.fromEntries(counts.filter(([, count]) => count !== 0)),
  };
}

const add = (a: number, b: number): number => a + b;
const subtract = (a: number, b: number): number => Math.max(0, a - b);

export function plus(a: Amount, b: Amount): Amount {
  return combine(a, b, add);
}

/** What is left of `a` without `b`; never negative. */
export function minus(a: Amount, b: Amount): Amount {
  return combine(a, b, subtract);
}

/** Whether `whole` has at least as much of every resource as `part`. */
export function covers(whole: Amount, part: Amount): boolean {
  if (part.nanoCpus > whole.nanoCpus || part.memoryBytes > whole.memoryBytes) return false;
  if (part.generic === NO_GENERIC) return true;
  return Object.entries(part.generic).every(([kind, count]) => count <= countOf(whole, kind));
}

export function same(a: Amount, b: Amount): boolean {
  return covers(a, b) && covers(b, a);
}

const fraction = (part: number, whole: number): number => (whole > 0 ? part / whole : 0);

/** The largest fraction of any one resource of `total` that `held` is. @see Ghodsi et al., NSDI 2011 */
export function dominantShare(held: Amount, total: Amount): number {
  let share = Math.max(
    fraction(held.nanoCpus, total.nanoCpus),
    fraction(held.memoryBytes, total.memoryBytes),
  );
  if (held.generic === NO_GENERIC) return share;
  for (const [kind, count] of Object.entries(held.generic)) {
    share = Math.max(share, fraction(count, countOf(total, kind)));
  }
  return share;
}

/**
 * Immutable maps that are changed and compared in time proportional to the change.
 *
 * A small map is a plain `Map`. A large one is a hash trie of small ones, and its versions share all that did not
 * change. Only small maps iterate in insertion order.
 */

/** A small map is copied for each change, so a larger one is split. */
const LEAF_SIZE_MAX = 64;
const BITS = 4;
const WIDTH = 2 ** BITS;
const DEPTH_MAX = 32 / BITS;

/** How each small map differs from the one it was copied from. Weak in both, so that neither keeps the other alive. */
const origins = new WeakMap<object, WeakMap<object, ReadonlySet<string>>>();

export const NO_ENTRIES: ReadonlyMap<string, never> = new Map<string, never>();

/** Null removes the key. */
export type MapChange<Value> = readonly [key: string, value: Value | null];

/** FNV-1a. Its low bits are weak, so slots are taken from the top. */
function slotOf(key: string, depth: number): number {
  let hash = 0x81_1c_9d_c5;
  for (let index = 0; index < key.length; index++)
    hash = Math.imul(hash ^ key.charCodeAt(index), 0x1_00_01_93);
  return (Math.imul(hash, 0x9e_37_79_b1) << (BITS * depth)) >>> (32 - BITS);
}

class Branch<Value> implements ReadonlyMap<string, Value> {
  readonly children: readonly ReadonlyMap<string, Value>[];
  readonly size: number;
  readonly #depth: number;

  constructor(children: readonly ReadonlyMap<string, Value>[], depth: number) {
    this.children = children;
    this.size = children.reduce((sum, { size }) => sum + size, 0);
    this.#depth = depth;
  }

  get(key: string): Value | undefined {
    return this.children[slotOf(key, this.#depth)]?.get(key);
  }

  has(key: string): boolean {
    return this.children[slotOf(key, this.#depth)]?.has(key) === true;
  }

  *keys(): MapIterator<string> {
    for (const child of this.children) yield* child.keys();
  }

  *values(): MapIterator<Value> {
    for (const child of this.children) yield* child.values();
  }

  *entries(): MapIterator<[string, Value]> {
    for (const child of this.children) yield* child;
  }

  [Symbol.iterator](): MapIterator<[string, Value]> {
    return this.entries();
  }

  forEach(visit: (value: Value, key: string, map: ReadonlyMap<string, Value>) => void): void {
    for (const [key, value] of this) visit(value, key, this);
  }
}

/** `before` with the changes applied in order. `before` itself is left as it is. */
export function withChanges<Value>(
  before: ReadonlyMap<string, Value>,
  changes: Iterable<MapChange<Value>>,
): ReadonlyMap<string, Value> {
  return changedAt(0, before, changes);
}

function changedAt<Value>(
  depth: number,
  before: ReadonlyMap<string, Value>,
  changes: Iterable<MapChange<Value>>,
): ReadonlyMap<string, Value> {
  if (before instanceof Branch) return changedBranch(depth, before.children, changes);
  const after = new Map(before);
  const keys = new Set<string>();
  for (const [key, value] of changes) {
    if (value === null) after.delete(key);
    else after.set(key, value);
    if (after.get(key) === before.get(key)) keys.delete(key);
    else keys.add(key);
  }
  if (after.size > LEAF_SIZE_MAX && depth < DEPTH_MAX) {
    return changedBranch(
      depth,
      Array.from({ length: WIDTH }, () => NO_ENTRIES),
      after,
    );
  }
  if (before.size > 0) origins.set(after, new WeakMap([[before, keys]]));
  return after;
}

function changedBranch<Value>(
  depth: number,
  before: readonly ReadonlyMap<string, Value>[],
  changes: Iterable<MapChange<Value>>,
): ReadonlyMap<string, Value> {
  const children = [...before];
  for (const [slot, own] of Map.groupBy(changes, ([key]) => slotOf(key, depth)))
    children[slot] = changedAt(depth + 1, children[slot] ?? NO_ENTRIES, own);
  const branch = new Branch(children, depth);
  // Half the limit, so that a map of about that size is not split and joined in turns.
  return branch.size > LEAF_SIZE_MAX / 2 ? branch : new Map(branch);
}

/** The keys that were added or removed, or whose value is another object. Any two versions can be compared. */
export function changedKeys<Value>(
  before: ReadonlyMap<string, Value>,
  after: ReadonlyMap<string, Value>,
): ReadonlySet<string> {
  const keys = new Set<string>();
  collectChanges(before, after, keys);
  return keys;
}

function collectChanges(
  before: ReadonlyMap<string, unknown>,
  after: ReadonlyMap<string, unknown>,
  keys: Set<string>,
): void {
  if (before === after) return;
  const known = origins.get(after)?.get(before);
  if (known !== undefined) {
    for (const key of known) keys.add(key);
  } else if (before instanceof Branch && after instanceof Branch) {
    for (const [slot, child] of after.children.entries())
      collectChanges(before.children[slot] ?? NO_ENTRIES, child, keys);
  } else {
    for (const key of before.keys()) if (!after.has(key)) keys.add(key);
    for (const [key, value] of after) if (before.get(key) !== value) keys.add(key);
  }
}

/** Reference counts in maps. An entry is deleted when it reaches zero. */

/** Adds `by` to the count of `key`. */
export function tally<K>(counts: Map<K, number>, key: K, by: number): void {
  const next = (counts.get(key) ?? 0) + by;
  if (next === 0) counts.delete(key);
  else counts.set(key, next);
}

/** Adds `by` to the count of `key` in `group`, and deletes the group once it is empty. */
export function tallyIn<G, K>(groups: Map<G, Map<K, number>>, group: G, key: K, by: number): void {
  const counts = groups.get(group) ?? new Map<K, number>();
  tally(counts, key, by);
  if (counts.size === 0) groups.delete(group);
  else groups.set(group, counts);
}

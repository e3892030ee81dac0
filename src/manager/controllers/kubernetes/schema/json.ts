/**
 * Plain JSON values from clients.
 * Invariant: a key that a client chose is never assigned with `=`, so `__proto__` is a key like any other.
 */
import { type Members, membersAt } from '../../../../model/kubernetes/document.ts';

/** The most values in an object that a client writes. The work on it holds up the manager's thread. */
export const VALUES_MAX = 100_000;

export function without(value: Members, ...keys: readonly string[]): Members {
  return Object.fromEntries(Object.entries(value).filter(([key]) => !keys.includes(key)));
}

/** A copy with `value` at the end of `keys`; undefined removes it. */
export function withValue(object: unknown, [key, ...rest]: readonly string[], value: unknown): Members {
  const members = new Map(Object.entries(membersAt(object)));
  if (key === undefined || (value === undefined && !members.has(key))) return membersAt(object);
  const member = rest.length === 0 ? value : withValue(members.get(key), rest, value);
  if (member === undefined) members.delete(key);
  else members.set(key, member);
  return Object.fromEntries(members);
}

/** The number of values in it, with itself. */
export function countOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 1;
  return Object.values(value).reduce((sum: number, member) => sum + countOf(member), 1);
}

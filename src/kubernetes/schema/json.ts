/**
 * Plain JSON values from clients.
 * Invariant: a key that a client chose is never assigned with `=`, so `__proto__` is a key like any other.
 */
import { isObject } from '../../base/is-object.ts';

export type JsonObject = Readonly<Record<string, unknown>>;

/** The deepest nesting of a body, which the readers follow by recursion. */
export const DEPTH_MAX = 100;

/** The most values in an object that a client writes. The work on it holds up the manager's thread. */
export const VALUES_MAX = 100_000;

/** The value if it is an object, or else an empty one. */
export function objectOf(value: unknown): JsonObject {
  return isObject(value) ? value : {};
}

/** The value if it is a list, or else an empty one. */
export function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}

export function without(value: JsonObject, ...keys: readonly string[]): JsonObject {
  return Object.fromEntries(Object.entries(value).filter(([key]) => !keys.includes(key)));
}

/** A copy with `value` at the end of `keys`; undefined removes it. */
export function withValue(object: unknown, [key, ...rest]: readonly string[], value: unknown): JsonObject {
  const members = new Map(Object.entries(objectOf(object)));
  if (key === undefined || (value === undefined && !members.has(key))) return objectOf(object);
  const member = rest.length === 0 ? value : withValue(members.get(key), rest, value);
  if (member === undefined) members.delete(key);
  else members.set(key, member);
  return Object.fromEntries(members);
}

export function isDeeperThan(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return levels === 0 || Object.values(value).some((member) => isDeeperThan(member, levels - 1));
}

/** The number of values in it, with itself. */
export function countOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 1;
  return Object.values(value).reduce((sum: number, member) => sum + countOf(member), 1);
}

/** Helpers for converting between swarmd's specs and Docker's JSON. */
import { isDeepStrictEqual } from 'node:util';
import { compact as withoutUndefined } from '../../../base/compact.ts';

/** An object without the members that are undefined. */
export function compact<T extends object>(members: { readonly [K in keyof T]: T[K] | undefined }): T {
  return withoutUndefined(members) as T;
}

/** Returns undefined for an empty object. */
export function omitEmptyObject<T extends object>(value: T | undefined): T | undefined {
  return value === undefined || Object.keys(value).length === 0 ? undefined : value;
}

/** Returns undefined for Go's zero value. */
export function omitZero<T extends string | number | boolean>(value: T | undefined): T | undefined {
  return value === '' || value === 0 || value === false ? undefined : value;
}

const NANOSECONDS = 1e6;

/** Milliseconds to Docker's nanoseconds. */
export function nanoseconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : Math.round(ms * NANOSECONDS);
}

/** Docker's nanoseconds to milliseconds. */
export function milliseconds(ns: number | undefined): number | undefined {
  return ns === undefined ? undefined : ns / NANOSECONDS;
}

const DAY_MS = 86_400_000;
/** Caches formatted dates by day number; the timestamps of a long list span few days. */
const dates = new Map<number, string>();
const DATES_MAX = 1_000;

/**
 * Formats Unix milliseconds as RFC 3339. Ten times faster than `Date`, which matters for lists with tens of thousands.
 */
export function timestamp(ms: number): string {
  const day = Math.floor(ms / DAY_MS);
  const date = dates.get(day) ?? rememberDate(day);
  const rest = Math.floor(ms) - day * DAY_MS;
  const seconds = Math.floor(rest / 1_000);
  const minutes = Math.floor(seconds / 60);
  return `${date}${two(Math.floor(minutes / 60))}:${two(minutes % 60)}:${two(seconds % 60)}.${three(rest % 1_000)}Z`;
}

function rememberDate(day: number): string {
  if (dates.size >= DATES_MAX) dates.clear();
  const date = new Date(day * DAY_MS).toISOString().slice(0, -'00:00:00.000Z'.length);
  dates.set(day, date);
  return date;
}

const two = (value: number): string => (value < 10 ? `0${value}` : `${value}`);
const three = (value: number): string => (value < 100 ? `0${two(value)}` : `${value}`);

/**
 * Returns `stored` if it has the same Docker representation as `next`. This preserves settings that only swarmd has,
 * and changes nothing that the client did not change.
 */
export function keepIfEquivalent<T>(stored: T | undefined, next: T, write: (value: T) => unknown): T {
  return stored !== undefined && isDeepStrictEqual(write(stored), write(next)) ? stored : next;
}

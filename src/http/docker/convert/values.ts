/** Small values on the way between swarmd's specs and Docker's JSON. */
import { isDeepStrictEqual } from 'node:util';

/** An object without the members that are undefined. */
export function compact<T extends object>(members: { readonly [K in keyof T]: T[K] | undefined }): T {
  return Object.fromEntries(Object.entries(members).filter(([, value]) => value !== undefined)) as T;
}

/** The list, or undefined when there is nothing in it: Docker leaves out what is empty. */
export function some<T>(items: readonly T[] | undefined): readonly T[] | undefined {
  return items === undefined || items.length === 0 ? undefined : items;
}

/** The object, or undefined when it has no members. */
export function filled<T extends object>(value: T | undefined): T | undefined {
  return value === undefined || Object.keys(value).length === 0 ? undefined : value;
}

/** The value, or undefined when it is Go's empty value. */
export function given<T extends string | number | boolean>(value: T | undefined): T | undefined {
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
/** Long lists tell times of few days: their dates by number of the day. */
const dates = new Map<number, string>();
const DATES_MAX = 1_000;

/** Wall-clock milliseconds as Docker writes times. Long lists hold tens of thousands: `Date` alone takes ten times as long. */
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
 * The stored value where Docker's words for it are those of the new one: what swarmd alone can say survives, and
 * nothing changes that the client did not change.
 */
export function settled<T>(stored: T | undefined, next: T, write: (value: T) => unknown): T {
  return stored !== undefined && isDeepStrictEqual(write(stored), write(next)) ? stored : next;
}

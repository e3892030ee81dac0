/** Writes values in the notation of compose files. Each function passes `undefined` through, and such keys are omitted. */
import { formatDuration, parseDurationMs } from '../../../model/quantities.ts';

/** A mapping of a compose file. */
export type Keys = Readonly<Record<string, unknown>>;

/** The mapping without its undefined members; undefined if none remains. */
export function section(keys: Keys): Keys | undefined {
  const entries = Object.entries(keys).filter(([, value]) => value !== undefined);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

export function some<T>(list: readonly T[] | undefined): readonly T[] | undefined {
  return list?.length === 0 ? undefined : list;
}

/** The members of `value` that differ from their defaults. */
export function changed<T extends object>(value: T, defaults: Partial<T>): Partial<T> {
  const entries = Object.entries(value).filter(([key, member]) => member !== defaults[key as keyof T]);
  return Object.fromEntries(entries) as Partial<T>;
}

export function unless<T>(value: T, fallback: T): T | undefined {
  return value === fallback ? undefined : value;
}

/** The mapping without the given keys. */
export function without(
  map: Readonly<Record<string, string>> = {},
  ...keys: readonly string[]
): Keys | undefined {
  return section(Object.fromEntries(Object.entries(map).filter(([key]) => !keys.includes(key))));
}

export function duration(ms: number | undefined): string | undefined {
  if (ms === undefined) return undefined;
  const text = formatDuration(ms);
  const read = parseDurationMs(text);
  // Fractions of a second do not always survive the round trip.
  return read.ok && read.value === ms ? text : `${ms}ms`;
}

/** In the largest unit that is exact. */
export function bytes(count: number | undefined): string | number | undefined {
  if (count === undefined || count <= 0) return count;
  const power = [3, 2, 1].find((one) => count % 1024 ** one === 0);
  return power === undefined ? String(count) : `${count / 1024 ** power}${' KMG'[power]}`;
}

export function cpus(nanoCpus: number | undefined): string | undefined {
  return nanoCpus === undefined ? undefined : (nanoCpus / 1e9).toFixed(9).replace(/\.?0+$/, '');
}

/** Doubles every `$` in the values, which are interpolated when the file is read. Keys are not. */
export function escapeDollars(value: unknown): unknown {
  if (typeof value === 'string') return value.replaceAll('$', '$$$$');
  if (Array.isArray(value)) return value.map(escapeDollars);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [key, escapeDollars(member)]));
}

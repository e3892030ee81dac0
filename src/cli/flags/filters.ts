/** `--filter key=value`: parsing and matching shared by the listings. */
import type { Labels } from '../../model/spec.ts';
import { UsageError } from '../command.ts';

/** Filter values by key. Any value of a key may match, except for labels, where all must. */
export type Filters = ReadonlyMap<string, readonly string[]>;

/** The valid values of filters that take an enumeration. */
const WORDS: Readonly<Record<string, readonly string[]>> = {
  dangling: ['true', 'false'],
  'desired-state': ['running', 'ready', 'complete', 'shutdown', 'remove', 'accepted'],
  membership: ['accepted', 'pending'],
  mode: ['replicated', 'global', 'replicated-job', 'global-job', 'selector'],
  role: ['manager', 'worker'],
};

/** Parses `--filter` values. Throws UsageError for a key not in `known` or an invalid enumeration value. */
export function parseFilters(values: readonly string[], known: readonly string[]): Filters {
  const filters = new Map<string, string[]>();
  for (const value of values) {
    const equals = value.indexOf('=');
    const key = (equals < 0 ? value : value.slice(0, equals)).trim().toLowerCase();
    if (equals < 0) throw new UsageError(`invalid filter "${value}": expected KEY=VALUE`);
    if (!known.includes(key))
      throw new UsageError(`invalid filter "${key}": must be one of ${known.join(', ')}`);
    const expected = value.slice(equals + 1).trim();
    const words = WORDS[key];
    if (words !== undefined && !words.includes(expected.toLowerCase()))
      throw new UsageError(`the filter ${key} takes one of ${words.join(', ')}, not "${expected}"`);
    filters.set(key, [...(filters.get(key) ?? []), expected]);
  }
  return filters;
}

/** Whether any value of `key` satisfies `test`; true when the filter was not given. */
export function matchesFilter(filters: Filters, key: string, test: (value: string) => boolean): boolean {
  const values = filters.get(key);
  return values === undefined || values.some(test);
}

/** Whether all `label=name` or `label=name=value` filters hold. */
export function matchesLabels(filters: Filters, key: string, labels: Labels): boolean {
  return (filters.get(key) ?? []).every((expected) => {
    const equals = expected.indexOf('=');
    const name = equals < 0 ? expected : expected.slice(0, equals);
    return Object.hasOwn(labels, name) && (equals < 0 || labels[name] === expected.slice(equals + 1));
  });
}

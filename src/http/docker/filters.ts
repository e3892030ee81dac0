/**
 * The `filters` query parameter: `{"key":{"value":true}}` as the docker CLI sends it, or `{"key":["value"]}`.
 *
 * Keys are ANDed. The values of one key are ORed, except for labels, which are ANDed.
 */
import { tryParseJson } from '../../base/json.ts';
import { DockerError } from './errors.ts';

/** Values by key; a key without values is absent. */
export type Filters = ReadonlyMap<string, readonly string[]>;

/** Parses the parameter, rejecting keys that are not in `known`, if that is given. */
export function parseFilters(text: string | undefined, known?: readonly string[]): Filters {
  if (text === undefined || text === '') return new Map();
  const value = tryParseJson(text);
  if (value === null) return new Map();
  if (typeof value !== 'object' || Array.isArray(value)) throw new DockerError(400, 'invalid filter');
  const filters = new Map<string, readonly string[]>();
  for (const [key, member] of Object.entries(value)) {
    const values = valuesOf(member);
    if (known?.includes(key) === false) throw new DockerError(400, `invalid filter '${key}'`);
    if (values.length > 0) filters.set(key, values);
  }
  return filters;
}

function valuesOf(member: unknown): readonly string[] {
  if (Array.isArray(member) && member.every((one) => typeof one === 'string')) return member;
  if (typeof member !== 'object' || member === null || Array.isArray(member)) {
    throw new DockerError(400, 'invalid filter');
  }
  const entries = Object.entries(member);
  if (entries.some(([, expected]) => typeof expected !== 'boolean'))
    throw new DockerError(400, 'invalid filter');
  return entries.map(([value]) => value);
}

/** Whether a value of the filter is a prefix of one of `texts`; true if the filter is not set. */
export function matchesPrefix(filters: Filters, key: string, ...texts: readonly string[]): boolean {
  const values = filters.get(key);
  return values === undefined || values.some((value) => texts.some((text) => text.startsWith(value)));
}

/** Whether `text` is a value of the filter; true if the filter is not set. */
export function matchesOne(filters: Filters, key: string, text: string): boolean {
  const values = filters.get(key);
  return values === undefined || values.includes(text);
}

/** Whether every `label` or `label=value` of the key holds. */
export function matchesLabels(
  filters: Filters,
  key: string,
  labels: Readonly<Record<string, string>>,
): boolean {
  return (filters.get(key) ?? []).every((expected) => {
    const equals = expected.indexOf('=');
    const name = equals === -1 ? expected : expected.slice(0, equals);
    if (!Object.hasOwn(labels, name)) return false;
    return equals === -1 || labels[name] === expected.slice(equals + 1);
  });
}

/** Undefined if the filter is not set. */
export function booleanFilter(filters: Filters, key: string): boolean | undefined {
  const values = filters.get(key);
  if (values === undefined) return undefined;
  const isTrue = values.includes('true') || values.includes('1');
  if (isTrue !== (values.includes('false') || values.includes('0'))) return isTrue;
  throw new DockerError(400, `invalid filter '${key}=[${values.join(' ')}]'`);
}

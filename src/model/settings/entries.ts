/** The tables as flat lists, and access to a spec by an entry's path. */
import { containerSettings } from './container.ts';
import { serviceSettings } from './service.ts';
import type { Setting, Table } from './setting.ts';

/** A setting, a section or a part, with the fields that lead to it. */
export interface Entry extends Partial<Setting> {
  readonly path: readonly string[];
}

function entriesOf(table: Table, parent: readonly string[] = []): Entry[] {
  return Object.entries(table).flatMap(([field, setting]) => {
    const path = [...parent, field];
    const below =
      'fields' in setting
        ? entriesOf(setting.fields, path)
        : Object.entries(setting.parts ?? {}).map(([part, names]) => ({ ...names, path: [...path, part] }));
    return [{ ...setting, path }, ...below];
  });
}

/** Everything in a service spec, with its main container. */
export const allEntries: readonly Entry[] = entriesOf(serviceSettings);
/** Their paths start at a container, so they also serve init containers and sidecars. */
export const containerEntries: readonly Entry[] = entriesOf(containerSettings);
/** Everything in a service spec but its main container. */
export const serviceEntries: readonly Entry[] = allEntries.filter(({ path }) => path[1] !== 'container');

type Fields = Readonly<Record<string, unknown>>;

export function valueAt(subject: object | undefined, path: readonly string[]): unknown {
  let value: unknown = subject;
  for (const field of path) value = (value as Fields | undefined)?.[field];
  return value;
}

/** `subject` with a new value of a setting; undefined removes it. */
export function withSetting<T extends object>(subject: T, { path, absent }: Entry, value: unknown): T {
  const stored = value === absent ? undefined : value;
  return stored === valueAt(subject, path) ? subject : (withValue(subject, path, stored) as T);
}

function withValue(subject: unknown, [field, ...rest]: readonly string[], value: unknown): unknown {
  if (field === undefined) return value;
  const fields: Record<string, unknown> = { ...(subject as Fields | undefined) };
  fields[field] = withValue(fields[field], rest, value);
  if (fields[field] === undefined) delete fields[field];
  return fields;
}

/** Sorts by the position of each item's name among the words of `order`. The other items follow as they are. */
export function inOrder<T>(items: readonly T[], order: string, nameOf: (item: T) => string): T[] {
  const ranks = new Map(order.split(/\s+/).map((name, rank) => [name, rank]));
  const rankOf = (item: T): number => ranks.get(nameOf(item)) ?? ranks.size;
  return items.toSorted((a, b) => rankOf(a) - rankOf(b));
}

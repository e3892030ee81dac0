/** Incrementally maintained indexes from keys to the ids of the objects that have them. */
import { SetMap } from '../../base/set-map.ts';
import type { TableName, Tables } from '../../model/objects.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

export interface ReverseIndex<T extends TableName> extends DerivedState {
  readonly ids: SetMap<Tables[T]['id']>;
}

/** A factory for `view.derived`. If the keys depend only on some `members`, other changes are skipped. */
export function reverseIndex<T extends TableName>(
  table: T,
  keysOf: (object: Tables[T]) => Iterable<string>,
  members?: readonly (keyof Tables[T])[],
): (view: StateView) => ReverseIndex<T> {
  return (view) => {
    const ids = new SetMap<Tables[T]['id']>();
    const put = (object: Tables[T] | null, isMember: boolean): void => {
      if (object !== null) for (const key of keysOf(object)) ids.set(key, object.id, isMember);
    };
    const changed = (change: Change): void => {
      const before = change.before as Tables[T] | null;
      const after = change.after as Tables[T] | null;
      if (members !== undefined && !differsIn(members, before, after)) return;
      put(before, false);
      put(after, true);
    };
    for (const object of view.all(table)) put(object, true);
    return { ids, tables: [table], changed };
  };
}

function differsIn<T extends object>(
  members: readonly (keyof T)[],
  before: T | null,
  after: T | null,
): boolean {
  if (before === null || after === null) return true;
  for (const member of members) if (before[member] !== after[member]) return true;
  return false;
}

/** Finds the objects of a table that have a key, ordered by id. */
export function lookup<T extends keyof Tables>(
  table: T,
  keysOf: (object: Tables[T]) => Iterable<string>,
): (view: StateView, key: string) => Tables[T][] {
  const index = reverseIndex(table, keysOf);
  return (view, key) => {
    if (view.count(table) === 0) return [];
    const ids: string[] = [...view.derived(index).ids.get(key)];
    return ids.sort().flatMap((id) => view.get(table, id) ?? []);
  };
}

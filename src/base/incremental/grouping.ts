/**
 * A secondary index of immutable maps. The groups depend only on the map, but are computed from those of the last map,
 * so a new version costs as much as the groups that it changes. The other groups stay the same arrays. One
 * instance should therefore follow the versions of one map.
 */
import { changedKeys, type MapChange, NO_ENTRIES, withChanges } from '../map-changes.ts';

/** No group is empty. */
export type Groups<Member> = ReadonlyMap<string, readonly Member[]>;

export class Grouping<Value, Member = Value> {
  readonly #membersOf: (value: Value) => readonly (readonly [group: string, member: Member])[];
  readonly #idOf: (member: Member) => string;
  readonly #known = new WeakMap<ReadonlyMap<string, Value>, Groups<Member>>();
  #last: readonly [ReadonlyMap<string, Value>, Groups<Member>] = [NO_ENTRIES, NO_ENTRIES];

  /** `membersOf` must return the same members for the same value. A group is sorted by `idOf`. */
  constructor(
    membersOf: (value: Value) => readonly (readonly [group: string, member: Member])[],
    idOf: (member: Member) => string,
  ) {
    this.#membersOf = membersOf;
    this.#idOf = idOf;
  }

  of(map: ReadonlyMap<string, Value>): Groups<Member> {
    const known = this.#known.get(map);
    if (known !== undefined) return known;
    const groups = this.#regroup(...this.#last, map);
    this.#known.set(map, groups);
    this.#last = [map, groups];
    return groups;
  }

  #regroup(
    before: ReadonlyMap<string, Value>,
    groups: Groups<Member>,
    after: ReadonlyMap<string, Value>,
  ): Groups<Member> {
    const changed = new Map<string, Set<Member>>();
    const open = (group: string): Set<Member> =>
      changed.getOrInsertComputed(group, () => new Set(groups.get(group)));
    const membersOf = (value: Value | undefined): readonly (readonly [string, Member])[] =>
      value === undefined ? [] : this.#membersOf(value);
    const keys = changedKeys(before, after);
    for (const key of keys)
      for (const [group, member] of membersOf(before.get(key))) open(group).delete(member);
    for (const key of keys) for (const [group, member] of membersOf(after.get(key))) open(group).add(member);
    if (changed.size === 0) return groups;
    const byId = (a: Member, b: Member): number => (this.#idOf(a) < this.#idOf(b) ? -1 : 1);
    return withChanges(
      groups,
      Array.from(
        changed,
        ([group, members]): MapChange<readonly Member[]> => [
          group,
          members.size === 0 ? null : [...members].sort(byId),
        ],
      ),
    );
  }
}

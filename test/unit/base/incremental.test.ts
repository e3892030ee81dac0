import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Grouping } from '../../../src/base/incremental/grouping.ts';
import { Union } from '../../../src/base/incremental/union.ts';
import { changedKeys, type MapChange, NO_ENTRIES, withChanges } from '../../../src/base/map-changes.ts';

/** Runs of keys that are set or removed, long enough to split and join the levels of a trie. */
const batches = fc.array(
  fc
    .record({
      from: fc.nat(200),
      length: fc.constantFrom(1, 2, 40, 200, 1_500),
      value: fc.option(fc.nat(3), { freq: 2 }),
    })
    .map(({ from, length, value }) =>
      Array.from({ length }, (_, index): MapChange<number> => [`key-${from + index}`, value]),
    ),
  { minLength: 1, maxLength: 6 },
);

test('property: every version of a map equals a plain Map, and can be compared with every other', async () => {
  await fc.assert(
    fc.property(batches, (all) => {
      let map: ReadonlyMap<string, number> = NO_ENTRIES;
      const model = new Map<string, number>();
      const versions = all.map((changes) => {
        for (const [key, value] of changes) {
          if (value === null) model.delete(key);
          else model.set(key, value);
        }
        map = withChanges(map, changes);
        return [map, new Map(model)] as const;
      });
      const keys = [...new Set(all.flat().map(([key]) => key))];
      for (const [version, plain] of versions) {
        assert.deepEqual(new Map(version), plain);
        assert.equal(version.size, plain.size);
        assert.ok(
          keys.every((key) => version.get(key) === plain.get(key) && version.has(key) === plain.has(key)),
        );
        for (const [other, otherPlain] of versions) {
          const differing = keys.filter((key) => plain.get(key) !== otherPlain.get(key));
          assert.deepEqual(changedKeys(version, other), new Set(differing));
        }
      }
    }),
    { numRuns: 40 },
  );
});

test('property: groups depend only on the map, and unchanged groups stay the same arrays', async () => {
  const records = [...'abcde'].flatMap((id) =>
    [[], ['x'], ['y'], ['x', 'z']].map((groups) => ({ id, groups })),
  );
  await fc.assert(
    fc.property(fc.array(fc.shuffledSubarray(records)), (lists) => {
      const grouping = new Grouping<(typeof records)[number]>(
        (record) => record.groups.map((group) => [group, record]),
        ({ id }) => id,
      );
      for (const list of lists) {
        const map = new Map(list.map((record) => [record.id, record]));
        const sorted = [...map.values()].sort((a, b) => a.id.localeCompare(b.id));
        const expected = [...'xyz'].map(
          (name) => [name, sorted.filter(({ groups }) => groups.includes(name))] as const,
        );
        const groups = grouping.of(map);
        assert.deepEqual(groups, new Map(expected.filter(([, members]) => members.length > 0)));
        const more = grouping.of(withChanges(map, [['f', { id: 'f', groups: ['y'] }]]));
        assert.deepEqual([...changedKeys(groups, more)], ['y']);
      }
    }),
  );
});

test('property: a union has the value of the least owner of each key', async () => {
  const part = fc.tuple(fc.constantFrom(...'abc'), fc.array(fc.tuple(fc.constantFrom(...'wxyz'), fc.nat(2))));
  await fc.assert(
    fc.property(fc.array(fc.array(part)), (rounds) => {
      const union = new Union<number>();
      const model = new Map<string, [string, number][]>();
      for (const round of rounds) {
        for (const [owner, entries] of round) {
          union.set(owner, new Map(entries));
          model.set(owner, entries);
        }
        assert.deepEqual(union.merged, new Map([...'cba'].flatMap((owner) => model.get(owner) ?? [])));
      }
    }),
  );
});

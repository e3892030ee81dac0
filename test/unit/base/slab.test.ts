import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Slab } from '../../../src/base/slab.ts';

test('a key refers to its item until it is removed, and is then reused', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat({ max: 20 })), (steps) => {
      const slots = new Slab<string>();
      const known = new Map<number, string>();
      let most = 0;
      for (const [index, step] of steps.entries()) {
        const taken = [...known.keys()][step % 5];
        if (step % 2 === 0 || taken === undefined) {
          const slot = slots.add(`item ${index}`);
          assert.ok(!known.has(slot));
          known.set(slot, `item ${index}`);
        } else {
          slots.remove(taken);
          known.delete(taken);
          assert.equal(slots.get(taken), undefined);
        }
        most = Math.max(most, known.size);
        assert.equal(slots.size, known.size);
        for (const [slot, item] of known) assert.equal(slots.get(slot), item);
        assert.ok([...known.keys()].every((slot) => slot < most));
      }
      assert.deepEqual(slots.all().toSorted(), [...known.values()].toSorted());
    }),
  );
});

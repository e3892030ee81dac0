import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { stackIndex } from '../../../../src/manager/admission/stack-index.ts';
import type { Action } from '../../../../src/manager/state/actions.ts';
import { Store } from '../../../../src/manager/state/store.ts';
import { STACK_LABEL } from '../../../../src/model/objects.ts';
import { aService, aServiceSpec } from '../../../support/fixtures/builders.ts';

const step = fc.record({
  id: fc.constantFrom('a', 'b', 'c'),
  stack: fc.constantFrom('', 'shop', 'Shop', 'blog'),
  shares: fc.boolean(),
  removes: fc.boolean(),
  isUndone: fc.boolean(),
});

test('property: the index has the stacks and sharers of the state, also after undone plans', async () => {
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      const store = new Store();
      const index = store.derived(stackIndex);
      for (const { id, stack, shares, removes, isUndone } of steps) {
        const spec = aServiceSpec(id, { labels: { [STACK_LABEL]: stack } });
        const task = shares ? { ...spec.task, shares: [{ kind: 'network', service: 'x' }] } : spec.task;
        const object = aService(id, { spec: { ...spec, task } as typeof spec });
        const expect = store.get('service', id)?.meta.version;
        const write: Action =
          expect === undefined
            ? { kind: 'create', table: 'service', object }
            : { kind: 'update', table: 'service', object, expect };
        const actions: Action[] = [removes ? { kind: 'delete', table: 'service', id, expect: null } : write];
        if (isUndone) store.tentatively(0, (apply) => apply(actions));
        else store.apply(store.index + 1, { at: 0, actions });
      }
      const services = store.all('service');
      const stacks = new Set(services.map(({ spec }) => spec.labels[STACK_LABEL] ?? '').filter(Boolean));
      assert.deepEqual([...index.stacks.values()].flat().toSorted(), [...stacks].toSorted());
      assert.deepEqual(new Set(index.stacks.keys()), new Set([...stacks].map((name) => name.toLowerCase())));
      const sharers = services.filter(({ spec }) => spec.task.shares !== undefined).map(({ id }) => id);
      assert.deepEqual(index.sharers, new Set(sharers));
    }),
  );
});

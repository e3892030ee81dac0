/** What tasks have in common is stored once, and replicas are compared. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Action } from '../../../../src/manager/state/actions.ts';
import { decodeBatch, encodeBatch } from '../../../../src/manager/state/codec.ts';
import { SLICES } from '../../../../src/manager/state/digest.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import {
  applyAll,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
} from '../../../support/fixtures/planner.ts';

it('tasks of a service hold one spec, also when they came in different entries', () => {
  const spec = () => makeTaskSpec({ container: { image: 'one' } });
  const store = makeStore({ services: [makeService('svc', { spec: { task: spec() } })] });
  const create = (id: string): Action => ({
    kind: 'create',
    table: 'task',
    object: makeTask(id, { spec: spec() }),
  });
  for (const ids of [['a', 'b'], ['c']]) {
    const batch = decodeBatch(encodeBatch({ at: 1, actions: ids.map(create) }));
    assert.ok(batch.ok);
    applyAll(store, batch.value.actions);
  }
  const own = store.get('service', 'svc')?.spec.task;
  for (const id of ['a', 'b', 'c']) assert.equal(store.get('task', id)?.spec, own);
});

it('an entry of many tasks of a service names their spec once', () => {
  const spec = makeTaskSpec({ container: { image: 'x'.repeat(1_000) } });
  const tasks = Array.from({ length: 100 }, (_, index) => makeTask(`t${index}`, { spec }));
  const actions = tasks.map((object): Action => ({ kind: 'create', table: 'task', object }));
  const bytes = encodeBatch({ at: 1, actions });
  assert.ok(bytes.length < 60_000, `${bytes.length} bytes`);
  const batch = decodeBatch(bytes);
  assert.deepEqual(batch.ok && batch.value, { at: 1, actions });
});

it('a replica that diverges from the leader exits, and an equal one continues', () => {
  const leader = makeStore({ services: [makeService('svc')] });
  const same = makeStore({ services: [makeService('svc')] });
  const other = makeStore({ services: [makeService('svc', { specVersion: 2 })] });
  const slices = Array.from({ length: SLICES + 1 }, (_, index) => index % SLICES);
  const check = (store: Store, slice: number, before: Store['checked']): void =>
    applyAll(store, [{ kind: 'check', slice, before }]);
  const compare = (): void => {
    for (const slice of slices) {
      const before = leader.checked;
      for (const store of [leader, same, other]) check(store, slice, before);
    }
  };
  assert.throws(compare, /the state of this manager differs from the leader's/);
  assert.deepEqual(same.checked, leader.checked);
});

it("a digest in another version's format is not a divergence", () => {
  const store = makeStore({ services: [makeService('svc')] });
  applyAll(store, [{ kind: 'check', slice: 0, before: null }]);
  for (const digest of ['0'.repeat(64), `3:${'0'.repeat(64)}`]) {
    const own = store.checked;
    assert.ok(own !== null);
    applyAll(store, [{ kind: 'check', slice: 0, before: { ...own, digest } }]);
    assert.ok(store.checked !== own);
  }
});

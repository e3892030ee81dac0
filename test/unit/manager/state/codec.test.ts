/** Entries and checkpoints are read by processes that never saw another one: this file reads before it writes much. */
import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { Packr } from 'msgpackr';
import type { Config, Task } from '../../../../src/model/objects.ts';
import { PartsWriter } from '../../../../src/model/shared-parts.ts';
import type { Action, Batch } from '../../../../src/manager/state/actions.ts';
import {
  checkpointPieces,
  decodeBatch,
  decodeCheckpoint,
  encodeBatch,
  encodeCheckpoint,
} from '../../../../src/manager/state/codec.ts';
import { Store } from '../../../../src/manager/state/store.ts';
import { makeNode, makeService, makeTask } from '../../../support/fixtures/planner.ts';

const create = (labels: Record<string, string>): Action => ({
  kind: 'create',
  table: 'service',
  object: makeService('svc', { spec: { labels } }),
});

test('every entry stands alone, whatever the order they are read in', () => {
  const batches: Batch[] = [
    { at: 1, actions: [{ kind: 'create', table: 'node', object: makeNode('n1') }] },
    { at: 2, actions: [create({ a: '1' }), { kind: 'create', table: 'task', object: makeTask('t1') }] },
    { at: 3, actions: [{ kind: 'create', table: 'task', object: makeTask('t2') }, create({ b: '' })] },
  ];
  const entries = batches.map((batch) => encodeBatch(batch));
  for (const index of [2, 0, 1, 2]) {
    const read = decodeBatch(entries[index] as Uint8Array);
    assert.ok(read.ok);
    assert.deepEqual(read.value, batches[index]);
  }
});

test('entries that name every member, as earlier versions wrote them, are read', () => {
  const entry = Buffer.from('\x82\xa2at\x07\xa7actions\x90', 'latin1');
  assert.deepEqual(decodeBatch(entry), { ok: true, value: { at: 7, actions: [] } });
});

test('labels of any name come back as they were, thousands of different ones, too', async () => {
  const name = fc.string().filter((text) => text !== '__proto__');
  await fc.assert(
    fc.property(fc.array(fc.dictionary(name, fc.string()), { maxLength: 100 }), (all) => {
      const batch: Batch = { at: 1, actions: all.map((labels) => create({ ...labels })) };
      const read = decodeBatch(encodeBatch(batch));
      assert.ok(read.ok);
      assert.deepEqual(read.value, batch);
    }),
    { numRuns: 300 },
  );
});

/** Tasks of a few services, each with some members of its own, some changed, some left out. */
const someTasks: fc.Arbitrary<Task[]> = fc
  .array(
    fc.record({
      service: fc.constantFrom('a', 'b'),
      own: fc.record(
        {
          slot: fc.nat(3),
          nodeId: fc.constantFrom('', 'n1', 'n2'),
          status: fc.record(
            {
              state: fc.constantFrom('new', 'running'),
              at: fc.nat(2),
              message: fc.string(),
              error: fc.constant(''),
            },
            { noNullPrototype: true },
          ),
          finished: fc.boolean(),
          genericNames: fc.constantFrom({ gpu: ['0'] }, { gpu: ['0', '1'] }, {}),
          movedFrom: fc.constantFrom('t1', 't2'),
        },
        { requiredKeys: [], noNullPrototype: true },
      ),
    }),
    { maxLength: 20 },
  )
  .map((wishes) => {
    const specs = new Map(['a', 'b'].map((id) => [id, makeTask(id).spec]));
    return wishes.map(({ service, own }, index) => {
      const spec = specs.get(service);
      return { ...makeTask(`t${index}`, { service }), spec, ...own } as unknown as Task;
    });
  });

test('tasks come back as they were, whatever they have in common', async () => {
  await fc.assert(
    fc.property(someTasks, (tasks) => {
      const actions = tasks.map((object): Action => ({ kind: 'create', table: 'task', object }));
      const batch: Batch = { at: 1, actions: [create({}), ...actions, create({ a: '' })] };
      assert.deepStrictEqual(decodeBatch(encodeBatch(batch)), { ok: true, value: batch });
      const store = new Store();
      store.apply(1, { at: 1, actions });
      const contents = store.contents();
      assert.deepStrictEqual(decodeCheckpoint(encodeCheckpoint(contents)), { ok: true, value: contents });
    }),
    { numRuns: 300 },
  );
});

test('a large state is encoded piece by piece, and together they are the whole', () => {
  const large = Array.from({ length: 12 }, (_, i): Action => {
    const spec = { name: `c${i}`, labels: {}, data: 'x'.repeat(i % 3 === 0 ? 1_000_000 : 100) };
    const object = { id: `c${i}` as Config['id'], meta: { version: 0, createdAt: 0, updatedAt: 0 }, spec };
    return { kind: 'create', table: 'config', object };
  });
  const small = Array.from({ length: 900 }, (_, i): Action => {
    const service = makeService(`s${i}`, { spec: { name: `s${i}`, labels: { [`label${i % 7}`]: `${i}` } } });
    return { kind: 'create', table: 'service', object: service };
  });
  const tasks = Array.from({ length: 900 }, (_, i): Action => {
    return { kind: 'create', table: 'task', object: makeTask(`t${i}`, { service: `s${i % 5}`, slot: i }) };
  });
  const store = new Store();
  assert.equal(store.apply(1, { at: 1, actions: [...large, ...small, ...tasks] }).result.ok, true);
  const contents = store.contents();
  const pieces = [...checkpointPieces(contents)];
  assert.ok(pieces.length > 4);
  assert.ok(pieces.every(({ length }) => length < 2_000_000));
  assert.deepStrictEqual(decodeCheckpoint(Buffer.concat(pieces)), { ok: true, value: contents });
});

test('a task of a service takes no more of an entry than what is its own', () => {
  const first = makeTask('t0');
  const bytes = (count: number): number => {
    const actions = Array.from({ length: count }, (_, slot): Action => {
      const own = { id: `${slot}`.padStart(25, 't') as Task['id'], slot, status: { ...first.status } };
      return { kind: 'create', table: 'task', object: { ...first, ...own } };
    });
    return encodeBatch({ at: 1, actions }).length;
  };
  assert.ok(bytes(1_001) - bytes(1) <= 40_000, `${bytes(1_001) - bytes(1)} bytes`);
});

test('tasks as an earlier version wrote them are read', () => {
  const tasks = ['t1', 't2'].map((id) => makeTask(id));
  const writer = new PartsWriter();
  const written = tasks.map((task) => ({ kind: 'create', table: 'task', object: writer.write(task) }));
  const entry = new Packr({ useRecords: true }).pack({ at: 1, actions: written, parts: writer.parts });
  const actions = tasks.map((object) => ({ kind: 'create', table: 'task', object }));
  assert.deepEqual(decodeBatch(entry), { ok: true, value: { at: 1, actions } });
});

test('a row that builds on a task that is not there refuses the entry', () => {
  const entry = new Packr({ useRecords: true }).pack({ at: 1, actions: [[0, 1, 'x']] });
  const read = decodeBatch(entry);
  assert.ok(!read.ok);
  assert.match(read.reason, /builds on task 0, which is missing/);
});

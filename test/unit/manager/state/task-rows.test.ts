/**
 * Rows of tasks with today's members and with 40 more, read by this version and by 0.3.0.
 * @needs release
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import type { Batch } from '../../../../src/manager/state/actions.ts';
import * as codec from '../../../../src/manager/state/codec.ts';
import { Store } from '../../../../src/manager/state/store.ts';
import {
  type TaskRow,
  TaskRowReader,
  TaskRowWriter,
  taskMembers,
} from '../../../../src/manager/state/task-rows.ts';
import type { Task } from '../../../../src/model/objects.ts';
import { makeCluster, makeTask } from '../../../support/fixtures/planner.ts';
import { importFrom, releaseTree } from '../../../support/release.ts';

const tree = releaseTree('0.3.0');
const releasedCodec = await importFrom<typeof codec>(tree, 'src/manager/state/codec.ts');
const { TaskRowReader: ReleasedReader } = await importFrom<{ TaskRowReader: new () => TaskRowReader }>(
  tree,
  'src/manager/state/task-rows.ts',
);

const releasedMembers = taskMembers.slice(0, 32);
/** 72 members, so that a second mask of 32 bits would not be enough either. */
const longer = [
  ...releasedMembers,
  ...Array.from({ length: 40 }, (_, at) => `member${32 + at}` as keyof Task),
];
const { spec } = makeTask('t');

function taskWith(members: object): Task {
  return { ...members, spec } as Task;
}

/** Tasks of one service, in which each of the members is absent or has one of two values. */
function tasksWith(members: readonly string[]): fc.Arbitrary<Task[]> {
  const values = fc.dictionary(fc.constantFrom(...members), fc.constantFrom(1, 2));
  return fc.array(values.map(taskWith), { minLength: 2 });
}

function rowsOf(tasks: readonly Task[], level: number): TaskRow[] {
  const writer = new TaskRowWriter(level, longer);
  return tasks.map((task) => writer.write(task));
}

/** Reads the rows from an entry of the log, which is JSON or MessagePack. */
function readStored(reader: TaskRowReader, rows: readonly TaskRow[], level: number): unknown[] {
  const entry = codec.decodeBatch(codec.encodeBatch({ at: 0, actions: [], rows } as Batch, level));
  assert.ok(entry.ok);
  return (entry.value as Batch & { rows: TaskRow[] }).rows.map((row) => {
    const task = reader.read(row);
    return task.ok ? task.value : task.reason;
  });
}

test('tasks with 72 members come back as they were, at both levels', async () => {
  await fc.assert(
    fc.property(tasksWith(longer), fc.constantFrom(LEVEL_0_3, LEVEL_0_4), (tasks, level) => {
      assert.deepEqual(readStored(new TaskRowReader(longer), rowsOf(tasks, level), level), tasks);
    }),
  );
});

test('a row is wide only if a member after the 32nd differs', () => {
  const later = { member32: 'a', member71: 'b' };
  const tasks = [{ id: 1 }, { id: 2, outage: 1, ...later }, { id: 3, ...later }, { id: 3, member71: 'b' }];
  assert.deepEqual(rowsOf(tasks.map(taskWith), LEVEL_0_4).slice(1), [
    [0, [1 - 2 ** 31, 32, 71], 2, 1, 'a', 'b'],
    [1, 1 - 2 ** 31, 3, undefined],
    [2, [0, 32], undefined],
  ]);
});

test('0.3.0 reads all that is written at its level, even members that it does not know', async () => {
  await fc.assert(
    fc.property(tasksWith(longer), (tasks) => {
      assert.deepEqual(readStored(new ReleasedReader(), rowsOf(tasks, LEVEL_0_3), LEVEL_0_3), tasks);
    }),
  );
});

test('entries and checkpoints with the members of 0.3.0 have the bytes that 0.3.0 writes', async () => {
  const { tables } = new Store().contents();
  const levels = fc.constantFrom(1, LEVEL_0_3, LEVEL_0_4);
  await fc.assert(
    fc.property(tasksWith(releasedMembers), levels, (task, level) => {
      const batch: Batch = {
        at: 1,
        actions: task.map((object) => ({ kind: 'create', table: 'task', object })),
      };
      const entry = Buffer.from(releasedCodec.encodeBatch(batch, level));
      assert.deepEqual(Buffer.from(codec.encodeBatch(batch, level)), entry);
      assert.deepEqual(codec.decodeBatch(entry), { ok: true, value: batch });
      const cluster = [{ ...makeCluster(), featureLevel: level }];
      const contents = { index: 1, tables: { ...tables, cluster, task } };
      assert.deepEqual(codec.encodeCheckpoint(contents), releasedCodec.encodeCheckpoint(contents));
    }),
  );
});

test('0.3.0 refuses a wide row, and so does a later version that lacks one of its members', () => {
  const [object, row] = rowsOf([{ id: 1 }, { id: 2, member71: 'a' }].map(taskWith), LEVEL_0_4);
  const batch = { at: 1, actions: [{ kind: 'create', table: 'task', object }, row] } as unknown as Batch;
  const entry = codec.encodeBatch(batch, LEVEL_0_4);
  assert.partialDeepStrictEqual(releasedCodec.decodeBatch(entry), {
    ok: false,
    reason: 'a task builds on task 0, which is missing',
  });
  assert.deepEqual(codec.decodeBatch(entry), {
    ok: false,
    reason: 'a task has member 71, which this swarmd does not know',
  });
});

test('a malformed list of changed members is refused', () => {
  for (const changed of [null, '1', [], ['1'], [0, -1], [0, 32.5], [0, 'length']]) {
    const reader = new TaskRowReader(longer);
    reader.read(taskWith({}));
    assert.equal(reader.read([0, changed, 'value']).ok, false, JSON.stringify(changed));
  }
});

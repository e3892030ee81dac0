/** A restart on an abandoned volume is excused by what the node could know. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import type { Change } from '../../../src/manager/state/actions.ts';
import type { Store } from '../../../src/manager/state/store.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { Task } from '../../../src/model/objects.ts';
import { aServiceSpec, aTask, aTaskSpec } from '../../support/fixtures/builders.ts';
import { Exemptions } from '../exemptions.ts';
import { KnownTasks } from '../world/known-tasks.ts';
import { Abandonments } from './abandonments.ts';
import { Ledger, type Run } from './ledger.ts';
import { neverEmpty } from './promises/never-empty.ts';

const { container, placement } = aTaskSpec();
const spec = aTaskSpec({
  container: { ...container, mounts: [{ type: 'volume', source: 'data', target: '/data', readOnly: false }] },
  placement: { ...placement, volumeAffinity: 'required' },
});
const taskOn = (node: string): Task =>
  aTask(node, 'db', 'running', { spec, slot: 1, nodeId: node as NodeId });
const [old, successor] = [taskOn('w1'), taskOn('w2')];
const stopped: Task = { ...old, desiredState: 'shutdown' };

function runOf(task: Task, wasToldToStop: boolean): Run {
  const engine = { volumes: new Map([['data', { isLocal: true, writers: new Set([task.id]) }]]) };
  return {
    machine: { name: task.nodeId, engineId: task.nodeId, engine } as never,
    container: { taskId: task.id, member: task, pod: undefined, isHealthy: true, wasToldToStop },
    record: { task, specs: [aServiceSpec('db', { task: spec })], wasLost: false },
  };
}

function violationsOfRestart(known: KnownTasks): string[] {
  const violations: string[] = [];
  const ledger = new Ledger({
    exemptions: new Exemptions(),
    violation: (what: string) => violations.push(what),
  } as never);
  const check = neverEmpty(ledger);
  const commit = (index: number, change: object): void => {
    ledger.store = {
      index,
      all: () => [],
      get: (_table: string, id: string) => [stopped, successor].find((one) => one.id === id),
    } as unknown as Store;
    check.committed?.(ledger.store, [{ before: null, after: null, ...change } as Change], 0);
  };
  commit(1, { table: 'task', id: old.id, after: old });
  check.started?.(runOf(old, false));
  void ledger.abandoned.request('data', () => Promise.resolve());
  commit(2, { table: 'volume', before: { id: 'data' } });
  commit(3, { table: 'task', id: successor.id, after: successor });
  check.started?.(runOf(successor, false));
  check.started?.(runOf(old, known.isToldToStop(old.id)));
  return violations;
}

const nothing = { type: 'incremental', put: [], remove: [], more: false } as const;
for (const [how, message] of Object.entries({
  'is to shut down': { ...nothing, put: [{ kind: 'task', id: old.id, value: stopped }] },
  'was removed': { ...nothing, remove: [{ kind: 'task', id: old.id }] },
  'is not in its complete set': { ...nothing, type: 'complete' },
} as const))
  test(`a node may restart a task on an abandoned volume until it learns that the task ${how}`, () => {
    const known = new KnownTasks([old]);
    known.receive({ ...message, more: true });
    assert.deepEqual(violationsOfRestart(known), []);
    known.receive({ ...nothing, type: message.type });
    assert.match(violationsOfRestart(known).join(), /^never empty: .* on w1\) starts on data/);
  });

test('a call to abandon excuses nothing once it is answered, and one entry if its outcome is unknown', async () => {
  const calls = new Abandonments();
  await assert.rejects(calls.request('data', () => Promise.reject(new SwarmdError('NOT_FOUND', 'no data'))));
  assert.deepEqual([calls.has('data'), calls.consume('data')], [false, false]);
  await calls.request('data', () => Promise.resolve());
  assert.deepEqual([calls.has('data'), calls.consume('data')], [true, false]);
  await assert.rejects(calls.request('data', () => Promise.reject(new SwarmdError('UNAVAILABLE', 'lost'))));
  assert.deepEqual([calls.consume('data'), calls.consume('data')], [true, false]);
});

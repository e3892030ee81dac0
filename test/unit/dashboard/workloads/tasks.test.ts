/** The rows of task tables, and the progress of an update. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  rolloutCounts,
  slotText,
  taskRows,
} from '../../../../src/dashboard/browser/pages/tasks/task-rows.ts';
import type { TaskSummary } from '../../../../src/model/summary/api.ts';

function task(slot: number, over: Partial<TaskSummary> = {}): TaskSummary {
  const state = { state: 'running', desiredState: 'running', severity: 'fine' } as const;
  return {
    id: `t${slot}`,
    serviceId: 's',
    nodeId: 'n',
    slot,
    since: 0,
    reason: '',
    isCurrent: true,
    ...state,
    ...over,
  };
}

test('live tasks come worst first and then by slot, and ended ones newest first', () => {
  const tasks = [
    task(1, { state: 'failed', severity: 'broken', since: 1 }),
    task(10),
    task(3, { state: 'shutdown', since: 2 }),
    task(2),
    task(11, { state: 'pending', severity: 'troubled', nodeId: '' }),
    task(0, { desiredState: 'shutdown', severity: 'notice' }),
  ];
  const rows = taskRows(
    tasks,
    new Map([['n', { name: 'host' }]]),
    new Map([['s', { name: 'web', mode: 'global' }]]),
  );
  assert.deepEqual(
    rows.map(({ name, phase }) => `${name} ${phase}`),
    ['web.11 waiting', 'web.host stopping', 'web.2 running', 'web.10 running', 'web.3 ended', 'web.1 failed'],
  );
});

test('slot 0 is a slot of a replicated job, and stands for the node of a global one', () => {
  assert.equal(slotText(task(0), 'host', 'replicated-job'), '0');
  assert.equal(slotText(task(0), 'host', 'global-job'), 'host');
});

test('a new task counts as updated only when it runs and is healthy', () => {
  const counts = rolloutCounts([
    task(1),
    task(2, { severity: 'troubled' }),
    task(3, { state: 'preparing', severity: 'notice' }),
    task(3, { isCurrent: false, desiredState: 'shutdown' }),
    task(4, { isCurrent: false }),
    task(4, { state: 'failed' }),
  ]);
  assert.deepEqual(counts, { updated: 1, starting: 2, old: 1 });
});

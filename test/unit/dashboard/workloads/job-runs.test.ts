/** The runs of a job, as its events tell them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runsOf } from '../../../../src/dashboard/browser/pages/jobs/job-runs.ts';
import type { HistoryEvent } from '../../../../src/model/history/event.ts';

type Step = readonly [action: string, taskId?: string, more?: Partial<HistoryEvent>];

/** Each step is one millisecond after the last. */
function told(...steps: readonly Step[]): string[] {
  const events = steps.map(
    ([action, taskId = '', more], at): HistoryEvent => ({
      id: `${at}.0`,
      atMs: at,
      kind: taskId === '' ? 'service' : 'task',
      action,
      objectId: taskId || 'job',
      name: 'job.1',
      message: '',
      attributes: {},
      ...more,
    }),
  );
  return runsOf(events).map(({ startedAt, endedAt = '', result, trigger, tasks, reason }) =>
    `${startedAt}-${endedAt} ${result} by ${trigger} [${tasks.map(({ id }) => id).join(' ')}] ${reason}`.trim(),
  );
}

const SCHEDULED = { cause: { kind: 'schedule', message: 'schedule @daily' } } as const;
const FIRST = { cause: { kind: 'run', message: 'first run' } } as const;
const EXIT = { attributes: { error: 'exit 4' } };

test('a scheduled job has runs that end, are skipped and go on', () => {
  assert.deepEqual(
    told(
      ['run-started', '', SCHEDULED],
      ['created', 'a'],
      ['run-skipped', '', { ...SCHEDULED, message: 'job run skipped: the last run is still going' }],
      ['failed', 'a', EXIT],
      ['run-failed'],
      ['run-started', '', { by: 'ada' }],
      ['created', 'b'],
    ),
    [
      '5- running by ada [b]',
      '2- skipped by schedule [] the last run is still going',
      '0-4 failed by schedule [a] exit 4',
    ],
  );
});

test('without a schedule, the last attempt of each slot decides', () => {
  const retried: Step[] = [['created'], ['created', 'a', FIRST], ['failed', 'a', EXIT], ['created', 'b']];
  assert.deepEqual(told(...retried), ['1- running by creation [a b] exit 4']);
  assert.deepEqual(told(...retried, ['completed', 'b']), ['1-4 complete by creation [a b]']);
  assert.deepEqual(told(...retried, ['failed', 'b', EXIT]), ['1-4 failed by creation [a b] exit 4']);
});

test('a task that ends after its run was replaced stays with that run', () => {
  const byAda = { by: 'ada' };
  assert.deepEqual(
    told(
      ['run-started', '', byAda],
      ['created', 'a'],
      ['run-started', '', byAda],
      ['created', 'b'],
      ['stopped', 'a'],
    ),
    ['2- running by ada [b]', '0-4 stopped by ada [a]'],
  );
});

test('a run whose beginning was not read is left out', () => {
  assert.deepEqual(told(['created', 'a'], ['completed', 'a'], ['run-completed']), []);
});

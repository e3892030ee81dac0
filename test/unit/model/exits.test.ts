import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Task, TaskStatus } from '../../../src/model/objects.ts';
import { exitsBetween } from '../../../src/model/status/exits.ts';
import { makeTask } from '../../support/fixtures/planner.ts';

function task(id: string, change: Partial<TaskStatus>, exitCode?: number): Task {
  const made = makeTask(id, {});
  const container = { containerId: id, pid: 1, ...(exitCode !== undefined && { exitCode }) };
  return { ...made, status: { ...made.status, state: 'running', container, ...change } };
}

const exits = (before: Task[], after: Task[]): unknown[] =>
  exitsBetween(before, after).map(({ code, restarts, isReplaced }) => [code, restarts, isReplaced]);

test('an exit is found once, even if its container has started again or is stopped meanwhile', () => {
  const run = { startedAt: 1, exitCode: 3 };
  const member = { name: '', isReady: false, restarts: 0, run };
  const down = task('a', { members: [{ ...member, state: 'backoff' }] }, 3);
  const again = task('a', { members: [{ ...member, state: 'running', restarts: 1, previousRun: run }] });
  const stopped = task('a', { state: 'shutdown', members: [{ ...member, state: 'ended' }] }, 3);
  for (const now of [down, again]) assert.deepEqual(exits([], [now]), [[3, true, false]]);
  for (const now of [down, again, stopped]) assert.deepEqual(exits([down], [now]), []);
});

test('a container that a drain replaces has not exited by itself, and a lost one has not succeeded', () => {
  const stopped = task('a', { state: 'shutdown' }, 0);
  assert.deepEqual(exits([], [stopped, task('b', {})]), [[0, false, true]]);
  assert.deepEqual(exits([], [stopped]), [[0, false, false]]);
  assert.deepEqual(exits([], [task('a', { state: 'orphaned' })]), [[255, false, false]]);
});

/** The leader removes a one-off whose client has not. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planReaping } from '../../../../../src/manager/planning/orchestrator/reaper.ts';
import {
  AUTO_REMOVE_LABEL,
  ONE_OFF_CLIENT_WAIT_MS,
  ONE_OFF_LABEL,
  ONE_OFF_START_WAIT_MS,
} from '../../../../../src/model/stack/one-off.ts';
import type { TaskState } from '../../../../../src/model/task-state.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  planContext,
} from '../../../../support/fixtures/planner.ts';

function isRemoved(state: TaskState, afterMs: number, label = ONE_OFF_LABEL, more = {}): boolean {
  const plain = makeService('svc');
  const mode = { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } as const;
  const store = makeStore({
    nodes: [makeNode('up')],
    services: [{ ...plain, spec: { ...plain.spec, mode, labels: { [label]: 'web', ...more } } }],
    tasks: [
      makeTask('task', {
        status: { state },
        desiredState: 'complete',
        node: state === 'pending' ? '' : 'up',
      }),
    ],
  });
  const nowMs = (store.get('task', 'task')?.meta.updatedAt ?? NaN) + afterMs;
  applyAll(store, planReaping(store, { ...planContext(), nowMs }).actions);
  return store.get('service', 'svc')?.pendingDelete === true;
}

test('a one-off goes after it has ended or found no node, and never while it runs', () => {
  assert.equal(isRemoved('failed', ONE_OFF_CLIENT_WAIT_MS - 1), false);
  assert.equal(isRemoved('failed', ONE_OFF_CLIENT_WAIT_MS), true);
  assert.equal(isRemoved('pending', ONE_OFF_CLIENT_WAIT_MS), false);
  assert.equal(isRemoved('pending', ONE_OFF_START_WAIT_MS), true);
  assert.equal(isRemoved('running', 100 * ONE_OFF_START_WAIT_MS), false);
  assert.equal(isRemoved('complete', ONE_OFF_START_WAIT_MS, 'other'), false);
});

test('with --rm it goes as soon as its command has ended', () => {
  const states = ['pending', 'running', 'rejected', 'complete'] as const;
  const removed = states.filter((state) =>
    isRemoved(state, 0, ONE_OFF_LABEL, { [AUTO_REMOVE_LABEL]: 'true' }),
  );
  assert.deepEqual(removed, ['complete']);
});

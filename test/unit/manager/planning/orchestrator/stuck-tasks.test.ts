import assert from 'node:assert/strict';
import test from 'node:test';
import { planStuckTasks } from '../../../../../src/manager/planning/orchestrator/stuck-tasks.ts';
import type { SecretId } from '../../../../../src/model/ids.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { TaskSpec } from '../../../../../src/model/spec.ts';
import { isDesired } from '../../../../../src/model/task-state.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  planContext,
} from '../../../../support/fixtures/planner.ts';

const plain = makeTaskSpec();
const secret = {
  id: 'gone' as SecretId,
  name: 'key',
  file: { name: 'key', uid: '0', gid: '0', mode: 0o444 },
};
const withRemoved: TaskSpec = { ...plain, container: { ...plain.container, secrets: [secret] } };
const waiting = { state: 'preparing', error: 'secret key has not come from the managers yet' } as const;

/** The slot's only wanted task after planning. */
function planned(spec: TaskSpec, latest: TaskSpec, status: Partial<Task['status']>): Task {
  const base = makeService('web');
  const service = { ...base, specVersion: 2, spec: { ...base.spec, task: latest } };
  const task = { ...makeTask('old', { node: 'n', spec, status }), serviceId: service.id, specVersion: 1 };
  const store = makeStore({ nodes: [makeNode('n')], services: [service], tasks: [task] });
  applyAll(store, planStuckTasks(store, planContext()).actions);
  assert.deepEqual(planStuckTasks(store, planContext()).actions, []);
  const wanted = [...store.all('task')].filter(isDesired);
  assert.equal(wanted.length, 1);
  return wanted[0] as Task;
}

test('a task that waits for a removed secret is replaced by the current version', () => {
  // A task that restarts in place keeps the state that it had reached.
  for (const state of ['preparing', 'starting', 'running'] as const)
    assert.equal(planned(withRemoved, plain, { ...waiting, state }).specVersion, 2, state);
});

test('a task stays if it runs, is not stuck, lacks nothing, or its successor would be stuck too', () => {
  assert.equal(planned(withRemoved, plain, { state: 'running', error: 'its check fails' }).id, 'old');
  assert.equal(planned(withRemoved, plain, { ...waiting, error: '' }).id, 'old');
  assert.equal(planned(plain, plain, waiting).id, 'old');
  assert.equal(planned(withRemoved, withRemoved, waiting).id, 'old');
});

/** Ten thousand tasks that fail and are replaced on a network with hardly more addresses than tasks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { planners } from '../../../../../src/manager/planning/planners.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { Store } from '../../../../../src/manager/state/store.ts';
import { defaultRestartPolicy } from '../../../../../src/model/defaults.ts';
import type { NetworkId, NodeId, TaskId } from '../../../../../src/model/ids.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import { isTerminalState, type TaskState } from '../../../../../src/model/task-state.ts';
import {
  applyAll,
  makeCluster,
  makeNetwork,
  makeNode,
  makeService,
  makeStore,
  makeTaskSpec,
  NOW_MS,
} from '../../../../support/fixtures/planner.ts';

const REPLACEMENTS = 10_000;
const REPLICAS = 8;
const random = seededRandom(1);

function settle(store: Store, nowMs: number): void {
  for (let turns = 0; turns < 30; turns++) {
    const planned = store.tentatively(nowMs, (apply) => {
      for (const planner of planners) {
        const { actions } = planner.plan(store, { nowMs, random });
        if (actions.length > 0) assert.equal(apply(actions), null, planner.name);
      }
    });
    if (planned.length === 0) return;
    applyAll(store, planned, nowMs);
  }
  assert.fail('the planners did not come to rest');
}

function wanted(store: Store): Task[] {
  return [...store.all('task')].filter(
    (task) => task.desiredState === 'running' && !isTerminalState(task.status.state),
  );
}

function report(store: Store, tasks: readonly Task[], state: TaskState, nowMs: number): void {
  const reports = tasks.map((task): Action => {
    const status = { ...task.status, state, message: state, at: nowMs };
    return { kind: 'report-task', id: task.id as TaskId, nodeId: task.nodeId as NodeId, status };
  });
  applyAll(store, reports, nowMs);
}

test(`${REPLACEMENTS} replacements on a small subnet leak no address`, () => {
  // Of 14 addresses two are the nodes' own, one is virtual, eight are the tasks': three are left.
  const task = makeTaskSpec({
    networks: [{ target: 'app' as NetworkId, aliases: [] }],
    restart: { ...defaultRestartPolicy, delayMs: 0 },
  });
  const store = makeStore({
    clusters: [makeCluster({ taskHistoryLimit: 1 })],
    nodes: [makeNode('a'), makeNode('b')],
    networks: [makeNetwork('app', { subnet: '10.8.0.0/28' })],
    services: [makeService('web', { spec: { task, mode: { kind: 'replicated', replicas: REPLICAS } } })],
  });
  const seen = new Set<string>();
  let nowMs = NOW_MS;
  settle(store, nowMs);
  for (let replaced = 0; replaced < REPLACEMENTS; replaced += 3) {
    const tasks = wanted(store);
    for (const { id } of tasks) seen.add(id);
    const addresses = new Set(tasks.flatMap(({ networks }) => networks.map(({ address }) => address)));
    assert.equal(
      addresses.size,
      REPLICAS,
      `after ${replaced}: ${tasks.map((one) => one.status.message).join(', ')}`,
    );
    report(store, tasks, 'running', nowMs);
    nowMs += 6_000;
    report(store, wanted(store).slice(0, 3), 'failed', nowMs);
    settle(store, nowMs);
  }
  assert.ok(seen.size >= REPLACEMENTS, `${seen.size} tasks`);
  assert.ok([...store.all('task')].length <= 3 * REPLICAS, 'old tasks are forgotten');
});

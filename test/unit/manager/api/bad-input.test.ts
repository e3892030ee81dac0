/** What users and workers should not send, or not so much of, leaves the leader unharmed. */
import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { parseReports, parseSessionRequest } from '../../../../src/manager/cluster/dispatcher/requests.ts';
import { planners } from '../../../../src/manager/planning/planners.ts';
import type { Action } from '../../../../src/manager/state/actions.ts';
import { dirtySetOf } from '../../../../src/manager/state/dirty-set.ts';
import { decodeBatch, encodeBatch } from '../../../../src/manager/state/codec.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { NodeId } from '../../../../src/model/ids.ts';
import type { ClusterNode } from '../../../../src/model/objects.ts';
import { taskStateRank } from '../../../../src/model/task-state.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  NOW_MS,
} from '../../../support/fixtures/planner.ts';

const random = seededRandom(3);

/** Turns of the control loop, through the bytes of the log, until nothing is left to do now. */
function settle(store: Store): void {
  const attention = store.derived(dirtySetOf);
  for (let turns = 0; turns < 20; turns++) {
    const actions = store.tentatively(NOW_MS, (apply) => {
      const scope = attention.begin(NOW_MS);
      const context = scope === undefined ? { nowMs: NOW_MS, random } : { nowMs: NOW_MS, random, scope };
      for (const planner of planners) assert.equal(apply(planner.plan(store, context).actions), null);
      attention.end();
    });
    if (actions.length === 0 && !attention.hasBacklog) return;
    const batch = decodeBatch(encodeBatch({ at: NOW_MS, actions }));
    assert.ok(batch.ok);
    applyAll(store, batch.value.actions);
  }
  assert.fail('the planners did not come to rest');
}

test('10,000 services at once are all placed, and those no node can run report why', () => {
  const nowhere = makeTaskSpec({ placement: { constraints: ['node.labels.zone==moon'] } });
  const store = makeStore({ nodes: Array.from({ length: 50 }, (_, index) => makeNode(`n${index}`)) });
  const create = Array.from({ length: 10_000 }, (_, index): Action => {
    const object = makeService(`s${index}`, { spec: index % 100 === 0 ? { task: nowhere } : {} });
    return { kind: 'create', table: 'service', object };
  });
  applyAll(store, create);
  settle(store);
  const tasks = [...store.all('task')];
  assert.equal(tasks.length, 10_000);
  const placed = tasks.filter((task) => task.status.state === 'assigned');
  assert.equal(placed.length, 9_900);
  for (const task of tasks) {
    if (task.nodeId === '')
      assert.match(task.status.error, /scheduling constraints not satisfied on 50 nodes/);
  }
});

/** Values where a worker should send others, now and then the right ones. */
const anything = fc.anything({ maxDepth: 2 });
const status = fc.record(
  {
    state: fc.oneof(fc.constantFrom(...Object.keys(taskStateRank)), anything),
    at: fc.oneof(fc.constant(NOW_MS), fc.double(), anything),
    message: fc.oneof(fc.string(), anything),
    error: fc.oneof(fc.string(), anything),
    container: anything,
    ports: fc.oneof(fc.array(anything), anything),
    healthy: anything,
  },
  { requiredKeys: [] },
);
const report = fc.record({
  updates: fc.oneof(
    fc.array(fc.record({ taskId: fc.oneof(fc.constantFrom('mine', 'other', 'none'), anything), status })),
    anything,
  ),
});

function read<T>(parse: () => T): T | null {
  try {
    return parse();
  } catch (error) {
    assert.ok(error instanceof SwarmdError && error.code === 'INVALID_ARGUMENT', String(error));
    return null;
  }
}

test('whatever a worker reports is refused or taken, only of its own tasks, and the planners continue', async () => {
  await fc.assert(
    fc.property(report, (sent) => {
      const running = { status: { state: 'running' as const } };
      const store = makeStore({
        nodes: [makeNode('n1'), makeNode('n2')],
        services: [makeService('svc')],
        tasks: [
          makeTask('mine', { node: 'n1', ...running }),
          makeTask('other', { slot: 2, node: 'n2', ...running }),
        ],
      });
      const other = store.get('task', 'other');
      const actions = read(() => parseReports('n1' as NodeId, sent));
      if (actions === null) return;
      applyAll(store, actions);
      assert.equal(store.get('task', 'other'), other);
      settle(store);
    }),
    { numRuns: 300 },
  );
});

test('whatever a worker reports about itself is refused or bounded, and the planners continue', async () => {
  const description = fc.record({
    hostname: fc.oneof(fc.string(), anything),
    platform: fc.oneof(fc.record({ os: fc.string(), architecture: anything }), anything),
    resources: fc.oneof(
      fc.record({
        nanoCpus: fc.double(),
        memoryBytes: fc.double(),
        generic: anything,
        genericNames: anything,
      }),
      anything,
    ),
    runtimes: fc.oneof(fc.array(fc.oneof(fc.constantFrom('docker', 'process'), anything)), anything),
    engineLabels: anything,
    plugins: fc.oneof(fc.array(anything), anything),
  });
  await fc.assert(
    fc.property(fc.record({ description, address: anything }), (sent) => {
      const request = read(() => parseSessionRequest(sent));
      if (request === null) return;
      const store = makeStore({ nodes: [makeNode('n1')], services: [makeService('svc')] });
      const node = store.get('node', 'n1') as ClusterNode;
      const object = { ...node, description: request.description };
      applyAll(store, [{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
      settle(store);
    }),
    { numRuns: 300 },
  );
});

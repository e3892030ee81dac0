import assert from 'node:assert/strict';
import test from 'node:test';
import { planEnforcement } from '../../../../../src/manager/planning/orchestrator/constraint-enforcer.ts';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import type { Store } from '../../../../../src/manager/state/store.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import {
  applyAll,
  makeCluster,
  makeNode,
  makeStore,
  makeTask,
  makeTaskSpec,
  NOW_MS,
  planContext,
  type NodeOptions,
} from '../../../../support/fixtures/planner.ts';

const onSsd = makeTaskSpec({ placement: { constraints: ['node.labels.disk==ssd'] } });
const reserving = (memoryBytes: number) => makeTaskSpec({ resources: { reservations: { memoryBytes } } });

function currentStore(objects: Parameters<typeof makeStore>[0]): Store {
  return makeStore({ ...objects, clusters: [{ ...makeCluster(), featureLevel: LEVEL_0_3 }] });
}

function enforce(node: NodeOptions, tasks: readonly Task[]): Store {
  const store = currentStore({ nodes: [makeNode('n', node)], tasks });
  applyAll(store, planEnforcement(store, planContext()).actions);
  return store;
}

const evictedIn = (store: Store): string[] =>
  [...store.all('task')].filter((task) => task.eviction !== undefined).map((task) => task.id);

const running = (id: string, overrides: Parameters<typeof makeTask>[1] = {}): Task =>
  makeTask(id, { node: 'n', ...overrides, status: { state: 'running', ...overrides.status } });

test('tasks whose constraints no longer hold are asked to stop, and are not recorded as ended', () => {
  const tasks = [running('ssd', { spec: onSsd }), running('any')];
  assert.deepEqual(evictedIn(enforce({ spec: { labels: { disk: 'SSD' } } }, tasks)), []);
  const store = enforce({ spec: { labels: { disk: 'hdd' } } }, tasks);
  assert.deepEqual(evictedIn(store), ['ssd']);
  const task = store.get('task', 'ssd') as Task;
  assert.equal(task.desiredState, 'shutdown');
  assert.equal(task.status.state, 'running');
  assert.equal(task.eviction ?? '', 'assigned node no longer meets constraints');
  assert.deepEqual(planEnforcement(store, planContext()).actions, []);
});

test('paused and drained nodes, ended tasks, stopping tasks and jobs are left alone', () => {
  for (const availability of ['pause', 'drain'] as const) {
    assert.deepEqual(evictedIn(enforce({ spec: { availability } }, [running('t', { spec: onSsd })])), []);
  }
  const tasks = [
    running('stopping', { spec: onSsd, desiredState: 'shutdown' }),
    running('job', { spec: onSsd, desiredState: 'complete' }),
    running('ended', { spec: onSsd, status: { state: 'complete' } }),
    running('preset', { spec: onSsd, status: { state: 'pending' } }),
  ];
  assert.deepEqual(evictedIn(enforce({}, tasks)), []);
});

test('where resources shrank the oldest tasks stay', () => {
  const at = (createdAt: number) => ({ version: 0, createdAt, updatedAt: createdAt });
  const resources = { nanoCpus: 4e9, memoryBytes: 2.5e9, generic: {} };
  const store = currentStore({ nodes: [makeNode('n', { description: { resources } })] });
  for (const [index, id] of ['c', 'a', 'b'].entries()) {
    const object = running(id, { spec: reserving(1e9), meta: at(index) });
    applyAll(store, [{ kind: 'create', table: 'task', object }], NOW_MS + index);
  }
  applyAll(store, planEnforcement(store, planContext()).actions);
  assert.deepEqual(evictedIn(store), ['b']);
  assert.match((store.get('task', 'b') as Task).eviction ?? '', /no longer has the resources/);
});

test('generic resources and runtimes that went away', () => {
  const gpu = running('gpu', { genericResources: { gpu: 1 } });
  assert.deepEqual(evictedIn(enforce({}, [gpu, running('plain')])), ['gpu']);
  const store = enforce({ description: { runtimes: ['process'] } }, [
    running('t', { status: { healthy: false } }),
  ]);
  assert.equal(
    (store.get('task', 't') as Task).eviction ?? '',
    'assigned node no longer offers runtime docker',
  );
});

test('a started pod that outlasts a restart of the engine stays for as long as its node awaits the engine', () => {
  const pod = (
    id: string,
    restart: 'always' | 'on-failure' | 'never',
    status: Partial<Task['status']> = {},
  ) => running(id, { spec: { ...makeTaskSpec(), pod: { restart } }, status: { healthy: false, ...status } });
  const tasks = [
    pod('always', 'always'),
    pod('on-failure', 'on-failure'),
    pod('starting', 'always', { state: 'starting' }),
    pod('new', 'always', { state: 'preparing' }),
    pod('never', 'never'),
    running('plain', { status: { healthy: false } }),
  ];
  const description = { runtimes: [], isEngineAwaited: true } as const;
  assert.deepEqual(evictedIn(enforce({ description }, tasks)).sort(), ['never', 'new', 'plain']);
  assert.equal(evictedIn(enforce({ description: { runtimes: [] } }, tasks)).length, tasks.length);
});

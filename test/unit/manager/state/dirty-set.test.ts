/** Planning only the dirty set must find everything that planning the whole state would. */
import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { planners } from '../../../../src/manager/planning/planners.ts';
import type { Action } from '../../../../src/manager/state/actions.ts';
import { dirtySetOf } from '../../../../src/manager/state/dirty-set.ts';
import type { PlanContext } from '../../../../src/manager/state/planner.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { NetworkId, NodeId, ServiceId } from '../../../../src/model/ids.ts';
import type { ClusterNode, Service } from '../../../../src/model/objects.ts';
import type { ServiceMode, ServiceSpec } from '../../../../src/model/spec.ts';
import { taskStateRank, type TaskState } from '../../../../src/model/task-state.ts';
import { defaultScheduleConfig } from '../../../../src/model/defaults.ts';
import { scheduled } from '../../../../src/manager/planning/orchestrator/schedules.ts';
import { startUpdate } from '../../../../src/manager/planning/update/start.ts';
import {
  applyAll,
  makeNetwork,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  NOW_MS,
} from '../../../support/fixtures/planner.ts';

const random = seededRandom(7);

function turn(store: Store, nowMs: number, isWhole: boolean, tasksMax?: number): Action[] {
  const attention = store.derived(dirtySetOf);
  return store.tentatively(nowMs, (apply, conclude) => {
    const scope = isWhole ? undefined : attention.begin(nowMs, tasksMax);
    const context: PlanContext = scope === undefined ? { nowMs, random } : { nowMs, random, scope };
    for (const planner of planners) {
      const plan = planner.plan(store, context);
      if (!isWhole) attention.planned(plan);
      const step = planner.concludes ? conclude : apply;
      assert.equal(plan.actions.length === 0 ? null : step(plan.actions), null, planner.name);
    }
    if (!isWhole) attention.end();
  });
}

/** Iterates like the control loop, until nothing is left to do now. */
function settle(store: Store, nowMs: number, tasksMax?: number): void {
  for (let turns = 0; turns < 60; turns++) {
    const actions = turn(store, nowMs, false, tasksMax);
    if (actions.length === 0 && !store.derived(dirtySetOf).hasBacklog) return;
    applyAll(store, actions, nowMs);
  }
  assert.fail('the planners did not come to rest');
}

const modes: readonly ServiceMode[] = [
  { kind: 'replicated', replicas: 3 },
  { kind: 'global' },
  { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 2 },
  { kind: 'global-job' },
];

const step = fc.record({
  kind: fc.constantFrom(
    'create',
    'update',
    'remove',
    'scale',
    'report',
    'report',
    'fail',
    'node',
    'label',
    'wait',
  ),
  service: fc.integer({ min: 0, max: 3 }),
  node: fc.integer({ min: 0, max: 3 }),
  amount: fc.integer({ min: 0, max: 4 }),
});
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

function specOf({ service, amount }: Step): ServiceSpec {
  const { spec } = makeService(`s${service}`, {
    spec: {
      mode: modes[service] as ServiceMode,
      ...(service === 0 && amount % 2 === 0
        ? { rebalance: { maxMoves: 2, margin: 2, cooldownMs: 10_000 } }
        : {}),
      ...(service > 1 && amount % 2 === 0
        ? { schedule: { ...defaultScheduleConfig, cron: '* * * * *' } }
        : {}),
      task: makeTaskSpec({
        networks: amount > 2 ? [{ target: 'app' as NetworkId, aliases: [] }] : [],
        resources: { reservations: { nanoCpus: amount * 1e9 } },
        placement: { constraints: amount === 1 ? ['node.labels.zone==a'] : [] },
      }),
    },
  });
  return spec;
}

function reports(store: Store, nodeId: string, state: 'running' | 'failed' | 'complete'): Action[] {
  return [...store.tasksOfNode(nodeId as NodeId)].flatMap((task): Action[] => {
    const isTold = taskStateRank[task.status.state] >= taskStateRank.assigned;
    if (!isTold || taskStateRank[task.status.state] > taskStateRank.running) return [];
    const isStopping = taskStateRank[task.desiredState] > taskStateRank.complete;
    const isJob = task.desiredState === 'complete';
    const next: TaskState = isStopping ? 'shutdown' : state === 'running' && isJob ? 'complete' : state;
    const status = { ...task.status, state: next, message: '', error: '' };
    return [{ kind: 'report-task', id: task.id, nodeId: nodeId as NodeId, status }];
  });
}

function changeNode(node: ClusterNode, { amount }: Step): ClusterNode {
  const { spec, status } = node;
  if (amount === 0)
    return { ...node, status: { ...status, state: status.state === 'ready' ? 'down' : 'ready' } };
  const availability = (['active', 'pause', 'drain', 'active'] as const)[amount - 1] ?? 'active';
  return { ...node, spec: { ...spec, availability } };
}

function madeService(id: string, spec: ServiceSpec, nowMs: number): Service {
  const { schedule } = spec;
  const status = schedule === undefined ? {} : { scheduleStatus: scheduled(schedule, null, nowMs) };
  return { ...makeService(id, status), spec };
}

function actionsOf(store: Store, step: Step, nowMs: number): Action[] {
  const nodeId = `n${step.node}`;
  const service = store.get('service', `s${step.service}` as ServiceId);
  const node = store.get('node', nodeId);
  const update = (object: Service): Action[] => [
    { kind: 'update', table: 'service', object, expect: object.meta.version },
  ];
  switch (step.kind) {
    case 'create':
      if (service !== undefined) return [];
      return [
        {
          kind: 'create',
          table: 'service',
          object: madeService(`s${step.service}`, specOf(step), nowMs),
        },
      ];
    case 'update':
      if (service === undefined || service.pendingDelete) return [];
      return update({ ...startUpdate(service, specOf(step), nowMs), meta: service.meta });
    case 'scale':
      if (service?.spec.mode.kind !== 'replicated') return [];
      return update({
        ...service,
        spec: { ...service.spec, mode: { kind: 'replicated', replicas: step.amount } },
      });
    case 'remove':
      return service === undefined ? [] : update({ ...service, pendingDelete: true });
    case 'report':
      return reports(store, nodeId, 'running');
    case 'fail':
      return reports(store, nodeId, 'failed');
    case 'node': {
      if (node === undefined) return [{ kind: 'create', table: 'node', object: makeNode(nodeId) }];
      if (step.amount === 4) return [{ kind: 'delete', table: 'node', id: nodeId, expect: null }];
      return [{ kind: 'update', table: 'node', object: changeNode(node, step), expect: node.meta.version }];
    }
    case 'label': {
      if (node === undefined) return [];
      const object = { ...node, spec: { ...node.spec, labels: step.amount > 1 ? { zone: 'a' } : {} } };
      return [{ kind: 'update', table: 'node', object, expect: node.meta.version }];
    }
    default:
      return [];
  }
}

test('planning only the dirty set misses no work', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 25 }), (steps) => {
      const store = makeStore({
        nodes: [makeNode('n0'), makeNode('n1')],
        networks: [makeNetwork('app', { subnet: '10.64.0.0/24' })],
      });
      let nowMs = NOW_MS;
      settle(store, nowMs);
      for (const one of steps) {
        if (one.kind === 'wait') nowMs += one.amount * 15_000;
        applyAll(store, actionsOf(store, one, nowMs), nowMs);
        settle(store, nowMs);
        assert.deepEqual(turn(store, nowMs, true), [], `after ${JSON.stringify(one)}`);
      }
    }),
    { numRuns: 300 },
  );
});

test('a sweep finds what an earlier leader left unplanned, and the changes and deadlines during it', async () => {
  const then = fc.constantFrom('rest', 'rest', 'one turn', 'failover', 'mark all');
  let sweeps = 0;
  await fc.assert(
    fc.property(fc.array(fc.tuple(step, then), { maxLength: 40, size: 'max' }), (steps) => {
      const store = makeStore({
        nodes: [makeNode('n0'), makeNode('n1')],
        networks: [makeNetwork('app', { subnet: '10.64.0.0/24' })],
      });
      let nowMs = NOW_MS;
      for (const [one, next] of steps) {
        if (one.kind === 'wait') nowMs += one.amount * 15_000;
        applyAll(store, actionsOf(store, one, nowMs), nowMs);
        if (next === 'failover') store.forgetDerived();
        if (next === 'mark all') store.derived(dirtySetOf).markAll();
        applyAll(store, turn(store, nowMs, false, 1), nowMs);
        sweeps += Number(store.derived(dirtySetOf).isSweeping);
        if (next !== 'rest') continue;
        settle(store, nowMs, 1);
        assert.deepEqual(turn(store, nowMs, true), [], `after ${JSON.stringify(one)}`);
      }
    }),
    { numRuns: 200 },
  );
  assert.ok(sweeps > 0);
});

/** Services a and b, a deleted one and one with a pending task, on two nodes. Each has one task. */
function storeToSweep(): Store {
  const status = { state: 'running' } as const;
  return makeStore({
    nodes: [makeNode('n1'), makeNode('n2')],
    services: ['a', 'b', 'waits'].map((name) => makeService(name)),
    tasks: [
      makeTask('t1', { service: 'a', node: 'n1', status }),
      makeTask('t2', { service: 'b', node: 'n2', status }),
      makeTask('t3', { service: 'deleted', node: 'n2', status }),
      makeTask('t4', { service: 'waits' }),
    ],
  });
}

/** The subjects of the next iteration, if it takes one task. */
function nextSubjects(store: Store): string {
  const dirty = store.derived(dirtySetOf);
  const scope = dirty.begin(NOW_MS, 1);
  const subjects = [...(scope?.services ?? ['everything']), ...(scope?.nodes ?? [])];
  dirty.end();
  return subjects.join(' ');
}

test('a sweep takes the services with waiting tasks, the other services, and then new ones and the nodes', () => {
  const store = storeToSweep();
  const turns = [nextSubjects(store)];
  applyAll(store, [{ kind: 'create', table: 'service', object: makeService('new') }]);
  while (store.derived(dirtySetOf).hasBacklog && turns.length < 10) turns.push(nextSubjects(store));
  assert.deepEqual(turns, ['waits', 'a', 'b', 'deleted', 'new n1', 'n2']);
});

test('a sweep that begins again in every iteration still reaches every service and node', () => {
  const store = storeToSweep();
  const turns = Array.from({ length: 6 }, () => {
    store.derived(dirtySetOf).markAll();
    return nextSubjects(store);
  });
  assert.deepEqual(turns, ['waits', 'a', 'b', 'deleted', 'waits n1', 'a n2']);
});

test('a state that fits into one iteration is planned whole', () => {
  assert.equal(storeToSweep().derived(dirtySetOf).begin(NOW_MS, 4), undefined);
});

test('a service with rebalancing is marked when another frees resources', () => {
  const task = makeTaskSpec({ resources: { reservations: { nanoCpus: 2e9 } } });
  const rebalance = { maxMoves: 1, margin: 2, cooldownMs: 1_000 };
  const store = makeStore({
    nodes: [makeNode('n0'), makeNode('n1')],
    services: [
      makeService('even', { spec: { task, rebalance, mode: { kind: 'replicated', replicas: 2 } } }),
      makeService('full', {
        spec: { task: makeTaskSpec({ resources: { reservations: { nanoCpus: 4e9 } } }) },
      }),
    ],
    tasks: [
      makeTask('e1', { service: 'even', node: 'n0', spec: task, status: { state: 'running' } }),
      makeTask('e2', { service: 'even', node: 'n0', slot: 2, spec: task, status: { state: 'running' } }),
      makeTask('f1', {
        service: 'full',
        node: 'n1',
        spec: makeTaskSpec({ resources: { reservations: { nanoCpus: 4e9 } } }),
        status: { state: 'running' },
      }),
    ],
  });
  const nowMs = NOW_MS + 10_000;
  settle(store, nowMs);
  const full = store.get('service', 'full' as ServiceId) as Service;
  const gone = { ...full, pendingDelete: true };
  applyAll(store, [{ kind: 'update', table: 'service', object: gone, expect: full.meta.version }], nowMs);
  settle(store, nowMs);
  assert.deepEqual(
    [...store.tasksOfNode('n1' as NodeId)].map((one) => one.id),
    ['f1'],
  );
  applyAll(store, reports(store, 'n1', 'running'), nowMs);
  settle(store, nowMs);
  assert.equal([...store.tasksOfNode('n1' as NodeId)].length, 1);
  assert.equal([...store.tasksOfService('even' as ServiceId)].length, 3, 'a move has begun');
});

test('a node that only joins a network marks none of its services', () => {
  const service = makeService('web');
  const store = makeStore({ nodes: [makeNode('n1')], services: [service] });
  settle(store, NOW_MS);
  const dirty = store.derived(dirtySetOf);
  const change = (over: Partial<ClusterNode>): ServiceId[] => {
    const node = store.get('node', 'n1') as ClusterNode;
    applyAll(store, [
      { kind: 'update', table: 'node', object: { ...node, ...over }, expect: node.meta.version },
    ]);
    return [...dirty.services];
  };
  assert.deepEqual(
    change({ attachments: [{ networkId: 'app' as NetworkId, address: '10.0.1.254/24' }] }),
    [],
  );
  assert.ok(dirty.attachments);
  assert.deepEqual(change({ attachments: [], status: { state: 'down', message: '', address: '' } }), [
    service.id,
  ]);
});

test('large services are planned in turns, so that the loss of many nodes does not stall the leader', () => {
  const spec = { disruptionBudget: { group: 'all' } };
  const services = ['a', 'b', 'c'].map((name) => makeService(name, { spec }));
  const tasks = services.flatMap((service) =>
    Array.from({ length: 10_000 }, (_, index) =>
      makeTask(`${service.id}${index}`, { service: service.id, node: 'n1', slot: index + 1 }),
    ),
  );
  const store = makeStore({ nodes: [makeNode('n1')], services, tasks });
  const dirty = store.derived(dirtySetOf);
  dirty.end();
  const node = store.get('node', 'n1') as ClusterNode;
  const object: ClusterNode = { ...node, status: { ...node.status, state: 'down' } };
  applyAll(store, [{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  const turns: ServiceId[][] = [];
  // Each of them affects the others, which must not keep them dirty for ever.
  while (dirty.hasBacklog && turns.length < 5) {
    turns.push([...(dirty.begin(NOW_MS)?.services ?? [])]);
    dirty.end();
  }
  const ids = services.map(({ id }) => id);
  assert.deepEqual(turns, [ids.slice(0, 2), ids.slice(2)]);
});

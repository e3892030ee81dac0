/** Gangs: their placement, their restarts, and their assignment in one log entry. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { proposeAll } from '../../../../../src/manager/state/propose-all.ts';
import { ControlLoop } from '../../../../../src/manager/planning/control-loop.ts';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { forecastChange } from '../../../../../src/manager/planning/forecast/forecast.ts';
import { planners } from '../../../../../src/manager/planning/planners.ts';
import { clusterUsage } from '../../../../../src/manager/planning/scheduler/usage.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import { defaultRestartPolicy, defaultScheduleConfig } from '../../../../../src/model/defaults.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { holdsPlace } from '../../../../../src/model/task-state.ts';
import { GANG_SIZE_MAX } from '../../../../../src/model/workload/jobs.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { MemoryLog, recordingLogger } from '../../../../support/fixtures/manager.ts';
import {
  makeCluster,
  makeNode,
  makeService,
  makeTaskSpec,
  planContext,
} from '../../../../support/fixtures/planner.ts';
import { AWAITS_GANG_MESSAGE } from '../../../../support/released-sentences.ts';
import { waitFor } from '../../../../support/wait.ts';

const DELAY_MS = 5_000;

/** A node has room for two of its tasks. */
function gang(size: number, task: Parameters<typeof makeTaskSpec>[0] = {}): Partial<ServiceSpec> {
  return {
    mode: { kind: 'replicated-job', maxConcurrent: size, totalCompletions: size, gang: true },
    task: makeTaskSpec({
      resources: { reservations: { nanoCpus: 2e9, memoryBytes: 0 } },
      restart: { ...defaultRestartPolicy, delayMs: DELAY_MS },
      ...task,
    }),
  };
}

const wanted = (cluster: FakeCluster, id = 'svc'): Task[] =>
  cluster
    .tasks(id)
    .filter(({ desiredState }) => desiredState === 'ready' || desiredState === 'complete')
    .sort((a, b) => a.slot - b.slot);

const states = (cluster: FakeCluster, id = 'svc'): string =>
  wanted(cluster, id)
    .map(({ status }) => status.state)
    .join(' ');

const inSlot = (cluster: FakeCluster, slot: number, id = 'svc'): Task =>
  wanted(cluster, id).find((task) => task.slot === slot) ?? assert.fail(`no task in slot ${slot}`);

function started(spec: Partial<ServiceSpec>, nodes = 2): FakeCluster {
  const cluster = new FakeCluster({ nodes });
  cluster.create(spec);
  cluster.settle();
  return cluster;
}

const NO_ROOM =
  'no suitable node (gang needs all 5 tasks at once, room for 4; insufficient resources on 2 nodes)';

test('a gang that does not fit takes no node, says why, and starts once there is room', () => {
  const cluster = started(gang(5));
  assert.deepEqual(
    new Set(wanted(cluster).map(({ nodeId, status }) => nodeId + status.error)),
    new Set([NO_ROOM]),
  );
  const { tasks } = explainService(cluster.store, cluster.service(), cluster.nowMs);
  assert.deepEqual(
    tasks.map(({ reason }) => reason),
    Array(5).fill(NO_ROOM),
  );
  cluster.addNode('n3');
  cluster.turn();
  assert.equal(states(cluster), 'assigned assigned assigned assigned assigned');
});

test('a dry run shows where a gang would start, or why it would wait', () => {
  const { store } = new FakeCluster({ nodes: 2 });
  const moves = (size: number): string[] => {
    const object = makeService('svc', { spec: gang(size) });
    const outcome = forecastChange(store, [{ kind: 'create', table: 'service', object }], planContext());
    assert.ok(outcome.kind === 'forecast');
    return outcome.forecast.moves.map(({ kind, to, reason }) => `${kind} ${to}${reason}`);
  };
  assert.deepEqual(moves(5), Array(5).fill(`pending ${NO_ROOM}`));
  assert.deepEqual(moves(2), ['create host-n1', 'create host-n2']);
});

test('two gangs that fit only one at a time run one after the other', () => {
  const cluster = new FakeCluster({ nodes: 2 });
  for (const id of ['a', 'b']) cluster.create(gang(3), id);
  cluster.settle();
  assert.deepEqual(
    [states(cluster, 'a'), states(cluster, 'b')],
    ['running running running', 'pending pending pending'],
  );
  cluster.report(inSlot(cluster, 0, 'a'), 'complete');
  cluster.settle();
  assert.equal(states(cluster, 'b'), 'pending pending pending');
  cluster.report(inSlot(cluster, 1, 'a'), 'complete');
  cluster.settle();
  assert.equal(states(cluster, 'b'), 'running running running');
});

test('a failure stops the gang, which holds no node until all have stopped and the delay has passed', () => {
  const cluster = started(gang(3), 4);
  cluster.stopsAtOnce = false;
  cluster.report(inSlot(cluster, 0), 'complete');
  cluster.report(inSlot(cluster, 1), 'failed');
  cluster.advance(DELAY_MS);
  assert.equal(states(cluster), 'complete pending pending');
  assert.equal(inSlot(cluster, 1).status.message, AWAITS_GANG_MESSAGE);
  cluster.finishStopping();
  cluster.settle();
  assert.equal(states(cluster), 'complete running running');

  cluster.stopsAtOnce = true;
  cluster.report(inSlot(cluster, 2), 'failed');
  cluster.advance(DELAY_MS - 1);
  assert.equal(cluster.tasks().filter(holdsPlace).length, 0);
  cluster.advance(1);
  assert.equal(states(cluster), 'complete running running');
});

test("only a task's own failures count, and its last one stops the gang for good", () => {
  const cluster = started(gang(2, { restart: { ...defaultRestartPolicy, delayMs: 0, maxAttempts: 1 } }));
  for (const slot of [0, 1]) {
    cluster.report(inSlot(cluster, slot), 'failed');
    cluster.advance(1);
    assert.equal(states(cluster), 'running running');
  }
  cluster.report(inSlot(cluster, 0), 'failed');
  cluster.advance(60_000);
  assert.deepEqual([wanted(cluster), cluster.tasks().filter(holdsPlace)], [[], []]);
});

for (const [state, availability] of [
  ['down', 'active'],
  ['ready', 'drain'],
] as const) {
  test(`a gang that loses a node (${state}, ${availability}) gives up the others until it fits again`, () => {
    const cluster = started(gang(4));
    cluster.setNode('n1', state, availability);
    cluster.settle();
    assert.equal(states(cluster), 'pending pending pending pending');
    assert.equal(cluster.tasks().filter((task) => holdsPlace(task) && task.nodeId === 'n2').length, 0);
    cluster.failOver();
    cluster.addNode('n3');
    cluster.settle();
    assert.equal(states(cluster), 'running running running running');
  });
}

test('gangs under random failures are never partly placed, and all complete', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const random = seededRandom(seed);
    const cluster = new FakeCluster({ nodes: 3, seed });
    const ids = ['a', 'b', 'c'];
    for (const [index, id] of ids.entries()) cluster.create(gang(3 + index), id);
    const running = (): Task[] => ids.flatMap((id) => wanted(cluster, id)).filter(holdsPlace);
    for (let step = 0; step < 20; step++) {
      cluster.advance(random.uint32() % DELAY_MS);
      for (const id of ids) assert.doesNotMatch(states(cluster, id), /running.*pending|pending.*running/);
      const task = running()[random.uint32() % 6];
      if (task !== undefined) cluster.report(task, random.uint32() % 3 === 0 ? 'complete' : 'failed');
      else cluster.setNode('n1', random.uint32() % 2 === 0 ? 'down' : 'ready');
    }
    cluster.setNode('n1', 'ready');
    cluster.fate = () => 'complete';
    cluster.advance(2 * DELAY_MS);
    for (const id of ids) assert.match(states(cluster, id), /^(complete ?)+$/, `seed ${seed}`);
  }
});

test('a scheduled gang follows a change of its size during a run, and records the outcome', () => {
  const cluster = started({ ...gang(5), schedule: { ...defaultScheduleConfig, cron: '@daily' } });
  cluster.advance((cluster.service().scheduleStatus?.nextAt ?? 0) - cluster.nowMs);
  assert.equal(inSlot(cluster, 0).status.error, NO_ROOM);
  for (const size of [2, 3]) {
    const before = inSlot(cluster, 0).id;
    cluster.update((spec) => ({ ...spec, ...gang(size) }));
    cluster.settle();
    assert.equal(states(cluster), Array(size).fill('running').join(' '));
    assert.equal(inSlot(cluster, 0).id === before, size === 2);
  }
  cluster.report(inSlot(cluster, 2), 'failed');
  cluster.advance(DELAY_MS);
  cluster.update((spec) => ({ ...spec, ...gang(2) }));
  cluster.fate = () => 'complete';
  cluster.settle();
  assert.equal(cluster.service().scheduleStatus?.lastRun?.outcome, 'complete');
});

test('a gang with a volume for each slot is placed as a whole, and returns to its data', () => {
  const mounts = [
    { type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data', readOnly: false },
  ] as const;
  const cluster = new FakeCluster({ nodes: 1 });
  cluster.create(gang(3, { container: { mounts } }));
  cluster.settle();
  assert.deepEqual([states(cluster), cluster.store.count('volume')], ['pending pending pending', 0]);
  cluster.addNode('n2');
  cluster.settle();
  const homes = (): string[] => [1, 2].map((slot) => inSlot(cluster, slot).nodeId);
  const before = homes();
  cluster.addNode('n0');
  cluster.report(inSlot(cluster, 1), 'failed');
  cluster.advance(DELAY_MS);
  assert.deepEqual([states(cluster), homes()], ['running running running', before]);
});

test('a waiting gang is not tried again until capacity changes, and a new count is not written at once', () => {
  const cluster = started(
    gang(9, { placement: { affinities: [{ kind: 'anti-affinity', service: 'x', required: true }] } }),
  );
  cluster.turn();
  const usage = cluster.store.derived(clusterUsage);
  const place = usage.place.bind(usage);
  let tried = 0;
  usage.place = (info, task) => {
    tried++;
    place(info, task);
  };
  assert.deepEqual([cluster.turn().changed, tried], [false, 0]);
  cluster.addNode('n3');
  assert.deepEqual([cluster.turn().changed, tried], [false, 6]);
  cluster.advance(30_000);
  assert.match(inSlot(cluster, 0).status.error, /room for 6;/);
});

test('the control loop assigns the largest gang in one entry', async () => {
  const log = new MemoryLog();
  const nodes = ['n1', 'n2'].map((id): Action => ({ kind: 'create', table: 'node', object: makeNode(id) }));
  const object = makeService('svc', { spec: gang(GANG_SIZE_MAX, { resources: {} }) });
  log.apply([
    { kind: 'create', table: 'cluster', object: makeCluster() },
    ...nodes,
    { kind: 'create', table: 'service', object },
  ]);
  const assigned = new Set<number>();
  log.onApplied = () => assigned.add(log.store.all('task').filter(holdsPlace).length);
  const loop = new ControlLoop({
    store: log.store,
    proposer: log,
    planners,
    clock: new ManualClock(),
    random: seededRandom(1),
    log: recordingLogger([]),
    logClock: null,
  });
  loop.start();
  try {
    await waitFor('the gang is assigned', () => assigned.has(GANG_SIZE_MAX));
  } finally {
    await loop.stop();
  }
  assert.deepEqual([...assigned], [0, GANG_SIZE_MAX]);
  assert.deepEqual(new Set(log.batches.at(-1)?.map(({ kind }) => kind)), new Set(['patch-task']));
});

test('a plan that is too large is split between gangs, never within one', async () => {
  const actions = Array.from(
    { length: 9 },
    (_, id): Action => ({ kind: 'delete', table: 'task', id: String(id), expect: null }),
  );
  const joined = new Set(actions.filter((_, index) => [2, 3, 5, 6, 7].includes(index)));
  const sizesWithin = async (most: number): Promise<unknown[]> => {
    const sizes: number[] = [];
    const propose = (batch: readonly Action[]) => {
      if (batch.length > most)
        return Promise.resolve({ kind: 'too-large', bytes: batch.length * 450_000 } as const);
      return Promise.resolve({ kind: 'applied', index: sizes.push(batch.length) } as const);
    };
    const interruption = await proposeAll({ propose }, actions, new AbortController().signal, joined);
    return [sizes, interruption?.rest.length];
  };
  assert.deepEqual(await sizesWithin(4), [[1, 3, 4, 1], undefined]);
  assert.deepEqual(await sizesWithin(3), [[1, 3], 5]);
});

/** Priorities and preemption, with the real planners. Every node has 4 GiB. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SCHEDULING_LEVEL } from '../../../../../src/base/feature-level.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { forecastChange } from '../../../../../src/manager/planning/forecast/forecast.ts';
import { stopCause } from '../../../../../src/manager/records/events/core/task-causes.ts';
import { defaultRestartPolicy, defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { Placement, ServiceSpec } from '../../../../../src/model/spec.ts';
import { findCondition } from '../../../../../src/model/status/conditions.ts';
import { pendingCause } from '../../../../../src/model/status/task-origin.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeService, makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { replicated } from '../../../../support/fixtures/rollout.ts';

const GIB = 1024 ** 3;

function addNode(cluster: FakeCluster, id: string, labels = {}): void {
  const resources = { nanoCpus: 4e9, memoryBytes: 4 * GIB, generic: {} };
  cluster.addNode(id, { spec: { labels }, description: { featureLevel: SCHEDULING_LEVEL, resources } });
}

function clusterOf(nodes: number, seed = 1): FakeCluster {
  const cluster = new FakeCluster({ nodes: 0, seed });
  cluster.apply([{ kind: 'raise-level', level: SCHEDULING_LEVEL }]);
  for (let i = 1; i <= nodes; i++) addNode(cluster, `n${i}`);
  return cluster;
}

type Settings = Partial<ServiceSpec> & { readonly placement?: Partial<Placement> };

function spec(priority: number, gib: number, replicas = 1, settings: Settings = {}): Partial<ServiceSpec> {
  const { placement, ...more } = settings;
  const task = more.task ?? makeTaskSpec();
  return {
    priority,
    mode: replicated(replicas),
    ...more,
    task: {
      ...task,
      resources: { reservations: { memoryBytes: gib * GIB } },
      placement: { ...task.placement, ...placement },
    },
  };
}

/** Creates the services one after the other. */
function run(cluster: FakeCluster, services: Readonly<Record<string, Partial<ServiceSpec>>>): FakeCluster {
  for (const [id, one] of Object.entries(services)) {
    cluster.create(one, id);
    cluster.advance(1_000);
  }
  return cluster;
}

const on = (node: string): Settings => ({ placement: { constraints: [`node.id==${node}`] } });
const job = (size: number, more: object = {}): Settings => ({
  mode: { kind: 'replicated-job', maxConcurrent: size, totalCompletions: size, ...more },
});
const victims = (cluster: FakeCluster): string[] =>
  [...cluster.store.all('task')].flatMap((task) => (task.preemptedBy ? [task.serviceId] : [])).sort();
const running = (cluster: FakeCluster, id: string): number =>
  cluster.tasks(id).filter(({ status }) => status.state === 'running').length;
const pending = (cluster: FakeCluster, id: string): Task =>
  cluster.tasks(id).find(({ status }) => status.state === 'pending') as Task;

test('pending tasks are placed by priority, also before those of a global service', () => {
  const cluster = clusterOf(1);
  cluster.create(spec(0, 3, 1, { mode: { kind: 'global' } }), 'agent');
  cluster.create(spec(0, 3), 'low');
  cluster.create(spec(1, 3), 'top');
  cluster.settle();
  assert.deepEqual([running(cluster, 'top'), victims(cluster)], [1, []]);
});

test('a preemptor waits for its victims, and keeps their room across a change of leader', () => {
  const cluster = run(clusterOf(1), { quick: spec(0, 2), slow: spec(0, 2), small: spec(0, 1) });
  cluster.stopsAtOnce = false;
  run(cluster, { top: spec(10, 4) });
  assert.deepEqual(victims(cluster), ['quick', 'slow']);
  const victim = cluster.tasks('quick').find((task) => task.preemptedBy) as Task;
  const message = 'preempted by service top (priority 10)';
  assert.deepEqual(stopCause(cluster.store, victim), { kind: 'preemption', message });
  assert.deepEqual(findCondition(victim, 'Evicted'), { type: 'Evicted', reason: 'Preempted', message });
  cluster.report(victim, 'shutdown');
  cluster.failOver();
  run(cluster, { peer: spec(10, 1, 1, { preemption: 'never' }) });
  assert.equal(findCondition(pending(cluster, 'top'), 'Waiting')?.reason, 'AwaitingRoom');
  for (const id of ['quick', 'small', 'peer']) assert.equal(pending(cluster, id).nodeId, '');
  cluster.finishStopping();
  cluster.advance(60_000);
  assert.deepEqual([running(cluster, 'top'), victims(cluster)], [1, ['quick', 'slow']]);
  assert.equal(
    pendingCause(pending(cluster, 'slow')),
    `${message}; no suitable node (insufficient resources on 1 node)`,
  );
});

test('a required affinity follows a nominated task only once that is assigned', () => {
  const cluster = run(clusterOf(1), { low: spec(0, 2) });
  cluster.stopsAtOnce = false;
  const affinities = [{ kind: 'affinity', service: 'top', required: true }] as const;
  run(cluster, { top: spec(10, 3), near: spec(0, 0, 1, { placement: { affinities } }) });
  assert.equal(pending(cluster, 'top').status.nominatedNodeId, 'n1');
  addNode(cluster, 'n2');
  cluster.advance(60_000);
  const nodes = ['top', 'near'].map((id) => cluster.tasks(id).map(({ nodeId }) => nodeId));
  assert.deepEqual(nodes, [['n2'], ['n2']]);
});

test('a nominated task takes room that appears elsewhere, and a removed one gives its room back', () => {
  const cluster = run(clusterOf(1), { low: spec(0, 3) });
  cluster.stopsAtOnce = false;
  run(cluster, { top: spec(10, 4), small: spec(0, 1) });
  assert.equal(running(cluster, 'small'), 0);
  cluster.remove('top');
  cluster.settle();
  assert.equal(running(cluster, 'small'), 1);
  run(cluster, { next: spec(10, 3) });
  addNode(cluster, 'n2');
  cluster.settle();
  assert.deepEqual([cluster.up('next')[0]?.nodeId, victims(cluster)], ['n2', ['low']]);
});

test('the lowest priority yields, then the fewest tasks, then the youngest', () => {
  const lowest = { a: spec(1, 2, 2, on('n1')), b: spec(5, 4, 1, on('n2')), top: spec(9, 4) };
  assert.deepEqual(victims(run(clusterOf(2), lowest)), ['a', 'a']);
  const fewest = { a: spec(0, 1, 4, on('n1')), b: spec(0, 1, 2, on('n2')), c: spec(0, 2, 1, on('n2')) };
  assert.deepEqual(victims(run(clusterOf(2), { ...fewest, top: spec(9, 2) })), ['c']);
  assert.deepEqual(victims(run(clusterOf(1), { a: spec(0, 2), b: spec(0, 2), top: spec(9, 2) })), ['b']);
  // The lower one would free too little, so it is spared.
  assert.deepEqual(victims(run(clusterOf(1), { a: spec(0, 1), b: spec(5, 3), top: spec(9, 3) })), ['b']);
});

test('nothing is preempted if that is forbidden or cannot help', () => {
  const beside = { affinities: [{ kind: 'affinity', service: 'low', required: true }] } as const;
  for (const top of [
    spec(0, 2),
    spec(9, 2, 1, { preemption: 'never' }),
    spec(9, 4),
    spec(9, 2, 1, on('n9')),
    spec(9, 2, 1, { placement: beside }),
  ]) {
    const cluster = run(clusterOf(1), { fixed: spec(9, 1), low: spec(0, 3), lowest: spec(-1, 0), top });
    assert.deepEqual([victims(cluster), running(cluster, 'top')], [[], 0]);
  }
});

test('the holder of a host port yields, and only if it is lower', () => {
  const port = { protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'host', name: '' } as const;
  const web: Settings = { endpoint: { mode: 'vip', ports: [port] } };
  const outcome = (priority: number): string[] =>
    victims(run(clusterOf(1), { web: spec(priority, 0, 1, web), low: spec(-1, 1), top: spec(5, 1, 1, web) }));
  assert.deepEqual([outcome(0), outcome(5)], [['web'], []]);
});

test('a budget bounds preemption, which goes on when more tasks are ready', () => {
  const cluster = run(clusterOf(1), { db: spec(0, 2, 2, { disruptionBudget: { maxUnavailable: 1 } }) });
  run(cluster, { top: spec(9, 2, 2, on('n1')) });
  assert.deepEqual([victims(cluster), running(cluster, 'top')], [['db'], 1]);
  assert.match(pending(cluster, 'top').status.error, /; disruption budgets prevent preemption\)$/);
  cluster.afterApply = () => assert.ok(cluster.up('db').length >= 1);
  addNode(cluster, 'n2');
  cluster.settle();
  assert.deepEqual([running(cluster, 'db'), running(cluster, 'top')], [2, 2]);
});

test('a change of priority restarts no task, and applies to those that wait', () => {
  const cluster = run(clusterOf(1), { a: spec(0, 4), b: spec(0, 4) });
  const before = cluster.tasks('a').map(({ id }) => id);
  cluster.update((one) => ({ ...one, priority: 3 }), 'a');
  cluster.advance(60_000);
  assert.deepEqual(
    cluster.tasks('a').map(({ id }) => id),
    before,
  );
  cluster.update((one) => ({ ...one, priority: -3 }), 'a');
  cluster.settle();
  assert.deepEqual([running(cluster, 'a'), running(cluster, 'b')], [0, 1]);
});

test('a preempted task runs again, whatever its restart policy', () => {
  for (const restart of [{ condition: 'none' }, { maxAttempts: 1 }] as const) {
    const task = makeTaskSpec({ restart: { ...defaultRestartPolicy, ...restart } });
    const cluster = run(clusterOf(1), { batch: spec(0, 4, 1, { task, ...job(1) }) });
    for (const id of ['a', 'b', 'c']) {
      run(cluster, { [id]: spec(1, 4) });
      assert.equal(running(cluster, id), 1);
      cluster.remove(id);
      cluster.settle();
      assert.equal(running(cluster, 'batch'), 1);
    }
    assert.ok(cluster.tasks('batch').every(({ restarts, finished }) => !restarts && !finished));
  }
});

test('a preemption does not fail an update', () => {
  const cluster = run(clusterOf(1), { web: spec(0, 2, 2) });
  cluster.updateImage('new', 'web');
  cluster.settle();
  run(cluster, { top: spec(1, 4) });
  cluster.advance(3_600_000);
  assert.deepEqual([victims(cluster).length, cluster.service('web').updateStatus?.state], [2, 'completed']);
});

test('a global service preempts on each node, and yields on each', () => {
  const everywhere: Settings = { mode: { kind: 'global' } };
  const cluster = run(clusterOf(3), { low: spec(0, 4, 1, everywhere), top: spec(1, 1, 1, everywhere) });
  assert.deepEqual([running(cluster, 'low'), running(cluster, 'top')], [0, 3]);
  cluster.remove('top');
  cluster.settle();
  assert.equal(running(cluster, 'low'), 3);
});

test('a gang preempts only if all of it then fits, and yields as a whole', () => {
  const gang = (priority: number, size: number): Partial<ServiceSpec> =>
    spec(priority, 4, 1, job(size, { gang: true }));
  assert.deepEqual(victims(run(clusterOf(2), { low: spec(0, 4, 2), top: gang(5, 3) })), []);
  const cluster = run(clusterOf(3), { low: spec(0, 4, 2) });
  cluster.stopsAtOnce = false;
  run(cluster, { top: gang(5, 3) });
  assert.deepEqual([victims(cluster), running(cluster, 'top')], [['low', 'low'], 0]);
  cluster.stopsAtOnce = true;
  cluster.settle();
  assert.equal(running(cluster, 'top'), 3);
  run(cluster, { urgent: spec(9, 1) });
  assert.deepEqual(victims(cluster), ['low', 'low', 'top', 'top', 'top']);
  assert.deepEqual(
    ['urgent', 'top', 'low'].map((id) => running(cluster, id)),
    [1, 0, 2],
  );
});

test('explanations and forecasts name who would yield', () => {
  const cluster = run(clusterOf(1), { low: spec(0, 4), idle: spec(7, 1, 0) });
  const { nodes } = explainService(cluster.store, cluster.service('idle'), cluster.nowMs);
  assert.deepEqual(nodes[0]?.victims, ['low.1']);
  const object = makeService('top', { spec: spec(7, 1) });
  const context = { nowMs: cluster.nowMs, random: seededRandom(7) };
  const outcome = forecastChange(cluster.store, [{ kind: 'create', table: 'service', object }], context);
  assert.ok(outcome.kind === 'forecast');
  const [low, top] = outcome.forecast.moves;
  assert.deepEqual([low?.kind, low?.preempted, top?.kind], ['pending', true, 'create']);
  assert.match(low?.reason ?? '', /^preempted by service top \(priority 7\); no suitable node/);
  cluster.settle();
  assert.deepEqual(victims(cluster), []);
});

test('random workloads never overcommit a node, and end without a task that should preempt', () => {
  for (let seed = 1; seed <= 25; seed++) {
    const random = seededRandom(seed);
    const draw = (below: number): number => random.uint32() % below;
    const cluster = clusterOf(3, seed);
    const priority = (task: Task): number => cluster.service(task.serviceId).spec.priority ?? 0;
    const size = (task: Task): number => task.spec.resources.reservations?.memoryBytes ?? 0;
    const used = (node: string, from: number): number =>
      [...cluster.store.all('task')]
        .filter((task) => task.nodeId === node && task.status.state !== 'shutdown' && priority(task) >= from)
        .reduce((sum, task) => sum + size(task), 0);
    const nodes = ['n1', 'n2', 'n3'];
    cluster.afterApply = () =>
      assert.ok(
        nodes.every((node) => used(node, 0) <= 4 * GIB),
        `seed ${seed}`,
      );
    cluster.stopsAtOnce = false;
    for (let step = 0; step < 8; step++) {
      cluster.create(spec(draw(4), 1 + draw(4), 1 + draw(3)), `s${step}`);
      cluster.settle();
      if (draw(3) === 0) cluster.finishStopping();
      if (draw(5) === 0) cluster.failOver();
    }
    cluster.stopsAtOnce = true;
    cluster.settle();
    for (const task of cluster.store.all('task')) {
      if (task.preemptedBy) assert.ok(task.preemptedBy.priority > priority(task), `seed ${seed}`);
      if (task.status.state === 'pending')
        assert.ok(
          nodes.every((node) => used(node, priority(task)) + size(task) > 4 * GIB),
          `seed ${seed}`,
        );
    }
  }
});

const images = (cluster: FakeCluster, id: string): string[] =>
  cluster
    .up(id)
    .map((task) => task.spec.container.image)
    .sort();

/** The names of the tasks that would yield to a new service. */
function forecastVictims(cluster: FakeCluster, top: Partial<ServiceSpec>): string[] {
  const object = makeService('top', { spec: top });
  const context = { nowMs: cluster.nowMs, random: seededRandom(7) };
  const outcome = forecastChange(cluster.store, [{ kind: 'create', table: 'service', object }], context);
  assert.ok(outcome.kind === 'forecast');
  return outcome.forecast.moves.flatMap(({ preempted, name }) => (preempted ? name : []));
}

test('a canary and a stable task yield, are forecast, and come back with their own versions', () => {
  const cluster = run(clusterOf(1), { web: spec(0, 2, 1, { canary: { replicas: 1 } }) });
  const [stable] = images(cluster, 'web');
  cluster.updateImage('new', 'web');
  cluster.advance(60_000);
  assert.deepEqual(forecastVictims(cluster, spec(1, 4)), ['web.1', 'web.1 (canary)']);
  run(cluster, { top: spec(1, 4) });
  assert.deepEqual([victims(cluster), running(cluster, 'top')], [['web', 'web'], 1]);
  cluster.remove('top');
  cluster.advance(60_000);
  assert.deepEqual(
    images(cluster, 'web'),
    [stable, 'new'].sort((a, b) => a.localeCompare(b)),
  );
  assert.equal(cluster.service('web').canaryStatus?.state, 'ready');
});

test('a task with stable identity keeps its slot, and is replaced only after it has stopped', () => {
  const cluster = run(clusterOf(1), { db: spec(0, 2, 2, { identity: { start: 'ordered' } }) });
  addNode(cluster, 'n2');
  cluster.stopsAtOnce = false;
  run(cluster, { top: spec(1, 4, 1, on('n1')) });
  cluster.advance(3_600_000);
  const started = (): Task[] => cluster.tasks('db').filter(({ status }) => status.state === 'running');
  assert.deepEqual(
    started().map(({ nodeId }) => nodeId),
    ['n1', 'n1'],
  );
  cluster.finishStopping();
  cluster.advance(60_000);
  assert.deepEqual(
    started()
      .map(({ slot, nodeId }) => `${slot} ${nodeId}`)
      .sort(),
    ['1 n2', '2 n2'],
  );
});

test('a task that could restart on an empty volume does not yield, unless its service chose an affinity', () => {
  const plain = makeTaskSpec();
  const mounts = [{ type: 'volume', source: 'data', target: '/data', readOnly: false }] as const;
  const task = { ...plain, container: { ...plain.container, mounts } };
  const cluster = run(clusterOf(1), { db: spec(0, 4, 1, { task }) });
  run(cluster, { top: spec(1, 4, 1) });
  assert.deepEqual([victims(cluster), running(cluster, 'db'), running(cluster, 'top')], [[], 1, 0]);
});

test('a victim with a local volume waits for its node as after any other stop', () => {
  for (const [volumeAffinity, later] of [
    ['required', []],
    ['preferred', ['n2']],
  ] as const) {
    const plain = makeTaskSpec();
    const mounts = [{ type: 'volume', source: 'data', target: '/data', readOnly: false }] as const;
    const task = { ...plain, container: { ...plain.container, mounts } };
    const cluster = run(clusterOf(1), { db: spec(0, 4, 1, { task, placement: { volumeAffinity } }) });
    addNode(cluster, 'n2');
    run(cluster, { top: spec(1, 4, 1, on('n1')) });
    assert.match(pending(cluster, 'db').status.error, /for node host-n1, which has volume data/);
    cluster.advance(3_600_000);
    assert.deepEqual(
      cluster.up('db').map(({ nodeId }) => nodeId),
      later,
    );
  }
});

test('a preemptor that follows the volume of its victim stays on that node, although the victim never ran', () => {
  const mounts = [{ type: 'volume', source: 'data', target: '/data', readOnly: false }] as const;
  const task = makeTaskSpec({ container: { mounts }, placement: { volumeAffinity: 'required' } });
  const cluster = clusterOf(2);
  cluster.fate = ({ serviceId }) => (serviceId === 'low' ? 'hang' : 'run');
  run(cluster, { low: spec(0, 1, 2, { task }) });
  const first = cluster.tasks('low').find(({ slot }) => slot === 1);
  run(cluster, { top: spec(1, 4, 1, { task }) });
  assert.deepEqual([victims(cluster), cluster.up('top')[0]?.nodeId], [['low'], first?.nodeId]);
});

test('an update whose starting task is preempted takes no further slot meanwhile, and completes later', () => {
  for (const order of ['stop-first', 'start-first'] as const) {
    const update = { ...defaultUpdateConfig, order };
    const cluster = run(clusterOf(1), { web: spec(0, 1, 3, { update }) });
    cluster.fate = (task) => (task.spec.container.image === 'new' ? 'hang' : 'run');
    cluster.updateImage('new', 'web');
    cluster.settle();
    cluster.report(cluster.active('web').find((task) => task.update) ?? assert.fail(), 'ready');
    cluster.settle();
    run(cluster, { top: spec(1, order === 'stop-first' ? 2 : 1) });
    cluster.advance(60_000);
    assert.deepEqual(victims(cluster), ['web'], order);
    assert.equal(running(cluster, 'web'), 2, order);
    cluster.fate = () => 'run';
    cluster.remove('top');
    cluster.advance(3_600_000);
    assert.deepEqual(images(cluster, 'web'), ['new', 'new', 'new'], order);
    assert.equal(cluster.service('web').updateStatus?.state, 'completed', order);
  }
});

test('a task that cannot be pulled preempts once, and its room is free when it is removed', () => {
  const cluster = run(clusterOf(1), { low: spec(0, 3) });
  cluster.fate = ({ serviceId }) => (serviceId === 'top' ? 'rejected' : 'run');
  run(cluster, { top: spec(10, 3), small: spec(0, 1) });
  cluster.failOver();
  cluster.advance(60_000);
  assert.deepEqual([victims(cluster), running(cluster, 'small')], [['low'], 1]);
  cluster.scale(0, 'top');
  cluster.settle();
  assert.equal(running(cluster, 'low'), 1);
});

test('a spread limit counts on a nominated task only once that is assigned', () => {
  const cluster = clusterOf(0);
  for (const [id, zone] of Object.entries({ n1: 'a', n2: 'a', n3: 'b' })) addNode(cluster, id, { zone });
  run(cluster, { low: spec(0, 2, 3) });
  cluster.stopsAtOnce = false;
  // Tasks with volumes are placed one by one.
  const plain = makeTaskSpec();
  const mounts = [{ type: 'volume', source: 'data', target: '/data', readOnly: false }] as const;
  const task = { ...plain, container: { ...plain.container, mounts } };
  const spreadLimits = [{ key: 'node.labels.zone', maxSkew: 1 }];
  run(cluster, { top: spec(10, 4, 3, { task, placement: { spreadLimits } }) });
  for (const victim of cluster.tasks('low'))
    if (victim.preemptedBy && victim.nodeId !== 'n3') cluster.report(victim, 'shutdown');
  cluster.advance(1_000);
  assert.equal(running(cluster, 'top'), 1);
  cluster.finishStopping();
  cluster.advance(1_000);
  assert.deepEqual([running(cluster, 'top'), victims(cluster).length], [3, 3]);
});

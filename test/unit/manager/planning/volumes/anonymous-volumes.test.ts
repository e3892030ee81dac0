/** A project's task returns to the anonymous volumes of its slot, even where they have no record. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasHome } from '../../../../../src/manager/planning/volumes/binding.ts';
import { anonymousPrefix, PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { taskState } from '../../../../../src/worker/runtime/docker/state.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import {
  current,
  DAY_MS,
  database,
  listing,
  place,
  places,
  removeNode,
  report,
  reportContainer,
  specWith,
} from '../../../../support/fixtures/volumes.ts';

const options = { source: '', labels: { [PROJECT_LABEL]: 'true' } };

test('after a crash, before the node has reported them', () => {
  const cluster = database(options);
  const { id, status } = current(cluster);
  const container = { containerId: 'c', pid: 0, exitCode: 1 };
  cluster.apply([
    {
      kind: 'report-task',
      id,
      nodeId: cluster.node('n3').id,
      status: { ...status, state: 'failed', container },
    },
  ]);
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n3']);
});

test('while their node reports none, however many later tasks have ended without a container', () => {
  const cluster = database({ ...options, task: makeTaskSpec({}) });
  const { id, status } = current(cluster);
  const container = { containerId: 'c', pid: 0, exitCode: 1, hasLastingVolumes: true } as const;
  const failed = { ...status, state: 'failed', container } as const;
  cluster.apply([{ kind: 'report-task', id, nodeId: cluster.node('n3').id, status: failed }]);
  cluster.fate = () => 'rejected';
  cluster.advance(120_000);
  assert.equal(cluster.tasks().length, 5);
  cluster.setNode('n3', 'ready', 'drain');
  cluster.fate = () => 'run';
  cluster.advance(120_000);
  assert.deepEqual(places(cluster), []);
  cluster.setNode('n3', 'ready', 'active');
  cluster.advance(120_000);
  assert.deepEqual(places(cluster), ['n3']);
});

for (const state of ['ready', 'shutdown', 'failed'])
  test(`a task that a constraint sent away, and that is ${state} without a start, does not move the slot`, () => {
    const cluster = database(options);
    const first = current(cluster);
    reportContainer(cluster, first, 'running', { pid: 1 });
    place(cluster, { constraints: ['node.id==n1'] });
    cluster.turn();
    const sent = cluster.tasks().find(({ nodeId }) => nodeId === 'n1');
    reportContainer(cluster, sent, state);
    reportContainer(cluster, first, 'shutdown', { exitCode: 0 });
    report(cluster, 'n1', listing([`${anonymousPrefix(first)}-ab`]));
    place(cluster, { constraints: [] });
    cluster.updateImage('app:2');
    cluster.advance(120_000);
    assert.deepEqual(places(cluster), ['n3']);
  });

test('a task that may have started unreported still binds its slot after it was given up with its node', () => {
  for (const state of ['ready', 'starting']) {
    const cluster = new FakeCluster({ nodes: 2 });
    cluster.fate = ({ nodeId }) => (nodeId === 'n1' ? 'hang' : 'run');
    cluster.create(specWith({ ...options, task: makeTaskSpec({}) }));
    cluster.advance(1_000);
    reportContainer(cluster, current(cluster), state);
    cluster.setNode('n1', 'down');
    cluster.advance(3 * DAY_MS);
    assert.deepEqual(
      cluster.tasks().map(({ status }) => status.state),
      ['orphaned', 'pending'],
    );
  }
});

test("the last task counts, even if the leader's clock went back before it", () => {
  const cluster = database(options);
  const first = current(cluster);
  cluster.jump(-DAY_MS);
  place(cluster, { constraints: ['node.id==n1'] });
  cluster.advance(60_000);
  reportContainer(cluster, first, 'failed', { exitCode: 1 });
  for (const id of ['n1', 'n3']) report(cluster, id, listing([`${anonymousPrefix(first)}-ab`]));
  place(cluster, { constraints: [] });
  cluster.updateImage('app:2');
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n1']);
});

test('it does not guess between two copies if its last task ran on a third node', () => {
  const cluster = database(options);
  for (const id of ['n1', 'n2']) report(cluster, id, listing([`${anonymousPrefix(current(cluster))}-ab`]));
  reportContainer(cluster, current(cluster), 'failed', { exitCode: 1, hasLastingVolumes: undefined });
  cluster.advance(60_000);
  assert.match(current(cluster).status.error, /host-n1 and host-n2 each have a version/);
});

test('after an update and a stop, and it waits out a drain unless its affinity is preferred', () => {
  const cluster = database(options);
  report(cluster, 'n3', listing([`${anonymousPrefix(current(cluster))}-ab`]));
  for (const change of [() => cluster.updateImage('app:2'), () => cluster.scale(0), () => cluster.scale(1)]) {
    change();
    cluster.advance(60_000);
  }
  assert.deepEqual(places(cluster), ['n3']);
  cluster.setNode('n3', 'ready', 'drain');
  cluster.advance(DAY_MS);
  assert.deepEqual(places(cluster), []);
  assert.match(current(cluster).status.error, /no data of volume swarmd-anonymous-svc-1-\* on 2 nodes/);
  place(cluster, { volumeAffinity: 'preferred' });
  cluster.advance(DAY_MS);
  assert.deepEqual(places(cluster), ['n1']);
});

test('a task without any leaves a drained node', () => {
  const cluster = database({ ...options, task: makeTaskSpec({}) });
  cluster.setNode('n3', 'ready', 'drain');
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n1']);
});

test('after an update, although the node reports none, as of a task from before its upgrade', () => {
  const cluster = database(options);
  cluster.updateImage('app:2');
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n3']);
});

test("an image's volume binds before its node reports it, even if another has an older copy; a provider's does not", () => {
  for (const [owner, copies, expected] of [
    ['svc', [], 'n3'],
    ['svc', ['swarmd-anonymous-svc-1-ab'], 'n3'],
    ['provider', [], 'n1'],
  ] as const) {
    const cluster = database({ ...options, task: makeTaskSpec({}) });
    report(cluster, 'n2', listing([...copies]));
    const { id, status } = current(cluster);
    const { container } = taskState(id, {
      Id: 'c',
      State: { Running: true, Pid: 1 },
      Config: { Labels: { 'com.docker.swarm.service.id': 'svc' } },
      HostConfig: {},
      NetworkSettings: {},
      Mounts: [
        { Type: 'volume', Name: `swarmd-anonymous-${owner}-1-ab`, Source: '/v', Destination: '/data' },
      ],
    } as never);
    cluster.apply([
      { kind: 'report-task', id, nodeId: cluster.node('n3').id, status: { ...status, container } },
    ]);
    for (const state of ['down', 'ready'] as const) {
      cluster.setNode('n3', state);
      cluster.advance(3_600_000);
    }
    assert.deepEqual(places(cluster), [expected]);
  }
});

test("rebalancing spares a slot's first task, before the node has reported them", () => {
  const clusters = [database(options), database({ ...options, task: makeTaskSpec({}) })];
  assert.deepEqual(
    clusters.map((cluster) => hasHome(cluster.store, current(cluster))),
    [true, false],
  );
});

test('a newly mounted volume of another node does not draw the task away from them', () => {
  const cluster = database(options);
  report(cluster, 'n3', listing([`${anonymousPrefix(current(cluster))}-ab`]));
  const other = specWith({ name: 'other', placement: { volumeAffinity: 'required' } });
  cluster.create(other, 'other');
  cluster.advance(60_000);
  assert.deepEqual(places(cluster, 'other'), ['n1']);
  cluster.update((spec) => ({ ...spec, task: other.task ?? spec.task }));
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n3']);
  assert.match(
    cluster
      .active()
      .map(({ status }) => status.error)
      .join(),
    /must be on one node, but are on host-n1 and host-n3/,
  );
  place(cluster, { constraints: ['node.id==n1'] });
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n1']);
});

test('the removal of their node names them', () => {
  const cluster = database(options);
  const name = `${anonymousPrefix(current(cluster))}-ab`;
  report(cluster, 'n3', listing([name, 'swarmd-anonymous-gone-1-ab']));
  assert.deepEqual(removeNode(cluster, 'n3'), {
    volumes: [{ name, services: [cluster.service().spec.name] }],
  });
});

test('a task that may have started unreported binds the next one, until its node tells otherwise', () => {
  for (const [extra, whileDown] of [
    [{}, []],
    [{ task: makeTaskSpec({}) }, ['n1']],
  ] as const) {
    const cluster = new FakeCluster({ nodes: 2 });
    cluster.setNode('n1', 'ready', 'pause');
    cluster.fate = ({ nodeId }) => (nodeId === 'n2' ? 'hang' : 'run');
    cluster.create(specWith({ ...options, ...extra }));
    cluster.advance(1_000);
    cluster.setNode('n1', 'ready', 'active');
    cluster.setNode('n2', 'down');
    cluster.advance(3_600_000);
    assert.deepEqual(places(cluster), whileDown);
    cluster.setNode('n2', 'ready', 'drain');
    cluster.advance(60_000);
    assert.deepEqual(places(cluster), ['n1']);
  }
});

test('a start-first update starts no task beside one whose image is still unknown', () => {
  const cluster = new FakeCluster({ nodes: 2 });
  cluster.fate = () => 'hang';
  cluster.create(specWith({ ...options, task: makeTaskSpec({}) }));
  cluster.update((spec) => ({ ...spec, update: { ...spec.update, order: 'start-first' } }));
  cluster.advance(1_000);
  cluster.updateImage('app:2');
  cluster.advance(1_000);
  assert.deepEqual(
    cluster.active().map(({ spec }) => spec.container.image),
    ['app:2'],
  );
});

test('it follows them to their rejoined machine, although another node has an older copy', () => {
  const cluster = database(options);
  const names = [`${anonymousPrefix(current(cluster))}-ab`];
  report(cluster, 'n1', listing(names, 'other'));
  report(cluster, 'n3', listing(names, 'engine'));
  cluster.setNode('n3', 'down');
  cluster.advance(60_000);
  const former = cluster.node('n3');
  const object = { ...former, id: 'n4', status: { ...former.status, state: 'ready' } } as typeof former;
  cluster.apply([{ kind: 'create', table: 'node', object }]);
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['n4']);
});

test('it takes no older copy when the former node of their rejoined machine is removed', () => {
  const cluster = database(options);
  const names = [`${anonymousPrefix(current(cluster))}-ab`];
  report(cluster, 'n1', listing(names, 'other'));
  report(cluster, 'n3', listing(names, 'engine'));
  cluster.setNode('n3', 'down');
  cluster.advance(60_000);
  const former = cluster.node('n3');
  const object = { ...former, id: 'n4', status: { ...former.status, state: 'ready' } } as typeof former;
  cluster.apply([{ kind: 'create', table: 'node', object }]);
  cluster.removeNode('n3');
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), []);
  assert.match(current(cluster).status.error, /each have a version/);
});

for (const mode of [
  { kind: 'replicated', replicas: 1 },
  { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 },
] as const)
  test(`the next task of a ${mode.kind} service waits until a slow writer of the volumes has stopped`, () => {
    const cluster = new FakeCluster({ nodes: 1 });
    cluster.create({ ...specWith(options), mode });
    cluster.advance(1_000);
    const running = () => cluster.tasks().filter(({ status }) => status.state === 'running');
    const images = () => running().map(({ spec }) => spec.container.image);
    reportContainer(cluster, running()[0], 'running', { pid: 1 });
    const before = images();
    cluster.stopsAtOnce = false;
    cluster.updateImage('app:2');
    cluster.advance(300_000);
    assert.deepEqual(images(), before);
    cluster.finishStopping();
    cluster.advance(10_000);
    assert.deepEqual(images(), ['app:2']);
  });

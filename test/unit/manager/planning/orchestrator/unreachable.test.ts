/** Tasks that wait for a node that is down. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { taskCountsOf } from '../../../../../src/manager/calls/views/services.ts';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import { TaskRowReader, TaskRowWriter } from '../../../../../src/manager/state/task-rows.ts';
import { defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import type { ClusterNode, Task } from '../../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { serviceConditions } from '../../../../../src/model/status/service-conditions.ts';
import { isDesired, isUp } from '../../../../../src/model/task-state.ts';
import type { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import {
  changeNode,
  currentCluster,
  images,
  live,
  ready,
  replicated,
} from '../../../../support/fixtures/rollout.ts';
import { shown } from '../../../../support/fixtures/waits.ts';

const MINUTE = 60_000;

function setStatus(cluster: FakeCluster, id: string, status: Partial<ClusterNode['status']>): void {
  const node = cluster.node(id);
  const object = { ...node, status: { ...node.status, since: cluster.nowMs, ...status } };
  cluster.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
}

/** The node of one task has just gone down. */
function cutOff(spec: Partial<ServiceSpec> = {}, status: Partial<ClusterNode['status']> = {}, slot?: number) {
  const cluster = currentCluster(3);
  cluster.create({ unreachableGraceMs: 5 * MINUTE, ...spec });
  cluster.advance(MINUTE);
  const { id, nodeId } = cluster.tasks().find((one) => isUp(one) && one.slot === (slot ?? one.slot)) as Task;
  setStatus(cluster, nodeId, { state: 'down', ...status });
  cluster.settle();
  const task = (): Task => cluster.store.get('task', id) as Task;
  const isKept = (): boolean => cluster.tasks().some((one) => one.id === id && isDesired(one));
  return { cluster, nodeId, task, isKept };
}

function healthOf(cluster: FakeCluster): string {
  const taskCounts = taskCountsOf(cluster.store, cluster.service());
  const view = { ...cluster.service(), taskCounts };
  const [{ type, reason }] = serviceConditions(view, cluster.tasks(), [], cluster.nowMs);
  return `${taskCounts.running}/${taskCounts.desired} ${type} ${reason}`;
}

const job = { kind: 'replicated-job', totalCompletions: 1, maxConcurrent: 1 } as const;
const kinds: Record<string, readonly [Partial<ServiceSpec>, health: string]> = {
  'one replica': [{}, '0/1 Unavailable NodeDown'],
  identity: [{ mode: replicated(3), identity: { start: 'ordered' } }, '2/3 Degraded NodeDown'],
  global: [{ mode: { kind: 'global' } }, '2/2 Available Running'],
  job: [{ mode: job }, '0/1 Degraded NodeDown'],
};

for (const [name, [spec, health]] of Object.entries(kinds)) {
  test(`${name}: a task outlasts each outage that is shorter than its grace, and is not up meanwhile`, () => {
    const { cluster, nodeId, task } = cutOff(spec);
    const { length } = cluster.tasks();
    for (let outage = 0; outage < 2; outage++) {
      cluster.advance(4 * MINUTE);
      assert.equal(healthOf(cluster), health);
      assert.ok(!isUp(task()));
      assert.match(shown(cluster, task()).status.error, /node, which is down \(grace: 5m\)$/);
      setStatus(cluster, nodeId, { state: 'ready' });
      cluster.advance(MINUTE);
      assert.ok(isUp(task()) && isDesired(task()));
      assert.equal(cluster.tasks().length, length);
      setStatus(cluster, nodeId, { state: 'down' });
    }
  });

  test(`${name}: it is given up when the grace ends, also under a new leader`, () => {
    const { cluster, isKept } = cutOff(spec);
    cluster.advance(MINUTE);
    cluster.failOver();
    cluster.advance(4 * MINUTE - 1);
    assert.ok(isKept());
    cluster.advance(1);
    assert.ok(!isKept());
    assert.match(healthOf(cluster), /^(\d)\/\1 Available/);
  });

  const ends: Record<string, (cluster: FakeCluster, task: Task) => void> = {
    'a drain': (cluster, { nodeId }) => cluster.setNode(nodeId, 'down', 'drain'),
    'the removal of its node': (cluster, { nodeId }) => cluster.removeNode(nodeId),
    'its own removal': (cluster, { id }) =>
      cluster.apply([{ kind: 'patch-task', id, patch: { removedAt: cluster.nowMs }, expect: null }]),
    'an update without the setting': (cluster) =>
      cluster.update(({ unreachableGraceMs: _grace, ...rest }) => rest),
  };
  for (const [cause, end] of Object.entries(ends))
    test(`${name}: ${cause} ends the wait`, () => {
      const { cluster, task, isKept } = cutOff(spec);
      cluster.advance(MINUTE);
      end(cluster, task());
      cluster.settle();
      assert.ok(!isKept());
    });
}

test('nothing waits that could not go on: a fenced task, or one whose node has left', () => {
  assert.ok(!cutOff({ task: makeTaskSpec({ whenCutOff: 'stop' }) }).isKept());
  assert.ok(!cutOff({}, { reason: 'Left' }).isKept());
});

test('a task that has not started does not wait', () => {
  const cluster = currentCluster(2);
  cluster.fate = () => 'hang';
  cluster.create({ unreachableGraceMs: MINUTE });
  cluster.settle();
  const { nodeId } = cluster.active()[0] as Task;
  setStatus(cluster, nodeId, { state: 'down' });
  cluster.settle();
  assert.notEqual(cluster.active()[0]?.nodeId, nodeId);
});

for (const spec of [{}, { rollout: { strategy: 'rolling' } }] as const)
  test(`scaling down, and an update, take the task that waits first: ${JSON.stringify(spec)}`, () => {
    for (const change of [(one: FakeCluster) => one.scale(2), (one: FakeCluster) => one.updateImage('v2')])
      for (const slot of [1, 3]) {
        const { cluster, isKept } = cutOff({ ...spec, mode: replicated(3) }, {}, slot);
        cluster.afterApply = () => assert.ok(ready(cluster).length >= 2);
        change(cluster);
        cluster.settle();
        assert.ok(!isKept());
      }
  });

test('scaling down takes a slot first whose old and new task both wait', () => {
  const cluster = currentCluster(4);
  const update = { ...defaultUpdateConfig, order: 'start-first' } as const;
  cluster.create({ unreachableGraceMs: 5 * MINUTE, mode: replicated(2), update });
  cluster.advance(MINUTE);
  cluster.fate = ({ specVersion }) => (specVersion > 1 ? 'unhealthy' : 'run');
  cluster.updateImage('v2');
  cluster.settle();
  const pair = cluster.active().filter(({ slot }) => slot === 1);
  assert.equal(pair.length, 2);
  for (const { nodeId } of pair) setStatus(cluster, nodeId, { state: 'down' });
  cluster.scale(1);
  cluster.settle();
  assert.deepEqual([...new Set(cluster.active().map(({ slot }) => slot))], [2]);
});

for (const [fate, update] of [
  ['rejected', {}],
  ['unhealthy', { maxSurge: 1, maxUnavailable: 0 }],
] as const)
  test(`it outlasts an update whose new task is ${fate}`, () => {
    const spec = { rollout: { strategy: 'rolling' }, update: { ...defaultUpdateConfig, ...update } } as const;
    const { cluster, nodeId, task } = cutOff(spec);
    cluster.fate = (one) => (one.spec.container.image === 'v2' ? fate : 'run');
    cluster.updateImage('v2');
    cluster.advance(MINUTE);
    setStatus(cluster, nodeId, { state: 'ready' });
    cluster.advance(10 * MINUTE);
    assert.deepEqual(ready(cluster), [task()]);
  });

for (const spec of [{}, { rollout: { strategy: 'rolling' } }, { rollout: { strategy: 'recreate' } }] as const)
  test(`its successor on the same volume starts only after it has stopped: ${JSON.stringify(spec)}`, () => {
    const mounts = [{ type: 'volume', source: 'data', target: '/data', readOnly: false }] as const;
    const task = makeTaskSpec({ container: { mounts }, placement: { volumeAffinity: 'required' } });
    const { cluster, nodeId, isKept } = cutOff({ ...spec, task });
    cluster.afterApply = () => assert.ok(live(cluster).length <= 1);
    cluster.updateImage('v2');
    cluster.advance(MINUTE);
    assert.ok(isKept());
    setStatus(cluster, nodeId, { state: 'ready' });
    cluster.advance(MINUTE);
    assert.deepEqual(images(cluster), ['v2']);
  });

test('a task whose node returns without its engine stays, like any that no other node can replace', () => {
  const { cluster, nodeId, isKept } = cutOff({ identity: { start: 'ordered' } });
  changeNode(cluster, nodeId, { description: { runtimes: ['process'] } });
  cluster.advance(MINUTE);
  setStatus(cluster, nodeId, { state: 'ready' });
  cluster.advance(MINUTE);
  assert.ok(isKept());
});

test('an update starts no second member beside one that waits', () => {
  const { cluster, isKept } = cutOff({ mode: replicated(3), identity: { start: 'ordered' } }, {}, 1);
  cluster.updateImage('v2');
  cluster.advance(4 * MINUTE);
  assert.deepEqual([isKept(), cluster.tasks().length], [true, 3]);
  cluster.advance(2 * MINUTE);
  assert.deepEqual(images(cluster), ['v2', 'v2', 'v2']);
});

test('a global service does not blame the node for its other tasks', () => {
  const { cluster } = cutOff({ mode: { kind: 'global' } });
  cluster.fate = () => 'hang';
  cluster.report(ready(cluster)[0] as Task, 'failed');
  cluster.advance(2 * MINUTE);
  assert.doesNotMatch(healthOf(cluster), /NodeDown|Available/);
});

test('a service that shares with the task waits with it', () => {
  const { cluster, nodeId, isKept } = cutOff();
  const shares = [{ service: cluster.service().spec.name, kind: 'network' }] as const;
  cluster.create({ name: 'side', task: makeTaskSpec({ shares }) }, 'side');
  cluster.advance(MINUTE);
  assert.ok(isKept());
  setStatus(cluster, nodeId, { state: 'ready' });
  cluster.advance(MINUTE);
  assert.deepEqual(
    ready(cluster, 'side').map((task) => task.nodeId),
    [nodeId],
  );
});

test('a new task that waits for its node does not take the place of the old one', () => {
  const cluster = currentCluster(2);
  cluster.create({
    unreachableGraceMs: 5 * MINUTE,
    task: makeTaskSpec({ container: { image: 'v1' }, placement: { maxReplicasPerNode: 1 } }),
    rollout: { strategy: 'rolling' },
    update: { ...defaultUpdateConfig, maxSurge: 1, maxUnavailable: 0, delayMs: MINUTE },
  });
  cluster.settle();
  cluster.updateImage('v2');
  cluster.advance(1_000);
  const fresh = ready(cluster).find(({ spec }) => spec.container.image === 'v2') as Task;
  setStatus(cluster, fresh.nodeId, { state: 'down' });
  cluster.advance(4 * MINUTE);
  assert.deepEqual(images(cluster), ['v1']);
});

test('the mark, which has the highest bit of a row, is stored', () => {
  const { cluster } = cutOff({ mode: replicated(3) });
  const tasks = [...cluster.tasks(), ...cluster.tasks()];
  const [writer, reader] = [new TaskRowWriter(LEVEL_0_3), new TaskRowReader()];
  assert.deepEqual(
    tasks.map((task) => reader.read(writer.write(task))),
    tasks.map((value) => ({ ok: true, value })),
  );
});

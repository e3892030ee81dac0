/** Updates under `spec.rollout`: what Kubernetes' documentation says of Deployments, StatefulSets and DaemonSets. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultRestartPolicy, defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { ServiceSpec, UpdateConfig } from '../../../../../src/model/spec.ts';
import { rolloutStall } from '../../../../../src/model/status/rollout-status.ts';
import { isUp } from '../../../../../src/model/task-state.ts';
import type { RolloutConfig } from '../../../../../src/model/workload/rollout.ts';
import { type FakeCluster, type TaskFate, withImage } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import {
  changeNode,
  currentCluster,
  images,
  live,
  ready,
  replicated,
} from '../../../../support/fixtures/rollout.ts';

const MINUTE = 60_000;
const imageOf = ({ spec }: Task): string => spec.container.image;
const ordered = { identity: { start: 'ordered' } } as const;

function running(
  update: Partial<UpdateConfig> = {},
  rollout: Partial<RolloutConfig> = {},
  spec: Partial<ServiceSpec> = {},
): FakeCluster {
  const cluster = currentCluster(3);
  cluster.create({
    mode: replicated(3),
    task: makeTaskSpec({ container: { image: 'v1' } }),
    update: { ...defaultUpdateConfig, ...update },
    rollout: { strategy: 'rolling', progressDeadlineMs: 10 * MINUTE, ...rollout },
    ...spec,
  });
  cluster.advance(MINUTE);
  assert.deepEqual(images(cluster), ['v1', 'v1', 'v1']);
  return cluster;
}

function keepReady(cluster: FakeCluster, least: number): void {
  cluster.afterApply = () => assert.ok(ready(cluster).length >= least, `fewer than ${least} tasks are ready`);
}

function remove(cluster: FakeCluster, task: Task | undefined): void {
  const patch = { removedAt: cluster.nowMs };
  cluster.apply([{ kind: 'patch-task', id: (task as Task).id, patch, expect: null }]);
  cluster.advance(MINUTE);
}

const kinds: Record<string, readonly [Partial<UpdateConfig>, Partial<ServiceSpec>, least: number]> = {
  surge: [{ maxSurge: 1, maxUnavailable: 0 }, {}, 3],
  'one at a time': [{}, {}, 2],
  identity: [{}, ordered, 2],
  global: [{}, { mode: { kind: 'global' } }, 2],
};

for (const [name, [update, spec, least]] of Object.entries(kinds)) {
  for (const fate of ['unhealthy', 'failed', 'rejected'] as const)
    test(`${name}: a new task that is ${fate} holds the rollout, is reported, and then lets it go on`, () => {
      const cluster = running({ ...update, delayMs: 1_000 }, {}, spec);
      keepReady(cluster, least);
      cluster.fate = (task) => (imageOf(task) === 'v2' ? fate : 'run');
      cluster.updateImage('v2');
      cluster.advance(9 * MINUTE);
      assert.equal(rolloutStall(cluster.service()), null);
      cluster.failOver();
      cluster.advance(2 * MINUTE);
      assert.match(rolloutStall(cluster.service()) ?? '', /no progress for 10m/);
      assert.equal(cluster.service().updateStatus?.state, 'updating');
      cluster.fate = () => 'run';
      for (const task of cluster.active())
        if (task.status.healthy === false) cluster.report(task, 'running', true);
      cluster.advance(MINUTE);
      assert.deepEqual(images(cluster), ['v2', 'v2', 'v2']);
      const { updateStatus, rolloutStatus } = cluster.service();
      assert.deepEqual([updateStatus?.state, rolloutStatus?.state], ['completed', 'complete']);
    });

  for (const fate of ['unhealthy', 'failed', 'rejected'] as const)
    test(`${name}: while a new task is ${fate}, old ones outlast a moment without readiness`, () => {
      const cluster = running({ ...update, delayMs: 1_000 }, {}, spec);
      cluster.fate = (task) => (imageOf(task) === 'v2' ? fate : 'run');
      cluster.updateImage('v2');
      cluster.advance(MINUTE);
      const old = ready(cluster).filter((task) => imageOf(task) === 'v1');
      for (const task of old) cluster.report(task, 'running', false);
      cluster.advance(MINUTE);
      assert.equal(cluster.active().filter((task) => imageOf(task) === 'v1').length, old.length);
      // They do not hold up a repair.
      cluster.updateImage('v3');
      cluster.advance(MINUTE);
      assert.deepEqual(live(cluster).map(imageOf), ['v3', 'v3', 'v3']);
    });

  test(`${name}: a rollover replaces a stuck rollout within the same limits`, () => {
    const cluster = running(update, {}, spec);
    keepReady(cluster, least);
    cluster.fate = (task) => (imageOf(task) === 'v2' ? 'unhealthy' : 'run');
    cluster.updateImage('v2');
    cluster.advance(MINUTE);
    cluster.updateImage('v3');
    cluster.advance(MINUTE);
    assert.deepEqual(live(cluster).map(imageOf), ['v3', 'v3', 'v3']);
  });
}

const losses: Record<string, (cluster: FakeCluster, task: Task) => void> = {
  'loses its node': (cluster, { nodeId }) => cluster.setNode(nodeId, 'down'),
  'is drained': (cluster, { nodeId }) => cluster.setNode(nodeId, 'ready', 'drain'),
  'is removed': remove,
  fails: (cluster, task) => cluster.report(task, 'failed'),
  'is evicted': (cluster, { nodeId }) => {
    changeNode(cluster, nodeId, { spec: { taints: [{ key: 'a', value: '', effect: 'no-execute' }] } });
    cluster.settle();
    changeNode(cluster, nodeId, { spec: { taints: [] } });
  },
};

/** Updates that do not get as far as a ready task, and keep the old one meanwhile. */
const stalls: Record<string, (cluster: FakeCluster) => void> = {
  'cannot be pulled': (cluster) => {
    cluster.fate = (task) => (imageOf(task) === 'v2' ? 'rejected' : 'run');
    cluster.updateImage('v2');
  },
  'is still being pulled': (cluster) => {
    cluster.fate = (task) => (imageOf(task) === 'v2' ? 'hang' : 'run');
    cluster.updateImage('v2');
  },
  'waits for an object': (cluster) =>
    cluster.update((spec) => withImage({ ...spec, task: { ...spec.task, waitsFor: 'waits' } }, 'v2')),
  'has a placement that no node matches': (cluster) =>
    cluster.update((spec) => {
      const placement = { ...spec.task.placement, constraints: ['node.labels.db==typo'] };
      return { ...spec, task: { ...spec.task, placement } };
    }),
};

const onePerNode = makeTaskSpec({ container: { image: 'v1' }, placement: { maxReplicasPerNode: 1 } });
const withoutSurge: Record<string, Partial<ServiceSpec>> = {
  'one replica': { mode: replicated(1) },
  'one task on a node': { mode: replicated(1), task: onePerNode },
  identity: ordered,
};

for (const [kind, spec] of Object.entries(withoutSurge))
  for (const [stall, begin] of Object.entries(stalls))
    for (const [loss, lose] of Object.entries(losses))
      test(`${kind}: while the new task ${stall}, an old one that ${loss} returns, and never runs beside it`, () => {
        const cluster = currentCluster(3);
        const first = { task: makeTaskSpec({ container: { image: 'v1' } }), mode: replicated(3), ...spec };
        cluster.create({ ...first, rollout: { strategy: 'rolling' } });
        cluster.advance(MINUTE);
        const specs = () => ready(cluster).map((task) => task.spec);
        const before = specs();
        begin(cluster);
        cluster.advance(MINUTE);
        cluster.afterApply = () => {
          const running = live(cluster).filter(
            ({ nodeId }) => nodeId === '' || cluster.node(nodeId).status.state !== 'down',
          );
          for (const tasks of Map.groupBy(running, ({ slot }) => slot).values())
            assert.equal(new Set(tasks.map(imageOf)).size, 1);
        };
        for (const { slot } of [...ready(cluster), ...ready(cluster)]) {
          const task = ready(cluster).find((one) => one.slot === slot) as Task;
          lose(cluster, task);
          cluster.advance(MINUTE);
          assert.ok(!ready(cluster).some(({ id }) => id === task.id));
          assert.deepEqual(specs(), before);
          cluster.setNode(task.nodeId, 'ready', 'active');
          cluster.advance(MINUTE);
        }
        cluster.update((one) => withImage({ ...one, task: first.task }, 'v3'));
        cluster.advance(MINUTE);
        assert.deepEqual(
          live(cluster).map(imageOf),
          before.map(() => 'v3'),
        );
      });

for (const [then, act, image] of [
  [
    'goes on once the new task is prepared',
    (cluster: FakeCluster) => void (cluster.fate = () => 'run'),
    'v2',
  ],
  ['can be scaled', (cluster: FakeCluster) => cluster.scale(2), 'v1'],
  ['can be rolled back', (cluster: FakeCluster) => cluster.rollback(), 'v1'],
  ['can be undone by an update', (cluster: FakeCluster) => cluster.updateImage('v1'), 'v1'],
] as const)
  test(`a rollout without a surge whose old task is being recreated ${then}`, () => {
    const cluster = running();
    cluster.scale(1);
    cluster.advance(MINUTE);
    cluster.fate = (task) => (isUp(task) ? 'run' : 'hang');
    cluster.updateImage('v2');
    cluster.advance(MINUTE);
    remove(cluster, ready(cluster)[0]);
    const inSlot = (): Task[] => live(cluster).filter(({ slot }) => slot === 1);
    cluster.afterApply = () => assert.ok(inSlot().length <= 1);
    act(cluster);
    cluster.advance(MINUTE);
    if (image === 'v1') cluster.fate = (task) => (imageOf(task) === 'v1' ? 'run' : 'hang');
    cluster.advance(MINUTE);
    assert.deepEqual(inSlot().filter(isUp).map(imageOf), [image]);
  });

for (const spec of [ordered, {}])
  for (const slot of [1, 2, 3])
    test(`a rollout on full nodes ends after slot ${slot} has lost its node for a while: ${JSON.stringify(spec)}`, () => {
      const cluster = running({}, {}, { task: onePerNode, ...spec });
      cluster.fate = (task) => (imageOf(task) === 'v2' ? 'rejected' : 'run');
      cluster.updateImage('v2');
      cluster.advance(MINUTE);
      assert.equal(cluster.active().length, 4);
      keepReady(cluster, 2);
      const { nodeId } = ready(cluster)[slot - 1] as Task;
      cluster.setNode(nodeId, 'down');
      cluster.advance(MINUTE);
      cluster.fate = () => 'run';
      cluster.advance(MINUTE);
      cluster.setNode(nodeId, 'ready');
      cluster.advance(5 * MINUTE);
      assert.deepEqual(images(cluster), ['v2', 'v2', 'v2']);
    });

test('an old task that is lost is recreated while the new one is ready, but not for long enough', () => {
  const cluster = running({ maxSurge: 1, maxUnavailable: 0, delayMs: 10 * MINUTE });
  cluster.scale(1);
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  const of = (image: string) => ready(cluster).find((task) => imageOf(task) === image) as Task;
  remove(cluster, of('v1'));
  cluster.report(of('v2'), 'running', false);
  cluster.advance(20 * MINUTE);
  assert.deepEqual(images(cluster), ['v1']);
});

test('on full nodes, an old task that is not ready for a moment keeps its place if none may be unavailable', () => {
  const cluster = running({ maxSurge: 1, maxUnavailable: 0 }, {}, { task: onePerNode });
  cluster.fate = (task) => (imageOf(task) === 'v2' ? 'unhealthy' : 'run');
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  const old = ready(cluster);
  for (const isHealthy of [false, true]) {
    for (const task of old) cluster.report(task, 'running', isHealthy);
    cluster.advance(MINUTE);
  }
  assert.deepEqual(images(cluster), ['v1', 'v1', 'v1']);
});

test('an old task keeps its slot while its successors are rejected too, as in an outage of the registry', () => {
  const cluster = running({ maxSurge: 1, maxUnavailable: 0 });
  cluster.fate = (task) => (isUp(task) ? 'run' : 'rejected');
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  remove(cluster, ready(cluster)[0]);
  cluster.fate = (task) => (imageOf(task) === 'v2' ? 'rejected' : 'run');
  cluster.advance(MINUTE);
  assert.deepEqual(images(cluster), ['v1', 'v1', 'v1']);
});

for (const [name, lose] of Object.entries(losses))
  for (const fate of ['unhealthy', 'failed', 'rejected'] as const)
    for (const replicas of [1, 3])
      test(`while a new task is ${fate}, each of ${replicas} old ones that ${name} gets a successor like itself`, () => {
        const cluster = running({ maxSurge: 1, maxUnavailable: 0, delayMs: 1_000 });
        cluster.scale(replicas);
        cluster.advance(MINUTE);
        cluster.fate = (task) => (imageOf(task) === 'v2' ? fate : 'run');
        cluster.updateImage('v2');
        cluster.advance(MINUTE);
        if (name === 'is drained') keepReady(cluster, replicas);
        for (const { slot } of [...ready(cluster), ...ready(cluster)]) {
          const task = ready(cluster).find((one) => one.slot === slot) as Task;
          lose(cluster, task);
          cluster.advance(MINUTE);
          assert.ok(!cluster.active().some(({ id }) => id === task.id));
          assert.deepEqual(ready(cluster).map(imageOf), Array(replicas).fill('v1'));
          assert.equal(cluster.active().length, replicas + 1);
          cluster.setNode(task.nodeId, 'ready', 'active');
        }
        cluster.updateImage('v3');
        cluster.advance(MINUTE);
        assert.deepEqual(live(cluster).map(imageOf), Array(replicas).fill('v3'));
      });

test('an old successor that cannot start beside a held task is retried with the restart delay', () => {
  const cluster = running({ maxSurge: 1, maxUnavailable: 0 }, {}, { disruptionBudget: { minAvailable: 3 } });
  const tried = new Set<string>();
  cluster.fate = (task) => {
    if (imageOf(task) === 'v2') return 'unhealthy';
    if (isUp(task)) return 'run';
    tried.add(task.id);
    return 'rejected';
  };
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  keepReady(cluster, 3);
  cluster.setNode('n1', 'ready', 'drain');
  cluster.advance(MINUTE);
  assert.ok(tried.size > 1 && tried.size < 20, `${tried.size} attempts`);
  assert.equal(cluster.active().filter((task) => imageOf(task) === 'v2').length, 1);
});

test('a held rollout takes no further slot when the old task beside its new one cannot be recreated', () => {
  const task = makeTaskSpec({
    container: { image: 'v1' },
    restart: { ...defaultRestartPolicy, condition: 'on-failure' },
  });
  const cluster = running({ maxSurge: 1, maxUnavailable: 0 }, {}, { task });
  cluster.fate = (task) => (imageOf(task) === 'v2' ? 'unhealthy' : 'run');
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  cluster.report(ready(cluster).find(({ slot }) => slot === 1) as Task, 'complete');
  cluster.advance(MINUTE);
  assert.deepEqual(cluster.active().map(imageOf).toSorted(), ['v1', 'v1', 'v2']);
  cluster.updateImage('v3');
  cluster.advance(MINUTE);
  assert.deepEqual(images(cluster), ['v3', 'v3', 'v3']);
});

test('a drain that finds no other node keeps one successor during a held rollout', () => {
  const cluster = running({ maxSurge: 1, maxUnavailable: 0 }, {}, { disruptionBudget: { minAvailable: 3 } });
  cluster.fate = (task) => (imageOf(task) === 'v2' ? 'unhealthy' : 'run');
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  for (const id of ['n1', 'n2', 'n3']) cluster.setNode(id, 'ready', id === 'n3' ? 'drain' : 'pause');
  cluster.advance(MINUTE);
  assert.equal(cluster.tasks().length, 5);
});

test('a drain that finds no other node keeps the successor that an update has given it', () => {
  const cluster = running({ maxSurge: 1, maxUnavailable: 0 }, {}, { disruptionBudget: { minAvailable: 1 } });
  cluster.scale(1);
  cluster.advance(MINUTE);
  const { nodeId } = ready(cluster)[0] as Task;
  for (const id of ['n1', 'n2', 'n3']) cluster.setNode(id, 'ready', id === nodeId ? 'drain' : 'pause');
  cluster.advance(MINUTE);
  keepReady(cluster, 1);
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  const waiting = cluster.active();
  cluster.advance(MINUTE);
  assert.deepEqual(cluster.active(), waiting);
  for (const id of ['n1', 'n2', 'n3']) if (id !== nodeId) cluster.setNode(id, 'ready', 'active');
  cluster.advance(MINUTE);
  assert.deepEqual(live(cluster).map(imageOf), ['v2']);
});

/** One replica is drained while its new task, with this fate, has the only other place. */
function drainedWithoutRoom(fate: TaskFate, spec: Partial<ServiceSpec> = {}): FakeCluster {
  const cluster = running({ maxSurge: 1, maxUnavailable: 0 }, {}, { task: onePerNode, ...spec });
  cluster.scale(1);
  cluster.setNode('n3', 'ready', 'drain');
  cluster.advance(MINUTE);
  keepReady(cluster, 1);
  cluster.fate = (one) => (imageOf(one) === 'v2' ? fate : 'run');
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  cluster.setNode((ready(cluster)[0] as Task).nodeId, 'ready', 'drain');
  cluster.advance(MINUTE);
  return cluster;
}

test('a drain without room for an old successor waits for the new task that is starting', () => {
  const cluster = drainedWithoutRoom('hang');
  cluster.fate = () => 'run';
  cluster.advance(MINUTE);
  assert.deepEqual(cluster.active().map(imageOf), ['v2']);
});

for (const image of ['v1', 'v3'])
  test(`an update to ${image} takes the place of a broken task beside one that a budget holds`, () => {
    const cluster = drainedWithoutRoom('unhealthy', { disruptionBudget: { minAvailable: 1 } });
    const { nodeId } = ready(cluster)[0] as Task;
    cluster.updateImage(image);
    cluster.advance(MINUTE);
    assert.notEqual(ready(cluster)[0]?.nodeId, nodeId);
    cluster.setNode(nodeId, 'ready', 'active');
    cluster.advance(MINUTE);
    assert.deepEqual(cluster.active().map(imageOf), [image]);
  });

test('scaling a held rollout down keeps the ready tasks, even if they share a node', () => {
  const cluster = running({ maxSurge: 1, maxUnavailable: 0 });
  for (const availability of ['drain', 'active'] as const) {
    for (const id of ['n2', 'n3']) cluster.setNode(id, 'ready', availability);
    cluster.advance(MINUTE);
  }
  const old = ready(cluster);
  cluster.fate = (task) => (imageOf(task) === 'v2' ? 'unhealthy' : 'run');
  for (const change of [() => cluster.updateImage('v2'), () => cluster.scale(6), () => cluster.scale(3)]) {
    change();
    cluster.advance(MINUTE);
  }
  assert.deepEqual(ready(cluster), old);
});

test('new slots that wait for their turn, or for a node, do not hold up the repair of an outage', () => {
  for (const [spec, count] of [
    [ordered, 5],
    [{ task: onePerNode }, 3],
  ] as const) {
    const cluster = running({}, {}, spec);
    cluster.scale(4);
    cluster.advance(MINUTE);
    cluster.fate = (task) => (imageOf(task) === 'v1' ? 'unhealthy' : 'run');
    for (const task of ready(cluster)) cluster.report(task, 'running', false);
    cluster.update((one) => ({ ...withImage(one, 'v2'), mode: replicated(5) }));
    cluster.advance(MINUTE);
    assert.deepEqual(ready(cluster).map(imageOf), Array(count).fill('v2'));
  }
});

test('an old task stays until the new one has been ready for the whole delay', () => {
  const cluster = running({ maxSurge: 1, maxUnavailable: 0, delayMs: 30_000 });
  const old = (): number => images(cluster).filter((image) => image === 'v1').length;
  cluster.updateImage('v2');
  cluster.advance(20_000);
  const fresh = ready(cluster).find((task) => imageOf(task) === 'v2') as Task;
  cluster.report(fresh, 'running', false);
  cluster.advance(1_000);
  cluster.report(fresh, 'running', true);
  cluster.advance(29_000);
  assert.equal(old(), 3);
  cluster.advance(1_000);
  assert.equal(old(), 2);
});

test('a first start that makes no progress is reported too', () => {
  const cluster = currentCluster();
  cluster.fate = () => 'unhealthy';
  cluster.create({ rollout: { strategy: 'rolling', progressDeadlineMs: MINUTE } });
  cluster.advance(MINUTE);
  assert.equal(cluster.service().rolloutStatus?.state, 'stalled');
});

test('a paused rollout replaces and scales with the old template, and goes on when it is resumed', () => {
  const cluster = running({ maxSurge: 1 });
  const pause = (paused: boolean): void =>
    cluster.update((spec) => ({ ...spec, rollout: { strategy: 'rolling', progressDeadlineMs: 1, paused } }));
  pause(true);
  cluster.updateImage('v2');
  remove(cluster, ready(cluster)[0]);
  cluster.scale(4);
  cluster.advance(MINUTE);
  assert.deepEqual(images(cluster), ['v1', 'v1', 'v1', 'v1']);
  assert.equal(rolloutStall(cluster.service()), null);
  pause(false);
  cluster.advance(MINUTE);
  assert.deepEqual(images(cluster), ['v2', 'v2', 'v2', 'v2']);
});

test('recreate starts no task, not even of a new slot, until all old ones have ended', () => {
  const cluster = running({}, { strategy: 'recreate' });
  cluster.afterApply = () => assert.ok(new Set(live(cluster).map(imageOf)).size <= 1);
  cluster.stopsAtOnce = false;
  cluster.update((spec) => ({ ...withImage(spec, 'v2'), mode: replicated(4) }));
  cluster.settle();
  for (const task of cluster.tasks().filter(isUp).slice(1)) cluster.report(task, 'shutdown');
  cluster.advance(5 * MINUTE);
  assert.deepEqual(live(cluster).map(imageOf), ['v1']);
  cluster.finishStopping();
  cluster.advance(MINUTE);
  assert.deepEqual(images(cluster), ['v2', 'v2', 'v2', 'v2']);
  assert.equal(cluster.service().updateStatus?.state, 'completed');
});

for (const spec of [ordered, { mode: { kind: 'global' } }] as const)
  test(`on-delete updates a task that is removed, but not one that crashes: ${JSON.stringify(spec)}`, () => {
    const cluster = running({}, { strategy: 'on-delete' }, spec);
    const before = ready(cluster);
    cluster.updateImage('v2');
    cluster.advance(MINUTE);
    assert.deepEqual(ready(cluster), before);
    cluster.report(before[0] as Task, 'failed');
    remove(cluster, before[1]);
    assert.deepEqual(images(cluster).sort(), ['v1', 'v1', 'v2']);
  });

test('a global task that waits for an object does not stay for ever on a node that takes no new one', () => {
  const cluster = currentCluster();
  cluster.create({ mode: { kind: 'global' }, task: makeTaskSpec({ waitsFor: 'waits' }) });
  cluster.advance(MINUTE);
  cluster.setNode('n1', 'ready', 'pause');
  cluster.update((spec) => ({ ...spec, task: makeTaskSpec() }));
  cluster.advance(MINUTE);
  assert.deepEqual(
    cluster.active().map(({ nodeId, status }) => `${nodeId} ${status.state}`),
    ['n2 running'],
  );
});

test('on-delete gives a new slot the new template, and replaces tasks that wait for an object', () => {
  const cluster = running({}, { strategy: 'on-delete' }, ordered);
  cluster.update((spec) => ({ ...spec, mode: replicated(4), task: { ...spec.task, waitsFor: 'waits' } }));
  cluster.advance(MINUTE);
  cluster.update((spec) => ({ ...spec, task: makeTaskSpec({ container: { image: 'v2' } }) }));
  cluster.advance(MINUTE);
  assert.deepEqual(images(cluster), ['v1', 'v1', 'v1', 'v2']);
});

test('an image that cannot be pulled holds a rollout at the highest member, however long the retries take', () => {
  const restart = {
    ...defaultRestartPolicy,
    delayMs: 10_000,
    backoff: { factor: 2, maxDelayMs: 5 * MINUTE },
  };
  const cluster = running(
    {},
    {},
    { ...ordered, task: makeTaskSpec({ container: { image: 'v1' }, restart }) },
  );
  cluster.fate = (task) => (imageOf(task) === 'v2' ? 'rejected' : 'run');
  cluster.updateImage('v2');
  cluster.advance(60 * MINUTE);
  const tried = cluster.tasks().filter((task) => imageOf(task) === 'v2');
  assert.deepEqual(new Set(tried.map(({ slot }) => slot)), new Set([3]));
});

test('members are updated from the highest down to the partition, below which a removed one keeps its template', () => {
  const cluster = running({}, {}, { identity: { start: 'ordered', partition: 1 } });
  const order = new Set<number>();
  cluster.afterApply = () => {
    for (const task of ready(cluster)) if (imageOf(task) === 'v2') order.add(task.slot);
  };
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  remove(cluster, ready(cluster)[0]);
  assert.deepEqual(
    [[...order], images(cluster)],
    [
      [3, 2],
      ['v1', 'v2', 'v2'],
    ],
  );
});

test('a stuck rollout survives a drain, and can be rolled back', () => {
  const cluster = running({ maxSurge: 1, maxUnavailable: 0 });
  cluster.fate = (task) => (imageOf(task) === 'v2' ? 'unhealthy' : 'run');
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  cluster.setNode('n3', 'ready', 'drain');
  cluster.advance(20 * MINUTE);
  cluster.rollback();
  cluster.advance(MINUTE);
  assert.deepEqual(live(cluster).map(imageOf), ['v1', 'v1', 'v1']);
  assert.equal(cluster.service().updateStatus?.state, 'rollback_completed');
  assert.equal(rolloutStall(cluster.service()), null);
});

/** Stable identity: ordinals, the order of starts, removals and updates, and one task in a slot. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { planRebalancing } from '../../../../../src/manager/planning/orchestrator/rebalance.ts';
import { defaultRebalanceConfig } from '../../../../../src/model/defaults.ts';
import { endpointNames } from '../../../../../src/model/network/endpoint-names.ts';
import { STACK_LABEL, type Task } from '../../../../../src/model/objects.ts';
import { localVolumes } from '../../../../../src/model/placement/local-volumes.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { waitingFor } from '../../../../../src/model/status/conditions.ts';
import { taskOrdinal } from '../../../../../src/model/workload/identity.ts';
import type { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec, planContext } from '../../../../support/fixtures/planner.ts';
import { images, live, ready, replicated, workloadCluster } from '../../../../support/fixtures/rollout.ts';

const MINUTE = 60_000;
const withVolume = makeTaskSpec({
  container: {
    mounts: [{ type: 'volume', source: 'data-{{.Task.Ordinal}}', target: '/d', readOnly: false }],
  },
});

/** Three ordered members, not planned for yet. Every entry is checked for a second task in a slot. */
function members(spec: Partial<ServiceSpec> = {}, seed = 1): FakeCluster {
  const cluster = workloadCluster(3, seed);
  cluster.create({ mode: replicated(3), identity: { start: 'ordered' }, ...spec });
  cluster.afterApply = () => {
    const slots = liveSlots(cluster);
    assert.deepEqual(slots, [...new Set(slots)]);
  };
  return cluster;
}

const liveSlots = (cluster: FakeCluster): number[] =>
  live(cluster)
    .map(({ slot }) => slot)
    .sort((a, b) => a - b);
const inSlot = (cluster: FakeCluster, slot: number): Task =>
  cluster.active().find((task) => task.slot === slot) as Task;

test('the default host name is the short name and the ordinal, and scaling replaces no task', () => {
  const identity = { start: 'parallel', firstOrdinal: 5 } as const;
  const cluster = members({ name: 'shop_my_db', labels: { [STACK_LABEL]: 'shop' }, identity });
  cluster.settle();
  const before = ready(cluster);
  const networks = [{ networkId: 'net', address: '', aliases: [] }] as unknown as Task['networks'];
  assert.deepEqual(
    before.flatMap((task) => endpointNames({ ...task, networks }, cluster.node('n1')).names),
    ['my-db-5', 'my-db-6', 'my-db-7'],
  );
  cluster.scale(4);
  cluster.advance(MINUTE);
  assert.deepEqual(ready(cluster).slice(0, 3), before);
});

test("a job's ordinals count from 0, in its volumes too, and a retry keeps its own", () => {
  const cluster = workloadCluster();
  cluster.create({
    mode: { kind: 'replicated-job', maxConcurrent: 3, totalCompletions: 3 },
    task: withVolume,
  });
  cluster.settle();
  cluster.report(cluster.tasks().find(({ slot }) => slot === 1) as Task, 'failed');
  cluster.advance(MINUTE);
  assert.deepEqual(
    cluster
      .tasks()
      .map(taskOrdinal)
      .sort((a, b) => a - b),
    [0, 1, 1, 2],
  );
  assert.deepEqual(
    cluster
      .tasks()
      .flatMap(localVolumes)
      .map(({ id }) => String(id))
      .sort(),
    ['data-0', 'data-1', 'data-1', 'data-2'],
  );
});

test('a slot starts once the lower ones are ready, also after an update and under a new leader', () => {
  const cluster = members();
  cluster.fate = ({ slot }) => (slot === 2 ? 'unhealthy' : 'run');
  cluster.advance(MINUTE);
  assert.deepEqual(liveSlots(cluster), [1, 2]);
  assert.equal(waitingFor(inSlot(cluster, 3)), 'waiting for the lower slots to be ready');
  cluster.updateImage('v2');
  cluster.failOver();
  cluster.advance(MINUTE);
  assert.deepEqual(liveSlots(cluster), [1, 2]);
  cluster.report(inSlot(cluster, 2), 'running', true);
  cluster.advance(MINUTE);
  assert.deepEqual(images(cluster), ['v2', 'v2', 'v2']);
});

test('scaling down stops the highest slot first, and scaling up waits for it', () => {
  const cluster = members();
  cluster.settle();
  cluster.stopsAtOnce = false;
  cluster.scale(1);
  cluster.advance(5 * MINUTE);
  assert.equal(ready(cluster).length, 2);
  cluster.finishStopping();
  cluster.settle();
  assert.deepEqual([ready(cluster).length, liveSlots(cluster)], [1, [1, 2]]);
  cluster.scale(3);
  cluster.advance(5 * MINUTE);
  assert.equal(ready(cluster).length, 1);
  cluster.finishStopping();
  cluster.settle();
  assert.equal(ready(cluster).length, 3);
});

const interruptions: Record<string, (cluster: FakeCluster, task: Task) => void> = {
  'a drain': (cluster, { nodeId }) => cluster.setNode(nodeId, 'ready', 'drain'),
  'task rm': (cluster, { id }) =>
    cluster.apply([{ kind: 'patch-task', id, patch: { removedAt: cluster.nowMs }, expect: null }]),
};
for (const [name, interrupt] of Object.entries(interruptions))
  test(`${name} stops a slot that waits for its turn to be removed, and gives it no successor`, () => {
    const cluster = members();
    cluster.settle();
    cluster.stopsAtOnce = false;
    cluster.scale(1);
    cluster.settle();
    interrupt(cluster, inSlot(cluster, 2));
    cluster.settle();
    assert.deepEqual(
      cluster.active().map(({ slot }) => slot),
      [1],
    );
  });

test('slots that were rejected for good before their turn start in order after an update', () => {
  const cluster = members({ task: makeTaskSpec({ restart: { condition: 'none' } }) });
  cluster.fate = () => 'rejected';
  cluster.advance(MINUTE);
  assert.deepEqual(cluster.active(), []);
  cluster.fate = () => 'unhealthy';
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  assert.deepEqual(
    cluster.active().flatMap(({ slot, desiredState }) => (desiredState === 'running' ? slot : [])),
    [1],
  );
  cluster.fate = () => 'run';
  cluster.report(inSlot(cluster, 1), 'running', true);
  cluster.advance(MINUTE);
  assert.equal(ready(cluster).length, 3);
});

test('a task that loses its node or its lease before its turn keeps the turn, even without restarts', () => {
  for (const cause of ['drain', 'removal', 'fence']) {
    const cluster = members({ task: makeTaskSpec({ restart: { condition: 'none', delayMs: 5_000 } }) });
    cluster.fate = () => 'unhealthy';
    cluster.settle();
    const { nodeId } = inSlot(cluster, 2);
    if (cause === 'drain') cluster.setNode(nodeId, 'ready', 'drain');
    else if (cause === 'fence') cluster.report(inSlot(cluster, 2), 'failed');
    else cluster.removeNode(nodeId);
    cluster.advance(1_000);
    assert.deepEqual([inSlot(cluster, 2)?.awaitsTurn, inSlot(cluster, 2)?.desiredState], [true, 'ready']);
    cluster.fate = () => 'run';
    cluster.report(inSlot(cluster, 1), 'running', true);
    cluster.advance(MINUTE);
    assert.equal(ready(cluster).length, 3);
  }
});

test('an update goes from the highest slot down, each after the last is ready', () => {
  const cluster = members();
  cluster.settle();
  cluster.fate = () => 'unhealthy';
  cluster.updateImage('v2');
  for (const [slot, expected] of [
    [3, ['app', 'app']],
    [2, ['app', 'v2']],
    [1, ['v2', 'v2']],
  ] as const) {
    cluster.advance(MINUTE);
    assert.deepEqual(images(cluster), expected);
    cluster.failOver();
    cluster.report(inSlot(cluster, slot), 'running', true);
  }
  cluster.advance(MINUTE);
  assert.equal(cluster.service().updateStatus?.state, 'completed');
});

test('slots below the partition keep their spec, even through a restart, until it is lowered', () => {
  const cluster = members({ identity: { start: 'ordered', partition: 2 } });
  cluster.settle();
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  cluster.report(inSlot(cluster, 1), 'failed');
  cluster.advance(MINUTE);
  assert.deepEqual(images(cluster), ['app', 'app', 'v2']);
  assert.equal(cluster.service().updateStatus?.state, 'completed');
  cluster.update((spec) => ({ ...spec, identity: { start: 'ordered' } }));
  cluster.advance(MINUTE);
  assert.deepEqual(images(cluster), ['v2', 'v2', 'v2']);
});

for (const fate of ['unhealthy', 'failed', 'rejected', 'hang'] as const) {
  test(`an update whose task is ${fate} harms at most one slot, and an update or a rollback repairs it`, () => {
    for (const image of ['app', 'v3']) {
      const cluster = members();
      cluster.fate = ({ spec }) => (spec.container.image === 'bad' ? fate : 'run');
      cluster.settle();
      cluster.updateImage('bad');
      cluster.advance(MINUTE);
      const isPrepared = fate === 'unhealthy' || fate === 'failed';
      assert.deepEqual(images(cluster), isPrepared ? ['app', 'app'] : ['app', 'app', 'app']);
      if (image === 'app') cluster.rollback();
      else cluster.updateImage(image);
      cluster.advance(MINUTE);
      assert.deepEqual(images(cluster), [image, image, image]);
    }
  });
}

test('after all members have ended, all start again although none is ready', () => {
  const cluster = members();
  cluster.settle();
  cluster.fate = () => 'unhealthy';
  for (const task of cluster.active()) cluster.report(task, 'failed');
  cluster.failOver();
  cluster.advance(MINUTE);
  assert.deepEqual(liveSlots(cluster), [1, 2, 3]);
});

test('a slot returns to its volume after an update, scaling and a drain', () => {
  const cluster = members({ task: withVolume });
  cluster.settle();
  const homes = ready(cluster).map(({ nodeId }) => nodeId);
  const [home = ''] = homes;
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  cluster.scale(0);
  cluster.advance(MINUTE);
  cluster.setNode(home, 'ready', 'drain');
  cluster.scale(3);
  cluster.advance(60 * MINUTE);
  assert.match(inSlot(cluster, 1).status.error, /which has volume data-0/);
  cluster.setNode(home, 'ready', 'active');
  cluster.advance(MINUTE);
  assert.deepEqual(
    ready(cluster).map(({ nodeId }) => nodeId),
    homes,
  );
});

test('rebalancing stops a member first, one at a time, and only within the budget', () => {
  for (const [maxUnavailable, expected] of [
    [0, ['3 ready, 3 on n1']],
    [1, ['3 ready, 3 on n1', '2 ready, 2 on n1', '3 ready, 2 on n1', '2 ready, 1 on n1', '3 ready, 1 on n1']],
  ] as const) {
    const rebalance = { ...defaultRebalanceConfig, maxMoves: 2 };
    const cluster = members({ rebalance, disruptionBudget: { maxUnavailable } });
    for (const id of ['n2', 'n3']) cluster.setNode(id, 'ready', 'pause');
    cluster.settle();
    const steps: string[] = [];
    const checkSlots = cluster.afterApply;
    cluster.afterApply = () => {
      checkSlots();
      const nodes = ready(cluster).map(({ nodeId }) => nodeId);
      const step = `${nodes.length} ready, ${nodes.filter((id) => id === 'n1').length} on n1`;
      if (step !== steps.at(-1)) steps.push(step);
    };
    for (const id of ['n2', 'n3']) cluster.setNode(id, 'ready', 'active');
    cluster.advance(10 * MINUTE);
    assert.deepEqual(steps, expected);
  }
});

test('no history gives a slot two tasks, and each ends with the slots 1 to N', () => {
  for (let seed = 1; seed <= 60; seed++) {
    const random = seededRandom(seed);
    const below = (limit: number): number => random.uint32() % limit;
    const cluster = members({ identity: { start: seed % 2 === 0 ? 'ordered' : 'parallel' } }, seed);
    cluster.stopsAtOnce = false;
    for (let step = 0; step < 40; step++) {
      const victim = ready(cluster)[below(3)];
      [
        () => cluster.scale(below(5)),
        () => cluster.updateImage(`v${step}`),
        () => cluster.setNode(`n${1 + below(3)}`, 'ready', below(2) === 0 ? 'drain' : 'active'),
        () => victim && cluster.report(victim, 'failed'),
        () => cluster.finishStopping(),
        () => cluster.failOver(),
        () => cluster.advance(2 * MINUTE),
      ][below(7)]?.();
      cluster.turn();
      cluster.work();
    }
    cluster.stopsAtOnce = true;
    for (const id of ['n1', 'n2', 'n3']) cluster.setNode(id, 'ready', 'active');
    cluster.scale(4);
    cluster.updateImage('last');
    cluster.advance(5 * MINUTE);
    assert.deepEqual(
      [liveSlots(cluster), images(cluster)],
      [[1, 2, 3, 4], Array(4).fill('last')],
      `seed ${seed}`,
    );
  }
});

test('a member that a taint evicts is replaced only once it has stopped', () => {
  const cluster = members();
  cluster.settle();
  const old = inSlot(cluster, 1);
  const node = cluster.node(old.nodeId);
  const object = {
    ...node,
    spec: { ...node.spec, taints: [{ key: 'k', value: '', effect: 'no-execute' as const }] },
  };
  cluster.stopsAtOnce = false;
  cluster.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  cluster.advance(5 * MINUTE);
  assert.equal(inSlot(cluster, 1).desiredState, 'ready');
  cluster.finishStopping();
  cluster.settle();
  assert.equal(ready(cluster).length, 3);
  assert.notEqual(inSlot(cluster, 1).nodeId, old.nodeId);
});

test('rebalancing leaves the slots below a partition', () => {
  const moves = (partition: number): number => {
    const cluster = workloadCluster(1);
    const rebalance = { ...defaultRebalanceConfig, cooldownMs: 0 };
    cluster.create({ mode: replicated(3), identity: { start: 'parallel', partition }, rebalance });
    cluster.settle();
    cluster.addNode('n2', { description: { featureLevel: 6 } });
    const { actions } = planRebalancing(cluster.store, planContext(cluster.nowMs));
    return actions.filter(({ kind }) => kind === 'create').length;
  };
  assert.deepEqual([moves(2), moves(3)], [1, 0]);
});

test('an update gives one successor to a member that runs although a restore lost its release', () => {
  const cluster = members({ mode: replicated(2) });
  cluster.settle();
  const { id } = inSlot(cluster, 2);
  const object = { ...inSlot(cluster, 2), desiredState: 'ready', awaitsTurn: true } as const;
  cluster.afterApply = () => {};
  cluster.apply([{ kind: 'update', table: 'task', object, expect: object.meta.version }]);
  cluster.fate = () => 'hang';
  cluster.update((spec) => ({
    ...spec,
    task: makeTaskSpec({ placement: { constraints: ['node.id==none'] } }),
  }));
  for (let i = 0; i < 5; i++) cluster.turn();
  assert.equal(cluster.tasks().filter((one) => one.slot === 2 && one.id !== id).length, 1);
});

test('an update stays open for a member that runs although a restore lost its release', () => {
  const cluster = members({ mode: replicated(2), identity: { start: 'ordered', partition: 1 } });
  cluster.fate = () => 'hang';
  cluster.settle();
  cluster.report(inSlot(cluster, 2), 'running', true);
  assert.equal(inSlot(cluster, 2).desiredState, 'ready');
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  assert.equal(cluster.service().updateStatus?.state, 'updating');
});

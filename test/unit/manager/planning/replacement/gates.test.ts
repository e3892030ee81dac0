/** The gates before a task's start: the user is told exactly what the planner waits for. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { randomBelow } from '../../../../../src/base/random.ts';
import { listTasks } from '../../../../../src/manager/api/services.ts';
import { explainTask } from '../../../../../src/manager/planning/forecast/explain.ts';
import { forecastNodes } from '../../../../../src/manager/planning/forecast/forecast.ts';
import { recovering } from '../../../../../src/manager/planning/replacement/recovery.ts';
import { planStarts } from '../../../../../src/manager/planning/replacement/starts.ts';
import { WaitReader } from '../../../../../src/manager/planning/replacement/wait-reader.ts';
import type { WaitReason } from '../../../../../src/manager/planning/replacement/wait.ts';
import { defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { Mount, ServiceSpec } from '../../../../../src/model/spec.ts';
import { conditionsOf, waitingFor } from '../../../../../src/model/status/conditions.ts';
import { isHeldBack } from '../../../../../src/model/task-state.ts';
import type { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { changeNode, currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';
import { shown } from '../../../../support/fixtures/waits.ts';

const mounts: Mount[] = [
  {
    type: 'volume',
    source: 'data-{{.Task.Slot}}',
    target: '/data',
    volume: { driverOptions: { type: 'nfs' } },
  },
];
const specs = {
  plain: {},
  limited: { update: { ...defaultUpdateConfig, maxUnavailable: 1 } },
  rolling: { rollout: { strategy: 'rolling' } },
  recreated: { rollout: { strategy: 'recreate' } },
  ordered: { identity: { start: 'ordered' } },
  member: { identity: { start: 'parallel' }, task: makeTaskSpec({ container: { mounts } }) },
  fenced: { task: makeTaskSpec({ whenCutOff: 'stop' }) },
} satisfies Record<string, Partial<ServiceSpec>>;

/** A running service whose tasks stop only when the test lets them. */
function start(spec: Partial<ServiceSpec>, replicas = 1): FakeCluster {
  const cluster = currentCluster(3);
  cluster.create({ mode: replicated(replicas), ...spec });
  cluster.settle();
  cluster.stopsAtOnce = false;
  return cluster;
}

const heldTasks = ({ store }: FakeCluster): Task[] => [...store.all('task')].filter(isHeldBack);
const heldTask = (cluster: FakeCluster): Task => heldTasks(cluster)[0] ?? assert.fail('no task is held');

function recover(cluster: FakeCluster): void {
  const [object = assert.fail()] = cluster.store.all('cluster');
  cluster.apply([
    { kind: 'update', table: 'cluster', object: recovering(object), expect: object.meta.version },
  ]);
}

/** Compares the planner with the reader, and returns the reasons that the reader gave. */
function compare(cluster: FakeCluster, steadySinceMs: number, label: string): WaitReason[] {
  const { store, nowMs } = cluster;
  const time = { nowMs, steadySinceMs };
  const { actions, wakeAt } = planStarts(store, { ...time, random: seededRandom(1) });
  const released = new Set(actions.map((action) => (action.kind === 'patch-task' ? action.id : '')));
  const reader = new WaitReader(store, time);
  const reasons: WaitReason[] = [];
  const unexplained: Task[] = [];
  for (const task of heldTasks(cluster)) {
    const wait = reader.waitOf(task);
    if (wait === null && !released.has(task.id)) unexplained.push(task);
    if (wait === null) continue;
    reasons.push(wait.reason);
    // The scheduler waits for a pull, whether the task is released or not.
    if (wait.reason === 'image-pull') continue;
    assert.ok(!released.has(task.id), `${label}: released despite ${wait.reason}`);
    assert.notEqual(waitingFor(shown(cluster, task)), '', `${label}: a follower shows no wait`);
  }
  assert.ok(wakeAt === null || wakeAt > nowMs, label);
  // A task may also wait for a task that the same plan releases.
  store.tentatively(nowMs, (apply) => {
    apply(actions);
    const after = new WaitReader(store, time);
    for (const task of unexplained) assert.notEqual(after.waitOf(task), null, `${label}: held for no reason`);
  });
  return reasons;
}

it('in generated states, a held task is released exactly when no wait is shown', () => {
  const seen = new Set<WaitReason>();
  for (const [name, spec] of Object.entries(specs))
    for (let seed = 1; seed <= 6; seed++) {
      const random = seededRandom(seed);
      const pick = <T>(choices: readonly T[]): T => choices[randomBelow(random, choices.length)] as T;
      const node = (): string => pick(['n1', 'n2', 'n3']);
      const cluster = start(spec, pick([1, 3]));
      let steadySinceMs = -Infinity;
      const events = [
        () => cluster.updateImage(`v${random.uint32()}`),
        () => cluster.scale(pick([0, 1, 3])),
        () => cluster.up().forEach((task) => pick([true, false]) && cluster.report(task, 'failed')),
        () => cluster.setNode(node(), pick(['ready', 'down']), pick(['active', 'active', 'drain'])),
        () => changeNode(cluster, node(), { description: { fencedRuntimes: pick([[], ['docker']]) } }),
        () => changeNode(cluster, node(), { description: { runtimes: pick([[], ['docker'], ['docker']]) } }),
        () => cluster.finishStopping(),
        () => (cluster.nowMs += pick([1_000, 6_000, 30_000, 90_000])),
        () => {
          cluster.jump(pick([-60_000, 60_000]));
          steadySinceMs = cluster.nowMs;
        },
        () => pick([true, false, false]) && recover(cluster),
      ];
      for (let step = 0; step < 30; step++)
        for (const act of [pick(events), () => cluster.turn(), () => cluster.work()]) {
          act();
          for (const reason of compare(cluster, steadySinceMs, `${name}, seed ${seed}, step ${step}`))
            seen.add(reason);
        }
    }
  const expected: WaitReason[] = [
    'back-off',
    'claim',
    'fence',
    'generation',
    'hung-engine',
    'kept-task',
    'lost-holder',
    'old-task',
    'recovery-leases',
    'recreation',
    'turn',
  ];
  assert.deepEqual([...new Set(expected).difference(seen)], []);
});

/** The held task's public reasons, and its message, which `explain` must give too. */
function told(cluster: FakeCluster, task = heldTask(cluster)): string {
  const view = shown(cluster, task);
  assert.equal(explainTask(cluster.store, task, cluster.nowMs).task.reason, waitingFor(view));
  const reasons = conditionsOf(view).map(({ reason }) => reason);
  return `${reasons.join()}: ${waitingFor(view).replace(/task \w{12}/, 'task X')}`;
}

for (const [name, expected] of [
  ['plain', 'AwaitingPredecessor: waiting for task X to stop'],
  ['limited', 'AwaitingPredecessor: waiting for task X to stop'],
  ['rolling', 'AwaitingPredecessor: waiting for task X of another version to end'],
  ['recreated', 'AwaitingPredecessor: waiting for all tasks of earlier versions to stop'],
] as const)
  it(`the new task of a ${name} update says that it waits for a slow stop`, () => {
    const cluster = start(specs[name]);
    cluster.updateImage('new');
    cluster.advance(10_000);
    assert.equal(told(cluster), expected);
  });

it('a task says that it waits for a restart delay that does not grow', () => {
  const cluster = start(specs.plain);
  cluster.report(cluster.up()[0] ?? assert.fail(), 'failed');
  cluster.settle();
  assert.equal(told(cluster), 'BackingOff: waiting 5s before the restart');
});

it('a task whose turn has come does not say that it waits for the lower slots', () => {
  const cluster = start(specs.ordered);
  cluster.fate = () => 'hang';
  cluster.scale(3);
  cluster.settle();
  const third = heldTask(cluster);
  assert.equal(waitingFor(shown(cluster, third)), 'waiting for the lower slots to be ready');
  cluster.report(cluster.active().find(({ slot }) => slot === 2) ?? assert.fail(), 'running');
  assert.deepEqual(conditionsOf(shown(cluster, third)), []);
});

it('a task that waits for a fence says so, also while the leader counts anew after a clock jump', () => {
  const cluster = start(specs.fenced);
  const [old = assert.fail()] = cluster.up();
  cluster.setNode(old.nodeId, 'down');
  cluster.settle();
  const expected = `AwaitingPredecessor: waiting for the fence to stop task X on host-${old.nodeId}`;
  assert.equal(told(cluster), expected);
  cluster.jump(3_600_000);
  cluster.settle();
  assert.equal(told(cluster), expected);
});

it('a task names the recovery for which its old task is kept', () => {
  const cluster = start(specs.fenced);
  recover(cluster);
  cluster.updateImage('new');
  cluster.advance(10_000);
  assert.match(told(cluster), /leases from before the recovery/);
});

it('a wait for the old task does not hide the error for which that task is kept', () => {
  const cluster = start(specs.fenced);
  cluster.fate = () => 'hang';
  cluster.updateImage('new');
  cluster.settle();
  assert.equal(told(cluster), 'AwaitingPredecessor: waiting to be prepared before task X stops');
  const { id, nodeId } = heldTask(cluster);
  const status = { state: 'preparing', at: cluster.nowMs, message: '', error: 'no registry' } as const;
  cluster.apply([{ kind: 'report-task', id, nodeId: cluster.node(nodeId).id, status }]);
  assert.equal(waitingFor(shown(cluster, heldTask(cluster))), '');
  assert.match(explainTask(cluster.store, heldTask(cluster), cluster.nowMs).task.reason, /no registry/);
});

it('a forecast does not promise a move that a claim prevents', () => {
  const cluster = start(specs.member);
  const lose = cluster.up().map(({ nodeId }) => cluster.node(nodeId));
  const context = { nowMs: cluster.nowMs, random: seededRandom(2) };
  const outcome = forecastNodes(cluster.store, { lose, drain: [] }, context);
  const [move] = outcome.kind === 'forecast' ? outcome.forecast.moves : [];
  assert.equal(move?.kind, 'pending');
  assert.match(move.reason, /swarmd volume abandon data-1/);
});

it('explain tells that a task waits for its node', () => {
  const cluster = start({ unreachableGraceMs: 300_000 });
  const [{ id, nodeId } = assert.fail()] = cluster.up();
  cluster.setNode(nodeId, 'down');
  cluster.settle();
  const { task } = explainTask(cluster.store, cluster.store.get('task', id) ?? assert.fail(), cluster.nowMs);
  assert.equal(task.reason, 'waiting for its node, which is down (grace: 5m)');
});

const allWait: Record<string, (replicas: number) => FakeCluster> = {
  AwaitingTurn: (replicas) => {
    const cluster = start(specs.ordered);
    cluster.fate = () => 'hang';
    cluster.scale(replicas + 2);
    return cluster;
  },
  AwaitingPredecessor: (replicas) => {
    const cluster = start(specs.recreated, replicas);
    cluster.updateImage('new');
    return cluster;
  },
  DisruptionBudget: (replicas) => {
    const cluster = start({ disruptionBudget: { maxUnavailable: 0 } }, replicas);
    for (const id of ['n1', 'n2', 'n3']) cluster.setNode(id, 'ready', 'drain');
    return cluster;
  },
};

for (const [reason, create] of Object.entries(allWait))
  it(`listing tasks with the condition ${reason} takes a linear number of reads`, (t) => {
    const reads = (replicas: number): number => {
      const cluster = create(replicas);
      cluster.settle();
      const { store, nowMs } = cluster;
      const [gets, scans] = [t.mock.method(store, 'get'), t.mock.method(store, 'tasksOfService')];
      const tasks = listTasks(
        { view: store, nowMs: () => nowMs },
        { service: null, node: null, stack: null },
      );
      assert.equal(tasks.flatMap(conditionsOf).filter((one) => one.reason === reason).length, replicas);
      return gets.mock.callCount() + scans.mock.callCount() * replicas;
    };
    assert.ok(reads(40) <= 4 * reads(10));
  });

/** With default settings, a node that returns keeps its containers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assignedTask, endpointOf } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { goneAt } from '../../../../../src/manager/planning/replacement/claims.ts';
import { isDesired, isServing } from '../../../../../src/model/task-state.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';
import { withTransition } from '../../../../../src/manager/cluster/dispatcher/node-writes.ts';
import { taskCountsOf } from '../../../../../src/manager/calls/views/services.ts';
import { defaultScheduleConfig } from '../../../../../src/model/defaults.ts';

const WEEK_MS = 7 * 86_400_000;

function site(spec = {}) {
  const cluster = currentCluster(3);
  cluster.create({ mode: replicated(1), ...spec });
  cluster.advance(60_000);
  const serving = () =>
    cluster
      .tasks()
      .filter(isServing)
      .map(({ id }) => id);
  const originals = serving();
  const task = () => cluster.store.get('task', originals[0]);
  const { nodeId } = task();
  const started = new Set(originals);
  cluster.afterApply = () => serving().forEach((id) => started.add(id));
  const stay = (state, ms, id = nodeId) => {
    const node = cluster.node(id);
    const object = withTransition(cluster.store, node, {
      ...node,
      status: { ...node.status, state, since: cluster.nowMs },
    });
    cluster.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
    cluster.advance(ms);
  };
  const assertKept = () => {
    assert.deepEqual(serving(), originals);
    assert.equal(cluster.tasks().length, originals.length);
  };
  return { cluster, task, stay, serving, assertKept, standIns: () => started.size - originals.length };
}

const mounting = (mount, placement = {}) => ({
  task: makeTaskSpec({ placement, container: { mounts: [{ target: '/data', readOnly: false, ...mount }] } }),
});
const job = { mode: { kind: 'replicated-job', totalCompletions: 1, maxConcurrent: 1 } };
const pinned = { task: makeTaskSpec({ placement: { constraints: ['node.id==n2'] } }) };
const fenced = { task: makeTaskSpec({ whenCutOff: 'stop' }) };

const short = {
  'a replica': [{ mode: replicated(3) }, 1],
  'a user of a socket': [mounting({ type: 'bind', source: '/run/docker.sock' }), 1],
  'a writer of a directory': [mounting({ type: 'bind', source: '/srv' }), 0],
  'a writer of a volume': [mounting({ type: 'volume', source: 'data' }), 0],
  'a task with an identity': [{ identity: { start: 'parallel' } }, 0],
  'a job': [job, 0],
  'a fenced gang': [{ ...fenced, mode: { ...job.mode, gang: true } }, 0],
};
for (const [name, [spec, count]] of Object.entries(short)) {
  test(`${name} outlasts 29 s and a new leader, with ${Number(count)} stand-ins`, () => {
    const { cluster, stay, assertKept, standIns } = site(spec);
    stay('down', 29_000);
    cluster.failOver();
    stay('ready', 5_000);
    assertKept();
    assert.equal(standIns(), count);
  });

  test(`${name} stops after an hour in which another took over`, () => {
    const { task, stay, standIns } = site(spec);
    stay('down', 3_600_000);
    stay('ready', 0);
    assert.deepEqual([task().status.state, standIns()], ['shutdown', 1]);
  });
}

const bound = {
  'a pinned task': pinned,
  'a pinned job': { ...job, ...pinned },
  'a global task': { mode: { kind: 'global' } },
  'a task with required data': mounting({ type: 'volume', source: 'data' }, { volumeAffinity: 'required' }),
  'one of a task per node': {
    mode: replicated(3),
    task: makeTaskSpec({ placement: { maxReplicasPerNode: 1 } }),
  },
  'a task that is never restarted': { task: makeTaskSpec({ restart: { condition: 'none' } }) },
  'a job that is never restarted': { ...job, task: makeTaskSpec({ restart: { condition: 'none' } }) },
  'a one-off': { ...job, labels: { 'swarmd.one-off': 'db' } },
  'a pinned task with a grace': { ...pinned, unreachableGraceMs: 5_000 },
};
for (const [name, spec] of Object.entries(bound))
  test(`${name} outlasts a week`, () => {
    const { cluster, task, stay, assertKept, standIns } = site(spec);
    const { desiredState } = task();
    stay('down', WEEK_MS);
    assert.equal(assignedTask(cluster.store, task()).desiredState, desiredState);
    stay('ready', 0);
    assertKept();
    assert.equal(standIns(), 0);
  });

test('a task outlasts stand-ins that cannot start, as when only its node has the image', () => {
  const { cluster, stay, assertKept } = site();
  cluster.fate = () => 'rejected';
  stay('down', 120_000);
  cluster.fate = () => 'run';
  stay('ready', 0);
  assertKept();
});

test('a stand-in stays if the node returns without the container', () => {
  const { cluster, task, stay, serving } = site();
  stay('down', 10_000);
  const before = serving();
  stay('ready', 2_000);
  cluster.report(task(), 'failed');
  cluster.advance(60_000);
  assert.deepEqual(serving(), before);
});

const changes = {
  'a scale-down': (cluster) => cluster.scale(0),
  'a drain': (cluster) => cluster.setNode('n2', 'down', 'drain'),
};
for (const [name, change] of Object.entries(changes))
  test(`${name} during the outage holds`, () => {
    const { cluster, task, stay } = site(pinned);
    stay('down', 1_000);
    change(cluster);
    cluster.settle();
    assert.ok(!isDesired(assignedTask(cluster.store, task())));
  });

test('a fenced task goes on within its fence, and is given up in the log before its successor starts', () => {
  const { cluster, task, stay, assertKept, standIns } = site(fenced);
  stay('down', 10_000);
  stay('ready', 0);
  assertKept();
  stay('down', 0);
  const nowMs = cluster.nowMs + WEEK_MS;
  const isGone = (committedIndex) => goneAt(cluster.store, task(), { nowMs, committedIndex }) <= nowMs;
  assert.ok(!isGone(Infinity));
  cluster.advance(120_000);
  const { version } = task().meta;
  assert.deepEqual([isGone(version - 1), isGone(version), standIns()], [false, true, 1]);
});

test('a stand-in serves for as long as a link flaps', () => {
  for (const upMs of [2_000, 8_000, 25_000]) {
    const { cluster, stay, serving, assertKept, standIns } = site({ mode: replicated(3) });
    for (let ms = 0; ms < 600_000; ms += 4_000 + upMs) {
      stay('down', 4_000);
      assert.equal(serving().length, 3);
      stay('ready', upMs);
    }
    cluster.advance(30_000);
    assertKept();
    // The first return does not look like a flap yet.
    assert.equal(standIns(), upMs < 5_000 ? 1 : 2);
  }
});

test('a flapping link stops causing stand-ins that find no node', () => {
  const { cluster, stay, assertKept } = site(pinned);
  const created = new Set();
  for (let flaps = 0; flaps < 20; flaps++) {
    stay('down', 4_000);
    for (const { id } of cluster.tasks()) created.add(id);
    stay('ready', 8_000);
    assertKept();
  }
  assert.equal(created.size, 3);
});

test('a silent task keeps its traffic only while no other could take it', () => {
  const hasTraffic = (spec) => {
    const { cluster, task, stay } = site(spec);
    stay('down', 1_000);
    return endpointOf(cluster.store, task())?.serviceId === task().serviceId;
  };
  const specs = [pinned, mounting({ type: 'volume', source: 'data' }), {}, { mode: { kind: 'global' } }];
  assert.deepEqual(specs.map(hasTraffic), [true, true, false, false]);
});

test('a job that has completed during the outage is not repeated', () => {
  const { cluster, task, stay, standIns } = site({ ...job, ...pinned });
  stay('down', 60_000);
  cluster.report(task(), 'complete');
  stay('ready', 60_000);
  assert.equal(standIns(), 0);
});

test('a task that its service has long done without does not become the last endpoint', () => {
  const { cluster, task, stay } = site({ mode: { kind: 'global' } });
  stay('down', 60_000);
  for (const one of cluster.tasks().filter(isServing)) cluster.report(one, 'failed');
  assert.equal(endpointOf(cluster.store, task()), null);
});

test('a stand-in that serves does not yield to a task that is unhealthy', () => {
  const { cluster, task, stay, serving } = site();
  stay('down', 10_000);
  const before = serving();
  const { id, nodeId, status } = task();
  cluster.apply([{ kind: 'report-task', id, nodeId, status: { ...status, healthy: false } }]);
  stay('ready', 60_000);
  assert.deepEqual(serving(), before);
});

for (const isUndone of [false, true])
  test(`an update during the outage ${isUndone ? 'that is rolled back keeps' : 'replaces'} the task`, () => {
    const { cluster, task, stay } = site(pinned);
    stay('down', 1_000);
    cluster.updateImage('new');
    cluster.advance(1_000);
    if (isUndone) cluster.rollback();
    cluster.advance(1_000);
    stay('ready', 60_000);
    assert.deepEqual(
      [task().status.state, cluster.service().updateStatus.state],
      isUndone ? ['running', 'rollback_completed'] : ['shutdown', 'completed'],
    );
  });

for (const [name, spec] of Object.entries({ pinned, global: { mode: { kind: 'global' } } }))
  test(`the successor of a ${name} task does not start beside it on the node that returns`, () => {
    const { cluster, task, stay } = site(spec);
    const running = () =>
      cluster.tasks().filter((one) => one.nodeId === task().nodeId && one.status.state === 'running');
    stay('down', 1_000);
    cluster.updateImage('new');
    cluster.advance(1_000);
    cluster.stopsAtOnce = false;
    stay('ready', 5_000);
    assert.deepEqual(running(), [task()]);
    cluster.finishStopping();
    cluster.settle();
    assert.deepEqual(
      running().map((one) => one.spec.container.image),
      ['new'],
    );
  });

test('a global job is not complete while a task waits for its node', () => {
  const { cluster, stay } = site({ mode: { kind: 'global-job' } });
  const dependsOn = [{ service: cluster.service().spec.name, condition: 'completed', required: true }];
  cluster.create({ name: 'after', dependsOn }, 'after');
  const hasStarted = () => [...cluster.store.tasksOfService('after')].some(isServing);
  stay('down', 0);
  for (const one of cluster.tasks().filter(isServing)) cluster.report(one, 'complete');
  cluster.advance(29_000);
  assert.deepEqual([hasStarted(), taskCountsOf(cluster.store, cluster.service()).desired], [false, 3]);
  cluster.advance(2_000);
  assert.ok(hasStarted());
});

for (const mode of [job.mode, { kind: 'global-job' }])
  test(`a scheduled ${mode.kind} resumes its run when its node returns`, () => {
    const { cluster, stay, assertKept } = site({
      mode,
      schedule: { ...defaultScheduleConfig, cron: '* * * * *' },
      task: { ...pinned.task, restart: { ...pinned.task.restart, condition: 'none' } },
    });
    cluster.update((spec) => ({ ...spec, schedule: { ...spec.schedule, suspended: true } }));
    stay('down', 3_600_000);
    assert.equal(cluster.service().scheduleStatus.lastRun.outcome, 'failed');
    stay('ready', 10_000);
    assertKept();
    assert.equal(cluster.service().scheduleStatus.lastRun.outcome, undefined);
  });

for (const returns of [true, false])
  test(`the first node back from a joint outage takes over ${returns ? 'no job of the next' : 'the job of a dead one'}`, () => {
    const { stay, task, assertKept, standIns } = site(job);
    const others = ['n1', 'n2', 'n3'].filter((id) => id !== task().nodeId);
    for (const id of others) stay('down', 0, id);
    stay('down', 45_000);
    stay('ready', 2_000, others[0]);
    if (returns) {
      stay('ready', 10_000);
      assertKept();
    } else stay('ready', 10_000, others[1]);
    assert.equal(standIns(), returns ? 0 : 1);
  });

const ofProject = { labels: { [PROJECT_LABEL]: 'true' } };

test("a project's task with data outlasts a reboot after which its engine is late", () => {
  const { cluster, task, stay, assertKept } = site({ ...ofProject, ...bound['a task with required data'] });
  const { description } = cluster.node(task().nodeId);
  const describe = (facts) => {
    const node = cluster.node(task().nodeId);
    const object = { ...node, description: { ...description, featureLevel: 9, ...facts } };
    cluster.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  };
  stay('down', 600_000);
  describe({ runtimes: [], isEngineAwaited: true });
  stay('ready', 60_000);
  describe({});
  cluster.advance(5_000);
  assertKept();
});

test("only a project's task is told to restart in place, unless its label says otherwise", () => {
  const off = { labels: { ...ofProject.labels, 'swarmd.keep-container': 'false' } };
  const sent = [ofProject, off, {}].map(site).map(({ cluster, task }) => assignedTask(cluster.store, task()));
  assert.deepEqual(
    sent.map(({ inPlace }) => inPlace),
    [{}, undefined, undefined],
  );
});

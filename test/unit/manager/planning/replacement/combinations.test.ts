/** Settings that meet each other, reduced from runs of the simulator's mix. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { serviceConditions } from '../../../../../src/model/status/service-conditions.ts';
import type { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { changeNode, currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';
import { healthViewOf, taskCountsOf } from '../../../../../src/manager/calls/views/services.ts';
import { EXIT_UNCONFIRMED } from '../../../../support/released-sentences.ts';

const HOUR_MS = 3_600_000;

function healthOf(cluster: FakeCluster, tasks = cluster.tasks()) {
  const service = { ...cluster.service(), taskCounts: taskCountsOf(cluster.store, cluster.service()) };
  return serviceConditions(service, tasks, [], cluster.nowMs)[0];
}

it('a service that is created again with a fence waits for the unfenced task of its slot', () => {
  const cluster = currentCluster();
  cluster.create({ name: 'db', mode: replicated(1) });
  cluster.settle();
  cluster.stopsAtOnce = false;
  cluster.remove();
  cluster.create({ name: 'db', mode: replicated(1), task: makeTaskSpec({ whenCutOff: 'stop' }) }, 'next');
  cluster.advance(HOUR_MS);
  cluster.failOver();
  cluster.settle();
  assert.equal(cluster.up('next').length, 0);
  cluster.finishStopping();
  cluster.settle();
  assert.equal(cluster.up('next').length, 1);
});

for (const mode of [
  replicated(1),
  { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } as const,
]) {
  it(`a ${mode.kind} service shows its crash loop without a task history`, () => {
    const cluster = currentCluster();
    cluster.fate = () => 'failed';
    cluster.create({ mode });
    cluster.advance(30_000);
    const { reason, cause } = healthOf(cluster, cluster.active());
    assert.deepEqual({ reason, cause }, { reason: 'CrashLoop', cause: 'task: failed' });
  });
}

it("a service whose tasks are rejected is unavailable, also if its node's clock is behind", () => {
  const cluster = currentCluster();
  cluster.fate = () => 'rejected';
  cluster.create({ mode: replicated(2) });
  cluster.advance(30_000);
  const tasks = cluster
    .tasks()
    .map((task) => ({ ...task, status: { ...task.status, at: task.status.at - HOUR_MS } }));
  const { type, cause } = healthOf(cluster, tasks);
  assert.deepEqual({ type, cause }, { type: 'Unavailable', cause: tasks[0]?.status.error });
});

it('failures that are over do not hide that canaries await promotion', () => {
  const cluster = currentCluster();
  cluster.create({ mode: replicated(2), canary: { replicas: 1 } });
  cluster.settle();
  for (const task of cluster.up()) cluster.report(task, 'failed');
  cluster.advance(120_000);
  assert.equal(healthOf(cluster).reason, 'RecentFailures');
  cluster.updateImage('new');
  cluster.advance(60_000);
  assert.equal(healthOf(cluster).reason, 'AwaitingPromotion');
});

const sharer = makeTaskSpec({ shares: [{ kind: 'pid', service: 'vpn' }] });

it('a new member does not pull its group off a drained node against a budget', () => {
  const cluster = currentCluster();
  cluster.setNode('n2', 'ready', 'pause');
  cluster.create({ name: 'vpn', mode: replicated(1), task: makeTaskSpec({ whenCutOff: 'stop' }) }, 'vpn');
  cluster.create({ name: 'web', mode: replicated(1), task: sharer, disruptionBudget: { minAvailable: 1 } });
  cluster.settle();
  cluster.setNode('n2', 'ready', 'active');
  cluster.setNode('n1', 'ready', 'drain');
  cluster.scale(2);
  cluster.advance(HOUR_MS);
  const nodes = (): string =>
    cluster
      .up()
      .map(({ nodeId }) => nodeId)
      .join();
  assert.equal(nodes(), 'n1');
  assert.match(cluster.active().find(({ slot }) => slot === 2)?.status.error ?? '', /budget of service web/);
  changeNode(cluster, 'n1', { spec: { forceDrain: true } });
  cluster.advance(HOUR_MS);
  assert.equal(nodes(), 'n2,n2');
});

it('a new sharer does not stop a drained provider whose successor is still starting', () => {
  const cluster = currentCluster(3);
  cluster.create({ name: 'vpn', mode: replicated(1), disruptionBudget: { minAvailable: 1 } }, 'vpn');
  cluster.advance(1_000);
  cluster.fate = () => 'hang';
  cluster.setNode('n1', 'ready', 'drain');
  cluster.advance(1_000);
  const placement = { ...sharer.placement, constraints: ['node.id==n3'] };
  cluster.create({ name: 'web', mode: replicated(1), task: { ...sharer, placement } });
  cluster.advance(1_000);
  assert.deepEqual(
    cluster.up('vpn').map(({ nodeId }) => nodeId),
    ['n1'],
  );
  assert.match(cluster.active()[0]?.status.error ?? '', /budget of service vpn/);
});

it('a task that shares with a process waits, and says why', () => {
  const cluster = currentCluster(1);
  changeNode(cluster, 'n1', { description: { runtimes: ['docker', 'process'] } });
  cluster.create({ name: 'vpn', mode: replicated(1), task: makeTaskSpec({ runtime: 'process' }) }, 'vpn');
  cluster.create({ name: 'web', mode: replicated(1), task: sharer });
  cluster.settle();
  assert.equal(cluster.up('vpn').length, 1);
  assert.match(cluster.active()[0]?.status.message ?? '', /vpn is a process/);
});

const conflicts = {
  'an anti-affinity': { affinities: [{ kind: 'anti-affinity', service: 'vpn', required: true }] },
  'a limit per node': { maxReplicasPerNode: 1 },
} as const;
for (const [name, placement] of Object.entries(conflicts)) {
  it(`a provider is not moved for sharers that ${name} keeps from it anywhere`, () => {
    const cluster = currentCluster();
    cluster.create({ name: 'vpn', mode: replicated(1) }, 'vpn');
    cluster.settle();
    const before = cluster.tasks('vpn');
    cluster.create({
      name: 'web',
      mode: replicated(2),
      task: { ...sharer, placement: { ...sharer.placement, ...placement } },
    });
    cluster.advance(HOUR_MS);
    assert.deepEqual(cluster.tasks('vpn'), before);
    assert.match(cluster.active().at(-1)?.status.error ?? '', /web\.\d: .* beside the others/);
  });
}

it('a task whose container has exited without its engine is missing from its service', () => {
  const cluster = currentCluster();
  cluster.create({ mode: replicated(3) });
  cluster.settle();
  const exit = { healthy: false, error: EXIT_UNCONFIRMED, at: cluster.nowMs };
  const tasks = cluster
    .tasks()
    .map((one) => (one.slot === 2 ? { ...one, status: { ...one.status, ...exit } } : one));
  const taskCounts = taskCountsOf(cluster.store, cluster.service(), tasks);
  assert.equal(taskCounts.running, 2);
  for (const nowMs of [cluster.nowMs, cluster.nowMs + HOUR_MS]) {
    const [{ type, reason, message, cause }] = serviceConditions(
      { ...cluster.service(), taskCounts },
      tasks,
      [],
      nowMs,
    );
    assert.deepEqual(
      [type, reason, message, cause],
      ['Degraded', 'Unhealthy', 'runs 2 of 3 tasks', EXIT_UNCONFIRMED],
    );
  }
});

it('a global service says that a paused node keeps the old version', () => {
  const cluster = currentCluster();
  cluster.create({ mode: { kind: 'global' } });
  cluster.settle();
  cluster.setNode('n2', 'ready', 'pause');
  cluster.updateImage('new');
  cluster.advance(HOUR_MS);
  assert.equal(healthOf(cluster).message, 'is running, with 1 task of an older version');
  cluster.setNode('n2', 'ready', 'active');
  cluster.advance(HOUR_MS);
  assert.equal(healthOf(cluster).message, 'is running');
});

it('a held group drains although one of its members is not ready', () => {
  const cluster = currentCluster();
  cluster.fate = ({ serviceId }) => (serviceId === 'svc' ? 'unhealthy' : 'run');
  cluster.setNode('n2', 'ready', 'pause');
  cluster.create({ name: 'vpn', mode: replicated(1), disruptionBudget: { minAvailable: 1 } }, 'vpn');
  cluster.create({ name: 'web', mode: replicated(1), task: sharer });
  cluster.advance(1_000);
  cluster.afterApply = () => assert.notEqual(cluster.up('vpn').length, 0);
  cluster.setNode('n1', 'ready', 'drain');
  cluster.advance(HOUR_MS);
  cluster.setNode('n2', 'ready', 'active');
  cluster.advance(HOUR_MS);
  assert.deepEqual(
    [...cluster.active('vpn'), ...cluster.active()].map(({ nodeId }) => nodeId),
    ['n2', 'n2'],
  );
});

it('a task that may have written before it was removed binds its slot while the engine cannot tell', () => {
  const cluster = currentCluster();
  const mounts = [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' }] as const;
  cluster.fate = () => 'hang';
  cluster.setNode('n2', 'ready', 'pause');
  cluster.create({ mode: replicated(1), task: makeTaskSpec({ container: { mounts } }) });
  cluster.settle();
  cluster.scale(0);
  cluster.settle();
  changeNode(cluster, 'n1', { description: { runtimes: ['process'] } });
  cluster.setNode('n2', 'ready', 'active');
  cluster.scale(1);
  cluster.advance(HOUR_MS);
  assert.match(cluster.active()[0]?.status.error ?? '', /which has volume data-1/);
});

it('a volume stays with a task that may be starting, although the first one never did', () => {
  const cluster = currentCluster();
  const mounts = [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' }] as const;
  cluster.fate = () => 'hang';
  cluster.setNode('n2', 'ready', 'pause');
  cluster.create({ mode: replicated(1), task: makeTaskSpec({ container: { mounts } }) });
  cluster.advance(1_000);
  cluster.updateImage('new');
  cluster.advance(1_000);
  cluster.setNode('n2', 'ready', 'active');
  cluster.setNode('n1', 'down');
  cluster.advance(1_000);
  assert.match(cluster.active().at(-1)?.status.error ?? '', /which has volume data-1/);
});

it('a fenced task of an earlier spec does not start beside the canary of its slot', () => {
  const cluster = currentCluster();
  cluster.create({ mode: replicated(1), task: makeTaskSpec({ whenCutOff: 'stop' }) });
  cluster.settle();
  for (const task of cluster.up()) cluster.report(task, 'failed');
  cluster.settle();
  cluster.update((spec) => ({ ...spec, task: makeTaskSpec(), canary: { replicas: 1 } }));
  cluster.updateImage('new');
  cluster.advance(60_000);
  assert.equal(cluster.up().length, 1);
});

it('a pending sharer keeps one status while its removed provider waits for another sharer to stop', () => {
  const cluster = currentCluster();
  const task = makeTaskSpec({ shares: [{ kind: 'ipc', service: 'vpn' }] });
  cluster.create({ name: 'vpn', mode: replicated(1) }, 'vpn');
  cluster.create({ name: 'old', mode: replicated(1), task }, 'old');
  cluster.advance(1_000);
  for (const id of ['n1', 'n2']) cluster.setNode(id, 'ready', 'pause');
  cluster.create({ name: 'web', mode: replicated(2), task }, 'web');
  cluster.advance(1_000);
  cluster.scale(2, 'vpn');
  cluster.advance(1_000);
  cluster.stopsAtOnce = false;
  for (const id of ['old', 'vpn']) cluster.remove(id);
  cluster.settle();
  assert.equal(cluster.turn().changed, false);
});

it("a job shows its crash loop in mid-attempt, also if its node's clock is behind", () => {
  const cluster = currentCluster();
  cluster.fate = () => 'failed';
  cluster.create({ mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } });
  cluster.advance(30_000);
  const ended = cluster.tasks().filter(({ desiredState }) => desiredState === 'shutdown');
  const skewed = ended.map((task) => ({ ...task, status: { ...task.status, at: task.status.at - HOUR_MS } }));
  assert.equal(healthOf(cluster, skewed).reason, 'CrashLoop');
});

it("a fenced job's first task waits for the writer of a volume that is named after a node", () => {
  const cluster = currentCluster();
  const mount = { type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data', readOnly: false } as const;
  const task = makeTaskSpec({ whenCutOff: 'stop', container: { mounts: [mount] } });
  cluster.create({ name: 'db', mode: { kind: 'global' }, task });
  cluster.settle();
  const started = () =>
    cluster.tasks('job').filter(({ status }) => ['running', 'complete'].includes(status.state)).length;
  cluster.create(
    { name: 'job', mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 }, task },
    'job',
  );
  cluster.advance(60_000);
  assert.equal(started(), 0);
  cluster.remove();
  cluster.advance(60_000);
  assert.equal(started(), 1);
});

it('an update whose image cannot be pulled keeps failing between its attempts, without a task history', () => {
  const cluster = currentCluster();
  cluster.create({ mode: replicated(1), rollout: { strategy: 'rolling', minReadyMs: 0, paused: false } });
  cluster.settle();
  cluster.fate = ({ spec }) => (spec.container.image === 'missing' ? 'rejected' : 'run');
  cluster.update((spec) => ({
    ...spec,
    update: { ...spec.update, failureAction: 'continue' },
    task: { ...spec.task, container: { ...spec.task.container, image: 'missing' } },
  }));
  cluster.advance(300_000);
  for (let minute = 0; minute < 6; minute++) {
    cluster.advance(60_000);
    const kept = cluster.tasks().filter(({ desiredState }) => desiredState !== 'shutdown');
    assert.equal(cluster.up().length, 1);
    assert.equal(healthOf(cluster, kept).reason, 'CrashLoop');
  }
  // The next attempt has begun, and has not failed yet.
  cluster.fate = () => 'hang';
  cluster.advance(20_000);
  const kept = cluster.tasks().filter(({ desiredState }) => desiredState !== 'shutdown');
  assert.ok(kept.every(({ status }) => status.state !== 'rejected'));
  assert.equal(healthOf(cluster, kept).reason, 'CrashLoop');
});

it('a start-first update keeps failing while a released attempt pulls, without a task history', () => {
  const cluster = currentCluster();
  cluster.create({ mode: replicated(1) });
  cluster.settle();
  cluster.fate = ({ spec }) => (spec.container.image === 'missing' ? 'rejected' : 'run');
  cluster.update((spec) => ({
    ...spec,
    update: { ...spec.update, order: 'start-first', failureAction: 'continue' },
    task: { ...spec.task, container: { ...spec.task.container, image: 'missing' } },
  }));
  cluster.advance(300_000);
  cluster.fate = () => 'hang';
  cluster.advance(20_000);
  const kept = cluster.tasks().filter(({ desiredState }) => desiredState !== 'shutdown');
  assert.ok(kept.every(({ desiredState }) => desiredState === 'running'));
  assert.equal(healthOf(cluster, kept).reason, 'CrashLoop');
});

it("a gang whose member waits for another service's claim says so", () => {
  const cluster = currentCluster();
  const volume = { driverOptions: { type: 'nfs' } };
  const mounts = [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data', volume }] as const;
  const on = (label: string) =>
    makeTaskSpec({
      placement: { constraints: [`node.labels.db==${label}`] },
      container: { mounts },
      whenCutOff: 'stop',
    });
  const mode = { kind: 'replicated-job', maxConcurrent: 2, totalCompletions: 2, gang: true } as const;
  cluster.create({ mode, task: on('never') });
  cluster.settle();
  cluster.create({ name: 'other', mode: replicated(1), task: on('yes') }, 'next');
  cluster.advance(HOUR_MS);
  const context = { view: cluster.store, nowMs: () => cluster.nowMs };
  const [health] = healthViewOf(context as never, cluster.service()).conditions ?? [];
  assert.equal(health?.type, 'Degraded');
  assert.match(health.cause ?? '', /of another service writes its volume/);
});

it("a start counts as slow, also if its node's clock is ahead", () => {
  const cluster = currentCluster();
  cluster.fate = () => 'hang';
  cluster.create({ mode: replicated(1) });
  cluster.advance(120_000);
  const tasks = cluster
    .tasks()
    .map((task) => ({ ...task, status: { ...task.status, at: cluster.nowMs + HOUR_MS } }));
  assert.equal(healthOf(cluster, tasks).reason, 'SlowStart');
});

it('a global service misses the tasks that have failed for good, as long as their nodes are to run them', () => {
  const cluster = currentCluster(3);
  const task = makeTaskSpec();
  cluster.create({
    mode: { kind: 'global' },
    task: { ...task, restart: { ...task.restart, condition: 'none' } },
  });
  cluster.settle();
  const after = (change: () => void): string => {
    change();
    cluster.advance(HOUR_MS);
    const context = { view: cluster.store, nowMs: () => cluster.nowMs };
    const [health] = healthViewOf(context as never, cluster.service()).conditions ?? [];
    return `${health?.type} ${health?.reason}`;
  };
  const end = (nodeId: string, state: 'failed' | 'complete') => () =>
    cluster.report(
      cluster.up().find((one) => one.nodeId === nodeId),
      state,
    );
  assert.deepEqual(
    [
      end('n3', 'failed'),
      end('n2', 'complete'),
      () => cluster.setNode('n3', 'ready', 'drain'),
      end('n1', 'failed'),
    ].map(after),
    ['Degraded TaskFailed', 'Degraded TaskFailed', 'Available Running', 'Unavailable TaskFailed'],
  );
});

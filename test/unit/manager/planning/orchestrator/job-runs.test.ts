/** Jobs with `spec.job`: what Kubernetes' documentation says of Jobs and CronJobs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultRestartPolicy, defaultScheduleConfig } from '../../../../../src/model/defaults.ts';
import { NEW_META, STACK_LABEL } from '../../../../../src/model/meta.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { ScheduleConfig, ServiceSpec } from '../../../../../src/model/spec.ts';
import { jobResults } from '../../../../../src/model/status/job-status.ts';
import { serviceConditions } from '../../../../../src/model/status/service-conditions.ts';
import { isLive, isUp } from '../../../../../src/model/task-state.ts';
import type { JobConfig } from '../../../../../src/model/workload/job-config.ts';
import { type FakeCluster, withImage } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster } from '../../../../support/fixtures/rollout.ts';
import { jobProgress } from '../../../../../src/model/status/rollout-verdict.ts';

const MINUTE = 60_000;
const task = makeTaskSpec({
  container: { image: 'v1' },
  restart: { ...defaultRestartPolicy, delayMs: 1_000 },
});
const completions = (totalCompletions: number, maxConcurrent = totalCompletions) =>
  ({ mode: { kind: 'replicated-job', maxConcurrent, totalCompletions } }) as const;

function jobCluster(job: JobConfig, spec: Partial<ServiceSpec> = {}): FakeCluster {
  const cluster = currentCluster();
  cluster.create({ ...completions(1), task, job, ...spec });
  return cluster;
}

/** It is due every minute, first in one minute. */
function cronCluster(job: JobConfig, schedule: Partial<ScheduleConfig> = {}): FakeCluster {
  const labels = { [STACK_LABEL]: 'shop' };
  return jobCluster(job, { labels, schedule: { ...defaultScheduleConfig, cron: '* * * * *', ...schedule } });
}

const results = (cluster: FakeCluster) => jobResults(cluster.service(), cluster.tasks());
const outcomes = (cluster: FakeCluster): string[] =>
  results(cluster).map(({ reason, outcome }) => reason ?? outcome ?? 'active');
const up = (cluster: FakeCluster): Task[] =>
  cluster
    .tasks()
    .filter(isUp)
    .sort((a, b) => (a.jobIteration ?? 0) - (b.jobIteration ?? 0) || a.slot - b.slot);
const setJob = (cluster: FakeCluster, job: JobConfig): void =>
  cluster.update((spec) => ({ ...spec, job: { ...spec.job, ...job } }));

test('failures count for the whole job, beyond the task history, and the rest is stopped', () => {
  const cluster = jobCluster({ failureLimit: 13 }, completions(3));
  cluster.fate = ({ slot }) => (slot === 2 ? 'run' : 'failed');
  cluster.advance(MINUTE);
  assert.deepEqual([outcomes(cluster), results(cluster)[0]?.failed], [['BackoffLimitExceeded'], 14]);
  assert.deepEqual(cluster.tasks().filter(isLive), []);
});

test('an exit code decides between another attempt, the end of the index, and that of the run', () => {
  const cluster = jobCluster({ failOn: '40-42', failIndexOn: '2' }, completions(3));
  cluster.settle();
  const exit = (exitCode: number): number[] => {
    const { id, nodeId, status: before } = up(cluster)[0] as Task;
    const members = [
      { name: '', state: 'ended', isReady: false, restarts: 0, run: { startedAt: 0, exitCode } },
    ] as const;
    const status = { ...before, state: 'failed', members } as const;
    cluster.apply([{ kind: 'report-task', id, nodeId: nodeId as NodeId, status }]);
    cluster.advance(MINUTE);
    return up(cluster).map(({ slot }) => slot);
  };
  assert.deepEqual([exit(1), exit(2), exit(41)], [[0, 1, 2], [1, 2], []]);
  assert.equal(results(cluster)[0]?.rule, 'PodFailurePolicy');
});

test('a run that a rule completes stops its other tasks, and is complete for all who wait', () => {
  const cluster = jobCluster({ successIndexes: '2' }, { ...completions(9, 2), name: 'migrate' });
  cluster.create(
    {
      name: 'web',
      dependsOn: [{ service: 'migrate', condition: 'completed', required: true, restart: false }],
    },
    'web',
  );
  cluster.fate = ({ slot }) => (slot === 1 ? 'run' : 'complete');
  cluster.advance(MINUTE);
  assert.deepEqual([outcomes(cluster), cluster.tasks().length, up(cluster)], [['complete'], 3, []]);
  assert.deepEqual(cluster.tasks('web').map(isUp), [true]);
  const job = { ...cluster.service(), taskCounts: { running: 0, desired: 0, completed: 2 } };
  assert.equal(serviceConditions(job, cluster.tasks(), [], cluster.nowMs)[0].reason, 'Complete');
  assert.ok(jobProgress(job, cluster.tasks()).isComplete);
});

test('restarts in place count as failures', () => {
  const cluster = jobCluster({ failureLimit: 2 });
  cluster.settle();
  const { id, nodeId, status } = up(cluster)[0] as Task;
  const backOff = (restarts: number): string[] => {
    const members = [{ name: '', state: 'backoff', isReady: false, restarts }] as const;
    cluster.apply([{ kind: 'report-task', id, nodeId: nodeId as NodeId, status: { ...status, members } }]);
    cluster.settle();
    return outcomes(cluster);
  };
  assert.deepEqual([backOff(1), backOff(2), up(cluster)], [['active'], ['BackoffLimitExceeded'], []]);
});

test('the deadline covers all tasks, outlasts a leader, and starts again after a suspension', () => {
  const cluster = jobCluster({ deadlineMs: MINUTE, failureLimit: 0 }, completions(3, 1));
  cluster.fate = ({ slot }) => (slot === 0 ? 'complete' : 'run');
  cluster.advance(50_000);
  setJob(cluster, { suspended: true });
  cluster.advance(10 * MINUTE);
  assert.deepEqual(
    [up(cluster), results(cluster)],
    [[], [{ iteration: 0, active: 0, succeeded: 1, failed: 0 }]],
  );
  setJob(cluster, { suspended: false });
  cluster.advance(59_000);
  cluster.failOver();
  assert.deepEqual(
    up(cluster).map(({ slot }) => slot),
    [1],
  );
  cluster.advance(1_000);
  assert.deepEqual([outcomes(cluster), up(cluster)], [['DeadlineExceeded'], []]);
});

test("a task's own deadline is a failed attempt of a job, and the end of any other task", () => {
  const cluster = jobCluster({ failureLimit: 1 }, { taskDeadlineMs: MINUTE });
  cluster.create({ name: 'pod', taskDeadlineMs: MINUTE }, 'pod');
  cluster.advance(119_000);
  assert.deepEqual([outcomes(cluster), results(cluster)[0]?.failed], [['active'], 1]);
  assert.deepEqual(cluster.tasks('pod').map(isLive), [false]);
  const pod = { ...cluster.service('pod'), taskCounts: { running: 0, desired: 1, completed: 0 } };
  const [{ type, reason }] = serviceConditions(pod, cluster.tasks('pod'), [], cluster.nowMs);
  assert.deepEqual([type, reason], ['Unavailable', 'TaskFailed']);
  cluster.advance(1_000);
  assert.deepEqual(outcomes(cluster), ['BackoffLimitExceeded']);
});

for (const fate of ['complete', 'failed'] as const)
  test(`a job that is ${fate} runs again only for another template`, () => {
    const cluster = jobCluster({ failureLimit: 0, templateDigest: 'one' });
    cluster.fate = () => fate;
    cluster.advance(MINUTE);
    const before = results(cluster);
    cluster.update((spec) => ({ ...withImage(spec, 'v1@pinned'), ...completions(2), labels: { a: 'b' } }));
    setJob(cluster, { failureLimit: 5, templateDigest: 'same-task' });
    for (const id of ['n1', 'n2']) cluster.removeNode(id);
    cluster.addNode('n3');
    cluster.advance(MINUTE);
    assert.deepEqual(results(cluster), before);
    cluster.update((spec) => ({ ...withImage(spec, 'v2'), job: { templateDigest: 'two' } }));
    assert.equal(cluster.service().jobIteration, 1);
  });

test('a job that waited for an object runs once that is there, although its template is the same', () => {
  const cluster = jobCluster({ templateDigest: 'one' }, { task: { ...task, waitsFor: 'waits' } });
  cluster.settle();
  cluster.update((spec) => ({ ...spec, task }));
  cluster.settle();
  assert.deepEqual(cluster.tasks().map(isUp), [true]);
});

test('runs overlap, each with its own template, deadline and result', () => {
  const cluster = cronCluster({ overlap: true, deadlineMs: 150_000 });
  cluster.advance(MINUTE);
  cluster.updateImage('v2');
  cluster.advance(MINUTE);
  cluster.report(up(cluster)[0] as Task, 'failed');
  cluster.advance(MINUTE);
  assert.deepEqual(
    up(cluster).map(({ jobIteration, spec }) => `${jobIteration} ${spec.container.image}`),
    ['1 v1', '2 v2', '3 v2'],
  );
  cluster.report(up(cluster)[2] as Task, 'complete');
  cluster.advance(30_000);
  assert.deepEqual(outcomes(cluster), ['DeadlineExceeded', 'active', 'complete']);
});

for (const image of ['v1', 'v2'])
  test(`the failures of an open run of v1 count for the health of a job that has ${image}`, () => {
    const cluster = cronCluster({ overlap: true });
    cluster.advance(MINUTE);
    cluster.updateImage(image);
    cluster.advance(MINUTE);
    cluster.fate = ({ jobIteration }) => (jobIteration === 1 ? 'failed' : 'run');
    cluster.advance(10_000);
    const view = { ...cluster.service(), taskCounts: { running: 1, desired: 1, completed: 0 } };
    assert.equal(serviceConditions(view, cluster.tasks(), [], cluster.nowMs)[0].reason, 'CrashLoop');
  });

test('runs do not overlap under a quota, which counts only one', () => {
  const cluster = cronCluster({ overlap: true });
  const object = { id: 'sh*', meta: NEW_META, limits: { tasks: 1 } };
  cluster.apply([{ kind: 'create', table: 'quota', object }]);
  cluster.advance(3 * MINUTE);
  assert.equal(up(cluster).length, 1);
});

test('replace ends the run in progress, and forgets it', () => {
  const cluster = cronCluster({}, { whenRunning: 'replace' });
  cluster.advance(3 * MINUTE);
  assert.deepEqual(
    [outcomes(cluster), up(cluster).map(({ jobIteration }) => jobIteration)],
    [['active'], [3]],
  );
});

for (const [startDeadlineMs, late] of [
  [40_000, ['active']],
  [20_000, []],
] as const) {
  test(`a run that had to wait starts within its deadline of ${startDeadlineMs} ms`, () => {
    const cluster = cronCluster({}, { startDeadlineMs });
    cluster.advance(150_000);
    cluster.report(up(cluster)[0] as Task, 'complete');
    cluster.settle();
    assert.deepEqual(outcomes(cluster), ['complete', ...late]);
  });

  test(`a run that was due during a suspension starts within its deadline of ${startDeadlineMs} ms`, () => {
    const cluster = cronCluster({}, { startDeadlineMs, suspended: true });
    cluster.advance(210_000);
    cluster.update((spec) => ({
      ...spec,
      schedule: { ...(spec.schedule as ScheduleConfig), suspended: false },
    }));
    cluster.settle();
    assert.deepEqual(outcomes(cluster), late);
  });
}

test('the history keeps the newest runs of each outcome with their tasks, until they expire', () => {
  const cluster = cronCluster({ failureLimit: 0, keepCompleted: 7, keepFailed: 0, ttlMs: 20 * MINUTE });
  cluster.fate = ({ jobIteration }) => (jobIteration === 10 ? 'failed' : 'complete');
  cluster.advance(10 * MINUTE);
  const kept = [3, 4, 5, 6, 7, 8, 9];
  assert.deepEqual(
    results(cluster).map(({ iteration }) => iteration),
    kept,
  );
  assert.deepEqual(
    cluster
      .tasks()
      .map(({ jobIteration = 0 }) => jobIteration)
      .sort((a, b) => a - b),
    kept,
  );
  assert.equal(cluster.service().scheduleStatus?.lastRun?.outcome, 'failed');
  cluster.update((spec) => ({
    ...spec,
    schedule: { ...(spec.schedule as ScheduleConfig), suspended: true },
  }));
  cluster.advance(19 * MINUTE);
  assert.deepEqual([results(cluster), cluster.tasks()], [[], []]);
});

test('a finished job is removed after its time to live, but not while a service waits for it', () => {
  const cluster = jobCluster({ ttlMs: MINUTE, failureLimit: 0 }, { name: 'migrate' });
  const dependsOn = [{ service: 'migrate', condition: 'completed', required: true, restart: false }] as const;
  cluster.create({ name: 'web', dependsOn }, 'web');
  cluster.create({ name: 'other', ...completions(1), job: { ttlMs: MINUTE } }, 'other');
  cluster.fate = ({ serviceId }) => (serviceId === 'svc' ? 'failed' : 'complete');
  const names = (): string[] => [...cluster.store.all('service')].map(({ spec }) => spec.name).sort();
  cluster.advance(MINUTE - 1);
  assert.deepEqual(names(), ['migrate', 'other', 'web']);
  cluster.advance(MINUTE);
  assert.deepEqual(names(), ['migrate', 'web']);
  cluster.remove('web');
  cluster.advance(MINUTE);
  assert.deepEqual(names(), []);
});

test('a drain moves each of two overlapping runs, and counts no failure', () => {
  const cluster = cronCluster({ overlap: true, failureLimit: 0 });
  cluster.advance(2 * MINUTE);
  cluster.addNode('n3');
  for (const id of ['n1', 'n2']) cluster.setNode(id, 'ready', 'drain');
  cluster.advance(1_000);
  assert.deepEqual(
    up(cluster).map(({ jobIteration, nodeId }) => `${jobIteration} ${nodeId}`),
    ['1 n3', '2 n3'],
  );
  assert.deepEqual(outcomes(cluster), ['active', 'active']);
});

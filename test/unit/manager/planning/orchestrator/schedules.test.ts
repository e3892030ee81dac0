/** Schedules of jobs: when runs begin, whoever leads and whatever the clocks do. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { defaultRestartPolicy, defaultScheduleConfig } from '../../../../../src/model/defaults.ts';
import type { JobRun, ScheduleStatus } from '../../../../../src/model/objects.ts';
import type { ScheduleConfig, ServiceMode, ServiceSpec } from '../../../../../src/model/spec.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const one = { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } as const;

/** A cluster at 2027-01-15T08:00Z whose tasks complete at once. */
function clusterWith(schedule: Partial<ScheduleConfig>, mode: ServiceMode = one): FakeCluster {
  const cluster = new FakeCluster();
  cluster.fate = () => 'complete';
  cluster.create({
    mode,
    schedule: { ...defaultScheduleConfig, cron: '@hourly', ...schedule },
    task: makeTaskSpec({ restart: { ...defaultRestartPolicy, delayMs: 1_000, maxAttempts: 2 } }),
  });
  return cluster;
}

function statusOf(cluster: FakeCluster): ScheduleStatus {
  const { scheduleStatus } = cluster.service();
  assert.ok(scheduleStatus !== undefined);
  return scheduleStatus;
}

/** Every run that begins from now on. */
function watchRuns(cluster: FakeCluster): JobRun[] {
  const runs: JobRun[] = [];
  let last = cluster.service().jobIteration;
  cluster.afterApply = () => {
    const service = cluster.store.get('service', 'svc');
    if (service === undefined || service.jobIteration === last) return;
    last = service.jobIteration;
    runs.push(service.scheduleStatus?.lastRun as JobRun);
  };
  return runs;
}

const change = (spec: Partial<ScheduleConfig>) => (before: ServiceSpec) => ({
  ...before,
  schedule: { ...(before.schedule as ScheduleConfig), ...spec },
});

test('a scheduled job runs when it is due, not when it is created', () => {
  const cluster = clusterWith({ cron: '30 9 * * *', timeZone: 'Europe/Paris' });
  cluster.advance(29 * MINUTE_MS);
  assert.deepEqual(cluster.tasks(), []);
  const dueAt = Date.parse('2027-01-15T08:30Z');
  assert.equal(statusOf(cluster).nextAt, dueAt);
  cluster.advance(MINUTE_MS);
  assert.deepEqual(
    cluster.tasks().map(({ status }) => status.state),
    ['complete'],
  );
  const { lastRun, nextAt } = statusOf(cluster);
  assert.deepEqual(lastRun, { dueAt, startedAt: dueAt, endedAt: dueAt, outcome: 'complete' });
  assert.equal(nextAt, dueAt + 24 * HOUR_MS);
  cluster.advance(23 * HOUR_MS);
  assert.equal(cluster.tasks().length, 1, 'nothing runs in between');
});

test('former runs stay as history, as long as other ended tasks', () => {
  const cluster = clusterWith({});
  cluster.advance(12 * HOUR_MS);
  const tasks = cluster.tasks();
  assert.equal(tasks.length, 5);
  assert.deepEqual(new Set(tasks.map((task) => task.jobIteration)), new Set([8, 9, 10, 11, 12]));
});

test('a failed run keeps to the restart policy, and the next one comes all the same', () => {
  const cluster = clusterWith({});
  cluster.fate = () => 'failed';
  cluster.advance(HOUR_MS + MINUTE_MS);
  assert.equal(cluster.tasks().length, 3);
  assert.equal(statusOf(cluster).lastRun?.outcome, 'failed');
  cluster.fate = () => 'complete';
  cluster.advance(HOUR_MS);
  assert.equal(statusOf(cluster).lastRun?.outcome, 'complete');
});

test('a run that is due during the previous one is skipped, or replaces it', () => {
  for (const whenRunning of ['forbid', 'replace'] as const) {
    const cluster = clusterWith({ whenRunning });
    const runs = watchRuns(cluster);
    cluster.fate = () => 'run';
    cluster.advance(3 * HOUR_MS);
    const running = cluster.tasks().filter((task) => task.status.state === 'running');
    assert.equal(running.length, 1);
    assert.equal(runs.length, whenRunning === 'forbid' ? 1 : 3);
    const leftOut = { dueAt: cluster.nowMs, reason: 'running' };
    assert.deepEqual(statusOf(cluster).leftOut, whenRunning === 'forbid' ? leftOut : undefined);
    cluster.fate = () => 'complete';
    cluster.advance(HOUR_MS);
    assert.equal(runs.length, whenRunning === 'forbid' ? 2 : 4);
  }
});

test('a run that ended in the moment the next one is due does not hold it up', () => {
  const cluster = clusterWith({});
  const runs = watchRuns(cluster);
  cluster.fate = () => 'run';
  cluster.advance(2 * HOUR_MS - 1);
  cluster.nowMs += 1;
  cluster.fate = () => 'complete';
  cluster.work();
  cluster.settle();
  assert.equal(runs.length, 2);
});

test('of what was missed while nobody led, the last one is made up for, unless it is too late', () => {
  for (const [startDeadlineMs, begins] of [
    [undefined, true],
    [31 * MINUTE_MS, true],
    [29 * MINUTE_MS, false],
  ] as const) {
    const cluster = clusterWith(startDeadlineMs === undefined ? {} : { startDeadlineMs });
    const runs = watchRuns(cluster);
    cluster.failOver(50 * HOUR_MS + 30 * MINUTE_MS);
    const dueAt = cluster.nowMs - 30 * MINUTE_MS;
    cluster.settle();
    if (begins) assert.deepEqual(runs, [{ dueAt, startedAt: cluster.nowMs }]);
    else assert.deepEqual([runs, statusOf(cluster).leftOut], [[], { dueAt, reason: 'late' }]);
    assert.equal(statusOf(cluster).nextAt, dueAt + HOUR_MS);
  }
});

test('an update changes what the next run does, begins none, and ends none', () => {
  const cluster = clusterWith({});
  cluster.fate = () => 'run';
  cluster.advance(HOUR_MS);
  const runs = watchRuns(cluster);
  cluster.updateImage('other');
  cluster.update((spec) => spec);
  cluster.rollback();
  cluster.updateImage('other');
  cluster.settle();
  assert.deepEqual(runs, []);
  assert.equal(cluster.tasks()[0]?.status.state, 'running');
  cluster.fate = () => 'complete';
  cluster.advance(HOUR_MS);
  assert.equal(runs.length, 1);
  assert.equal(cluster.tasks().at(-1)?.spec.container.image, 'other');
  cluster.update((spec) => ({ ...spec, task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } }));
  cluster.settle();
  assert.equal(runs.length, 2, 'one that is forced runs it now');
  assert.equal(statusOf(cluster).lastRun?.dueAt, undefined);
});

test('a suspended schedule has no runs, and those of the time are not made up for', () => {
  const cluster = clusterWith({});
  const runs = watchRuns(cluster);
  cluster.update(change({ suspended: true }));
  cluster.advance(5 * HOUR_MS + MINUTE_MS);
  assert.equal(statusOf(cluster).nextAt, undefined);
  cluster.update(change({ suspended: false }));
  cluster.settle();
  assert.deepEqual(runs, []);
  cluster.advance(HOUR_MS);
  assert.equal(runs.length, 1);
});

test('a job that is given a schedule, or loses it, does not run for that', () => {
  const cluster = new FakeCluster();
  cluster.fate = () => 'complete';
  cluster.create({ mode: one });
  cluster.settle();
  const runs = watchRuns(cluster);
  cluster.update((spec) => ({ ...spec, schedule: { ...defaultScheduleConfig, cron: '@hourly' } }));
  cluster.settle();
  assert.equal(statusOf(cluster).lastRun?.outcome, 'complete');
  cluster.update(({ schedule: _former, ...spec }) => spec);
  cluster.advance(2 * HOUR_MS);
  assert.deepEqual(runs, []);
  cluster.updateImage('other');
  cluster.settle();
  assert.equal(runs.length, 1, 'without a schedule every update runs a job');
  assert.equal(cluster.tasks().at(-1)?.status.state, 'complete');
});

test('a global job runs on every node, including those that have not reconnected to a new leader yet', () => {
  const cluster = clusterWith({}, { kind: 'global-job' });
  for (const id of ['n1', 'n2', 'n3']) cluster.setNode(id, 'unknown');
  cluster.advance(HOUR_MS);
  assert.equal(statusOf(cluster).lastRun?.endedAt, undefined);
  for (const id of ['n1', 'n2']) cluster.setNode(id, 'ready');
  cluster.setNode('n3', 'down');
  cluster.settle();
  assert.equal(statusOf(cluster).lastRun?.outcome, 'complete');
  assert.equal(cluster.tasks().length, 2);
  cluster.setNode('n3', 'ready');
  cluster.settle();
  assert.equal(cluster.tasks().length, 2, 'who comes after the run waits for the next one');
  cluster.advance(HOUR_MS);
  assert.equal(cluster.tasks().length, 5);
});

test('daylight saving: a nightly job runs once each night', () => {
  for (const change of ['2027-03-26T12:00Z', '2027-10-29T12:00Z']) {
    const cluster = new FakeCluster();
    cluster.nowMs = Date.parse(change);
    cluster.fate = () => 'complete';
    const schedule = { ...defaultScheduleConfig, cron: '30 2 * * *', timeZone: 'Europe/Paris' };
    cluster.create({ mode: one, schedule });
    const runs = watchRuns(cluster);
    cluster.advance(4 * 24 * HOUR_MS);
    assert.equal(runs.length, 4);
  }
});

/** Times are in minutes. `cut` loses the leader within an iteration, before or after its plan is committed. */
type Event =
  | { readonly kind: 'pass'; readonly minutes: number }
  | { readonly kind: 'fail-over'; readonly offsetMs: number }
  | { readonly kind: 'down'; readonly minutes: number };

const anyEvent: fc.Arbitrary<Event> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('pass'), minutes: fc.integer({ min: 0, max: 200 }) }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('fail-over'),
      offsetMs: fc.integer({ min: -90_000, max: 90_000 }),
    }),
  },
  fc.record({ kind: fc.constant('down'), minutes: fc.integer({ min: 1, max: 500 }) }),
);

test('whoever leads, with clocks a little apart: a due time has one run, and only downtime costs any', async () => {
  await fc.assert(
    fc.property(
      fc.array(anyEvent, { maxLength: 40 }),
      fc.constantFrom('*/7 * * * *', '13 */2 * * *'),
      (events, cron) => {
        const cluster = clusterWith({ cron });
        const runs = watchRuns(cluster);
        let isComplete = true;
        /** How far the present leader's clock is ahead. */
        let offsetMs = 0;
        for (const event of events) {
          if (event.kind === 'pass') cluster.advance(event.minutes * MINUTE_MS);
          else if (event.kind === 'down') {
            cluster.failOver(event.minutes * MINUTE_MS);
            isComplete = false;
          } else {
            cluster.failOver(event.offsetMs - offsetMs);
            offsetMs = event.offsetMs;
          }
          cluster.settle();
          const due = runs.map((run) => run.dueAt as number);
          assert.deepEqual(
            due,
            [...new Set(due)].toSorted((a, b) => a - b),
            'a due time ran twice, or out of order',
          );
          for (const run of runs) assert.ok(run.startedAt >= (run.dueAt as number));
          if (!isComplete || due.length < 2) continue;
          const gaps = due.slice(1).map((at, index) => at - (due[index] as number));
          const longest = cron.startsWith('*') ? 7 * MINUTE_MS : 2 * HOUR_MS;
          assert.ok(Math.max(...gaps) <= longest, `a run was lost: ${gaps.join()}`);
        }
      },
    ),
    { numRuns: 150 },
  );
});

test('a clock that was far ahead holds nothing up once it is right again', () => {
  for (const days of [1, 3, 400]) {
    const cluster = clusterWith({});
    cluster.jump(days * 24 * HOUR_MS);
    cluster.settle();
    cluster.jump(-days * 24 * HOUR_MS);
    const runs = watchRuns(cluster);
    cluster.advance(HOUR_MS);
    assert.equal(runs.length, 1, `after ${days} days`);
  }
});

test('a clock that was far behind repeats no run once it is right again', () => {
  const cluster = clusterWith({});
  const runs = watchRuns(cluster);
  cluster.advance(HOUR_MS + MINUTE_MS);
  for (const days of [-400, 400]) {
    cluster.jump(days * 24 * HOUR_MS);
    cluster.settle();
  }
  assert.equal(runs.length, 1);
  cluster.advance(HOUR_MS);
  assert.equal(runs.length, 2);
});

/**
 * The runs of a job with `spec.job`: their limits, results and history (ADR 120).
 * Invariants:
 * 1. A run gets its result once. After that none of its tasks starts, whatever becomes of the spec or of the tasks.
 * 2. Failures are counted from the run's tasks, which the reaper keeps for that.
 * 3. Only the runs that have an open record have live tasks.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { JobFailure, JobRecord, Service, Task } from '../../../model/objects.ts';
import { holdsNewTasks } from '../../../model/status/dependency-status.ts';
import { isFailedAttempt, runCounts, tasksOfRun } from '../../../model/status/job-status.ts';
import { isCompleted, isDesired, isLive } from '../../../model/task-state.ts';
import type { JobConfig } from '../../../model/workload/job-config.ts';
import type { ReplicatedJob } from '../../../model/workload/jobs.ts';
import { stopTask } from '../replacement/replace.ts';
import { asOfRun } from '../replacement/template.ts';
import type { StateView } from '../../state/view.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import { type PlanBuilder, updateService, wakeBy } from './plan-builder.ts';
import { removeAllTasks } from './replicated.ts';
import { isLastRunOpen, withRunEnded } from './schedules.ts';
import { byCreation } from '../../../model/slots/slot.ts';
import { exceedsFailedIndexes, failedWith, meetsSuccessRule } from './job-rules.ts';

/** Kubernetes' defaults. */
const KEPT = { complete: 3, failed: 1 } as const;
/** A finished job stays at least this long, so that whoever waits for it sees its result. */
const TTL_MIN_MS = 5_000;
/** The end of a dependant's wait does not plan the job again. */
const AWAITED_RECHECK_MS = 10_000;

type Settings = NonNullable<JobRecord['settings']>;
/** Starts and restarts the tasks of one run. Returns whether it is still in progress. */
type SlotPlanner = (service: Service, tasks: readonly Task[], mode: ReplicatedJob) => boolean;

export function planJobRuns(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  settings: Settings,
  planSlots: SlotPlanner,
): void {
  const tasks = [...view.tasksOfService(service.id)];
  const current = service.jobIteration ?? 0;
  const open = knownRuns(service, settings);
  const runs = open.map((run) =>
    run.endedAt === undefined
      ? planRun(builder, view, service, run, tasksOfRun(tasks, run.iteration), settings, planSlots)
      : run,
  );
  const kept = service.scheduleStatus === undefined ? runs : keptRuns(builder, runs, settings.job);
  for (const task of tasks) {
    const run = runs.find(({ iteration }) => iteration === (task.jobIteration ?? 0));
    if (run !== undefined && !kept.includes(run)) stopTask(builder, view, task, 'removal');
    else if (run !== undefined && run.endedAt === undefined) continue;
    else if (run?.outcome === 'failed' && isDesired(task) && !isCompleted(task))
      stopTask(builder, view, task, 'surplus', { finished: true });
    else if ((task.jobIteration ?? 0) !== current || isLive(task)) stopTask(builder, view, task, 'surplus');
  }
  const { outcome, endedAt } = runs.find(({ iteration }) => iteration === current) ?? {};
  const next = { ...service, jobRuns: kept };
  if (
    outcome !== undefined &&
    endedAt !== undefined &&
    isLastRunOpen(service.scheduleStatus ?? { plannedAt: 0 })
  )
    updateService(builder, withRunEnded(next, outcome, endedAt));
  else if (!deepEqual(kept, service.jobRuns ?? [])) updateService(builder, next);
  else if (
    service.scheduleStatus === undefined &&
    runs.some((run) => hasExpired(builder, run, settings.job.ttlMs))
  )
    removeUnlessAwaited(builder, view, service);
}

function removeUnlessAwaited(builder: PlanBuilder, view: StateView, service: Service): void {
  const isAwaited = [...view.all('service')].some(
    ({ spec, dependencyStatus }) =>
      dependencyStatus?.hold !== undefined &&
      spec.dependsOn?.some((one) => one.service === service.spec.name),
  );
  if (isAwaited) wakeBy(builder, builder.context.nowMs + AWAITED_RECHECK_MS);
  else {
    updateService(builder, { ...service, pendingDelete: true });
    removeAllTasks(builder, view, service);
  }
}

/** The stored runs, with the current one if it has just begun. A job without a schedule has no other. */
function knownRuns(service: Service, settings: Settings): readonly JobRecord[] {
  const { jobRuns = [], jobIteration: iteration = 0, scheduleStatus } = service;
  const current = jobRuns.find((run) => run.iteration === iteration);
  if (scheduleStatus === undefined) return [current ?? { iteration }];
  if (current !== undefined || !isLastRunOpen(scheduleStatus)) return jobRuns;
  const { dueAt } = scheduleStatus.lastRun ?? {};
  return [...jobRuns, { iteration, ...(dueAt !== undefined && { dueAt }), settings }];
}

function planRun(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  { startedAt: since, ...run }: JobRecord,
  tasks: readonly Task[],
  latest: Settings,
  planSlots: SlotPlanner,
): JobRecord {
  const { nowMs } = builder.context;
  const { mode, job } = run.settings ?? latest;
  const { succeeded, failed } = runCounts(tasks);
  const startedAt = since ?? nowMs;
  const ended = (reason?: JobFailure): JobRecord => ({
    ...run,
    startedAt,
    endedAt: nowMs,
    succeeded,
    failed,
    ...(reason === undefined ? { outcome: 'complete' } : { outcome: 'failed', reason }),
  });
  if (succeeded < mode.totalCompletions && failedWith(view, tasks, job.failOn).length > 0)
    return { ...ended('BackoffLimitExceeded'), rule: 'PodFailurePolicy' };
  const isExhausted = failed + restartsInPlace(tasks) > (job.failureLimit ?? Infinity);
  if (isExhausted && succeeded < mode.totalCompletions) return ended('BackoffLimitExceeded');
  if (exceedsFailedIndexes(view, tasks, job))
    return { ...ended('FailedIndexes'), rule: 'MaxFailedIndexesExceeded' };
  if (meetsSuccessRule(tasks, job)) return { ...ended(), rule: 'SuccessPolicy' };
  if (latest.job.suspended === true && (succeeded === 0 || succeeded < mode.totalCompletions)) {
    for (const task of tasks) if (!isCompleted(task)) stopTask(builder, view, task, 'surplus');
    return run;
  }
  if (succeeded >= mode.totalCompletions) return ended();
  const own = asOfRun(view, service, run.iteration, tasks.toSorted(byCreation).at(-1));
  const awaitsDependencies = holdsNewTasks(own);
  const dueMs = awaitsDependencies
    ? Infinity
    : surelyDueAt(startedAt, job.deadlineMs ?? Infinity, builder.context);
  if (nowMs >= dueMs) return ended('DeadlineExceeded');
  if (!planSlots(own, giveUpIndexes(builder, view, tasks, job), mode))
    return ended(job.failureLimit === undefined ? 'FailedIndexes' : 'BackoffLimitExceeded');
  if (dueMs < Infinity) wakeBy(builder, dueMs);
  return awaitsDependencies ? run : { ...run, startedAt };
}

/** Gives up the indexes whose exit codes allow no other attempt. Returns the tasks as they are after that. */
function giveUpIndexes(
  builder: PlanBuilder,
  view: StateView,
  tasks: readonly Task[],
  job: JobConfig,
): Task[] {
  const last = new Set(failedWith(view, tasks, job.failIndexOn));
  for (const task of last) stopTask(builder, view, task, 'ended', { finished: true });
  return tasks.map((task) => (last.has(task) ? { ...task, desiredState: 'shutdown', finished: true } : task));
}

/** The failures of containers that did not end their task. */
function restartsInPlace(tasks: readonly Task[]): number {
  return tasks
    .filter((task) => isLive(task) || isFailedAttempt(task))
    .flatMap(({ status }) => status.members ?? [])
    .reduce((sum, { restarts, state }) => sum + restarts + Number(state === 'backoff'), 0);
}

/** The scheduled runs that are in progress, or within the history limits and their time to live. */
function keptRuns(builder: PlanBuilder, runs: readonly JobRecord[], job: JobConfig): JobRecord[] {
  const room = { complete: job.keepCompleted ?? KEPT.complete, failed: job.keepFailed ?? KEPT.failed };
  const isKept = (run: JobRecord): boolean =>
    run.outcome === undefined ||
    (!hasExpired(builder, run, (run.settings?.job ?? job).ttlMs) && room[run.outcome]-- > 0);
  return runs.toReversed().filter(isKept).reverse();
}

/** Whether the run ended at least `ttlMs` ago. If it has yet to, its service is planned again then. */
function hasExpired(builder: PlanBuilder, { endedAt }: JobRecord, ttlMs: number | undefined): boolean {
  if (endedAt === undefined || ttlMs === undefined) return false;
  const dueMs = surelyDueAt(endedAt, Math.max(ttlMs, TTL_MIN_MS), builder.context);
  if (builder.context.nowMs < dueMs) wakeBy(builder, dueMs);
  return builder.context.nowMs >= dueMs;
}

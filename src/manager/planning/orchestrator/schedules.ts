/**
 * Cron schedules for jobs: starts a run when one is due, and stores the time of the next.
 * Invariants:
 * 1. What is due derives only from the stored spec and status, so a new leader continues where the last one stopped.
 * 2. A single change both starts a run and advances the next time, so each due time has at most one run.
 * 3. If several times were missed, for lack of a leader or because the clock was set, only the last is made up.
 */
import { assertDefined } from '../../../base/assert.ts';
import { type Cron, lastTime, nextTime, parseCron } from '../../../model/cron.ts';
import { matchesPattern } from '../../../model/access/caller.ts';
import { type JobRun, type ScheduleStatus, type Service, STACK_LABEL } from '../../../model/objects.ts';
import { holdsNewTasks } from '../../../model/status/dependency-status.ts';
import { JOB_RUNS_MAX } from '../../../model/workload/job-config.ts';
import type { ScheduleConfig } from '../../../model/spec.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { holdStart } from './hold.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  updateService,
  wakeBy,
  type PlanBuilder,
} from './plan-builder.ts';

/** Plans the runs of scheduled jobs. Must follow `planJobs`, which records when a run has ended. */
export function planSchedules(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    const { spec, scheduleStatus: status } = service;
    if (spec.schedule === undefined || status === undefined || service.pendingDelete) continue;
    planSchedule(builder, view, service, spec.schedule, status);
  }
  return finishPlan(builder);
}

function planSchedule(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  schedule: ScheduleConfig,
  status: ScheduleStatus,
): void {
  const { nowMs } = builder.context;
  const { nextAt } = status;
  if (nextAt === undefined) return;
  if (nowMs < nextAt) {
    const missedAt = postponedRun(service, status);
    if (missedAt !== null && skipReason(view, service, schedule, missedAt, nowMs) === null) {
      const { leftOut: _made, ...scheduleStatus } = status;
      updateService(builder, withRun({ ...service, scheduleStatus }, nowMs, missedAt));
      wakeBy(builder, nextAt);
    } else if (isOfClockAhead(schedule, status, nextAt, nowMs)) {
      updateService(builder, { ...service, scheduleStatus: plannedFrom(schedule, status, nowMs) });
    } else wakeBy(builder, nextAt);
    return;
  }
  const dueAt = lastTime(cronOf(schedule), schedule.timeZone, nextAt, nowMs);
  const planned = { ...service, scheduleStatus: plannedFrom(schedule, status, nowMs) };
  // A clock that went back and returned passes the last run's time again.
  if (dueAt === status.lastRun?.dueAt) return updateService(builder, planned);
  const reason = skipReason(view, service, schedule, dueAt, nowMs);
  if (reason === null) {
    updateService(builder, withRun(planned, nowMs, dueAt));
    return;
  }
  const leftOut = { dueAt, reason };
  updateService(builder, { ...planned, scheduleStatus: { ...planned.scheduleStatus, leftOut } });
  builder.notes.push({
    message: 'scheduled run skipped',
    fields: { service: service.spec.name, ...leftOut },
  });
}

/** Why the run due at `dueAt` is skipped, or null if it starts. */
function skipReason(
  view: StateView,
  service: Service,
  { startDeadlineMs, whenRunning }: ScheduleConfig,
  dueAt: number,
  nowMs: number,
): 'late' | 'running' | null {
  if (startDeadlineMs !== undefined && nowMs - dueAt > startDeadlineMs) return 'late';
  if (!hasOpenRun(service)) return null;
  const mayStart = service.spec.job?.overlap === true ? mayOverlap(view, service) : whenRunning === 'replace';
  return mayStart ? null : 'running';
}

/** A quota counts one run of a job, and a run that waits for dependencies has not begun. */
function mayOverlap(view: StateView, service: Service): boolean {
  const open = service.jobRuns?.filter(({ endedAt }) => endedAt === undefined) ?? [];
  if (open.length >= JOB_RUNS_MAX || holdsNewTasks(service)) return false;
  const stack = service.spec.labels[STACK_LABEL];
  return stack === undefined || ![...view.all('quota')].some(({ id }) => matchesPattern(id, stack));
}

/** With `spec.job`, the time of the run that had to wait for the last one; otherwise null. */
function postponedRun({ spec }: Service, { leftOut, lastRun }: ScheduleStatus): number | null {
  if (spec.job === undefined || leftOut?.reason !== 'running') return null;
  return leftOut.dueAt > (lastRun?.startedAt ?? 0) ? leftOut.dueAt : null;
}

/** Whether any run of a scheduled job is in progress. */
export function hasOpenRun({ scheduleStatus, jobRuns = [] }: Service): boolean {
  return (
    (scheduleStatus !== undefined && isLastRunOpen(scheduleStatus)) ||
    jobRuns.some(({ endedAt }) => endedAt === undefined)
  );
}

/**
 * Whether `nextAt` was computed by a clock that was ahead: it lies beyond the next two occurrences. Nearer times are
 * kept, so that setting the clock back slightly does not repeat a run.
 */
function isOfClockAhead(
  schedule: ScheduleConfig,
  { plannedAt }: ScheduleStatus,
  nextAt: number,
  nowMs: number,
): boolean {
  if (nowMs >= plannedAt) return false;
  const cron = cronOf(schedule);
  return nextAt > nextTime(cron, schedule.timeZone, nextTime(cron, schedule.timeZone, nowMs));
}

function cronOf({ cron }: ScheduleConfig): Cron {
  const read = parseCron(cron);
  return assertDefined(read.ok ? read.value : null, 'schedules are checked before they are stored');
}

/** The status with `nextAt` set to the first occurrence after `nowMs`. */
function plannedFrom(
  schedule: ScheduleConfig | undefined,
  status: Omit<ScheduleStatus, 'plannedAt'>,
  nowMs: number,
): ScheduleStatus {
  const { nextAt: _passed, ...rest } = status;
  if (schedule === undefined || schedule.suspended) return { ...rest, plannedAt: nowMs };
  return { ...rest, plannedAt: nowMs, nextAt: nextTime(cronOf(schedule), schedule.timeZone, nowMs) };
}

/** The schedule status for a new service, or for the service `before` when it gets `schedule`. */
export function scheduled(
  schedule: ScheduleConfig | undefined,
  before: Service | null,
  nowMs: number,
): ScheduleStatus {
  if (before === null) return plannedFrom(schedule, {}, nowMs);
  const { scheduleStatus, meta, spec } = before;
  // The job's unscheduled execution counts as its last run.
  if (scheduleStatus === undefined)
    return plannedFrom(schedule, { lastRun: { startedAt: meta.updatedAt } }, nowMs);
  const isSame = (key: keyof ScheduleConfig): boolean => spec.schedule?.[key] === schedule?.[key];
  if (!isSame('cron') || !isSame('timeZone')) return plannedFrom(schedule, scheduleStatus, nowMs);
  if (isSame('suspended')) return scheduleStatus;
  // With `spec.job`, what was due during a suspension counts as missed.
  const makesUp = spec.job !== undefined && spec.schedule?.suspended === true;
  return plannedFrom(schedule, scheduleStatus, makesUp ? Math.min(scheduleStatus.plannedAt, nowMs) : nowMs);
}

/** Whether the last run is still in progress. */
export function isLastRunOpen({ lastRun }: ScheduleStatus): boolean {
  return lastRun !== undefined && lastRun.endedAt === undefined;
}

/** The job with a new run, scheduled for `dueAt` or started manually. The previous run's tasks become history, unless runs overlap. */
export function withRun(service: Service, startedAt: number, dueAt?: number): Service {
  const { scheduleStatus: status, ...rest } = service;
  const lastRun: JobRun = { ...(dueAt === undefined ? {} : { dueAt }), startedAt };
  const overlaps = service.spec.job?.overlap === true && dueAt !== undefined;
  const jobRuns = service.jobRuns?.filter(({ endedAt }) => overlaps || endedAt !== undefined);
  return holdStart({
    ...rest,
    ...(jobRuns && { jobRuns }),
    jobIteration: (service.jobIteration ?? 0) + 1,
    ...(status === undefined ? {} : { scheduleStatus: { ...status, lastRun } }),
  });
}

/** The job with the outcome of its last run recorded. */
export function withRunEnded(service: Service, outcome: 'complete' | 'failed', endedAt: number): Service {
  const { scheduleStatus: status } = service;
  if (status?.lastRun === undefined) return service;
  return { ...service, scheduleStatus: { ...status, lastRun: { ...status.lastRun, endedAt, outcome } } };
}

/** The job with its last run in progress again, because a task of it has come back with its node. */
export function withRunResumed(service: Service): Service {
  const { scheduleStatus: status } = service;
  if (status?.lastRun === undefined) return service;
  const { endedAt: _endedAt, outcome: _outcome, ...lastRun } = status.lastRun;
  return { ...service, scheduleStatus: { ...status, lastRun } };
}

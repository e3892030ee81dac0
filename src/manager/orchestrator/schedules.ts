/**
 * PURE: schedules of jobs. Begins a run when one is due, and keeps the time of the next one.
 *
 * Invariants:
 * 1. What is due derives from the stored spec and status alone, so that a new leader goes on where the last one was.
 * 2. One change begins a run and moves the next time on: a due time has one run at most, whoever leads.
 * 3. Of several times that passed, because nobody led or the clock was set, only the last one is made up for.
 */
import { assertDefined } from '../../base/assert.ts';
import { type Cron, lastTime, nextTime, parseCron } from '../../model/cron.ts';
import type { JobRun, ScheduleStatus, Service } from '../../model/objects.ts';
import type { ScheduleConfig } from '../../model/spec.ts';
import type { Plan, PlanContext } from '../state/planner.ts';
import type { StateView } from '../state/view.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  updateService,
  wakeBy,
  type PlanBuilder,
} from './plan-builder.ts';

/** Plans the runs of every service with a schedule. Comes after the jobs, which tell when a run is over. */
export function planSchedules(view: StateView, context: PlanContext): Plan {
  const draft = newPlanBuilder(context);
  for (const service of eachService(draft, view)) {
    const { spec, scheduleStatus: status } = service;
    if (spec.schedule === undefined || status === undefined || service.pendingDelete) continue;
    planSchedule(draft, service, spec.schedule, status);
  }
  return finishPlan(draft);
}

function planSchedule(
  draft: PlanBuilder,
  service: Service,
  schedule: ScheduleConfig,
  status: ScheduleStatus,
): void {
  const { nowMs } = draft.context;
  const { nextAt } = status;
  if (nextAt === undefined) return;
  if (nowMs < nextAt) {
    if (isOfClockAhead(schedule, status, nextAt, nowMs)) {
      updateService(draft, { ...service, scheduleStatus: plannedFrom(schedule, status, nowMs) });
    } else wakeBy(draft, nextAt);
    return;
  }
  const dueAt = lastTime(cronOf(schedule), schedule.timeZone, nextAt, nowMs);
  const planned = { ...service, scheduleStatus: plannedFrom(schedule, status, nowMs) };
  const reason = whyNot(schedule, status, dueAt, nowMs);
  if (reason === null) {
    updateService(draft, withRun(planned, nowMs, dueAt));
    return;
  }
  const leftOut = { dueAt, reason };
  updateService(draft, { ...planned, scheduleStatus: { ...planned.scheduleStatus, leftOut } });
  draft.notes.push({ message: 'scheduled run left out', fields: { service: service.spec.name, ...leftOut } });
}

/** Why the run that was due at `dueAt` does not begin. */
function whyNot(
  { startDeadlineMs, whenRunning }: ScheduleConfig,
  status: ScheduleStatus,
  dueAt: number,
  nowMs: number,
): 'late' | 'running' | null {
  if (startDeadlineMs !== undefined && nowMs - dueAt > startDeadlineMs) return 'late';
  return whenRunning === 'forbid' && isRunning(status) ? 'running' : null;
}

/**
 * Whether the next time comes from a clock that was ahead: it is further away than the time after the next. Nearer
 * ones stand, so that a clock that is set back a little gives no time a second run.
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

/** The status with the first time after `nowMs` as the next one. */
function plannedFrom(
  schedule: ScheduleConfig | undefined,
  status: Omit<ScheduleStatus, 'plannedAt'>,
  nowMs: number,
): ScheduleStatus {
  const { nextAt: _passed, ...rest } = status;
  if (schedule === undefined || schedule.suspended) return { ...rest, plannedAt: nowMs };
  return { ...rest, plannedAt: nowMs, nextAt: nextTime(cronOf(schedule), schedule.timeZone, nowMs) };
}

/** The status of a service that is made with the schedule, or given it in place of `before`. */
export function scheduled(
  schedule: ScheduleConfig | undefined,
  before: Service | null,
  nowMs: number,
): ScheduleStatus {
  if (before === null) return plannedFrom(schedule, {}, nowMs);
  const { scheduleStatus, meta, spec } = before;
  // What the job did without a schedule was its last run.
  if (scheduleStatus === undefined)
    return plannedFrom(schedule, { lastRun: { startedAt: meta.updatedAt } }, nowMs);
  const isSame = (['cron', 'timeZone', 'suspended'] as const).every(
    (key) => spec.schedule?.[key] === schedule?.[key],
  );
  return isSame ? scheduleStatus : plannedFrom(schedule, scheduleStatus, nowMs);
}

/** Whether the last run goes on. */
export function isRunning({ lastRun }: ScheduleStatus): boolean {
  return lastRun !== undefined && lastRun.endedAt === undefined;
}

/** The job with a new run, due at `dueAt` or asked for. The tasks of the one before are of the past. */
export function withRun(service: Service, startedAt: number, dueAt?: number): Service {
  const { scheduleStatus: status, ...rest } = service;
  const lastRun: JobRun = { ...(dueAt === undefined ? {} : { dueAt }), startedAt };
  return {
    ...rest,
    jobIteration: (service.jobIteration ?? 0) + 1,
    ...(status === undefined ? {} : { scheduleStatus: { ...status, lastRun } }),
  };
}

/** The job after its last run. */
export function withRunEnded(service: Service, outcome: 'complete' | 'failed', endedAt: number): Service {
  const { scheduleStatus: status } = service;
  if (status?.lastRun === undefined) return service;
  return { ...service, scheduleStatus: { ...status, lastRun: { ...status.lastRun, endedAt, outcome } } };
}

/**
 * The verdict on a service's rollout, for the CLI's wait, atomic deployments and conditions.
 *
 * They differ in the tasks that they count. Conditions describe what serves, so any version counts. The CLI counts the
 * current spec. An atomic deployment gives up the way back when it succeeds, so its tasks must also be healthy.
 */
import type { ServiceView } from '../api.ts';
import type { Service, Task } from '../objects.ts';
import { countsAsRunning } from '../slots/task-phase.ts';
import { hasEnded, isActive } from '../task-state.ts';
import { isJob } from '../workload/service-mode.ts';
import { hasSucceededEarly } from './job-status.ts';

export interface SlotTally {
  readonly done: number;
  readonly desired: number;
  /** Whether tasks beyond the desired ones have yet to end. */
  readonly hasSurplus?: boolean;
}

const UPDATE_VERDICTS = {
  updating: 'updating',
  paused: 'paused',
  rollback_started: 'rolling-back',
  rollback_paused: 'rollback-paused',
  rollback_completed: 'rolled-back',
} as const;

export interface RolloutVerdict {
  /** The update decides unless it has completed; then the slots do. */
  readonly state: (typeof UPDATE_VERDICTS)[keyof typeof UPDATE_VERDICTS] | 'progressing' | 'converged';
  /** Whether every slot is done, even if the update is still monitored or has failed. */
  readonly isFilled: boolean;
}

export function rolloutVerdict(
  { updateStatus }: Pick<Service, 'updateStatus'>,
  { done, desired, hasSurplus = false }: SlotTally,
): RolloutVerdict {
  const isFilled = done >= desired;
  const update = updateStatus?.state ?? 'completed';
  if (update !== 'completed') return { state: UPDATE_VERDICTS[update], isFilled };
  return { state: isFilled && !hasSurplus ? 'converged' : 'progressing', isFilled };
}

/** Whether the task is all that its slot needs: it runs, or it has completed for good, as a migration does. */
export function fillsSlot({ spec, runsOnce }: Pick<ServiceView, 'spec' | 'runsOnce'>, task: Task): boolean {
  if (task.status.state === 'complete') return isJob(spec) || task.finished === true;
  return !isJob(spec) && runsOnce !== true && isActive(task) && countsAsRunning(task);
}

export interface JobProgress extends SlotTally {
  /** The tasks of the current run. */
  readonly own: readonly Task[];
  readonly active: number;
  readonly isComplete: boolean;
}

/** How far the current run of a job has come. A job has runs in place of updates. */
export function jobProgress(service: ServiceView, tasks: readonly Task[]): JobProgress {
  const { mode } = service.spec;
  const own = tasks.filter(
    (task) => task.jobIteration === service.jobIteration && task.desiredState !== 'remove',
  );
  const completed = own.filter((task) => fillsSlot(service, task));
  const done =
    mode.kind === 'replicated-job' ? new Set(completed.map(({ slot }) => slot)).size : completed.length;
  const all = mode.kind === 'replicated-job' ? mode.totalCompletions : service.taskCounts.desired;
  const isEarly = hasSucceededEarly(service);
  const desired = isEarly ? done : all;
  const active = own.filter((task) => !hasEnded(task) && !isEarly).length;
  const { state } = rolloutVerdict({}, { done, desired, hasSurplus: active > 0 });
  // A global job desires nothing until its tasks have been created.
  return { own, done, desired, active, isComplete: state === 'converged' && desired > 0 };
}

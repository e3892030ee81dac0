/** What the managers record about a service's updates, schedule and scaling. */
import type { ServiceMode } from '../spec.ts';
import type { JobConfig } from '../workload/job-config.ts';
import type { Stored, UpdateMessage } from './codes.ts';

export type UpdateState =
  'updating' | 'paused' | 'completed' | 'rollback_started' | 'rollback_paused' | 'rollback_completed';

export interface UpdateStatus {
  readonly state: UpdateState;
  readonly startedAt: number;
  readonly completedAt?: number;
  readonly message: string;
  /** What `message` means. Read it with update-codes.ts. */
  readonly messageCode?: Stored<UpdateMessage>;
  /** The number of slots to update when the update began: the denominator of the failure ratio. */
  readonly slots?: number;
  /** What protection of volumes an automatic rollback has ended. */
  readonly warnings?: readonly string[];
}

/** Whether an update or a rollback is in progress, and not paused. */
export function isUpdating(status: UpdateStatus | undefined): boolean {
  return status?.state === 'updating' || status?.state === 'rollback_started';
}

/** Whether an update or a rollback is paused. */
export function isPaused(status: UpdateStatus | undefined): boolean {
  return status?.state === 'paused' || status?.state === 'rollback_paused';
}

/** One run of a scheduled job. Times are the leader's, in wall-clock milliseconds. */
export interface JobRun {
  /** When it was due; absent for a manual run. */
  readonly dueAt?: number;
  readonly startedAt: number;
  /** Absent, like `outcome`, while the run is in progress. The outcome is `complete` if every task completed. */
  readonly endedAt?: number;
  readonly outcome?: 'complete' | 'failed';
}

/** Why a run failed, in Kubernetes' words. */
export type JobFailure = 'BackoffLimitExceeded' | 'DeadlineExceeded' | 'FailedIndexes';
export type JobRule = 'PodFailurePolicy' | 'MaxFailedIndexesExceeded' | 'SuccessPolicy';

/** A run of a job with `spec.job`. Times are the leader's, in wall-clock milliseconds. */
export interface JobRecord extends Omit<JobRun, 'startedAt'> {
  /** The `jobIteration` of its tasks, where an absent one is 0. */
  readonly iteration: number;
  /** When it began or was last resumed. Absent while it is suspended, or waits for its dependencies. */
  readonly startedAt?: number;
  /** The counts when it ended. */
  readonly succeeded?: number;
  readonly failed?: number;
  readonly reason?: JobFailure;
  /** The rule that ended it early. It refines `reason`, whose values released clients know. */
  readonly rule?: JobRule;
  /** A scheduled run keeps the settings that it began with. */
  readonly settings?: {
    readonly mode: Extract<ServiceMode, { readonly kind: 'replicated-job' }>;
    readonly job: JobConfig;
  };
}

/** The progress of a rollout that has a deadline. Absent while it is paused or waits for dependencies. */
export interface RolloutStatus {
  readonly specVersion: number;
  /** `stalled` ends with the next progress, and `complete` only with the next spec. */
  readonly state: 'progressing' | 'stalled' | 'complete';
  /** The most slots that have had an available, up-to-date task at once. */
  readonly available: number;
  /** When the rollout began or last made progress, by the leader's clock. */
  readonly progressAt: number;
}

/** The state of a scheduled job. Times are the leader's, in wall-clock milliseconds. */
export interface ScheduleStatus {
  /** When the next run is due. Absent: never. */
  readonly nextAt?: number;
  /** The time from which `nextAt` was computed. */
  readonly plannedAt: number;
  readonly lastRun?: JobRun;
  /** The last skipped run: the previous one was still `running`, or it was `late` for its start deadline. */
  readonly leftOut?: { readonly dueAt: number; readonly reason: 'running' | 'late' };
}

/** The last change of a service's replicas by autoscaling. */
export interface AutoscaleStatus {
  /** By the leader's wall clock, milliseconds. */
  readonly at: number;
  readonly from: number;
  readonly to: number;
  readonly reason: string;
}

/** What automatic image updates have done to a service. */
export interface AutoUpdateStatus {
  /** The last update, at the leader's wall-clock milliseconds. */
  readonly last?: { readonly at: number; readonly digest: string };
  /** Digests that were rolled back, oldest first. They are not tried again. */
  readonly rejected: readonly string[];
  /** Why the service may not run its tag's latest digest; empty if it does. */
  readonly problem: string;
}

/** The settings of a job as a whole. */

/** Gives each run of a replicated job one final result, and limits the run as a whole (ADR 120). */
export interface JobConfig {
  /** More failed tasks and restarts in place than this fail the run. Absent: only the restart policy limits them. */
  readonly failureLimit?: number;
  /** Exit codes of the main container, such as `1,3-5`, that fail the run at once. */
  readonly failOn?: string;
  /** Exit codes after which the task's index gets no other attempt. */
  readonly failIndexOn?: string;
  /** More indexes without an attempt left than this fail the run at once. */
  readonly failedIndexLimit?: number;
  /** The run is complete once these indexes, such as `0,2-4`, have succeeded. */
  readonly successIndexes?: string;
  /** The run is complete once this many indexes have succeeded: of `successIndexes`, if that is set. */
  readonly successCount?: number;
  /** The run fails once it has been active for this long. Resuming starts the time again. */
  readonly deadlineMs?: number;
  /** The run's tasks are stopped, and no other starts. What has completed stays so. */
  readonly suspended?: boolean;
  /** This long after its end, a scheduled run is deleted, and a job without a schedule removed. */
  readonly ttlMs?: number;
  /** A run that is due starts beside those in progress, whatever `schedule.whenRunning` says. */
  readonly overlap?: boolean;
  /** How many scheduled runs with each outcome are kept. Absent: 3 and 1. */
  readonly keepCompleted?: number;
  readonly keepFailed?: number;
  /** Identifies the template that the task was made from. While it stays the same, no update runs the job again. */
  readonly templateDigest?: string;
}

/** The rules that end a run, or one of its indexes, early. */
export const JOB_RULES = [
  'failOn',
  'failIndexOn',
  'failedIndexLimit',
  'successIndexes',
  'successCount',
] as const;

/** The most runs of a job that overlap, and the most that are kept with each outcome. */
export const JOB_RUNS_MAX = 100;

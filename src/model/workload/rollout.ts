/** How a service's tasks are ordered, and how many of them may be missing or extra. */

/** A number of tasks, or a percentage of the service's replicas. */
export type TaskCount = number | `${number}%`;

/**
 * Stable identity. The slots are 1 to the replica count, and never have two tasks at once. Scaling removes the highest
 * slots, and an update goes from the highest down. A task's ordinal is its slot less one, plus `firstOrdinal`.
 */
export interface IdentityConfig {
  /** `ordered`: a slot starts once all lower ones are ready, and is removed once all higher ones are gone. */
  readonly start: 'ordered' | 'parallel';
  /** Absent: 0. */
  readonly firstOrdinal?: number;
  /** Updates leave this many of the lowest slots as they are. */
  readonly partition?: number;
}

/** Makes updates go by availability alone: a failing task holds one within its limits, but never pauses it (ADR 120). */
export interface RolloutConfig {
  /** `recreate`: no new task starts until all old ones have ended. `on-delete`: a task is updated when it is removed. */
  readonly strategy: 'rolling' | 'recreate' | 'on-delete';
  /** No task is updated, and replacements run what their slot ran. */
  readonly paused?: boolean;
  /** After this long without progress, the rollout is reported as stalled. It goes on all the same. */
  readonly progressDeadlineMs?: number;
}

/** A container label that changes with the annotations of a pod's template, so that they replace its tasks. */
export const ANNOTATIONS_LABEL = 'swarmd.annotations';

/** Limits the tasks that drains and rebalancing stop. Exactly one of the counts is set; percentages round up. */
export interface DisruptionBudget {
  readonly minAvailable?: TaskCount;
  readonly maxUnavailable?: TaskCount;
  /** The services of a stack with the same group count their tasks together. */
  readonly group?: string;
}

/** Multiplies the restart delay by `factor` for each failure in a row. */
export interface RestartBackoff {
  readonly factor: number;
  readonly maxDelayMs: number;
  /** A task that has run this long resets the delay. Absent: 10 minutes. */
  readonly resetAfterMs?: number;
}

export const defaultRestartBackoff: RestartBackoff = { factor: 2, maxDelayMs: 5 * 60_000 };

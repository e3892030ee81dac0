/** Hard limits on how a service's tasks are distributed. A node without the attribute gets no task. */

/** The task counts of any two values of the attribute differ by `maxSkew` at most. */
export interface SpreadLimit {
  /** A spread key such as `node.labels.zone`. */
  readonly key: string;
  readonly maxSkew: number;
  /** While the eligible nodes have fewer values than this, the missing ones count as having no task. */
  readonly minDomains?: number;
  /** Only values that have a task count, also for `minDomains`, so one without room and tasks holds up no other. */
  readonly ignoreEmpty?: boolean;
}

/** At most `max` tasks run on the nodes that have the same value of the attribute. */
export interface ReplicaLimit {
  readonly key: string;
  readonly max: number;
}

/** The keys of limits that make each node a group of its own. All others are spread keys. */
export const nodeLimitKeys: readonly string[] = ['node.hostname', 'node.id'];

/** The most spread limits, and the most replica limits, of a service. */
export const PLACEMENT_LIMITS_MAX = 16;

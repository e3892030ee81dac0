/** Hard limits on how a service's tasks are distributed. A node without the attribute gets no task. */

/** The task counts of any two values of the attribute differ by `maxSkew` at most. */
export interface SpreadLimit {
  /** A spread key such as `node.labels.zone`. */
  readonly key: string;
  readonly maxSkew: number;
  /** While the eligible nodes have fewer values than this, the missing ones count as having no task. */
  readonly minDomains?: number;
}

/** At most `max` tasks run on the nodes that have the same value of the attribute. */
export interface ReplicaLimit {
  readonly key: string;
  readonly max: number;
}

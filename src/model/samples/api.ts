/**
 * The time series behind charts: the methods `samples.usage` and `samples.traffic`.
 *
 * Answers are columnar. Point `i` of a column covers the `stepMs` from `startMs + i * stepMs`, and is null if nothing
 * was measured then. All columns of an answer have `points` entries.
 */

/** The default interval between samples, which is the step of the last hour. */
export const FINE_STEP_MS = 15_000;
/** The values of `--sample-interval`. Each divides the next coarser step. */
export const SAMPLE_INTERVALS_MS: Readonly<Record<string, number>> = {
  '1s': 1_000,
  '5s': 5_000,
  '15s': FINE_STEP_MS,
  '30s': 30_000,
  '1m': 60_000,
  off: 0,
};
export const FINE_SPAN_MS = 3_600_000;
/** The step of the last day. */
export const MEDIUM_STEP_MS = 300_000;
export const MEDIUM_SPAN_MS = 24 * 3_600_000;
/** The step of everything older. */
export const COARSE_STEP_MS = 1_800_000;
export const COARSE_SPAN_MS = 7 * 24 * 3_600_000;
/** The most members in a breakdown. */
export const MEMBERS_MAX = 10;
/** The most deployments in an answer; the latest are returned. */
export const DEPLOYMENTS_MAX = 200;

export type Column = readonly (number | null)[];

/** A range has the finest step that is still kept at its beginning. */
export interface SampleRange {
  /** The length of the range; at most a week. Default: an hour. */
  readonly rangeMs?: number;
  /** Its end, as Unix time. Default: now. */
  readonly untilMs?: number;
}

/** Ids are full ids. They may name an ended task, or a removed service or node. */
export type UsageScope =
  | { readonly kind: 'cluster' }
  | { readonly kind: 'node' | 'service' | 'task'; readonly id: string }
  | { readonly kind: 'stack'; readonly name: string };

export interface UsageParams extends SampleRange {
  readonly scope: UsageScope;
  /**
   * Also returns up to this many of the largest members: the nodes of the cluster, the services of a stack, or the tasks
   * of a service or node. A caller with stack patterns gets its services in place of the nodes.
   * At most {@link MEMBERS_MAX}. Default: 0.
   */
  readonly members?: number;
  /** What makes a member large. Default: `cpu`. */
  readonly rankBy?: 'cpu' | 'memory';
}

/** Sums over tasks, averaged over each step. */
export interface UsageColumns {
  /** In CPUs: 1 is one busy core. */
  readonly cpu: Column;
  readonly memoryBytes: Column;
  /** Null for process tasks, which have no network of their own. */
  readonly receivedBytesPerSecond: Column;
  readonly sentBytesPerSecond: Column;
  /** The number of tasks that failed or exited and were replaced during each step. */
  readonly restarts: Column;
}

export interface UsageMember extends UsageColumns {
  readonly kind: 'node' | 'service' | 'task';
  readonly id: string;
  /** A hostname, a service's name or `service.slot`; also of an object that no longer exists. */
  readonly name: string;
}

/** An absent field is unknown, or unlimited. */
export interface UsageAmounts {
  readonly cpu?: number;
  readonly memoryBytes?: number;
}

/** A change of what a service runs. */
export interface DeploymentMark {
  readonly atMs: number;
  readonly kind: 'create' | 'update' | 'rollback';
  readonly serviceId: string;
  /** The service's name. */
  readonly name: string;
}

/** Why an answer has less than was asked for. */
export interface SampleNotice {
  /**
   * - `not-kept`: a limit on memory, or on the number of series, was reached.
   * - `partial`: the sums cover only the stacks that the caller may see.
   * - `not-stored`: this manager cannot write its samples to disk.
   */
  readonly kind: 'not-kept' | 'partial' | 'not-stored';
  /** A sentence to show beside the chart. */
  readonly message: string;
}

export interface SampleFrame {
  readonly startMs: number;
  readonly stepMs: number;
  readonly points: number;
  /** Oldest first. */
  readonly deployments: readonly DeploymentMark[];
  readonly notices: readonly SampleNotice[];
}

export interface UsageSamples extends SampleFrame {
  readonly total: UsageColumns;
  /** Largest first. */
  readonly members: readonly UsageMember[];
  /** The number of members that have samples in the range; 0 unless members were requested. */
  readonly memberCount: number;
  /** The sums over the tasks that run now. `limit` needs a limit on each of them. */
  readonly reserved: UsageAmounts;
  readonly limit: UsageAmounts;
  /** What the node, or the ready nodes of the cluster, have now. */
  readonly capacity: UsageAmounts;
}

export interface TrafficParams extends SampleRange {
  readonly serviceId: string;
  /** The host and path of one of its routes, such as `shop.example.com/api`. Default: all of them together. */
  readonly route?: string;
}

export interface TrafficSamples extends SampleFrame {
  readonly requestsPerSecond: Column;
  /** Responses with a status of 500 or more. */
  readonly errorsPerSecond: Column;
  /** Percentiles of the latency, from the merged histograms of all routers. Null in a step without requests. */
  readonly p50Ms: Column;
  readonly p95Ms: Column;
  readonly p99Ms: Column;
}

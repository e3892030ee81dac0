/**
 * The API of frameworks: outside schedulers that are offered free resources (docs/reference/framework-api.md).
 *
 * A framework holds one stream, `framework.subscribe`. Its calls name that stream and return null, with the status 202; their
 * results are events on the stream. A call that names a closed stream fails with FAILED_PRECONDITION and
 * `details.reason` `stream`.
 */
import type { Labels, Meta } from '../meta.ts';
import type { PortConfig, RuntimeKind, TaskSpec } from '../spec.ts';

/** Streams {@link FrameworkEvent}s as one JSON object per line, and ends with an `{"error": ...}` line. */
export const SUBSCRIBE_METHOD = 'framework.subscribe';

/** The role that every framework may use. */
export const DEFAULT_ROLE = '*';

/**
 * The stream ends only with an error. Subscribe again after UNAVAILABLE, NO_LEADER, RESOURCE_EXHAUSTED or a broken
 * connection. CONFLICT means that a newer stream took its place, and NOT_FOUND that the framework was removed.
 */
export interface SubscribeParams {
  /** Unique in the cluster, and the stack of the framework's tasks. An existing framework of this name is resumed. */
  readonly name: string;
  /** Resumes only the framework with this id, and fails with NOT_FOUND if it was removed. */
  readonly frameworkId?: string;
  /** Default: `['*']`. */
  readonly roles?: readonly string[];
  /** How long its tasks run on without a stream, before the framework is removed. Default: 0. */
  readonly failoverTimeoutMs?: number;
}

export interface Resources {
  /** Billionths of a core. */
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  /** Counts by kind, such as `gpu`. */
  readonly generic: Readonly<Record<string, number>>;
}

/** Free resources of one node, which no other framework is offered until this one answers. */
export interface Offer {
  readonly id: string;
  readonly role: string;
  readonly nodeId: string;
  readonly hostname: string;
  /** The node's labels. */
  readonly attributes: Labels;
  readonly platform: { readonly os: string; readonly architecture: string };
  readonly runtimes: readonly RuntimeKind[];
  readonly resources: Resources;
}

/** `T` with every member optional, at any depth. */
type Sparse<T> = T extends readonly (infer Item)[]
  ? readonly Sparse<Item>[]
  : T extends string
    ? string extends T
      ? string
      : T extends object
        ? string
        : T
    : T extends object
      ? { readonly [K in keyof T]?: Sparse<T[K]> }
      : T;

/** A task to run once, on the node of the offers. */
export interface Launch {
  /** Names the task in statuses and calls; its service is `FRAMEWORK_NAME`. Free again once its end is acknowledged. */
  readonly name: string;
  /** As in a service, with the same defaults. `resources.reservations` is what it takes of the offers, and is required. */
  readonly task: Sparse<Omit<TaskSpec, 'restart' | 'shares'>>;
  readonly labels?: Labels;
  /** Ports on the task's node. */
  readonly ports?: readonly Sparse<Omit<PortConfig, 'publishMode'>>[];
  /** Credentials for pulling the image, in the format of `X-Registry-Auth`. */
  readonly registryAuth?: string;
}

/** All but `starting` and `running` are terminal. `error`: the launch was refused. `lost`: it may be tried again. */
export type LaunchState = 'starting' | 'running' | 'finished' | 'failed' | 'killed' | 'lost' | 'error';

export function isTerminal(state: LaunchState): boolean {
  return state !== 'starting' && state !== 'running';
}

export type StatusReason =
  /** With `error`. A `duplicate-name` says nothing about the task that has the name. */
  | 'invalid-launch'
  | 'duplicate-name'
  | 'exceeds-offer'
  | 'refused'
  /** With `lost`. */
  | 'invalid-offer'
  | 'unschedulable'
  | 'node-lost'
  | 'unknown-task'
  /** With `killed`. */
  | 'requested'
  | 'preempted'
  | 'node-drained'
  | 'removed';

export interface LaunchStatus {
  /** {@link Launch.name} */
  readonly name: string;
  readonly state: LaunchState;
  readonly reason?: StatusReason;
  /** For people; may be empty. */
  readonly message: string;
  /** Absent if no task was created. */
  readonly taskId?: string;
  readonly nodeId?: string;
  readonly exitCode?: number;
  /** Absent unless the task runs and has a health check. */
  readonly healthy?: boolean;
  /** If present, the status is repeated until it is acknowledged, and holds back the task's next one. */
  readonly uuid?: string;
}

export type FrameworkEvent =
  /** Always the first. The current status of every task whose end is not acknowledged follows. */
  | {
      readonly kind: 'subscribed';
      readonly frameworkId: string;
      readonly streamId: string;
      readonly heartbeatMs: number;
    }
  | { readonly kind: 'offers'; readonly offers: readonly Offer[] }
  | { readonly kind: 'rescind'; readonly offerId: string }
  | { readonly kind: 'status'; readonly status: LaunchStatus }
  | { readonly kind: 'heartbeat' };

/** From the event `subscribed`. */
export interface StreamRef {
  readonly frameworkId: string;
  readonly streamId: string;
}

export interface Answer extends StreamRef {
  readonly offerIds: readonly string[];
  /** How long the unused resources are not offered to this framework again. Default: 5 s. At most 365 days. */
  readonly refuseMs?: number;
}

export interface FrameworkView {
  readonly id: string;
  readonly meta: Meta;
  readonly name: string;
  readonly roles: readonly string[];
  readonly failoverTimeoutMs: number;
  /** The name of the caller that created it. */
  readonly owner: string;
  readonly isConnected: boolean;
  /** Without a stream: when it is removed, in wall-clock milliseconds. */
  readonly expiresAt?: number;
  readonly isSuppressed: boolean;
  /** Its tasks that have not ended, and what they reserve. */
  readonly tasks: number;
  readonly used: Resources;
  /** Its largest share of any resource of the cluster, from 0 to 1. */
  readonly dominantShare: number;
  /** Offers that it has not answered. */
  readonly offers: number;
  /** Tasks with a status that it has not acknowledged. */
  readonly unacknowledged: number;
}

export interface RoleView {
  readonly role: string;
  readonly weight: number;
  /** The names of the frameworks that subscribed with it. */
  readonly frameworks: readonly string[];
}

/**
 * Summaries: one small row for each node, service and task, and a stream of their changes. A client that shows a
 * whole cluster reads these instead of the objects, which are many times larger.
 */
import type { Awaited } from '../problems/awaited.ts';
import type { NodeSpec, ServiceSpec } from '../spec.ts';
import type { DeletedMount } from '../status/node-description.ts';
import type { DesiredState, TaskState } from '../task-state.ts';
import type { ProblemCode } from '../problems/codes.ts';

/**
 * `broken`: something that should run does not. `troubled`: it runs in part, or the next failure breaks it. `notice`:
 * intended or temporary.
 */
export type Severity = 'broken' | 'troubled' | 'notice' | 'fine';

/** What is wrong with a node or a service. */
export interface Problem {
  /** Absent in responses of 0.4.0 and earlier. */
  readonly code: ProblemCode;
  readonly severity: Exclude<Severity, 'fine'>;
  /** A predicate of the object's name: `runs 0 of 2 tasks`. */
  readonly what: string;
  /** The underlying error; may be empty. */
  readonly why: string;
  /** What to do; may be empty. */
  readonly help: string;
  /** The failed task that `why` comes from. */
  readonly taskId?: string;
  readonly awaits?: Awaited;
}

export interface NodeSummary {
  readonly id: string;
  readonly name: string;
  /** The version of the node object. */
  readonly version: number;
  readonly severity: Severity;
  readonly problems: readonly Problem[];
  readonly role: NodeSpec['role'];
  readonly availability: NodeSpec['availability'];
  /** `ready`, `down`, `disconnected` or `unknown`. */
  readonly state: string;
  /** When it entered that state; absent while it is ready. */
  readonly since?: number;
  /** Managers only. */
  readonly manager?: { readonly leader: boolean; readonly reachable: boolean };
  /** Tasks that have not ended and are not being stopped. */
  readonly tasks: number;
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly reservedNanoCpus: number;
  readonly reservedMemoryBytes: number;
  /** The types of its conditions, such as `DiskPressure`. Absent if it has none. */
  readonly conditions?: readonly string[];
  /** Absent if there are none. */
  readonly deletedMounts?: readonly DeletedMount[];
}

export interface ServiceSummary {
  readonly id: string;
  readonly name: string;
  /** Empty outside stacks. */
  readonly stack: string;
  /** Changes whenever the service or one of its tasks does. */
  readonly revision: number;
  readonly specVersion: number;
  readonly mode: ServiceSpec['mode']['kind'] | 'selector';
  readonly severity: Severity;
  /** The reason of its first condition, such as `Unschedulable`. */
  readonly reason: string;
  /** A label of one or two words. */
  readonly state: string;
  readonly problems: readonly Problem[];
  readonly running: number;
  readonly desired: number;
  readonly completed: number;
  /** Outdated tasks of a global service that stay until their nodes take new tasks. Absent: none. */
  readonly skipped?: number;
  /** The image, the command of a process, or a selector. */
  readonly work: string;
  /** As `service ls` prints them. */
  readonly ports: string;
  /** One of its published ports, at which nodes would take their tasks' calls to the router. */
  readonly insidePort?: number;
  /** When its spec last changed. */
  readonly changedAt: number;
}

export interface TaskSummary {
  readonly id: string;
  readonly serviceId: string;
  /** Empty until it is assigned. */
  readonly nodeId: string;
  /** 0 for a global service. */
  readonly slot: number;
  readonly state: TaskState;
  readonly desiredState: DesiredState;
  /** When it entered its state. */
  readonly since: number;
  readonly severity: Severity;
  /** Why it is in that state, or what went wrong; may be empty. */
  readonly reason: string;
  /** Set if it has failed with an exit code other than 0. */
  readonly exitCode?: number;
  /** Whether it runs its service's current task spec. An update replaces the others. */
  readonly isCurrent: boolean;
  readonly isCanary?: true;
  /** It waits for its node, so `state` may be outdated. */
  readonly isUnreachable?: true;
}

/** Selects tasks by id of service or node, or by name of stack. Without any of these, all. */
export interface TaskFilter {
  readonly service?: string;
  readonly node?: string;
  readonly stack?: string;
  /** Include tasks that have ended. */
  readonly ended?: boolean;
}

/** The rows to send. */
export interface SummarySelection {
  readonly nodes: boolean;
  readonly services: boolean;
  readonly tasks: TaskFilter | null;
}

export interface ClusterSummary {
  readonly nodes: readonly NodeSummary[];
  readonly services: readonly ServiceSummary[];
  readonly tasks: readonly TaskSummary[];
}

/** Kinds of objects that have no summary. A watch says only that one of a kind changed. */
export const topics = [
  'cluster',
  'stack',
  'route',
  'network',
  'volume',
  'secret',
  'config',
  'identity',
  'audit',
] as const;
export type Topic = (typeof topics)[number];

/** A message of `cluster.watch`. Its rows are new or changed. */
export interface WatchMessage extends ClusterSummary {
  /** The rows replace all earlier ones. Set in the first message. */
  readonly reset?: true;
  /** The ids of rows that are gone, or have left the selection. */
  readonly removed: readonly string[];
  readonly changed: readonly Topic[];
  /** The manager's clock. */
  readonly atMs: number;
  /** False while the manager knows no leader: its rows may be old, and changes fail. */
  readonly hasLeader: boolean;
}

/** A watch sends a message at least this often, so that a client notices a dead connection. */
export const WATCH_HEARTBEAT_MS = 10_000;

/** The most watches that one caller may have open on one manager. */
export const WATCHES_MAX = 512;

/** A watch of tasks alone reports no topics: a page has several of those, and needs to hear of a topic once. */
export function wantsTopics({ nodes, services, tasks }: SummarySelection): boolean {
  return nodes || services || !tasks;
}

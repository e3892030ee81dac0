/**
 * The reconciler's types: the record of a task, events and effects.
 *
 * Invariants:
 * - A task has at most one operation in flight (`busy`).
 * - `observed` is the runtime's last report, or 'unknown' if the task must be inspected again.
 * - `status.state` only moves forward, except when a task is resumed (resume.ts).
 */
import type { ErrorCode } from '../../base/errors.ts';
import type { TaskId } from '../../model/ids.ts';
import type { ContainerStatus, PortMapping, Task, TaskStatus } from '../../model/objects.ts';
import type { MemberStatus } from '../../model/pod.ts';
import type { CodedError, ExitCause, ReportedError, TaskWarning } from '../../model/status/codes.ts';
import type { TaskInPlace } from '../../model/workload/in-place.ts';
import { isBetweenRuns, isStarting, wholeMember } from '../../model/status/restarts.ts';
import type { PortFault } from '../../model/routes/port-faults.ts';
import type { Mount, RuntimeKind } from '../../model/spec.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { isTerminalState } from '../../model/task-state.ts';

/** A task's state as reported by its runtime, plus the results of its probes. */
export interface Observation {
  readonly taskId: TaskId;
  readonly phase: 'created' | 'running' | 'exited';
  readonly container: ContainerStatus;
  readonly ports: readonly PortMapping[];
  /** `unready`: the task keeps running but receives no traffic. */
  readonly health?: 'starting' | 'healthy' | 'unready' | 'unhealthy';
  /** It is created, in the container of an earlier task, whose files a removal would lose. */
  readonly isInherited?: true;
  /** Why it is not healthy. */
  readonly reason?: string;
  /** What `reason` means. Absent: `Other`. */
  readonly reasonCode?: ReportedError;
  /** It is unhealthy by a probe, a hook or a sidecar. Unlike a health check, those get no more time. */
  readonly isFinal?: true;
  /** What its health check last printed, if that makes it unhealthy. */
  readonly checkOutput?: string;
  /** Pods only: an operation that some of its containers still need. */
  readonly needs?: 'create' | 'start' | 'stop';
  /** Pods only, while starting: a description of the container it is waiting for. */
  readonly waitsFor?: string;
  /** Pods only: the main container has not started, or no longer exists. */
  readonly main?: 'created' | 'missing';
  /** Pods only: the names of the containers that run. The main one's is ''. */
  readonly running?: readonly string[];
  /** This and the next four only for pods whose containers end one by one (pod-restarts.ts). */
  readonly members?: readonly MemberStatus[];
  /** The containers whose health check fails. */
  readonly unhealthy?: readonly { readonly name: string; readonly checkOutput?: string }[];
  /** The start that it needs is that of a container that has run before. */
  readonly isRestartDue?: true;
  /** It has exited only because its pause container did, and a start lets it go on with its volumes. */
  readonly mayBeginAnew?: true;
  /** The container that holds its namespaces. */
  readonly pause?: ContainerStatus;
  readonly error: string;
  /** What `error` means, or the `reason` of a sidecar that has failed. */
  readonly cause?: ExitCause;
  readonly note?: string;
  /** Those that `note` has. */
  readonly warnings?: readonly TaskWarning[];
  /** What went wrong while the worker stopped it. */
  readonly stopWarning?: TaskWarning;
  /** From `listen` only: the closed ports that are worth another wait. */
  readonly closedPorts?: readonly number[];
  readonly portFaults?: readonly PortFault[];
  /** A sidecar has exited, and the main container still runs. */
  readonly hasLostSidecar?: true;
  /** It has exited soon after a signal of `task.control`. */
  readonly wasSignalled?: true;
  /** It was stopped from outside, as in a reboot or a restart of the engine. */
  readonly wasInterrupted?: true;
  /** Tells its runs apart. */
  readonly startedAtMs?: number;
  /** As `80/tcp`, while it runs. */
  readonly exposedPorts?: readonly string[];
  readonly finishedAtMs?: number;
  /** Its volumes and bind mounts, where the runtime reports them. */
  readonly mounts?: readonly Mount[];
}

/** An operation that the driver runs for a task. Each results in a `done` or `failed` event. */
export type Operation = 'prepare' | 'create' | 'start' | 'listen' | 'stop' | 'remove' | 'inspect';

/** Why the worker fails a task. */
export interface Verdict {
  readonly reason: string;
  readonly cause?: ExitCause | undefined;
}

/** One task on this node. */
export interface LocalTask {
  readonly id: TaskId;
  readonly runtime: RuntimeKind;
  /** The latest assignment; null for a stray, which was found in a runtime without a record. */
  readonly task: TaskInPlace | null;
  /** False once the managers have removed it from the assignments. */
  readonly assigned: boolean;
  /** A complete set of assignments lacked it while it may have run. Unlike `assigned`, this outlasts a restart. */
  readonly isForgotten?: true;
  readonly status: TaskStatus;
  /** Null if the runtime does not have the task. */
  readonly observed: Observation | null | 'unknown';
  readonly busy: Operation | null;
  /** The operation in flight was aborted. */
  readonly aborting: boolean;
  /** The task changed during the operation in flight, so that operation's observation may be stale. */
  readonly stale: boolean;
  /** This worker process has completed `prepare` for it. */
  readonly prepared: boolean;
  /** Its command has certainly not started, so the task may be created again. */
  readonly neverRan: boolean;
  /** The managers stored that it has anonymous volumes, and still wanted it then. */
  readonly areVolumesKnown?: true;
  /** The current step of a rebuild; null if none is in progress. */
  readonly rebuild: 'remove' | 'create' | null;
  readonly rebuilds: number;
  /** It was meant to run when the previous worker process ended. */
  readonly wasUp?: true;
  /** How often this process has started it again without a leader. */
  readonly resumes?: number;
  /** A user has asked for a restart that has not begun. */
  readonly isRestartAsked?: true;
  /** Replaces the grace period in that restart. */
  readonly restartGraceMs?: number | undefined;
  /** The `listen` operations that have ended, and the last one's `closedPorts`. */
  readonly listenRounds: number;
  readonly closedPorts: readonly number[];
  /** Set when the worker itself fails the task: the reason for its FAILED status. */
  readonly verdict: Verdict | null;
  /** A fatal error, which is reported once nothing of the task runs. */
  readonly fatal?: CodedError;
  /** The wall-clock time at which its lease ended. An earlier exit is the task's own. */
  readonly cutOffAt?: number;
  /** The error of the last failed stop or remove, until one succeeds. Runtime outages do not count. */
  readonly stuck: string | null;
  /** Consecutive failures of the current operation, excluding outages. */
  readonly attempts: number;
  /** Consecutive outages; they only determine the backoff. */
  readonly outages: number;
  /** No operation starts before this wall-clock time. */
  readonly retryAt: number | null;
  /** The wall-clock time until which a stopping task drains connections; null if it may be stopped at once. */
  readonly stopAt: number | null;
  /** The state's `sequence` when this record's view of the runtime last changed. */
  readonly touched: number;
}

/** What outlasts the worker process of a {@link LocalTask}. */
export interface StoredTask {
  readonly task: Task;
  readonly status: TaskStatus;
  readonly isForgotten?: true;
  /** Without it, the next process would take the stop for an exit of the task's own. */
  readonly verdict?: Verdict;
  readonly fatal?: CodedError;
  readonly cutOffAt?: number;
}

/** The reconciler's state. */
export interface WorkerState {
  readonly tasks: ReadonlyMap<TaskId, LocalTask>;
  /** This worker process has received a complete set of assignments. */
  readonly complete: boolean;
  /** The node is leaving the cluster: all tasks are stopped and removed. */
  readonly leaving: boolean;
  /** This worker process has waited for its first leader in vain, and resumes tasks. */
  readonly isLeaderless?: boolean;
  /** A logical clock, advanced when an operation starts or ends or a task changes. It identifies stale listings. */
  readonly sequence: number;
}

/** The next step of a task. */
export type Advance =
  /** The record changed. `status` must also be persisted and reported; `record` is not reported. */
  | { readonly kind: 'status'; readonly local: LocalTask }
  | { readonly kind: 'record'; readonly local: LocalTask }
  | { readonly kind: 'run'; readonly operation: Operation }
  | { readonly kind: 'abort'; readonly local: LocalTask }
  | { readonly kind: 'forget' };

/** What a transition depends on besides the task. */
export interface StepContext {
  readonly nowMs: number;
  readonly complete: boolean;
  readonly leaving: boolean;
  readonly isLeaderless?: boolean;
  /** All tasks of the node, for those that share. */
  readonly tasks: ReadonlyMap<TaskId, LocalTask>;
}

/** Why an operation failed. */
export interface OperationFailure {
  readonly code: ErrorCode;
  readonly message: string;
  /** What `message` means. Absent: `Other`. */
  readonly taskError?: ReportedError;
  /** A runtime outage, or a dependency (a secret) that has not arrived: retried without limit. */
  readonly waits: boolean;
}

export type WorkerEvent =
  /** The records loaded from disk. Always the first event. */
  | {
      readonly kind: 'restored';
      readonly tasks: readonly StoredTask[];
    }
  | {
      readonly kind: 'assignments';
      readonly complete: boolean;
      readonly put: readonly Task[];
      readonly remove: readonly TaskId[];
      /** Tasks to which no node routes new connections any more. */
      readonly unrouted?: readonly TaskId[];
    }
  /** All tasks of a runtime, requested when the state's sequence was `since`. */
  | {
      readonly kind: 'listed';
      readonly runtime: RuntimeKind;
      readonly since: number;
      readonly tasks: readonly Observation[];
    }
  /** The runtime reported an event for the task. */
  | { readonly kind: 'changed'; readonly taskId: TaskId }
  /** A container of the task has exited, and the runtime cannot be inspected for the outcome yet. */
  | { readonly kind: 'exited'; readonly taskId: TaskId }
  | {
      readonly kind: 'done';
      readonly taskId: TaskId;
      readonly operation: Operation;
      readonly observed: Observation | null;
    }
  | {
      readonly kind: 'failed';
      readonly taskId: TaskId;
      readonly operation: Operation;
      readonly failure: OperationFailure;
    }
  /** A progress message of the operation in flight. */
  | { readonly kind: 'progress'; readonly taskId: TaskId; readonly note: string }
  /** See {@link LocalTask.areVolumesKnown}. */
  | { readonly kind: 'volumes-known'; readonly taskId: TaskId }
  /** See {@link LocalTask.isRestartAsked}. */
  | { readonly kind: 'restart'; readonly taskId: TaskId; readonly graceMs?: number | undefined }
  | { readonly kind: 'wake' }
  /** See {@link WorkerState.isLeaderless}. */
  | { readonly kind: 'leaderless'; readonly isLeaderless: boolean }
  /** The node's lease ended `lateMs` ago: the managers may reschedule its fenced tasks. */
  | { readonly kind: 'cut-off'; readonly lateMs?: number }
  | { readonly kind: 'leave' };

export type WorkerEffect =
  | {
      readonly kind: 'run';
      readonly taskId: TaskId;
      readonly runtime: RuntimeKind;
      readonly operation: Operation;
      readonly task: Task | null;
    }
  | { readonly kind: 'abort'; readonly taskId: TaskId }
  | ({ readonly kind: 'persist' } & StoredTask)
  | { readonly kind: 'forget'; readonly taskId: TaskId }
  | { readonly kind: 'report'; readonly taskId: TaskId; readonly status: TaskStatus };

/** Attempts at prepare and create, excluding outages, before the task is rejected. */
export const PREPARE_ATTEMPTS_MAX = 6;
/** Delay after the first failure; it doubles up to the cap. */
export const RETRY_BASE_MS = 500;
export const RETRY_CAP_MS = 30_000;
/** How long a stopping task waits for confirmation that no node routes new connections to it. */
export const UNROUTED_WAIT_MS = 5_000;
/**
 * Delay between the withdrawal of a task's routes and its stop. It covers the TTL of DNS answers, and lets a busy
 * program accept connections in flight. Open connections have this time plus the stop grace period to finish.
 */
export const DRAIN_MS = 1_000;

/**
 * Whether the `stop` operation waits for the task's connections, in place of the whole {@link DRAIN_MS}.
 * Sockets show neither a client that has cached the task's address, nor one that sends datagrams.
 */
export function stopsOnceIdle({ serviceAnnotations, endpointSpec, endpointPorts }: Task): boolean {
  return (
    traitsOf(serviceAnnotations).stopsOnceIdle &&
    endpointSpec?.mode !== 'dnsrr' &&
    endpointPorts.every(({ protocol }) => protocol === 'tcp')
  );
}

/** Maximum backoff while a runtime is unreachable. */
export const OUTAGE_CAP_MS = 5_000;

/** The longest possible wait. A deadline further away means that the clock was set back, and counts as passed. */
export const WAIT_MAX_MS = 60_000;

/** Whether the deadline `at` is still in the future. */
export function isBefore(at: number | null, nowMs: number): boolean {
  return at !== null && nowMs < at && at - nowMs <= WAIT_MAX_MS;
}

/** The history of a task that has restarted in place (task-restarts.ts). */
export function memberOf({ task, status }: LocalTask): MemberStatus | undefined {
  return task === null ? undefined : wholeMember(task.spec, status);
}

/** Whether such a task is between two runs. */
export function isDown(local: LocalTask | undefined): boolean {
  return local?.task ? isBetweenRuns(local.task.spec, local.status) : false;
}

/** The task's state, which here goes back to `starting` with each such restart. */
export function runState({ task, status }: LocalTask): TaskStatus['state'] {
  return task !== null && isStarting(task.spec, status) ? 'starting' : status.state;
}

const retriableCodes: readonly ErrorCode[] = ['UNAVAILABLE', 'TIMEOUT', 'RESOURCE_EXHAUSTED', 'CONFLICT'];

/** Whether an operation that failed with `code` may succeed on a retry. */
export function isRetriable(code: ErrorCode): boolean {
  return retriableCodes.includes(code);
}

/** The node warning for tasks that cannot be stopped or removed; empty if there are none. */
export function stuckWarning(tasks: readonly LocalTask[]): string {
  const [first, ...more] = tasks.filter(({ stuck }) => stuck !== null);
  if (first === undefined) return '';
  const others = more.length === 0 ? '' : ` and ${more.length} more`;
  return `task ${first.id}${others} cannot be stopped or removed (retrying): ${first.stuck}`;
}

/** The networks that the task holds in the engine, also while it stops. */
export function heldNetworks({ task, status }: LocalTask): string[] {
  return task === null || isTerminalState(status.state)
    ? []
    : task.networks.map(({ networkId }) => networkId);
}

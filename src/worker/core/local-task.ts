/**
 * What a worker knows of one task, and the vocabulary of its reconcile machine.
 *
 * Invariants: at most one operation of a task is under way (`busy`); `observed` is what the runtime last said,
 * or 'unknown' when it must be asked again; `status.state` only rises.
 */
import type { ErrorCode } from '../../base/errors.ts';
import type { TaskId } from '../../model/ids.ts';
import type { ContainerStatus, PortMapping, Task, TaskStatus } from '../../model/objects.ts';
import type { RuntimeKind } from '../../model/spec.ts';

/** What the runtime says of a task (the shape of the Runtime port's answer), and what its probes add. */
export interface Observation {
  readonly taskId: TaskId;
  readonly phase: 'created' | 'running' | 'exited';
  readonly container: ContainerStatus;
  readonly ports: readonly PortMapping[];
  /** `unready`: it runs on, and nobody is to be sent to it. */
  readonly health?: 'starting' | 'healthy' | 'unready' | 'unhealthy';
  /** Why it is not healthy, in words. */
  readonly reason?: string;
  /** Of a pod: an operation is left to be done, for some of its containers. */
  readonly needs?: 'create' | 'start' | 'stop';
  /** Of a pod that runs and is not up yet: the container that it waits for, in words. */
  readonly waitsFor?: string;
  /** Of a pod whose main container has not started, or does not exist any more. */
  readonly main?: 'created' | 'missing';
  readonly error: string;
  readonly note?: string;
  readonly finishedAtMs?: number;
}

/** What the driver can be asked to do for a task. Each ends in a `done` or `failed` event. */
export type Operation = 'prepare' | 'create' | 'start' | 'listen' | 'stop' | 'remove' | 'inspect';

/** One task on this node. */
export interface LocalTask {
  readonly id: TaskId;
  readonly runtime: RuntimeKind;
  /** As last assigned; null: found in a runtime without any record of it (a stray). */
  readonly task: Task | null;
  /** False once the managers took it out of the assignments. */
  readonly assigned: boolean;
  readonly status: TaskStatus;
  /** null: the runtime holds nothing for it. */
  readonly observed: Observation | null | 'unknown';
  readonly busy: Operation | null;
  /** The operation under way was asked to give up. */
  readonly aborting: boolean;
  /** Something happened during the operation under way: its observation may be too old. */
  readonly stale: boolean;
  /** What is missing was fetched in this life of the worker. */
  readonly prepared: boolean;
  /** Its command has certainly not started, so the task may be created again. */
  readonly neverRan: boolean;
  /** The step that a rebuild is at; null: none is in progress. */
  readonly rebuild: 'remove' | 'create' | null;
  readonly rebuilds: number;
  /** It listens on its published ports, or had its time to. */
  readonly listens: boolean;
  /** Set when the worker itself ends the task: the words for its FAILED status. */
  readonly verdict: string | null;
  /** Why the runtime refused to stop or remove it, until it does; outages are no refusals. */
  readonly stuck: string | null;
  /** Failures in a row of the current operation, outages not counted. */
  readonly attempts: number;
  /** Outages in a row: they only set the back-off. */
  readonly outages: number;
  /** Nothing is tried before this time (wall-clock milliseconds). */
  readonly retryAt: number | null;
  /**
   * A task that is to end is not stopped before this time (wall-clock milliseconds), so that connections on their way
   * still find it; null: it may be stopped.
   */
  readonly stopAt: number | null;
  /** Value of the state's sequence when the record's knowledge of the runtime last changed. */
  readonly touched: number;
}

/** Everything the reconcile machine knows. */
export interface WorkerState {
  readonly tasks: ReadonlyMap<TaskId, LocalTask>;
  /** A complete set of assignments was received in this life of the worker. */
  readonly complete: boolean;
  /** The node leaves the cluster: everything is stopped and removed. */
  readonly leaving: boolean;
  /** Counts operations begun and ended, to tell stale lists from fresh ones. */
  readonly sequence: number;
}

/** Why an operation failed. */
export interface OperationFailure {
  readonly code: ErrorCode;
  readonly message: string;
  /** An outage of the runtime, or something still to come (a secret): waited out without limit. */
  readonly waits: boolean;
}

export type WorkerEvent =
  /** Records read from disk at the start, before anything else. */
  | {
      readonly kind: 'restored';
      readonly tasks: readonly { readonly task: Task; readonly status: TaskStatus }[];
    }
  | {
      readonly kind: 'assignments';
      readonly complete: boolean;
      readonly put: readonly Task[];
      readonly remove: readonly TaskId[];
      /** Tasks that no node sends new connections to any more. */
      readonly unrouted?: readonly TaskId[];
    }
  /** Everything a runtime holds, asked for when the state's sequence was `since`. */
  | {
      readonly kind: 'listed';
      readonly runtime: RuntimeKind;
      readonly since: number;
      readonly tasks: readonly Observation[];
    }
  /** The runtime noticed something about a task. */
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
  /** How far the operation under way is, in words. */
  | { readonly kind: 'progress'; readonly taskId: TaskId; readonly note: string }
  | { readonly kind: 'wake' }
  /** No leader was heard of for so long that the managers may replace this node's tasks. */
  | { readonly kind: 'cut-off' }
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
  | { readonly kind: 'persist'; readonly task: Task; readonly status: TaskStatus }
  | { readonly kind: 'forget'; readonly taskId: TaskId }
  | { readonly kind: 'report'; readonly taskId: TaskId; readonly status: TaskStatus };

/** Tries of prepare and create, outages not counted, before the task is rejected. */
export const PREPARE_ATTEMPTS_MAX = 6;
/** First wait after a failure; it doubles up to the cap. */
export const RETRY_BASE_MS = 500;
export const RETRY_CAP_MS = 30_000;
/** A task that is to end waits at most this long to hear that no node sends new connections to it any more. */
export const UNROUTED_WAIT_MS = 5_000;
/**
 * Time between the end of the routes to a task and its stop: as long as a client may use a name's answer, and enough for
 * a busy program to accept what is on its way to it. Connections that are open may finish until then, and in the
 * task's stop grace.
 */
export const DRAIN_MS = 1_000;
/** Cap of the wait while a runtime cannot be reached. */
export const OUTAGE_CAP_MS = 5_000;

/** No wait is longer. One that seems to be began before the clock was set back, and is over. */
export const WAIT_MAX_MS = 60_000;

/** Whether it is too early for what was put off until `at`. */
export function isBefore(at: number | null, nowMs: number): boolean {
  return at !== null && nowMs < at && at - nowMs <= WAIT_MAX_MS;
}

const retriableCodes: readonly ErrorCode[] = ['UNAVAILABLE', 'TIMEOUT', 'RESOURCE_EXHAUSTED', 'CONFLICT'];

/** Whether an operation that failed with `code` may succeed when tried again. */
export function isRetriable(code: ErrorCode): boolean {
  return retriableCodes.includes(code);
}

/** The node's warning about tasks that their runtime does not let go of; empty when there are none. */
export function stuckWarning(tasks: readonly LocalTask[]): string {
  const [first, ...more] = tasks.filter(({ stuck }) => stuck !== null);
  if (first === undefined) return '';
  const others = more.length === 0 ? '' : ` and ${more.length} more`;
  return `task ${first.id}${others} cannot be stopped or removed, which is tried again: ${first.stuck}`;
}

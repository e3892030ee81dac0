/**
 * Changes to the replicated state. A batch is one log entry, and applies atomically.
 * Invariant: the result depends only on the store and the batch, so it is the same on every replica.
 */
import { Buffer } from 'node:buffer';
import type { NodeId, TaskId } from '../../model/ids.ts';
import type { TableName, Tables, Task, TaskStatus } from '../../model/objects.ts';

/** The task fields that managers change individually, so as not to overwrite what the worker reports. */
export const patchableMembers = [
  'desiredState',
  'nodeId',
  'networks',
  'endpointPorts',
  'endpointSpec',
  'genericResources',
  'genericNames',
  'providers',
  'status',
  'spec',
  'specVersion',
  'finished',
  'update',
  'preemptedBy',
  'eviction',
  'evictionCode',
  'prepull',
  'removedAt',
  'formerSecrets',
  'activeSince',
  'outage',
  'kept',
  'hostname',
  'foundHostname',
  'podMetadata',
] as const satisfies (keyof Task)[];

export type TaskPatch = Partial<Pick<Task, (typeof patchableMembers)[number]>>;

export type Action =
  | {
      [T in TableName]: { readonly kind: 'create'; readonly table: T; readonly object: Tables[T] };
    }[TableName]
  | {
      [T in TableName]: {
        readonly kind: 'update';
        readonly table: T;
        readonly object: Tables[T];
        /** The version that the change is based on. A mismatch rejects the batch. */
        readonly expect: number;
      };
    }[TableName]
  | {
      readonly kind: 'delete';
      readonly table: TableName;
      readonly id: string;
      /** Null matches any version. Deleting a missing object is not an error. */
      readonly expect: number | null;
    }
  /** A manager's change to a task. `desiredState` decreases only in a recall; a missing task is skipped. */
  | {
      readonly kind: 'patch-task';
      readonly id: TaskId;
      readonly patch: TaskPatch;
      readonly expect: number | null;
    }
  /** A worker's report. It is skipped if the task is on another node or the state would decrease. */
  | {
      readonly kind: 'report-task';
      readonly id: TaskId;
      readonly nodeId: NodeId;
      readonly status: TaskStatus;
      /** The last lines of a task that failed, for its event. The store ignores them. */
      readonly output?: readonly string[];
    }
  /**
   * Makes every replica hash one slice of its state. `before` is the leader's result from the previous check; a replica
   * that computed a different one has diverged.
   */
  | { readonly kind: 'check'; readonly slice: number; readonly before: StateCheck | null }
  /** Applies the actions of these staged chunks, in order and as part of this batch, and deletes the chunks. */
  | { readonly kind: 'switch'; readonly chunks: readonly string[] }
  /** Raises the cluster's feature level, unless a manager does not support it. Managers of 0.1.0 skip the entry. */
  | { readonly kind: 'raise-level'; readonly level: number };

/** The digest of one slice of the state after the entry at `index`. */
export interface StateCheck {
  readonly index: number;
  readonly digest: string;
}

/** One log entry. */
export interface Batch {
  /** Wall-clock milliseconds, stamped by the leader. */
  readonly at: number;
  readonly actions: readonly Action[];
  /** Idempotency key: the batch applies at most once. See idempotency-keys.ts. */
  readonly once?: string;
}

/** The result of a batch with an idempotency key. Rejected batches are not recorded. */
export interface Outcome {
  /** The idempotency key. */
  readonly id: string;
  /** The log entry that was applied. */
  readonly index: number;
  /** The leader's wall-clock timestamp on that entry. */
  readonly at: number;
  /** The table and object of the batch's first action. */
  readonly table: TableName;
  readonly objectId: string;
}

export type Refusal =
  | {
      readonly kind: 'version';
      readonly table: TableName;
      readonly id: string;
      readonly expected: number;
      readonly actual: number;
    }
  | { readonly kind: 'missing'; readonly table: TableName; readonly id: string }
  | { readonly kind: 'exists'; readonly table: TableName; readonly id: string }
  | { readonly kind: 'name-taken'; readonly table: TableName; readonly name: string }
  | { readonly kind: 'feature-level'; readonly message: string }
  | { readonly kind: 'undecodable'; readonly message: string };

export type ApplyResult =
  /** `before` is set if a batch with the same key was already applied, and this one did nothing. */
  | { readonly ok: true; readonly index: number; readonly before?: Outcome }
  | { readonly ok: false; readonly refusal: Refusal };

/** What one applied batch changed, in order. `before` or `after` is null for creation and deletion. */
export type Change<Of extends TableName = TableName> = {
  [T in Of]: {
    readonly table: T;
    readonly id: string;
    readonly before: Tables[T] | null;
    readonly after: Tables[T] | null;
  };
}[Of];

/** The outputs of failed tasks among the actions, by task; undefined if there is none. */
export function outputsIn(actions: readonly Action[]): Map<string, readonly string[]> | undefined {
  let outputs: Map<string, readonly string[]> | undefined;
  for (const action of actions)
    if (action.kind === 'report-task' && action.output !== undefined)
      (outputs ??= new Map()).set(action.id, action.output);
  return outputs;
}

/** Limit on the actions in a batch. Larger plans are split. */
export const BATCH_ACTIONS_MAX = 10_000;
/** Limit on the encoded size of a batch. */
export const BATCH_BYTES_MAX = 1_500_000;

/** What a batch's audit record adds to its size, besides the packed entry. */
const RECORD_FRAME_BYTES = 600;

/** The limit for these actions. The audit record of a change does not count, so that it never makes one too large. */
export function batchBytesMax(actions: readonly Action[]): number {
  const last = actions.at(-1);
  if (last?.kind !== 'create' || last.table !== 'audit') return BATCH_BYTES_MAX;
  return BATCH_BYTES_MAX + Buffer.byteLength(last.object.packed) + RECORD_FRAME_BYTES;
}

/** The outcome of a proposal. `unknown`: leadership was lost in flight, so it may or may not be applied. */
export type ProposeResult =
  | { readonly kind: 'applied'; readonly index: number; readonly before?: Outcome }
  | { readonly kind: 'refused'; readonly refusal: Refusal }
  | { readonly kind: 'not-leader' }
  /** Larger than {@link BATCH_BYTES_MAX}; retrying cannot help. */
  | { readonly kind: 'too-large'; readonly bytes: number }
  | { readonly kind: 'unavailable'; readonly reason: string }
  | { readonly kind: 'unknown'; readonly reason: string };

/** Submits actions for replication. */
export interface Proposer {
  /** `once` is an idempotency key. */
  propose(actions: readonly Action[], signal: AbortSignal, once?: string): Promise<ProposeResult>;
}

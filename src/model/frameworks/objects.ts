/** What the replicated state holds of frameworks (ADR 86). */
import type { Caller } from '../access/caller.ts';
import type { NodeId, TaskId } from '../ids.ts';
import type { Meta } from '../meta.ts';
import type { LaunchStatus } from './api.ts';

export interface Framework {
  readonly id: string;
  readonly meta: Meta;
  /** Also the stack of its tasks. */
  readonly name: string;
  readonly roles: readonly string[];
  readonly failoverTimeoutMs: number;
  /** By name, so that a renewed token or another sign-in is the same owner. */
  readonly owner: Pick<Caller, 'name' | 'via'>;
  /** Set while it has no stream: when it is removed, in wall-clock milliseconds. */
  readonly expiresAt?: number;
}

/** A role whose weight is not 1. Its id is its name. */
export interface RoleWeight {
  readonly id: string;
  readonly meta: Meta;
  readonly weight: number;
}

export type LaunchOutcome = Pick<LaunchStatus, 'state' | 'reason' | 'message' | 'exitCode'>;

/** Makes a service the record of one launch: it has one task, which is never replaced. */
export interface ServiceLaunch {
  readonly frameworkId: string;
  /** The framework's name for the task. */
  readonly name: string;
  readonly role: string;
  readonly taskId: TaskId;
  readonly nodeId: NodeId;
  /** Why the task is being stopped. */
  readonly stop?: 'requested' | 'node-drained';
  /** The terminal status. It is written once, and outlives the task. */
  readonly outcome?: LaunchOutcome;
  /** Until the framework has acknowledged the outcome, the service is not deleted. */
  readonly isAcknowledged?: true;
}

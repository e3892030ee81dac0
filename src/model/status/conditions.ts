/**
 * Conditions: what is true of a task or a service right now, as codes for programs and a message for people.
 *
 * Managers compute them for each API response; they are never stored. A condition is listed only while it holds. Types and
 * reasons are public names: later versions may add some, so clients must tolerate unknown ones.
 *
 * @see docs/internals/adr/0044-conditions.md
 */
import type { Task } from '../objects.ts';
import type { FilterReason, TaskMessage } from './codes.ts';
import {
  awaitsDependency,
  filtersOf,
  hasError,
  isStoppedByFence,
  messageOf,
  progressOf,
  warningsOf,
} from './task-codes.ts';
import { AWAITS_NODE_MESSAGE } from './texts.ts';
import { awaitsRestart, crashingMember } from './restarts.ts';
import { awaitsNode, isHeldBack, isTerminalState } from '../task-state.ts';
import { formatDuration } from '../quantities.ts';
import { restartDelayMs } from '../workload/rollout-limits.ts';
import { preemptedText } from '../placement/priority.ts';

interface Condition<Type extends string, Reason extends string> {
  readonly type: Type;
  readonly reason: Reason;
  /** For people. Its wording may change. */
  readonly message: string;
}

export type TaskCondition =
  /** The task is on its way to running; nothing is wrong. */
  | Condition<
      'Waiting',
      | 'Scheduling'
      | 'AwaitingPredecessor'
      | 'AwaitingVolume'
      | 'AwaitingProvider'
      | 'AwaitingGang'
      | 'AwaitingDependency'
      | 'AwaitingPort'
      | 'AwaitingTurn'
      | 'AwaitingRoom'
      | 'BackingOff'
      | 'Preparing'
    >
  /** The task cannot advance; it is retried. */
  | Condition<
      'Blocked',
      'AllocationFailed' | 'Retrying' | 'Claimed' | 'NotReady' | 'DependencyFailing' | 'DependencyFailed'
    >
  | (Condition<'Blocked', 'Unschedulable'> & { readonly filters: readonly FilterReason[] })
  | Condition<'Unhealthy', 'HealthCheckNotPassing' | 'ContainerRestarting' | 'NodeDown'>
  | Condition<'Failed', 'NonZeroExit' | 'Error' | 'Rejected'>
  /** The task was ended through no fault of its own. */
  | Condition<'Evicted', 'NodeChanged' | 'NodeLost' | 'Preempted'>
  /** The task keeps running on a drained node. */
  | Condition<'DrainHeld', 'DisruptionBudget' | 'AwaitingVolume'>
  | Condition<'Warning', 'TaskWarning'>;

export type TaskReason = TaskCondition['reason'];

type WaitingReason = Extract<TaskCondition, { type: 'Waiting' }>['reason'];

const AVAILABLE_REASONS = [
  'Running',
  'Complete',
  'ScaledToZero',
  'Suspended',
  'AwaitingSchedule',
  'Selecting',
] as const;
const RECOVERED_REASONS = ['RecentFailures', 'RolledBack'] as const;

/** Whether a service whose health has this reason has nothing left to do. */
export function isSettledReason(reason: string): boolean {
  return [...AVAILABLE_REASONS, ...RECOVERED_REASONS].some((one) => one === reason);
}

/** The overall health of a service. Its message is a predicate of the service's name: `runs 0 of 2 tasks`. */
export type HealthCondition = (
  | Condition<'Available', (typeof AVAILABLE_REASONS)[number]>
  | Condition<
      'Progressing',
      | 'Starting'
      | 'Updating'
      | 'StartingCanaries'
      | 'AwaitingPromotion'
      | 'AnalyzingCanaries'
      | 'RollingBack'
      | 'Completing'
      | 'AwaitingDependency'
      | 'DependencyFailing'
    >
  /** The service runs, but had trouble recently. */
  | Condition<'Recovered', (typeof RECOVERED_REASONS)[number]>
  /** `Unavailable`: no task runs reliably. `Degraded`: some do, or the service is a job. */
  | Condition<'Degraded' | 'Unavailable', ProblemReason>
  | Condition<'Terminating', 'Removing'>
) & {
  /** The underlying error, usually a task's. */
  readonly cause?: string;
  /** The failed task that `cause` comes from, if it ran and may have logs. */
  readonly taskId?: string;
  /** What the operator can do. */
  readonly hint?: string;
};

export type ProblemReason =
  | 'Unschedulable'
  | 'CrashLoop'
  | 'TaskFailed'
  | 'TaskStopped'
  | 'Restarting'
  | 'SlowStart'
  | 'Unhealthy'
  | 'NodeDown'
  | 'UpdatePaused'
  | 'RollbackPaused'
  | 'RolloutStalled'
  | 'LastRunFailed'
  | 'SelectsNothing'
  | 'PortNotExposed'
  | 'DependencyFailed';

/** The last update was paused or rolled back. */
export interface UpdateCondition
  extends Condition<'UpdateInterrupted', 'UpdatePaused' | 'RollbackPaused' | 'RollingBack' | 'RolledBack'> {
  /** Why the task that interrupted it failed, while that task is still known. */
  readonly taskReason?: TaskReason;
}

/** A node cannot serve a published port of the service. */
export interface PortCondition extends Condition<'PortUnavailable', 'ListenFailed'> {
  readonly nodeId: string;
}

/** Clients cannot use a route of the service. The message names the first such route. */
export type RouteCondition = Condition<'RouteUnavailable', 'NoRouter' | 'NoCertificate' | 'Conflict'>;

/** The load needs more replicas than autoscaling may create. */
export interface ScalingCondition extends Condition<'ScalingLimited', 'MaxReplicas' | 'Quota'> {
  readonly hint: string;
}

export const VOLUME_CONDITIONS = ['BackupOverdue', 'CopyStale', 'VolumeLost', 'BackupHookFailed'] as const;

/** The data of a volume, or the cluster's own state, is at risk. The message names it. */
export interface VolumeCondition
  extends Condition<
    (typeof VOLUME_CONDITIONS)[number],
    | 'Missing'
    | 'NotFound'
    | 'TooOld'
    | 'HookSkipped'
    | 'PauseTooShort'
    | 'VerificationFailed'
    | 'NodeDown'
    | 'NodeRemoved'
    | 'Emptied'
    | 'Recreated'
    | 'Refilled'
    | 'Moved'
    | 'Unconfirmed'
    | 'Retrying'
    | 'GivenUp'
  > {
  readonly hint: string;
  /** With the reason `NodeDown`: that node. */
  readonly nodeId?: string;
}

/** A service's conditions. The first is always its health. */
export type ServiceConditions = readonly [
  HealthCondition,
  ...(UpdateCondition | PortCondition | RouteCondition | VolumeCondition)[],
];

/** A task as the API returns it. */
export interface TaskView extends Task {
  /** It runs the spec of an update that is not promoted yet. */
  readonly canary?: true;
  /** Absent if there are none, and in responses of 0.1.0: read it with {@link conditionsOf}. */
  readonly conditions?: readonly TaskCondition[];
}

const NONE: readonly TaskCondition[] = [];

/** Computes the conditions of a task. Allocates nothing for a healthy one. */
export function taskConditions(task: Task): readonly TaskCondition[] {
  const { status } = task;
  if (awaitsNode(task)) return [{ type: 'Unhealthy', reason: 'NodeDown', message: AWAITS_NODE_MESSAGE }];
  const main =
    displacementCondition(task) ?? stateCondition(status, task.spec.waitsFor) ?? delayCondition(task);
  const progress = status.state === 'preparing' ? progressOf(status) : null;
  const isRestarting = crashingMember(status) !== undefined || awaitsRestart(status);
  const isUnhealthy = (status.healthy === false || isRestarting) && !isTerminalState(status.state);
  const warnings = warningsOf(status);
  if (main === null && progress === null && !isUnhealthy && warnings.length === 0) return NONE;
  const conditions = main === null ? [] : [main];
  if (progress !== null) conditions.push({ type: 'Waiting', reason: 'Preparing', message: progress });
  if (isUnhealthy)
    conditions.push({
      type: 'Unhealthy',
      reason: isRestarting ? 'ContainerRestarting' : 'HealthCheckNotPassing',
      message: status.error || status.message,
    });
  for (const { text: message } of warnings)
    conditions.push({ type: 'Warning', reason: 'TaskWarning', message });
  return conditions;
}

function displacementCondition({ preemptedBy, eviction, status }: Task): TaskCondition | null {
  if (eviction !== undefined) return { type: 'Evicted', reason: 'NodeChanged', message: eviction };
  if (preemptedBy !== undefined && status.state !== 'complete')
    return { type: 'Evicted', reason: 'Preempted', message: preemptedText(preemptedBy) };
  return status.nominatedNodeId === undefined
    ? null
    : { type: 'Waiting', reason: 'AwaitingRoom', message: status.message };
}

export const AWAITS_TURN_MESSAGE = 'waiting for the lower slots to be ready';

/** The message of a task whose restart delay has not passed. */
export function backOffText({ restarts, spec, origin }: Task): string {
  // The successor of a task that never started inherits the rest of that task's delay.
  if (origin?.kind !== 'ended') return 'waiting for its restart delay';
  const streak = restarts?.streak;
  const delay = formatDuration(restartDelayMs(spec.restart, streak));
  return `waiting ${delay} before ${streak === undefined ? 'the restart' : `restart ${streak} in a row`}`;
}

/**
 * Why the managers do not start a task yet, as far as the task alone tells. Events and summaries use this.
 * The API's tasks have the wait that the planner sees instead.
 */
function delayCondition(task: Task): TaskCondition | null {
  if (!isHeldBack(task)) return null;
  if (task.awaitsTurn === true)
    return { type: 'Waiting', reason: 'AwaitingTurn', message: AWAITS_TURN_MESSAGE };
  if (task.restarts?.streak === undefined || task.origin?.kind !== 'ended') return null;
  return { type: 'Waiting', reason: 'BackingOff', message: backOffText(task) };
}

/** The public reason of each wait that a status records. */
const RECORDED_REASONS: Readonly<Partial<Record<TaskMessage['code'], WaitingReason>>> = {
  AwaitsPlace: 'AwaitingPredecessor',
  AwaitsVolumeUser: 'AwaitingVolume',
  AwaitsVolumeOperation: 'AwaitingVolume',
  AwaitsProvider: 'AwaitingProvider',
  AwaitsGang: 'AwaitingGang',
  AwaitsPort: 'AwaitingPort',
};

function recordedCondition(status: Task['status']): TaskCondition | null {
  const reason = RECORDED_REASONS[messageOf(status).code];
  return reason === undefined ? null : { type: 'Waiting', reason, message: status.message };
}

function stateCondition(status: Task['status'], waitsFor?: string): TaskCondition | null {
  const { state, message, error, container } = status;
  switch (state) {
    case 'pending':
      if (waitsFor !== undefined)
        return { type: 'Blocked', reason: 'Unschedulable', message: waitsFor, filters: [] };
      return error === ''
        ? (recordedCondition(status) ?? { type: 'Waiting', reason: 'Scheduling', message })
        : { type: 'Blocked', reason: 'Unschedulable', message: error, filters: filtersOf(status) };
    case 'new':
      if (awaitsDependency(status)) {
        return error === ''
          ? { type: 'Waiting', reason: 'AwaitingDependency', message }
          : {
              type: 'Blocked',
              reason: hasError(status, 'DependencyFailed') ? 'DependencyFailed' : 'DependencyFailing',
              message: error,
            };
      }
      return error === '' ? null : { type: 'Blocked', reason: 'AllocationFailed', message: error };
    case 'assigned':
    case 'accepted':
    case 'preparing':
    case 'ready':
      return error === '' ? null : { type: 'Blocked', reason: 'Retrying', message: error };
    case 'starting':
      if (error !== '') return { type: 'Blocked', reason: 'NotReady', message: error };
      return recordedCondition(status);
    case 'failed':
      return {
        type: 'Failed',
        reason: (container?.exitCode ?? 0) === 0 ? 'Error' : 'NonZeroExit',
        message: error,
      };
    case 'rejected':
      return hasError(status, 'NodeChanged')
        ? { type: 'Evicted', reason: 'NodeChanged', message: error }
        : { type: 'Failed', reason: 'Rejected', message: error };
    case 'orphaned':
      return { type: 'Evicted', reason: 'NodeLost', message: error || message };
    case 'shutdown':
      return isStoppedByFence(status) ? { type: 'Evicted', reason: 'NodeLost', message: error } : null;
    case 'running':
    case 'complete':
    case 'remove':
      return null;
  }
}

/** The task with its conditions; the same object if it has none. */
export function withConditions(task: Task): TaskView {
  const conditions = taskConditions(task);
  return conditions.length === 0 ? task : { ...task, conditions };
}

/** The conditions that the manager sent, or the same computed here if it is too old to send any. */
export function conditionsOf(task: TaskView): readonly TaskCondition[] {
  return task.conditions ?? taskConditions(task);
}

/** The task's first condition of this type. */
export function findCondition(task: TaskView, type: TaskCondition['type']): TaskCondition | undefined {
  return conditionsOf(task).find((condition) => condition.type === type);
}

/** What a task that does not run yet is waiting for, such as a node or its image; '' if nothing is reported. */
export function waitingFor(task: TaskView): string {
  return (
    conditionsOf(task).find(
      ({ type, reason }) => type === 'Waiting' || reason === 'Unschedulable' || reason === 'Claimed',
    )?.message ?? ''
  );
}

/** One message for each disruption budget that keeps some of these tasks on a drained node. */
export function drainHoldsOf(tasks: readonly TaskView[]): string[] {
  const holds = tasks.flatMap(conditionsOf).filter(({ reason }) => reason === 'DisruptionBudget');
  return [...new Set(holds.map(({ message }) => message))];
}

export function isVolumeCondition(condition: { readonly type: string }): condition is VolumeCondition {
  return VOLUME_CONDITIONS.some((type) => type === condition.type);
}

/** Whether the condition says that a node no longer has a volume or a directory. */
export function isMissingData(condition: Condition<string, string>): condition is VolumeCondition {
  return (
    condition.type === 'VolumeLost' && (condition.reason === 'NotFound' || condition.reason === 'Missing')
  );
}

/**
 * Task states, their order, and the predicates on them. The names and ranks are Docker Swarm's.
 * An observed state never moves backwards. Managers own the states up to `assigned` and the worker owns the rest,
 * except that a manager may give up a task of a lost node as `orphaned`.
 */
import type { NodeId } from './ids.ts';

/** Every state with its rank. Only ranks are compared. */
export const taskStateRank = {
  new: 0,
  pending: 64,
  assigned: 192,
  accepted: 256,
  preparing: 320,
  ready: 384,
  starting: 448,
  running: 512,
  complete: 576,
  shutdown: 640,
  failed: 704,
  rejected: 768,
  remove: 800,
  orphaned: 832,
} as const;

export type TaskState = keyof typeof taskStateRank;

/** The states that a manager may request. */
export type DesiredState = 'ready' | 'running' | 'complete' | 'shutdown' | 'remove';

export type TaskStateOwner = 'manager' | 'worker' | 'desired-only';

/** Who may move a task into a state. */
export const taskStateOwner: Readonly<Record<TaskState, TaskStateOwner>> = {
  new: 'manager',
  pending: 'manager',
  assigned: 'manager',
  accepted: 'worker',
  preparing: 'worker',
  ready: 'worker',
  starting: 'worker',
  running: 'worker',
  complete: 'worker',
  shutdown: 'worker',
  failed: 'worker',
  rejected: 'worker',
  remove: 'desired-only',
  orphaned: 'manager',
};

/** Negative when `a` is before `b`, 0 when equal, positive when after. */
export function compareTaskStates(a: TaskState, b: TaskState): number {
  return taskStateRank[a] - taskStateRank[b];
}

/** Whether the task has ended: nothing of it runs and nothing of it ever will. */
export function isTerminalState(state: TaskState): boolean {
  return taskStateRank[state] > taskStateRank.running;
}

/** Whether `value` names a state (for values read from a peer). */
export function isTaskState(value: unknown): value is TaskState {
  return typeof value === 'string' && Object.hasOwn(taskStateRank, value);
}

interface Desired {
  readonly desiredState: TaskState;
}

interface Observed {
  readonly status: {
    readonly state: TaskState;
    readonly healthy?: boolean;
    readonly error?: string;
    readonly startedAt?: number;
    readonly container?: { readonly pid?: number; readonly exitCode?: number };
  };
  readonly outage?: string;
}

/** Whether the task is meant to run, now or later. */
export function isDesired({ desiredState }: Desired): boolean {
  return desiredState !== 'shutdown' && desiredState !== 'remove';
}

/** Whether the task keeps its slot of a service: like {@link isDesired}, without the started tasks of jobs. */
export function isActive({ desiredState }: Desired): boolean {
  return desiredState === 'ready' || desiredState === 'running';
}

/** Whether the task is meant to run now. */
export function isReleased({ desiredState }: Desired): boolean {
  return desiredState === 'running' || desiredState === 'complete';
}

/** Whether the task has been neither released nor asked to stop. It may have ended all the same. */
export function awaitsRelease({ desiredState }: Desired): boolean {
  return desiredState === 'ready';
}

/** Whether the task is a released task of a job, which is left to finish. */
export function runsToCompletion({ desiredState }: Desired): boolean {
  return desiredState === 'complete';
}

/** Whether the task belongs to no slot any more. It is deleted once it has stopped, and leaves no history. */
export function hasLeftSlot({ desiredState }: Desired): boolean {
  return desiredState === 'remove';
}

/** The time and the task that the task's start waits for. A task that was released or stopped waits for neither. */
export function pendingDelay<Delay>(task: Desired & { readonly delayedStart?: Delay }): Delay | undefined {
  return awaitsRelease(task) ? task.delayedStart : undefined;
}

/** Whether the task has yet to get its addresses and ports. */
export function isUnallocated({ status }: Observed): boolean {
  return status.state === 'new';
}

/** Whether the task has its addresses, and has yet to be assigned to a node. */
export function isPending({ status }: Observed): boolean {
  return status.state === 'pending';
}

/** Whether the task's node is getting what the task needs, such as its image. */
export function isPreparing({ status }: Observed): boolean {
  return status.state === 'preparing';
}

/** Whether the task's node has all that the task needs, and has not started it. */
export function isStartable({ status }: Observed): boolean {
  return status.state === 'ready';
}

/** Whether the task was last reported as running. Unlike {@link isUp}, it may be unhealthy or unreachable. */
export function isRunning({ status }: Observed): boolean {
  return status.state === 'running';
}

/** Whether the task is past scheduling: a node has it, or it has ended. */
export function isPastScheduling({ status }: Observed): boolean {
  return taskStateRank[status.state] >= taskStateRank.assigned;
}

/** Whether the task is past its preparation: it is startable, has been started, or has ended. */
export function isPastPreparation({ status }: Observed): boolean {
  return taskStateRank[status.state] >= taskStateRank.ready;
}

/** Whether the task's node has started it, and it has not ended. It may await its first health check. */
export function isStartingOrRunning({ status }: Observed): boolean {
  return status.state === 'starting' || status.state === 'running';
}

export function hasEnded({ status }: Observed): boolean {
  return isTerminalState(status.state);
}

/** Whether the task's program ended with success. */
export function isCompleted({ status }: Observed): boolean {
  return status.state === 'complete';
}

/** Whether the task completed, or failed after it was prepared. */
export function hasExited({ status }: Observed): boolean {
  return status.state === 'complete' || status.state === 'failed';
}

/** Whether the task could not be prepared, or was evicted. */
export function isRejected({ status }: Observed): boolean {
  return status.state === 'rejected';
}

/** Whether the managers gave the task up with its node, so that nobody knows how it ended. */
export function isOrphaned({ status }: Observed): boolean {
  return status.state === 'orphaned';
}

/** Whether the task failed or could not be started. An evicted one is rejected through no fault of its own. */
export function hasFailed({
  status: { state },
  eviction,
}: Observed & { readonly eviction?: string }): boolean {
  return state === 'failed' || (state === 'rejected' && eviction === undefined);
}

/** Whether the task was kept on a node that went down, so that its status may be outdated. */
export function isUnreachable({ outage }: Observed): boolean {
  return outage !== undefined && outage !== 'over';
}

/** Whether the task keeps its slot until its node returns, or its grace ends. */
export function awaitsNode(task: Desired & Observed): boolean {
  return task.outage === 'waiting' && isLive(task);
}

/** Whether the task was shut down with its node, and may still go on when the node returns. */
export function isRecallable(task: Desired & Observed): boolean {
  return (
    (task.outage === 'recallable' || task.outage === 'dormant') &&
    task.desiredState === 'shutdown' &&
    !hasEnded(task)
  );
}

/** Whether the task is running, and neither unhealthy nor unreachable. */
export function isUp(task: Observed): boolean {
  return task.status.state === 'running' && task.status.healthy !== false && !isUnreachable(task);
}

export function foundNoAddress({ status }: Observed): boolean {
  return status.state === 'new' && status.error !== '';
}

export function foundNoNode({ status }: Observed): boolean {
  return status.state === 'pending' && status.error !== '';
}

/** Whether the task occupies its node: it is assigned and has not ended. */
export function holdsPlace<T extends Observed & { readonly nodeId: string }>(
  task: T | null,
): task is T & { readonly nodeId: NodeId } {
  if (task === null || task.nodeId === '') return false;
  const rank = taskStateRank[task.status.state];
  return rank >= taskStateRank.assigned && rank <= taskStateRank.running;
}

/** Whether the task is meant to run, now or later, and has not ended. */
export function isLive(task: Desired & Observed): boolean {
  return isDesired(task) && !hasEnded(task);
}

/** Whether the task runs and is meant to, healthy or not. */
export function keepsRunning(task: Desired & Observed): boolean {
  return task.status.state === 'running' && isDesired(task);
}

/** Whether the task should get traffic, judged by its own states. */
export function isServing(task: Desired & Observed): boolean {
  return isUp(task) && isDesired(task);
}

/** Whether the task waits for the managers to release it. */
export function isHeldBack(task: Desired & Observed): boolean {
  return task.desiredState === 'ready' && !hasEnded(task);
}

/** Whether the task has ended, or was shut down before it was assigned and so will never start. */
export function isStopped(task: Desired & Observed): boolean {
  return hasEnded(task) || (taskStateRank[task.status.state] < taskStateRank.assigned && !isDesired(task));
}

/** Whether the task is not held back, and is not known to have stopped. */
export function mayHaveStarted(task: Desired & Observed): boolean {
  return task.desiredState !== 'ready' && !isStopped(task);
}

/**
 * Whether the task is known to have run. A container runs before it is healthy, and leaves no exit code if
 * another program removes it.
 */
export function hasRun({ status: { state, container, startedAt } }: Observed): boolean {
  return (
    startedAt !== undefined ||
    state === 'running' ||
    state === 'complete' ||
    container?.exitCode !== undefined ||
    (container?.pid ?? 0) > 0
  );
}

/** Whether the status tells of a project's anonymous volumes ahead of the start, which waits until it is stored. */
export function announcesVolumes(status: {
  readonly state: TaskState;
  readonly container?: { readonly hasLastingVolumes?: true };
}): boolean {
  return status.container?.hasLastingVolumes === true && compareTaskStates(status.state, 'running') < 0;
}

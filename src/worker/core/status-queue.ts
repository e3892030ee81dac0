/**
 * Task statuses that no manager has acknowledged yet.
 *
 * The queue holds only the latest status of each task, so it is limited by the number of tasks. An entry is removed
 * when that exact status is acknowledged, or when the task is forgotten.
 */
import type { TaskId } from '../../model/ids.ts';
import type { EndpointRecord, StatusReport } from '../../model/session/messages.ts';
import type { Task, TaskStatus } from '../../model/objects.ts';
import { announcesVolumes, hasEnded } from '../../model/task-state.ts';
import type { WorkerState } from './local-task.ts';
import { updatesSafely } from '../../model/workload/safe-update.ts';
import { messagesLength } from '../../model/status/termination-messages.ts';

/** A report ends once its termination messages have this many characters. */
const REPORT_MESSAGES_LENGTH = 100_000;

export type StatusQueue = ReadonlyMap<TaskId, TaskStatus>;
export type StatusUpdates = StatusReport['updates'];

/** Adds or replaces the status of a task. */
export function post(queue: StatusQueue, taskId: TaskId, status: TaskStatus): StatusQueue {
  return new Map(queue).set(taskId, status);
}

/**
 * Whether a status is reported without the batching delay: an update's next step waits for it, and no operation in flight
 * could add to the batch. The removal of an ended task adds nothing, and may itself wait for the update, to save a log.
 * `running` is delayed, so that an immediate exit can still replace it.
 */
export function isUrgent(
  { tasks }: WorkerState,
  endpoints: ReadonlyMap<string, EndpointRecord>,
  taskId: TaskId,
  status: TaskStatus,
): boolean {
  const { state } = status;
  // Its own start waits for the response.
  if (state === 'starting' && announcesVolumes(status)) return tasks.get(taskId)?.areVolumesKnown !== true;
  const task = tasks.get(taskId)?.task;
  // Routers wait for this report, and a safe update keeps the old task even if this one exits at once.
  if (state === 'running' && task)
    return updatesSafely(task.serviceAnnotations) || endsOutage(task, endpoints);
  return (
    (state === 'ready' || state === 'shutdown') &&
    state === task?.desiredState &&
    tasks.values().every((local) => local.busy === null || hasEnded(local))
  );
}

/** Whether routers hold requests for the task. No other task serves then, so an immediate exit could cost none. */
function endsOutage(
  { serviceId, endpointSpec }: Task,
  endpoints: ReadonlyMap<string, EndpointRecord>,
): boolean {
  return (
    endpointSpec?.routedPorts !== undefined && endpoints.values().every((one) => one.serviceId !== serviceId)
  );
}

/** Drops the status of a task that no longer exists. */
export function forget(queue: StatusQueue, taskId: TaskId): StatusQueue {
  if (!queue.has(taskId)) return queue;
  const next = new Map(queue);
  next.delete(taskId);
  return next;
}

/** The next report: the oldest entries, at most `limit`. */
export function nextReport(queue: StatusQueue, limit: number): StatusUpdates {
  const updates: { taskId: TaskId; status: TaskStatus }[] = [];
  let messagesLeft = REPORT_MESSAGES_LENGTH;
  for (const [taskId, status] of queue) {
    if (updates.length >= limit || messagesLeft <= 0) break;
    messagesLeft -= messagesLength(status);
    updates.push({ taskId, status });
  }
  return updates;
}

/** Removes acknowledged statuses, unless a newer one has replaced them. */
export function acknowledge(queue: StatusQueue, updates: StatusUpdates): StatusQueue {
  const next = new Map(queue);
  for (const { taskId, status } of updates) if (next.get(taskId) === status) next.delete(taskId);
  return next;
}

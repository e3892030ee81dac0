/** The events of tasks, and the alert of a crash loop. */
import type { EventCause } from '../../../../model/history/event.ts';
import type { Task } from '../../../../model/objects.ts';
import { taskConditions } from '../../../../model/status/conditions.ts';
import {
  beginsCrashLoop,
  crashingMember,
  lastExitOf,
  newlyExited,
  wholeMember,
} from '../../../../model/status/restarts.ts';
import {
  differsOnlyInCounts,
  exitOf,
  isExitUnconfirmed,
  isStoppedBySwarmd,
} from '../../../../model/status/task-codes.ts';
import {
  hasEnded,
  holdsPlace,
  isDesired,
  isRecallable,
  isTerminalState,
} from '../../../../model/task-state.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import { brief, emit, type Entry, stackOf, type Subject } from './entry.ts';
import {
  endCause,
  failureText,
  newSlotCause,
  nodeNameOf,
  originalOf,
  recordedCause,
  slotNameOf,
  stopCause,
} from './task-causes.ts';

/** The deletion of a task is no event: it only trims the history. */
export function taskEvents(entry: Entry, before: Task | null, after: Task | null): void {
  if (after === null) return;
  const subject = subjectOf(entry, after, after.nodeId || formerNode(entry, after));
  if (before === null || before.nodeId !== after.nodeId) placementEvents(entry, subject, before, after);
  if (hasTakenOver(entry, after) && (before === null || !hasTakenOver(entry, before)))
    replacedEvent(entry, subject, after);
  if (before?.status !== after.status) statusEvents(entry, subject, before, after);
  if (before === null) return;
  const { name } = subject;
  const { state } = after.status;
  const [was, is] = [before, after].map(({ spec, status }) => wholeMember(spec, status));
  if (is?.state === 'running' && is.run?.startedAt !== was?.run?.startedAt)
    emit(entry, subject, 'restarted', `${name} restarted on ${subject.nodeName}`);
  if (after.status.container?.paused !== before.status.container?.paused && !isTerminalState(state)) {
    const action = after.status.container?.paused ? 'paused' : 'unpaused';
    emit(entry, subject, action, `${name} ${action}`);
  }
  if (isRecallable(after)) {
    if (isDesired(before))
      emit(entry, subject, 'unreachable', `${name} unreachable`, { cause: stopCause(entry.view, after) });
  } else if ((isDesired(before) || isRecallable(before)) && !isDesired(after) && !isTerminalState(state)) {
    // No node will report the end of a task that none was given.
    const stop = holdsPlace(after) ? 'stopping' : 'cancelled';
    const action = after.eviction === undefined ? stop : 'evicted';
    emit(entry, subject, action, `${name} ${action}`, { cause: stopCause(entry.view, after) });
  }
  if (!isDesired(before) && isDesired(after))
    emit(entry, subject, 'recalled', `${name} goes on, because ${subject.nodeName} is back`);
  if (after.finished === true && before.finished !== true && state !== 'complete')
    emit(entry, subject, 'abandoned', `${name} not restarted, by its restart policy`);
}

/** The node of the task that this one replaces; '' if there is none. */
function formerNode({ view }: Entry, { origin, movedFrom }: Task): string {
  return origin?.nodeId ?? (movedFrom === undefined ? '' : (view.get('task', movedFrom)?.nodeId ?? ''));
}

function subjectOf({ view }: Entry, task: Task, nodeId: string): Subject {
  return {
    kind: 'task',
    objectId: task.id,
    name: slotNameOf(view, task),
    stack: stackOf(task.serviceAnnotations),
    serviceId: task.serviceId,
    serviceName: task.serviceAnnotations.name,
    nodeId: nodeId === '' ? undefined : nodeId,
    nodeName: nodeId === '' ? undefined : nodeNameOf(view, nodeId),
    standsInFor: originalOf(view, task)?.id,
  };
}

function placementEvents(entry: Entry, subject: Subject, before: Task | null, task: Task): void {
  const { name, nodeName: to = '' } = subject;
  let cause = recordedCause(entry.view, task, name);
  const replaces = task.origin?.taskId ?? task.movedFrom;
  const attributes = replaces === undefined ? undefined : { replaces };
  if (before === null) {
    cause ??= newSlotCause(entry.view, task);
    // The planner marks one replacement per streak of failures; see replacement/origins.ts.
    if (cause?.kind === 'task-failed' && task.origin?.beginsCrashLoop === true)
      crashLoopEvent(entry, subject, task, cause);
    // One plan may restart a task and then roll its update back: that replacement never starts.
    if (!isDesired(task)) return;
    emit(entry, subject, 'created', `${name} created`, { cause, attributes });
  }
  if (task.nodeId === '') return;
  emit(entry, subject, 'assigned', `${name} assigned to ${to}`, { cause, attributes });
}

/** After the loss of a node, a successor may never run: the original may be recalled first. */
function hasTakenOver({ view }: Entry, task: Task): boolean {
  const isOfOutage = task.origin?.kind === 'node-down' || task.origin?.kind === 'provider';
  if (!isOfOutage || !clusterSupports(view, 'outageGrace')) return task.nodeId !== '';
  return task.status.state === 'running' || task.status.state === 'complete';
}

/** It is about the node that lost the task, whose timeline would not show where it went. */
function replacedEvent(entry: Entry, { name, nodeName: to = '' }: Subject, task: Task): void {
  const from = formerNode(entry, task);
  if (from === '' || from === task.nodeId || !isDesired(task)) return;
  emit(entry, subjectOf(entry, task, from), 'replaced', `${name} replaced on ${to}`, {
    cause: recordedCause(entry.view, task, name),
    attributes: { replaces: task.origin?.taskId ?? task.movedFrom ?? '', to },
  });
}

function crashLoopEvent(
  entry: Entry,
  { stack, serviceName: name = '' }: Subject,
  task: Task,
  cause: EventCause,
): void {
  const { serviceId } = task;
  const subject: Subject = {
    kind: 'service',
    objectId: serviceId,
    name,
    stack,
    serviceId,
    serviceName: name,
  };
  emit(entry, subject, 'crash-loop', `${name} keeps failing`, { cause, alert: 'crash-loop' });
}

/** The exits of containers that restart in place. Returns whether there was one. */
function exitEvents(entry: Entry, subject: Subject, before: Task | null, task: Task): boolean {
  const { name, nodeName: where = 'no node' } = subject;
  const exited = isDesired(task) ? newlyExited(before?.status, task.status) : [];
  for (const member of exited) {
    const { exitCode = 0, isOutOfMemory } = lastExitOf(member) ?? {};
    const error =
      exited.length === 1 && task.status.error !== '' ? task.status.error : `exit code ${exitCode}`;
    const message = `${name} restarts a container on ${where} (${brief(error)})`;
    const attributes = {
      error,
      exitCode: String(exitCode),
      ...(member.name !== '' && { container: member.name }),
      ...(isOutOfMemory && { oom: 'true' }),
    };
    const output = member === exited[0] ? entry.outputs?.get(task.id) : undefined;
    if (task.spec.pod === undefined && lastExitOf(member)?.exitCode === 0) {
      emit(entry, subject, 'completed', message);
      continue;
    }
    emit(entry, subject, 'failed', message, { attributes, output });
    if (beginsCrashLoop(member) && isFirstToCrash(entry, task))
      crashLoopEvent(entry, subject, task, { kind: 'task-failed', message });
  }
  return exited.length > 0;
}

/** A service has one alert, however many of its tasks keep crashing. Within one entry the lowest id raises it. */
function isFirstToCrash({ view }: Entry, task: Task): boolean {
  for (const other of view.tasksOfService(task.serviceId)) {
    const member = other.id !== task.id && isDesired(other) ? crashingMember(other.status) : undefined;
    if (member === undefined) continue;
    if (other.meta.version < task.meta.version || !beginsCrashLoop(member) || other.id < task.id)
      return false;
  }
  return true;
}

function statusEvents(entry: Entry, subject: Subject, before: Task | null, task: Task): void {
  const { name, nodeName: where = 'no node' } = subject;
  const { state, error, healthy } = task.status;
  if (isTerminalState(state)) {
    if (before === null || !hasEnded(before)) endEvent(entry, subject, task);
  } else if (exitEvents(entry, subject, before, task) && before?.status.state === state) {
    // That says why it waits, or is unhealthy.
  } else if (state !== 'running') {
    const wait = waitOf(task);
    if (wait === undefined) return;
    const former = before === null ? undefined : waitOf(before);
    if (former?.message === wait.message || (before && differsOnlyInCounts(before.status, task.status)))
      return;
    const why = brief(wait.message);
    const text = `${name} ${why.startsWith('waiting') ? why : `waiting: ${why}`}`;
    emit(entry, subject, 'waiting', text, { attributes: { reason: wait.reason } });
  } else if (before?.status.state !== 'running')
    emit(entry, subject, 'running', `${name} running on ${where}`);
  else if (isUnhealthy(task) && !isUnhealthy(before) && isDesired(task))
    emit(
      entry,
      subject,
      'unhealthy',
      `${name} unhealthy on ${where}${error === '' ? '' : ` (${brief(error)})`}`,
    );
  else if (isUnhealthy(before) && healthy !== false)
    emit(entry, subject, 'healthy', `${name} healthy on ${where}`);
}

/** A task that has exited is briefly reported as unhealthy, which only takes it out of routing. */
function isUnhealthy({ status }: Task): boolean {
  const isEnding = status.members !== undefined && status.error === '';
  return status.healthy === false && !isExitUnconfirmed(status) && !isEnding;
}

/** What keeps the task from starting, apart from the usual steps. */
function waitOf(task: Task): { readonly reason: string; readonly message: string } | undefined {
  return taskConditions(task).find(({ type, reason }) => type === 'Blocked' || reason.startsWith('Awaiting'));
}

function endEvent(entry: Entry, subject: Subject, { status, eviction }: Task): void {
  const { name, nodeName: where = 'no node' } = subject;
  const { state } = status;
  if ((state === 'shutdown' && !isStoppedBySwarmd(status)) || eviction !== undefined)
    return emit(entry, subject, 'stopped', `${name} stopped on ${where}`);
  const { kind, message } = endCause(name, where, status);
  if (kind === 'task-failed') {
    const exit = exitOf(status);
    const attributes = {
      error: failureText(status),
      ...(exit !== null && { exitCode: String(exit.code) }),
      ...(exit?.isOutOfMemory && { oom: 'true' }),
    };
    emit(entry, subject, 'failed', message, { attributes, output: entry.outputs?.get(subject.objectId) });
  } else if (state === 'complete') emit(entry, subject, 'completed', message);
  else if (state === 'orphaned')
    emit(entry, subject, 'orphaned', `${name} given up`, { cause: { kind, message } });
  else emit(entry, subject, 'evicted', `${name} evicted`, { cause: { kind, message } });
}

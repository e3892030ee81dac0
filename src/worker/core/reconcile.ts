/**
 * The worker's reconciler: a pure state machine that takes an event and returns the next state and effects.
 *
 * Invariants:
 * - Nothing that has run is removed until this process has received a complete set of assignments, except to resume it.
 * - The driver must run the effects in order, and send a `wake` event no later than `wakeAt`.
 */
import { assertNever } from '../../base/assert.ts';
import type { TaskId } from '../../model/ids.ts';
import type { ContainerStatus, Task, TaskStatus } from '../../model/objects.ts';
import type { RuntimeKind } from '../../model/spec.ts';
import { withoutOutdatedCodes } from '../../model/status/codes.ts';
import { codedError, codedMessage, STOP_REASONS } from '../../model/status/texts.ts';
import { announcesVolumes, compareTaskStates, hasEnded } from '../../model/task-state.ts';
import { awaitsUnrouting } from '../../model/session/messages.ts';
import { restartWakeAt } from './task-restarts.ts';
import type { TaskInPlace } from '../../model/workload/in-place.ts';
import { compact } from '../../base/compact.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import {
  DRAIN_MS,
  isBefore,
  isDown,
  type LocalTask,
  type Observation,
  UNROUTED_WAIT_MS,
  WAIT_MAX_MS,
  type StoredTask,
  type WorkerEffect,
  type WorkerEvent,
  type WorkerState,
  stopsOnceIdle,
} from './local-task.ts';
import { rebuildAfter, withEvidence } from './rebuild.ts';
import { reportedStatus, wasUp } from './resume.ts';
import { advance, afterFailure } from './task-step.ts';
import { waitingForOthers } from './sharing.ts';
import { isFenced } from '../../model/workload/exclusivity.ts';

export function initialWorkerState(): WorkerState {
  return { tasks: new Map(), complete: false, leaving: false, sequence: 0 };
}

/** The result of one event. */
export interface WorkerStep {
  readonly state: WorkerState;
  readonly effects: readonly WorkerEffect[];
  /** Wall-clock milliseconds; null if no timer is needed. */
  readonly wakeAt: number | null;
}

/** Processes one event at time `nowMs`. */
export function reconcile(state: WorkerState, event: WorkerEvent, nowMs: number): WorkerStep {
  const draft: Draft = {
    tasks: new Map(state.tasks),
    complete: state.complete,
    leaving: state.leaving,
    isLeaderless: state.isLeaderless === true,
    sequence: state.sequence,
    effects: [],
    nowMs,
  };
  for (const id of applyEvent(draft, event)) settleTask(draft, id);
  for (const id of waitingForOthers(state.tasks, draft.tasks)) settleTask(draft, id);
  const { tasks, complete, leaving, isLeaderless, sequence, effects } = draft;
  return {
    state: { tasks, complete, leaving, sequence, ...(isLeaderless && { isLeaderless }) },
    effects,
    wakeAt: earliestRetry(tasks, nowMs),
  };
}

/** The mutable state of one `reconcile` call. */
interface Draft {
  readonly tasks: Map<TaskId, LocalTask>;
  complete: boolean;
  leaving: boolean;
  isLeaderless: boolean;
  sequence: number;
  readonly effects: WorkerEffect[];
  readonly nowMs: number;
}

/** Applies the event to the records, and returns the tasks that may be able to advance. */
function applyEvent(draft: Draft, event: WorkerEvent): Iterable<TaskId> {
  switch (event.kind) {
    case 'restored':
      for (const { task, status, ...stored } of event.tasks) {
        draft.tasks.set(task.id, {
          ...newRecord(task, status, draft.nowMs),
          observed: 'unknown',
          ...lastingPart(stored),
          ...(wasUp(task, status) && { wasUp: true }),
        });
      }
      return [...draft.tasks.keys()];
    case 'assignments':
      return applyAssignments(draft, event);
    case 'listed':
      return applyList(draft, event);
    case 'changed':
      return applyChange(draft, event.taskId);
    case 'exited':
      return applyExit(draft, event.taskId);
    case 'done':
      return applyDone(draft, event);
    case 'failed':
      return applyFailure(draft, event);
    case 'progress':
      applyProgress(draft, event);
      return [];
    case 'volumes-known': {
      const local = draft.tasks.get(event.taskId);
      if (local !== undefined) draft.tasks.set(local.id, { ...local, areVolumesKnown: true });
      return [event.taskId];
    }
    case 'restart': {
      const local = draft.tasks.get(event.taskId);
      if (local !== undefined)
        draft.tasks.set(local.id, { ...local, isRestartAsked: true, restartGraceMs: event.graceMs });
      return [event.taskId];
    }
    case 'wake':
      dropPassedDeadlines(draft);
      return [...draft.tasks.keys()];
    case 'leaderless':
      draft.isLeaderless = event.isLeaderless;
      return [...draft.tasks.keys()];
    case 'cut-off':
      return applyPartition(draft, draft.nowMs - (event.lateMs ?? 0));
    case 'leave':
      draft.leaving = true;
      for (const [id, local] of draft.tasks) draft.tasks.set(id, { ...local, retryAt: null, stopAt: null });
      return [...draft.tasks.keys()];
    default:
      return assertNever(event);
  }
}

/** Initial values of a new record. */
const RECORD_DEFAULTS = {
  busy: null,
  aborting: false,
  stale: false,
  prepared: false,
  rebuild: null,
  rebuilds: 0,
  listenRounds: 0,
  closedPorts: [],
  verdict: null,
  stuck: null,
  attempts: 0,
  outages: 0,
  retryAt: null,
} as const;

function newRecord(task: Task, status: TaskStatus, nowMs: number): LocalTask {
  return {
    ...RECORD_DEFAULTS,
    id: task.id,
    runtime: task.spec.runtime,
    task,
    assigned: true,
    status,
    // A task that no worker has accepted cannot exist in a runtime.
    observed: compareTaskStates(status.state, 'assigned') <= 0 ? null : 'unknown',
    neverRan: compareTaskStates(status.state, 'starting') < 0,
    stopAt: needsDraining(status, task) ? nowMs + UNROUTED_WAIT_MS : null,
    touched: 0,
  };
}

/**
 * After the clock was set back, a deadline that counts as passed lies far ahead, and {@link earliestRetry}
 * asks for a wake-up at once. If the deadline stayed, it would do so again until the clock had caught up.
 */
function dropPassedDeadlines({ tasks, nowMs }: Draft): void {
  const kept = (at: number | null): number | null => (isBefore(at, nowMs) ? at : null);
  for (const [id, local] of tasks) {
    const [retryAt, stopAt] = [kept(local.retryAt), kept(local.stopAt)];
    if (retryAt !== local.retryAt || stopAt !== local.stopAt) tasks.set(id, { ...local, retryAt, stopAt });
  }
}

function applyAssignments(
  draft: Draft,
  event: Extract<WorkerEvent, { kind: 'assignments' }>,
): Iterable<TaskId> {
  const affected = new Set<TaskId>();
  for (const task of event.put) {
    affected.add(task.id);
    const local = draft.tasks.get(task.id);
    const next =
      local === undefined ? newRecord(task, task.status, draft.nowMs) : reassigned(local, task, draft.nowMs);
    draft.tasks.set(task.id, next);
    if (needsPersisting(local, task)) persist(draft, next);
    // Resend a status that the managers missed while the worker was disconnected, or lost in a recovery.
    if (local !== undefined && (event.complete || !local.assigned) && differs(next.status, task.status))
      report(draft, next);
  }
  for (const id of event.unrouted ?? []) {
    const local = draft.tasks.get(id);
    if (local === undefined || local.stopAt === null) continue;
    const isFixed = local.task === null || !stopsOnceIdle(local.task);
    draft.tasks.set(id, {
      ...local,
      stopAt: isFixed ? Math.min(local.stopAt, draft.nowMs + DRAIN_MS) : null,
    });
    affected.add(id);
  }
  const gone = event.complete
    ? [...draft.tasks.keys()].filter((id) => !affected.has(id))
    : event.remove.filter((id) => draft.tasks.has(id));
  for (const id of gone) {
    const local = draft.tasks.get(id);
    if (local === undefined) continue;
    const isForgotten = event.complete && !local.neverRan && !hasEnded(local);
    const next = { ...local, assigned: false, retryAt: null, ...(isForgotten && { isForgotten }) };
    draft.tasks.set(id, next);
    if (isForgotten && !local.isForgotten) publishStatus(draft, next);
    affected.add(id);
  }
  if (event.complete) draft.complete = true;
  return affected;
}

/** Whether an assignment is new or changes the desired state or spec, rather than just echoing our own status. */
function needsPersisting(local: LocalTask | undefined, task: TaskInPlace): boolean {
  const known = local?.task ?? null;
  if (known === null || !deepEqual(known.inPlace, task.inPlace)) return true;
  return known.desiredState !== task.desiredState || known.specVersion !== task.specVersion;
}

function reassigned({ isForgotten: _known, ...local }: LocalTask, task: Task, nowMs: number): LocalTask {
  const isDesiredChanged = local.task?.desiredState !== task.desiredState;
  // A stray that turns out to be assigned adopts the managers' status.
  const status = local.task === null ? task.status : local.status;
  const next = { ...local, task, assigned: true, status };
  if (!isDesiredChanged) return next;
  // The change that stops a task also withdraws its routes; the managers report when every node has applied it.
  const begins = needsDraining(status, task) && !(local.task !== null && awaitsUnrouting(local.task));
  return { ...next, retryAt: null, stopAt: begins ? nowMs + UNROUTED_WAIT_MS : local.stopAt };
}

/** Whether a stopping task may still receive new connections. */
function needsDraining(status: TaskStatus, task: Task): boolean {
  return status.state === 'running' && awaitsUnrouting(task);
}

function differs(a: TaskStatus, b: TaskStatus): boolean {
  const factsOf = (one: TaskStatus): unknown[] => {
    const { state, error, healthy, ports, portFaults, container, members } = one;
    return [
      state,
      error,
      healthy,
      ports,
      portFaults,
      announcesVolumes(one),
      container?.containerId,
      container?.hostname,
      container?.imageVolumes,
      members,
    ];
  };
  return JSON.stringify(factsOf(a)) !== JSON.stringify(factsOf(b));
}

function applyList(draft: Draft, event: Extract<WorkerEvent, { kind: 'listed' }>): Iterable<TaskId> {
  const affected = new Set<TaskId>();
  const found = new Map(event.tasks.map((observation) => [observation.taskId, observation] as const));
  for (const [id, local] of draft.tasks) {
    if (local.runtime !== event.runtime || local.busy !== null || local.touched > event.since) continue;
    draft.tasks.set(id, {
      ...withEvidence(local, found.get(id) ?? null),
      observed: found.get(id) ?? null,
      outages: 0,
      // The runtime is reachable again: cancel the outage backoff.
      retryAt: local.outages > 0 ? null : local.retryAt,
    });
    affected.add(id);
  }
  for (const [id, observation] of found) {
    if (draft.tasks.has(id)) continue;
    draft.tasks.set(id, stray(observation, event, draft.nowMs));
    affected.add(id);
  }
  return affected;
}

function stray(
  observation: Observation,
  event: Extract<WorkerEvent, { kind: 'listed' }>,
  nowMs: number,
): LocalTask {
  return {
    ...RECORD_DEFAULTS,
    id: observation.taskId,
    runtime: event.runtime,
    task: null,
    assigned: false,
    status: { state: 'assigned', at: nowMs, message: 'found', error: '' },
    observed: observation,
    neverRan: false,
    stopAt: null,
    touched: event.since,
  };
}

function applyChange(draft: Draft, id: TaskId): Iterable<TaskId> {
  const local = draft.tasks.get(id);
  if (local === undefined) return [];
  draft.sequence += 1;
  const busy = local.busy !== null;
  draft.tasks.set(id, {
    ...local,
    observed: busy ? local.observed : 'unknown',
    stale: busy,
    touched: draft.sequence,
  });
  return [id];
}

/**
 * Takes the task out of routing by reporting it unhealthy. Its state stays `running`: only the exit code decides
 * between `complete` and `failed`, and a job that succeeded must not run again.
 */
function applyExit(draft: Draft, id: TaskId): Iterable<TaskId> {
  const local = draft.tasks.get(id);
  if (local?.status.state === 'running' && local.task?.desiredState === 'running' && !isDown(local)) {
    const error = codedError({ code: 'ExitUnconfirmed' });
    const status: TaskStatus = { ...local.status, healthy: false, ...error, at: draft.nowMs };
    draft.tasks.set(id, { ...local, status });
    publishStatus(draft, { ...local, status });
  }
  return applyChange(draft, id);
}

/** The containers of the running tasks of one runtime, as last reported. */
export function runningContainers(state: WorkerState, kind: RuntimeKind): Map<TaskId, ContainerStatus> {
  const containers = new Map<TaskId, ContainerStatus>();
  for (const { id, runtime, status } of state.tasks.values()) {
    if (runtime === kind && status.state === 'running' && status.container !== undefined)
      containers.set(id, status.container);
  }
  return containers;
}

/** Those that may still run. */
export function forgottenTasks({ tasks }: WorkerState): Task[] {
  return [...tasks.values()].flatMap((local) =>
    local.isForgotten && !hasEnded(local) ? (local.task ?? []) : [],
  );
}

function applyDone(draft: Draft, event: Extract<WorkerEvent, { kind: 'done' }>): Iterable<TaskId> {
  const local = draft.tasks.get(event.taskId);
  if (local === undefined || local.busy !== event.operation) return [];
  draft.sequence += 1;
  // The inspect after a failed create, stop, remove or new beginning of a pod must not reset its failure count.
  const isRetrying =
    local.status.state === 'preparing' ||
    local.stuck !== null ||
    event.observed?.mayBeginAnew ||
    isDown(local);
  draft.tasks.set(local.id, {
    ...withEvidence({ ...local, rebuild: rebuildAfter(local, event.operation) }, event.observed),
    busy: null,
    aborting: false,
    // `prepare` does not inspect the task.
    observed: local.stale ? 'unknown' : event.operation === 'prepare' ? local.observed : event.observed,
    stale: false,
    prepared: local.prepared || event.operation === 'prepare',
    ...(event.operation === 'listen'
      ? { listenRounds: local.listenRounds + 1, closedPorts: event.observed?.closedPorts ?? [] }
      : {}),
    ...(isRetrying && event.operation === 'inspect' ? {} : { stuck: null, attempts: 0 }),
    outages: 0,
    // Keep a value that was set while the operation was in flight.
    retryAt: local.retryAt,
    touched: draft.sequence,
  });
  return [local.id];
}

function applyFailure(draft: Draft, event: Extract<WorkerEvent, { kind: 'failed' }>): Iterable<TaskId> {
  const local = draft.tasks.get(event.taskId);
  if (local === undefined || local.busy !== event.operation) return [];
  draft.sequence += 1;
  const result = afterFailure(local, event.operation, event.failure, draft.nowMs);
  draft.tasks.set(local.id, { ...result.local, touched: draft.sequence });
  if (result.mustReport) publishStatus(draft, result.local);
  else if (result.local.verdict !== local.verdict) persist(draft, result.local);
  return [local.id];
}

/** Reports progress in the status message only. The status keeps its timestamp and is not persisted. */
function applyProgress(draft: Draft, { taskId, note }: Extract<WorkerEvent, { kind: 'progress' }>): void {
  const local = draft.tasks.get(taskId);
  if (local === undefined || local.busy === null || local.aborting) return;
  const status = { ...local.status, ...codedMessage({ code: 'Progress', state: local.status.state }, note) };
  draft.tasks.set(taskId, { ...local, status });
  if (local.assigned) report(draft, { ...local, status });
}

/** On a partition, fails the tasks that must not run alongside their replacement. */
function applyPartition(draft: Draft, cutOffAt: number): Iterable<TaskId> {
  const affected: TaskId[] = [];
  for (const [id, local] of draft.tasks) {
    if (local.task === null || !isFenced(local.task.spec) || hasEnded(local)) continue;
    const next: LocalTask = {
      ...(local.verdict === null && { cutOffAt }),
      ...local,
      verdict: { reason: STOP_REASONS.fence, cause: { stop: 'fence' } },
      retryAt: null,
      stopAt: null,
    };
    draft.tasks.set(id, next);
    persist(draft, next);
    affected.push(id);
  }
  return affected;
}

type Lasting = Omit<StoredTask, 'task' | 'status'>;

function lastingPart({ isForgotten, verdict, fatal, cutOffAt }: Lasting | LocalTask): Lasting {
  return compact({ isForgotten, verdict: verdict ?? undefined, fatal, cutOffAt });
}

function persist(draft: Draft, local: LocalTask): void {
  const { task, status } = local;
  if (task !== null) draft.effects.push({ kind: 'persist', task, status, ...lastingPart(local) });
}

function publishStatus(draft: Draft, local: LocalTask): void {
  if (local.task === null) return;
  persist(draft, local);
  if (local.assigned) report(draft, local);
}

function report(draft: Draft, local: LocalTask): void {
  draft.effects.push({
    kind: 'report',
    taskId: local.id,
    status: withoutOutdatedCodes(reportedStatus(local)),
  });
}

/** Advances one task until it waits for something. */
function settleTask(draft: Draft, id: TaskId): void {
  for (;;) {
    const local = draft.tasks.get(id);
    if (local === undefined) return;
    const next = advance(local, draft);
    if (next === null) return;
    switch (next.kind) {
      case 'status':
        draft.tasks.set(id, next.local);
        publishStatus(draft, next.local);
        break;
      case 'record':
        draft.tasks.set(id, next.local);
        if (next.local.verdict !== local.verdict) persist(draft, next.local);
        break;
      case 'abort':
        draft.tasks.set(id, next.local);
        draft.effects.push({ kind: 'abort', taskId: id });
        return;
      case 'forget':
        draft.tasks.delete(id);
        draft.effects.push({ kind: 'forget', taskId: id });
        return;
      case 'run':
        draft.sequence += 1;
        draft.tasks.set(id, {
          ...local,
          busy: next.operation,
          neverRan: local.neverRan && next.operation !== 'start',
          retryAt: null,
          touched: draft.sequence,
        });
        draft.effects.push({
          kind: 'run',
          taskId: id,
          runtime: local.runtime,
          operation: next.operation,
          task: local.task,
        });
        return;
      default:
        assertNever(next);
    }
  }
}

function earliestRetry(tasks: ReadonlyMap<TaskId, LocalTask>, nowMs: number): number | null {
  let earliest: number | null = null;
  for (const local of tasks.values()) {
    const { retryAt, stopAt, busy } = local;
    if (busy !== null) continue;
    const restartAt = restartWakeAt(local, nowMs);
    for (const at of [retryAt, stopAt, restartAt && Math.min(restartAt, nowMs + WAIT_MAX_MS)]) {
      if (at === null || at <= nowMs) continue;
      const due = isBefore(at, nowMs) ? at : nowMs;
      if (earliest === null || due < earliest) earliest = due;
    }
  }
  return earliest;
}

/**
 * Applies restart policies: replaces a task that terminated, or whose node is drained or lost.
 * Invariants:
 * 1. A slot gets at most one replacement per plan, and none while it has a newer active task.
 * 2. Only leader timestamps (`meta`) are compared, never `status.at`, which comes from the worker's clock. A task's end
 *    is the `meta.updatedAt` of its last report, so a wrong clock on a worker affects no delay.
 * 3. Each task passes its restart history (`restarts`) to its replacement, so the count survives the reaper and leader
 *    changes. Moving off a drained or lost node does not count as a restart.
 * 4. `finished` is decided once, when the task terminates.
 * 5. A replacement that fails during its own start delay is replaced only after that delay, so a task that cannot even
 *    be prepared does not cause a hot loop.
 */
import { STOP_WAIT_MS, WINDOW_RESTARTS_MAX } from '../../model/defaults.ts';
import { sharesLocalVolume } from '../../model/placement/local-volumes.ts';
import type { ClusterNode, RestartHistory, Service, Task } from '../../model/objects.ts';
import { isGlobal } from '../../model/placement/service-mode.ts';
import { isTerminalState, taskStateRank } from '../../model/task-state.ts';
import type { Plan, PlanContext } from '../state/planner.ts';
import type { StateView } from '../state/view.ts';
import { isDue, surelyDueAt } from './deadline.ts';
import {
  createTask,
  eachService,
  finishPlan,
  newPlanBuilder,
  patchTask,
  raiseDesired,
  wakeBy,
  type PlanBuilder,
} from './plan-builder.ts';
import { fenceMs, isFenced, lostSince } from './fencing.ts';
import { isDrained, isLost } from './node-fit.ts';
import { originOf, replacementReason } from './origins.ts';
import { byCreation, isStopped, slotKey } from './slots.ts';
import { newTask } from './task-factory.ts';
import { releasedTemplate } from '../../model/status/dependency-status.ts';
import { runsOnce } from '../state/dependency-index.ts';
import { drainingOf, taskDraining } from '../../model/routes/task-ports.ts';
import { BACKOFF_RESET_MS, hasLimits, restartDelayMs } from '../../model/workload/rollout-limits.ts';
import { asPartitioned, numbering, slotInTurn } from './identity.ts';
import { withSelectorDraining } from '../state/selected-ports.ts';
import { isCanary } from '../../model/canary/status.ts';
import type { Preemptor } from '../../model/workload/priority.ts';

/** Why an active task needs a replacement. */
export type RestartCause = 'ended' | 'node-drained' | 'node-lost';

/** Why the task needs a replacement; null when it does not. A task without a node waits for the scheduler. */
export function restartCause(task: Task, node: ClusterNode | undefined): RestartCause | null {
  if (isTerminalState(task.status.state)) return 'ended';
  if (task.nodeId === '') return null;
  if (isLost(node)) return 'node-lost';
  return isDrained(node) ? 'node-drained' : null;
}

/** When the task terminated, by the leader's clock. For a task with a delayed start, no earlier than that start. */
function endedAt(task: Task): number {
  const { updatedAt } = task.meta;
  if (task.desiredState !== 'ready' || task.delayedStart === undefined) return updatedAt;
  return Math.max(updatedAt, task.delayedStart.notBefore);
}

/** Whether the task died while its start was still delayed. */
function isStillDelayed(task: Task, nowMs: number): boolean {
  if (task.desiredState !== 'ready' || task.delayedStart === undefined) return false;
  const { createdAt } = task.meta;
  return !isDue(createdAt, task.delayedStart.notBefore - createdAt, nowMs);
}

/** Restarts that count against the policy of a task that just ended. */
function countedRestarts(task: Task): number {
  const history = task.restarts;
  if (history === undefined) return 0;
  const { windowMs } = task.spec.restart;
  if (windowMs === 0) return history.count;
  const from = endedAt(task) - windowMs;
  return history.times.filter((time) => time > from).length;
}

/** Whether the policy allows a replacement. `condition: none` forbids one even after a drain or node loss. */
export function mayRestart(task: Task, cause: RestartCause, isJob = false): boolean {
  const { condition, maxAttempts, windowMs } = task.spec.restart;
  if (condition === 'none') return false;
  if (cause !== 'ended') return true;
  if ((condition === 'on-failure' || isJob) && task.status.state === 'complete') return false;
  if (maxAttempts === 0) return true;
  const limit = windowMs === 0 ? maxAttempts : Math.min(maxAttempts, WINDOW_RESTARTS_MAX);
  return countedRestarts(task) < limit;
}

/** The replacement's restart history. It is kept per spec version, and only if the policy needs it. */
function historyAfter(service: Service, task: Task, cause: RestartCause): RestartHistory | undefined {
  const template = releasedTemplate(service);
  const { maxAttempts, windowMs, backoff } = template.task.restart;
  if (maxAttempts === 0 && backoff === undefined) return undefined;
  const past = task.specVersion === template.specVersion ? task.restarts : undefined;
  if (cause !== 'ended') return past;
  const at = endedAt(task);
  const kept = windowMs === 0 ? [] : [...(past?.times ?? []), at].filter((time) => time > at - windowMs);
  const limit = Math.min(maxAttempts, WINDOW_RESTARTS_MAX);
  const history = { count: (past?.count ?? 0) + 1, times: limit === 0 ? [] : kept.slice(-limit) };
  if (backoff === undefined) return history;
  const ranMs = at - (task.delayedStart?.notBefore ?? task.meta.createdAt);
  const isReset = ranMs >= (backoff.resetAfterMs ?? BACKOFF_RESET_MS);
  return { ...history, streak: isReset ? 1 : (past?.streak ?? 0) + 1 };
}

/** Whether the task's node is lost or drained, in which case the replacement skips the restart delay. */
function isNodeGone(task: Task, node: ClusterNode | undefined): boolean {
  return task.nodeId !== '' && (isLost(node) || isDrained(node));
}

/**
 * The task that a replacement must wait for, or null. That is the replaced task, unless it never started and its own
 * predecessor is still running.
 */
function predecessor(view: StateView, task: Task, context: PlanContext): Task | null {
  const earlierId = task.desiredState === 'ready' ? task.delayedStart?.afterTask : undefined;
  const before = earlierId === undefined ? undefined : view.get('task', earlierId);
  if (!isGone(view, before, context)) return before as Task;
  return isGone(view, task, context) ? null : task;
}

/** Creates the replacement, with desired state READY if it must wait for the delay or the old task. */
function replacement(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  task: Task,
  cause: RestartCause,
): Task {
  const { context } = builder;
  const node = nodeOf(view, task);
  const delayed = cause === 'ended' && !isNodeGone(task, node);
  // A removed node will never report, so wait until it has fenced the task itself.
  const isFencedOnRemovedNode = cause === 'node-lost' && node === undefined && isFenced(task);
  const restarts = historyAfter(service, task, cause);
  const delayMs = isFencedOnRemovedNode
    ? fenceMs(view, task)
    : restartDelayMs(task.spec.restart, restarts?.streak);
  const from = delayed ? endedAt(task) : context.nowMs;
  const notBefore = delayed || isFencedOnRemovedNode ? from + delayMs : context.nowMs;
  const before = predecessor(view, task, context);
  const waits = before !== null || isFencedOnRemovedNode || (delayed && !isDue(from, delayMs, context.nowMs));
  return newTask(
    service,
    {
      slot: task.slot,
      nodeId: isGlobal(service) ? task.nodeId : '',
      desiredState: waits ? 'ready' : runningState(service),
      ...(waits ? { delayedStart: { notBefore, afterTask: before?.id ?? task.id } } : {}),
      ...(restarts === undefined ? {} : { restarts }),
      ...numbering(view, service, task),
      ...originOf(builder, view, service, task, replacementReason(view, task)),
    },
    context,
  );
}

/** The desired state of the service's started tasks. */
export function runningState(service: Service): 'running' | 'complete' {
  const { kind } = service.spec.mode;
  return kind === 'replicated-job' || kind === 'global-job' ? 'complete' : 'running';
}

/**
 * Replaces a slot's task if needed. `active` is ordered oldest first; all but the newest are only shut down, since they
 * already have a replacement.
 * @returns whether the slot still has an active task; false once its last one has finished for good.
 */
export function superviseSlot(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  active: readonly Task[],
): boolean {
  for (const task of active.slice(0, -1)) {
    if (restartCause(task, nodeOf(view, task)) !== null) raiseDesired(builder, task, 'shutdown');
  }
  const task = active.at(-1);
  if (task === undefined) return false;
  const node = nodeOf(view, task);
  const cause = restartCause(task, node);
  if (cause === null) return true;
  if (!mayRestart(task, cause, runningState(service) === 'complete' || runsOnce(view, service))) {
    patchTask(builder, task, { desiredState: 'shutdown', finished: true });
    return active.length > 1;
  }
  if (cause === 'ended' && !isNodeGone(task, node) && isStillDelayed(task, builder.context.nowMs)) {
    wakeBy(builder, task.delayedStart?.notBefore ?? builder.context.nowMs);
    return true;
  }
  createTask(builder, replacement(builder, view, asPartitioned(view, service, task), task, cause));
  patchTask(builder, task, { desiredState: 'shutdown' });
  return true;
}

/** Replaces a started task with stable identity that must leave its node. Returns false for any other task. */
export function evictMember(builder: PlanBuilder, view: StateView, task: Task, error: string): boolean {
  const service = view.get('service', task.serviceId);
  if (service?.spec.identity === undefined || service.pendingDelete) return false;
  if (task.desiredState !== 'running' || !mayRestart(task, 'node-drained')) return false;
  createTask(builder, {
    ...replacement(builder, view, asPartitioned(view, service, task), task, 'node-drained'),
    ...originOf(builder, view, service, task, { kind: 'ended', state: 'rejected', error }),
  });
  raiseDesired(builder, task, 'shutdown');
  return true;
}

/** Replaces a sound task of a gang, whose slot `missing` needs a new task. Like a move, this counts as no restart. */
export function replaceWithGang(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  task: Task,
  missing: number,
): void {
  createTask(builder, {
    ...replacement(builder, view, service, task, 'node-drained'),
    ...originOf(builder, view, service, task, { kind: 'gang', slot: missing }),
  });
  raiseDesired(builder, task, 'shutdown');
}

/** Stops tasks of one service for a higher priority, and replaces them. That is no restart, so the policy has no say. */
export function preemptTasks(
  builder: PlanBuilder,
  view: StateView,
  victims: readonly Task[],
  by: Preemptor,
): void {
  for (const task of victims) patchTask(builder, task, { desiredState: 'shutdown', preemptedBy: by });
  const service = view.get('service', victims[0]?.serviceId ?? '');
  if (service === undefined || service.pendingDelete || service.launch !== undefined) return;
  const desired = [...view.tasksOfService(service.id)].filter(
    (task) => taskStateRank[task.desiredState] < taskStateRank.shutdown,
  );
  const slots = Map.groupBy(desired.sort(byCreation), (task) => slotKey(service, task));
  for (const task of victims) {
    const slot = slots.get(slotKey(service, task)) ?? [];
    const isMoving = slot.some((one) => one.id === task.movedFrom && !victims.includes(one));
    // The slot has its successor already or keeps its original, and the planner of canaries replaces its own.
    if (slot.at(-1)?.id !== task.id || isMoving || isCanary(service, task)) continue;
    const next = replacement(builder, view, asPartitioned(view, service, task), task, 'node-drained');
    const { update } = task;
    const isStarting = update !== undefined && (update.runningAt ?? update.failedAt) === undefined;
    createTask(builder, {
      ...next,
      // An update keeps waiting for this slot. Otherwise it would stop the task of one more.
      ...(isStarting && next.specVersion === task.specVersion && { update }),
      ...originOf(builder, view, service, task, { kind: 'preempted', by }),
    });
  }
}

function nodeOf(view: StateView, task: Task): ClusterNode | undefined {
  return task.nodeId === '' ? undefined : view.get('node', task.nodeId);
}

/** Whether the predecessor no longer blocks a start: it has stopped, or its node is lost and any fence has expired. */
function isGone(view: StateView, before: Task | undefined, context: PlanContext): boolean {
  if (before === undefined || isStopped(before)) return true;
  if (before.nodeId === '') return false;
  const node = view.get('node', before.nodeId);
  if (!isLost(node)) return false;
  return node === undefined || !isFenced(before) || context.nowMs >= fenceEnd(view, node, before, context);
}

function fenceEnd(view: StateView, node: ClusterNode, task: Task, context: PlanContext): number {
  return surelyDueAt(lostSince(node), fenceMs(view, task), context);
}

/** Starts the replacements whose delay has passed and whose predecessor has stopped or timed out. */
export function planDelayedStarts(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (service.pendingDelete) continue;
    let turn: number | undefined;
    let started: ReadonlyMap<string, readonly Task[]> | undefined;
    for (const task of view.tasksOfService(service.id)) {
      if (task.desiredState !== 'ready' || isTerminalState(task.status.state)) continue;
      if (task.awaitsTurn === true && task.slot > (turn ??= slotInTurn(view, service))) continue;
      if (needsEmptySlot(service, task)) {
        started ??= startedTasks(view, service);
        const before = started.get(slotKey(service, task))?.find((one) => !isGone(view, one, context));
        if (before !== undefined) {
          wakeAtFenceEnd(builder, view, before);
          continue;
        }
      }
      startWhenDue(builder, view, service, task);
    }
  }
  return finishPlan(builder);
}

/** Whether the task waits for all earlier tasks of its slot, however long they take to stop. */
function needsEmptySlot({ spec, updateStatus }: Service, task: Task): boolean {
  const config = updateStatus?.state.startsWith('rollback') === true ? spec.rollback : spec.update;
  return spec.identity !== undefined || (task.update !== undefined && hasLimits(spec, config));
}

/** The tasks that were released to start and have not stopped, by slot. Those of a slot that was removed are among them. */
function startedTasks(view: StateView, service: Service): ReadonlyMap<string, readonly Task[]> {
  const tasks = [...view.tasksOfService(service.id)];
  return Map.groupBy(
    tasks.filter((task) => task.desiredState !== 'ready' && !isStopped(task)),
    (task) => slotKey(service, task),
  );
}

function wakeAtFenceEnd(builder: PlanBuilder, view: StateView, task: Task): void {
  const node = view.get('node', task.nodeId);
  if (node !== undefined && isLost(node)) wakeBy(builder, fenceEnd(view, node, task, builder.context));
}

function startWhenDue(builder: PlanBuilder, view: StateView, service: Service, task: Task): void {
  const { context } = builder;
  const { createdAt } = task.meta;
  const { notBefore, afterTask } = task.delayedStart ?? { notBefore: createdAt, afterTask: null };
  if (!isDue(createdAt, notBefore - createdAt, context.nowMs)) {
    wakeBy(builder, notBefore);
    return;
  }
  const before = afterTask === null ? undefined : view.get('task', afterTask);
  if (before !== undefined && !isGone(view, before, context)) {
    if (isFenced(before)) {
      // No timeout: wait until the node reports the stop, or has been lost for the fencing time.
      wakeAtFenceEnd(builder, view, before);
      return;
    }
    // Two tasks must not write to one volume, however long the old one takes to stop.
    if ((task.nodeId === '' || task.nodeId === before.nodeId) && sharesLocalVolume(task, before)) return;
    const { endpointSpec } = withSelectorDraining(view, before);
    const waitMs = STOP_WAIT_MS + (taskDraining(endpointSpec, drainingOf(service.spec))?.drainMs ?? 0);
    if (!isDue(createdAt, waitMs, context.nowMs)) {
      wakeBy(builder, createdAt + waitMs);
      return;
    }
  }
  raiseDesired(builder, task, runningState(service));
}

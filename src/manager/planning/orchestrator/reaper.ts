/**
 * Garbage collection: deletes finished tasks and removed services, and orphans the tasks of nodes that stay down.
 *
 * These are never deleted:
 * - an active task, or one that a worker may still be running while its node exists;
 * - a task that holds a claim, or whose failed move delays the next;
 * - a task that an update in progress or the run of a job counts;
 * - the task that records that its slot is finished, or whose container the slot keeps;
 * - the task that tells where its slot's anonymous volumes are.
 */
import { defaultClusterSpec } from '../../../model/defaults.ts';
import type { ServiceId } from '../../../model/ids.ts';
import { type ClusterNode, type Service, stateSince, type Task } from '../../../model/objects.ts';
import { localVolumeSources } from '../../../model/placement/local-volumes.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { isFailedAttempt } from '../../../model/status/job-status.ts';
import { isUpdating } from '../../../model/status/service-status.ts';
import { isStoppedBySwarmd, nodeRemovedAt } from '../../../model/status/task-codes.ts';
import { codedMessage } from '../../../model/status/texts.ts';
import {
  awaitsNode,
  hasEnded,
  hasExited,
  hasLeftSlot,
  holdsPlace,
  isCompleted,
  isDesired,
  isRecallable,
  isStopped,
} from '../../../model/task-state.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { goneAt, isExclusive, orphaning } from '../replacement/claims.ts';
import { stopTask } from '../replacement/replace.ts';
import { locatesAnonymous } from '../../state/anonymous-volumes.ts';
import { runsOnce } from '../../state/dependency-index.ts';
import { isKept } from '../../../model/slots/kept-container.ts';
import { nodesOf, type Plan, type PlanContext, serviceIds } from '../../state/planner.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import { isLost } from './node-fit.ts';
import { reapOneOff } from './one-offs.ts';
import { finishPlan, newPlanBuilder, patchTask, wakeBy, type PlanBuilder } from './plan-builder.ts';
import { delaysMoves } from './rebalance.ts';
import { awaitsDependants } from './removal-order.ts';
import { byCreation, slotKey } from '../../../model/slots/slot.ts';
import { isCreatedByUpdate } from './slots.ts';
import { isCanary } from '../../../model/canary/status.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { policyFor } from '../../../model/workload/update-policy.ts';
import { anonymousRecordsOf } from '../../state/anonymous-records.ts';

export function planReaping(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const [cluster] = view.all('cluster');
  const { taskHistoryLimit, orphanAfterMs } = cluster?.spec ?? defaultClusterSpec;
  for (const node of nodesOf(view, context)) {
    builder.subject = node.id;
    orphanTasks(builder, view, node, orphanAfterMs);
  }
  for (const id of context.scope?.services ?? serviceIds(view)) {
    builder.subject = id;
    reapService(builder, view, id, taskHistoryLimit);
  }
  return finishPlan(builder);
}

function reapService(builder: PlanBuilder, view: StateView, id: ServiceId, historyLimit: number): void {
  const service = view.get('service', id);
  const ended: Task[] = [];
  let left = 0;
  for (const task of view.tasksOfService(id)) {
    if (service?.pendingDelete === false && isHistory(task) && delaysMoves(builder, view, service, task))
      continue;
    if (isDisposable(view, task, service) && !outlastsNode(builder, view, task)) {
      drop(builder, task);
      continue;
    }
    if (!isStranded(view, task)) left++;
    if (service === undefined) stopTask(builder, view, task, 'removal');
    else if (isHistory(task)) ended.push(task);
  }
  if (service === undefined) return;
  trimHistory(builder, view, service, ended, historyLimit);
  reapOneOff(builder, view, service);
  if (!service.pendingDelete || left > 0 || awaitsDependants(builder, view, service)) return;
  if (awaitsAcknowledgement(view, service)) return;
  for (const record of anonymousRecordsOf(view, id))
    builder.actions.push({ kind: 'delete', table: 'volume', id: record.id, expect: record.meta.version });
  builder.actions.push({ kind: 'delete', table: 'service', id, expect: service.meta.version });
  if (view.get('credential', id) !== undefined) {
    builder.actions.push({ kind: 'delete', table: 'credential', id, expect: null });
  }
}

/** Whether the task's claim still holds although its node was removed. */
function outlastsNode(builder: PlanBuilder, view: StateView, task: Task): boolean {
  const { nowMs } = builder.context;
  if (goneAt(view, task, builder.context) <= nowMs) return false;
  let { status } = task;
  if (nodeRemovedAt(status) === null) {
    status = { ...status, at: nowMs, ...codedMessage({ code: 'NodeRemoved' }) };
    patchTask(builder, task, { status });
  }
  const endMs = goneAt(view, { ...task, status }, builder.context);
  if (endMs < Infinity) wakeBy(builder, endMs);
  return true;
}

/** Whether a removed task waits for a lost node. It outlives its service, whose ports would otherwise stay taken for a day. */
function isStranded(view: StateView, task: Task): boolean {
  return hasLeftSlot(task) && isLost(view.get('node', task.nodeId));
}

/** Whether the service holds the end of a task that its framework has yet to learn of. */
function awaitsAcknowledgement(view: StateView, { launch }: Service): boolean {
  if (launch === undefined || launch.isAcknowledged === true) return false;
  return view.get('framework', launch.frameworkId) !== undefined;
}

function push<K>(groups: Map<K, Task[]>, key: K, task: Task): void {
  const group = groups.get(key);
  if (group === undefined) groups.set(key, [task]);
  else group.push(task);
}

function drop(builder: PlanBuilder, task: Task): void {
  builder.actions.push({ kind: 'delete', table: 'task', id: task.id, expect: null });
}

/**
 * Whether a task that is no longer desired can be deleted: it was removed and has stopped, was never assigned, or its
 * node is gone.
 */
function isDisposable(view: StateView, task: Task, service: Service | undefined): boolean {
  const leaves = service === undefined || hasLeftSlot(task);
  if (!leaves && isDesired(task)) return false;
  if (leaves && isStopped(task)) return true;
  // One that failed an update shows why.
  if (!leaves && isStopped(task) && !hasEnded(task))
    return task.update?.failedAt === undefined && !isCounted(service, task);
  if (task.nodeId === '' || view.get('node', task.nodeId) !== undefined) return false;
  return leaves || !recordsOnlyRun(view, task, service);
}

/** Whether a migration, a project's one-shot, a one-off or a single Pod would run again without this task. */
function recordsOnlyRun(view: StateView, task: Task, service: Service): boolean {
  if (isOneOff(service.spec)) return true;
  if (task.finished !== true || isGlobal(service)) return false;
  const isPod = view.derived(kubernetesIndex).ownerOf(service.spec.name)?.kind === 'Pod';
  if (isPod || traitsOf(service.spec).finishesOnExit)
    return hasExited(task) || isStoppedBySwarmd(task.status);
  return task.slot > 0 && isCompleted(task) && runsOnce(view, service);
}

/** Whether the task is kept only as history. */
function isHistory(task: Task): boolean {
  return !isDesired(task) && !hasLeftSlot(task) && isStopped(task);
}

/** Deletes the oldest terminated tasks of each slot that has more than `limit` tasks. A negative limit keeps all. */
function trimHistory(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  ended: Task[],
  limit: number,
): void {
  if (limit < 0 || ended.length === 0) return;
  const slots = new Map<string, Task[]>();
  for (const task of ended) push(slots, slotKey(service, task), task);
  const isAtLimit = [...slots.values()].some((tasks) => tasks.length >= limit);
  if (!isAtLimit) return;

  const counts = new Map<string, number>();
  const newest = new Map<string, Task>();
  for (const task of view.tasksOfService(service.id)) {
    const key = slotKey(service, task);
    counts.set(key, (counts.get(key) ?? 0) + 1);
    const known = newest.get(key);
    if (known === undefined || byAge(known, task) < 0) newest.set(key, task);
  }
  for (const [key, tasks] of slots) {
    let excess = (counts.get(key) ?? 0) - limit;
    for (const task of tasks.sort(byAge)) {
      if (excess <= 0) break;
      if (isKept(task) || isOfKeptRun(service, task)) continue;
      if (isCounted(service, task) || (task.finished === true && newest.get(key) === task)) continue;
      if (!isGlobal(service) && locatesAnonymous(view, task)) continue;
      drop(builder, task);
      excess--;
    }
  }
}

/** Oldest first. A job's iterations stay in order even if two leaders' clocks differed. */
function byAge(a: Task, b: Task): number {
  return (a.jobIteration ?? 0) - (b.jobIteration ?? 0) || byCreation(a, b);
}

/** Above this limit of failures, a job's restart policy alone ends it, and its tasks are trimmed as usual. */
const COUNTED_FAILURES_MAX = 100;

/** Whether the task shows the result of a run that its job still has, or counts against that run's limit. */
function isOfKeptRun({ jobRuns = [], spec }: Service, task: Task): boolean {
  const run = jobRuns.find(({ iteration }) => iteration === (task.jobIteration ?? 0));
  if (run === undefined) return false;
  const { failureLimit = Infinity } = run.settings?.job ?? spec.job ?? {};
  return isCompleted(task) || (isFailedAttempt(task) && failureLimit <= COUNTED_FAILURES_MAX);
}

/** Whether an update in progress derives its progress from the task. */
function isCounted(service: Service, task: Task): boolean {
  const status = service.updateStatus;
  if (status === undefined || !isUpdating(status)) return false;
  // Canaries may wait for days, so only the failures that can still stop the update are kept.
  const mayStop =
    task.update?.failedAt !== undefined && policyFor(service.spec, 'update').failureAction !== 'continue';
  if (isCanary(service, task) && !mayStop) return false;
  return isCreatedByUpdate(service, status, task);
}

/** Orphans the tasks of a node that has been DOWN for too long. */
function orphanTasks(builder: PlanBuilder, view: StateView, node: ClusterNode, orphanAfterMs: number): void {
  if (!isLost(node)) return;
  const { nowMs } = builder.context;
  const since = stateSince(node);
  for (const task of view.tasksOfNode(node.id)) {
    if (!holdsPlace(task) || isRecallable(task) || awaitsNode(task)) continue;
    // Unless a fence has ended it, a successor must still know that it has to wait when the node returns.
    const isAwaited = isExclusive(view, task) || localVolumeSources(task.spec).length > 0;
    if (isAwaited && !isFenced(task.spec)) continue;
    const dueMs = Math.max(
      surelyDueAt(since, orphanAfterMs, builder.context),
      goneAt(view, task, builder.context),
    );
    if (nowMs < dueMs) {
      if (dueMs < Infinity) wakeBy(builder, dueMs);
      continue;
    }
    builder.actions.push(orphaning(task, nowMs, 'the node was down for too long; the task is given up'));
  }
}

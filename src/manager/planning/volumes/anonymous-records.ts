/**
 * Keeps the record of each slot's anonymous volumes on the node where the slot ran last.
 *
 * If a new constraint sends the slot away, the record follows only once that change has succeeded. Until
 * then, undoing the change brings the slot back to its data.
 */
import type { NodeId, VolumeId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import {
  isNodeUp,
  type Service,
  STACK_LABEL,
  type Task,
  type VolumeLocation,
} from '../../../model/objects.ts';
import { anonymousPrefix } from '../../../model/stack/project.ts';
import { isPaused, isUpdating } from '../../../model/status/service-status.ts';
import { awaitsRelease, isCompleted, isDesired, isServing } from '../../../model/task-state.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { policyFor } from '../../../model/workload/update-policy.ts';
import type { Action } from '../../state/actions.ts';
import {
  anonymousRecord,
  anonymousRecordId,
  isMoving,
  isMoveUndone,
  slotRecord,
} from '../../state/anonymous-records.ts';
import {
  hasLastingVolumes,
  hasSurelyUsedVolumes,
  lastOf,
  lastMoveAt,
} from '../../state/anonymous-volumes.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { type Plan, type PlanContext, type PlanTime, servicesOf } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { holderOf, isDeleted, placedAt } from '../../state/volume-locations.ts';
import { finishPlan, newPlanBuilder, type PlanBuilder, wakeBy } from '../orchestrator/plan-builder.ts';
import { deleteRecord, runsNow, userOf, writeRecord } from './records.ts';
import { stopTask } from '../replacement/replace.ts';
import { isGlobal, isJob } from '../../../model/workload/service-mode.ts';
import { requiredOf } from '../../../model/placement/requirements.ts';

/** An update may stay paused for weeks. A task that has been up this long has data worth keeping. */
const OPEN_UPDATE_MS = 10 * 60_000;

/** How many generations a record remembers for rollbacks. */
const GENERATIONS_MAX = 100;

export function planAnonymousRecords(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of clusterSupports(view, 'anonymousVolumes') ? servicesOf(view, context) : []) {
    const { id, spec, pendingDelete } = service;
    if (pendingDelete || !traitsOf(spec).keepsAnonymousVolumes) continue;
    builder.subject = id;
    const users = [...view.tasksOfService(id)].filter((task) => {
      const node = view.get('node', task.nodeId);
      // The machine of a node that is down may have rejoined, and taken that node's record along.
      return hasSurelyUsedVolumes(task) && node !== undefined && (!isGlobal(service) || isNodeUp(node));
    });
    for (const tasks of Map.groupBy(users, ({ slot, nodeId }) =>
      isGlobal(service) ? nodeId : slot,
    ).values()) {
      const last = lastOf(tasks.filter((task) => isCurrent(view, task))) ?? lastOf(tasks);
      if (last !== undefined) follow(builder, view, service, last);
    }
  }
  return finishPlan(builder);
}

function follow(builder: PlanBuilder, view: StateView, service: Service, task: Task): void {
  const prefix = anonymousPrefix(task);
  const record = slotRecord(view, task);
  const hasAny = hasLastingVolumes(task);
  const constraints = metConstraints(view, service, task);
  if (record !== undefined && !isNews(view, task, constraints, record)) return;
  // Only a task that does its work without anonymous volumes ends their record.
  if (!hasAny && !isCurrent(view, task) && !isCompleted(task)) return;
  if (record === undefined && (!hasAny || isOvertaken(view, task, builder.context.nowMs))) return;
  const dueMs = followsAt(view, service, task, builder.context);
  if (dueMs > builder.context.nowMs) {
    if (dueMs < Infinity) wakeBy(builder, dueMs);
    return;
  }
  const isLate = record === undefined && !isDesired(task) && !isGlobal(service);
  if (isLate || isMoveUndone(view, service, task)) cancelSuccessors(builder, view, task);
  const generation = task.spec.volumeGeneration ?? 0;
  const earlier = record?.user?.generations?.filter((one) => one !== generation) ?? [];
  const generations = [...earlier, generation].slice(-GENERATIONS_MAX);
  if (hasAny)
    builder.actions.push(
      ...recordAnonymous(view, prefix, task.nodeId as NodeId, { ...userOf(task), constraints, generations }),
    );
  else if (record !== undefined) builder.actions.push(deleteRecord(record));
}

/** A successor may have been prepared on another node: by a stalled rollback, or before the task was known to have data. */
function cancelSuccessors(builder: PlanBuilder, view: StateView, { serviceId, slot, nodeId }: Task): void {
  for (const next of view.tasksOfService(serviceId))
    if (next.slot === slot && next.nodeId !== nodeId && awaitsRelease(next))
      stopTask(builder, view, next, 'eviction');
}

/** Replaces the slot's record. Its time never goes back, so that earlier tasks stay earlier. */
export function recordAnonymous(
  view: StateView,
  prefix: string,
  nodeId: NodeId,
  user: NonNullable<VolumeLocation['user']>,
): Action[] {
  const before = anonymousRecord(view, prefix, nodeId);
  const id = anonymousRecordId(view, prefix, nodeId);
  const createdAt = Math.max(user.createdAt, before?.user?.createdAt ?? 0);
  const record = {
    id,
    meta: NEW_META,
    nodeId,
    name: prefix,
    required: true,
    user: { ...user, createdAt },
    ...(before?.displaced?.taskId === user.taskId && { displaced: before.displaced }),
  };
  return before === undefined || before.id === id
    ? [writeRecord(before, record)]
    : [deleteRecord(before), writeRecord(undefined, record)];
}

/** An update that only adds a constraint which the node meets does not replace the task. */
function metConstraints(view: StateView, service: Service, task: Task): string[] {
  const node = view.get('node', task.nodeId);
  const added = requiredOf({ ...task, spec: service.spec.task }).filter((one) => node && one.holds(node));
  return [...new Set([...requiredOf(task), ...added].map(({ text }) => text))];
}

/** Whether the task's volumes were moved or deleted after it had ended, while no record could note that. */
function isOvertaken(view: StateView, task: Task, nowMs: number): boolean {
  const node = view.get('node', task.nodeId);
  if (node === undefined || isCurrent(view, task)) return false;
  const id = anonymousPrefix(task) as VolumeId;
  if (task.meta.createdAt <= lastMoveAt(view, id)) return true;
  return isNodeUp(node) && isDeleted({ id, meta: task.meta, nodeId: node.id }, node, nowMs);
}

function isCurrent(view: StateView, task: Task): boolean {
  return isDesired(task) && runsNow(view, task);
}

/** A task that runs counts whatever its age, because a leader's clock may have gone back. */
function isNews(
  view: StateView,
  task: Task,
  constraints: readonly string[],
  record: VolumeLocation,
): boolean {
  const { user, abandoned } = record;
  if (user?.taskId === task.id && record.nodeId === task.nodeId && abandoned !== true)
    return constraints.some((one) => !user.constraints.includes(one));
  if (isCurrent(view, task)) return user?.taskId !== task.id || abandoned === true;
  if (abandoned === true && record.displaced?.taskId === task.id) return true;
  const isOnAbandoned = abandoned === true && record.nodeId === task.nodeId;
  return task.meta.createdAt > (isOnAbandoned ? record.meta.updatedAt : placedAt(record));
}

/** When the record follows the task; Infinity if the state must change first. */
function followsAt(view: StateView, service: Service, task: Task, time: PlanTime): number {
  // The task of a failed move must not end the wait for the data of a removed node either.
  const record = slotRecord(view, task);
  const isLost = record !== undefined && record.abandoned !== true && holderOf(view, record) === undefined;
  const isFromBeforeRemoval = isLost && task.meta.createdAt <= record.meta.updatedAt;
  if (!isFromBeforeRemoval && !isMoving(view, service, task)) return -Infinity;
  const { spec, updateStatus } = service;
  const works = isCompleted(task) ? task.finished === true || isJob(spec) : isServing(task);
  const atomic = view.get('stack', spec.labels[STACK_LABEL] ?? '')?.atomic;
  if (!works || (atomic !== undefined && atomic.state !== 'succeeded')) return Infinity;
  if (isUpdating(updateStatus) || isPaused(updateStatus) || isMoveUndone(view, service, task))
    return surelyDueAt(task.meta.updatedAt, OPEN_UPDATE_MS, time);
  // No update has watched a task that scaling or a restart has created.
  if (updateStatus !== undefined && task.update?.startedAt === updateStatus.startedAt) return -Infinity;
  return surelyDueAt(task.meta.updatedAt, policyFor(spec, 'update').monitorMs, time);
}

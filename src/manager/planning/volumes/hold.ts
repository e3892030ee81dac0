/**
 * Stops the tasks that use the volumes of an operation, and tells when they have stopped (ADR 101).
 * Invariants:
 * - All of them are asked to stop, or none is. Their successors get no node until the hold ends.
 * - The control loop confirms a hold in the log, so no assignment that it planned earlier can follow.
 */
import type { Task } from '../../../model/objects.ts';
import { localVolumes, writtenVolumes } from '../../../model/placement/local-volumes.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { anonymousPrefix, isAnonymousOf } from '../../../model/stack/project.ts';
import { holdsPlace, isDesired, isReleased, keepsRunning } from '../../../model/task-state.ts';
import { holdsTasks, type VolumeOperation } from '../../../model/volumes/objects.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import { isGlobal, isJob } from '../../../model/workload/service-mode.ts';
import { runsOnce } from '../../state/dependency-index.ts';
import { openOperations } from '../../state/managed-volumes.ts';
import type { Plan, PlanContext, PlanTime } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { tasksOfStack } from '../../state/stack-operations.ts';
import { isHoldInForce, mountKey, mountKeys, mountKeysOn } from '../../state/volume-holds.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import {
  type BudgetLedger,
  finishPlan,
  newLedger,
  newPlanBuilder,
  patchTask,
} from '../orchestrator/plan-builder.ts';
import { giveUp } from '../orchestrator/unreachable.ts';
import { chargedTasks, exceededBudget, spend } from '../replacement/budgets.ts';
import { goneAt } from '../replacement/claims.ts';
import { displaceTasks, type Replacement } from '../replacement/replace.ts';
import { destinationRefusal } from './destination.ts';
import { volumeGroup } from './group.ts';
import { latestHolder } from '../../state/volume-index.ts';

function keysOf({ volumes }: VolumeOperation): string[] {
  return volumes.map(({ name }) => mountKey(name));
}

/** The tasks on the owner that mount the volumes, their sharers, and the providers that leave the node with them. */
function usersOf(view: StateView, operation: VolumeOperation): Task[] {
  const keys = keysOf(operation);
  const tasks = [...view.tasksOfNode(operation.fromNode)].sort((a, b) => (a.id < b.id ? -1 : 1));
  const users = new Set(
    tasks.filter((task) => mountKeysOn(view, task, task.nodeId).some((key) => keys.includes(key))),
  );
  const uses = (a: Task, b: Task): boolean => a.providers?.some(({ taskId }) => taskId === b.id) === true;
  const leaves = ({ serviceId }: Task): boolean => {
    const service = view.get('service', serviceId);
    return operation.toNode !== operation.fromNode && service !== undefined && !isGlobal(service);
  };
  for (const user of users)
    for (const other of tasks)
      if (uses(other, user) || (holdsPlace(user) && uses(user, other) && leaves(other))) users.add(other);
  return [...users].filter(holdsPlace);
}

/** Whether stopping the task would lose its work, or end it for good. */
function mustFinish(view: StateView, task: Task): boolean {
  const service = view.get('service', task.serviceId);
  if (service === undefined) return false;
  if (service.launch !== undefined || isOneOff(service.spec)) return true;
  return isReleased(task) && (isJob(service.spec) || runsOnce(view, service));
}

/** Why the volumes can no longer go to the operation's destination; null if they can. */
export function relocationRefusal(view: StateView, operation: VolumeOperation): string | null {
  const { id, kind, fromNode, toNode } = operation;
  if (fromNode === toNode) return null;
  const names = operation.volumes.map(({ name }) => name);
  const source = view.get('node', fromNode);
  // Its records may have followed the machine, and would then stay with the outdated data.
  const rejoined =
    source &&
    names
      .map((name) => latestHolder(view, source, name))
      .find(
        (one) =>
          one !== source &&
          (isLost(source) || one.status.address === source.status.address) &&
          one.id !== toNode &&
          one.description.volumes?.engineId === source.description.volumes?.engineId,
      );
  if (rejoined !== undefined)
    return `node ${rejoined.description.hostname} has joined again; repeat the ${kind}`;
  const group = volumeGroup(view, names, fromNode);
  if (operation.isInPlace) return destinationRefusal(view, { ...group, names }, toNode, true);
  const added = kind === 'move' ? group.names.find((name) => !names.includes(name)) : undefined;
  if (added !== undefined) return `its tasks now also use volume ${added}; move it again`;
  for (const { prepull, serviceAnnotations } of usersOf(view, operation))
    if (prepull?.operationId === id && prepull.error !== undefined)
      return `the destination cannot get the image of ${serviceAnnotations.name}: ${prepull.error}`;
  return destinationRefusal(view, group, toNode);
}

/** The parts of a stack's backup stay stopped until all have stopped, so none begins while another may not stop its tasks. */
function capturedWith(view: StateView, operation: VolumeOperation): VolumeOperation[] {
  const { kind, partOf } = operation;
  if (kind !== 'backup' || partOf === undefined) return [operation];
  return [...openOperations(view)].filter((one) => one.partOf === partOf && one.capture.mode === 'stop');
}

/** Why the operation's tasks are not asked to stop yet; null if nothing prevents that. */
export function holdObstacle(
  view: StateView,
  operation: VolumeOperation,
  ledger: BudgetLedger = newLedger(),
): string | null {
  if (isHoldInForce(operation) || operation.whole !== undefined) return null;
  const refusal = relocationRefusal(view, operation);
  if (refusal !== null || isLost(view.get('node', operation.fromNode))) return refusal;
  const stopping = capturedWith(view, operation)
    .flatMap((one) => usersOf(view, one))
    .filter(isDesired);
  const unfinished = stopping.find((task) => mustFinish(view, task));
  if (unfinished !== undefined)
    return `${unfinished.serviceAnnotations.name} uses ${unfinished.nodeId === operation.fromNode ? 'the volume' : 'a volume of this backup'}, and has not finished`;
  for (const task of stopping) {
    const {
      prepull,
      serviceAnnotations: { name },
    } = task;
    const isPulled = prepull?.operationId === operation.id && prepull.isDone;
    if (operation.kind === 'move' && keepsRunning(task) && !isPulled)
      return `the destination is pulling the image of ${name}`;
    const isUnnamed =
      task.status.container?.hasLastingVolumes === true &&
      !operation.volumes.some((one) => isAnonymousOf(one.name, task));
    if (operation.kind === 'move' && isUnnamed)
      return `the anonymous volumes of ${name} are not reported yet`;
  }
  const budget = exceededBudget(
    ledger,
    view,
    stopping.flatMap((task) => chargedTasks(view, task, 'volume')),
  );
  if (budget === null) return null;
  const { owner, ready, total, required } = budget;
  return `the disruption budget of ${owner} allows no stop: ${ready} of ${total} tasks ready, ${required} required`;
}

export function planVolumeHolds(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const stops = new Map<Task, Replacement>();
  for (const operation of openOperations(view)) {
    const { id: operationId, kind, toNode, meta, phaseSince } = operation;
    if (kind !== 'move' && !holdsTasks(operation)) continue;
    const tasks = usersOf(view, operation).filter(isDesired);
    if (!holdsTasks(operation) || holdObstacle(view, operation, builder.budgets) !== null) {
      const prepull = { nodeId: toNode, at: context.nowMs, isDone: false, operationId };
      for (const task of kind === 'move' ? tasks.filter(keepsRunning) : [])
        if (task.prepull?.operationId !== operationId) patchTask(builder, task, { prepull });
      continue;
    }
    if (!isHoldInForce(operation)) {
      const object = { ...operation, heldSince: phaseSince };
      builder.actions.push({ kind: 'update', table: 'volumeOperation', object, expect: meta.version });
    }
    if (operation.whole !== undefined) {
      const placed = tasksOfStack(view, operation.stack).filter(holdsPlace);
      builder.actions.push(...giveUp(view, placed));
      for (const task of placed.filter(isDesired))
        stops.set(task, { cause: 'stack-restore', reason: { kind: 'volume', operation: kind, operationId } });
      continue;
    }
    // The orchestrators replace the tasks of a lost node. None may still wait for it once its volume has left.
    if (isLost(view.get('node', operation.fromNode))) {
      builder.actions.push(...giveUp(view, usersOf(view, operation)));
      continue;
    }
    spend(builder.budgets, view, tasks);
    for (const task of tasks)
      stops.set(task, { cause: 'volume', reason: { kind: 'volume', operation: kind, operationId } });
  }
  displaceTasks(builder, view, stops);
  return finishPlan(builder);
}

export interface StopStatus {
  /** When a fence ends; null if only a change of the state can help. */
  readonly wakeAt: number | null;
  /** '' once they have stopped. */
  readonly waitsFor: string;
  /** What was taken on a person's word. */
  readonly notes: readonly string[];
}

function onlyReads(task: Task, keys: readonly string[]): boolean {
  const isOfOperation = ({ name }: { readonly name: string }): boolean => keys.includes(name);
  if (task.providers !== undefined || keys.includes(anonymousPrefix(task))) return false;
  return localVolumes(task).some(isOfOperation) && !writtenVolumes(task).some(isOfOperation);
}

function mayStillRun(
  view: StateView,
  { fromNode, volumes }: VolumeOperation,
  { serviceAnnotations }: Task,
): string {
  const owner = view.get('node', fromNode)?.description ?? view.get('managedVolume', volumes[0]?.id ?? '');
  const where = owner?.hostname ?? 'the removed node';
  return `${serviceAnnotations.name} may still run on ${where}: turn that machine off, since what it writes now stays there`;
}

/** Stands in for the tasks of a removed node, which are deleted with it. */
function presumedUsers(view: StateView, operation: VolumeOperation): Task[] {
  const { volumes, fromNode } = operation;
  if (view.get('node', fromNode) !== undefined) return [];
  const [names, keys] = [volumes.map(({ name }) => name), keysOf(operation)];
  return [
    ...volumeGroup(view, names, fromNode).users.map(({ task }) => task),
    ...[...view.all('service')].filter(isGlobal).flatMap(({ id }) => [...view.tasksOfService(id)]),
  ].filter((task) => mountKeys(task).some((key) => keys.includes(key)));
}

/** Names, before the operation begins, the services that may go on writing on its lost source. */
export function unfencedNotes(view: StateView, operation: VolumeOperation): string[] {
  const { cause, fromNode, toNode } = operation;
  if (cause !== 'user' || toNode === fromNode || !isLost(view.get('node', fromNode))) return [];
  return [...usersOf(view, operation), ...presumedUsers(view, operation)]
    .filter((task) => !isFenced(task.spec) && !onlyReads(task, keysOf(operation)))
    .map((task) => mayStillRun(view, operation, task));
}

/** Whether nothing writes the volumes of an operation that holds its tasks. */
export function usersStopped(view: StateView, operation: VolumeOperation, time: PlanTime): StopStatus {
  const waiting = (waitsFor: string, wakeAt: number | null = null): StopStatus => ({
    wakeAt,
    waitsFor,
    notes: [],
  });
  if (!isHoldInForce(operation))
    return waiting(holdObstacle(view, operation) ?? 'its tasks are being stopped');
  const { kind, cause, fromNode, toNode } = operation;
  const node = view.get('node', fromNode);
  const where = node?.description.hostname ?? 'the removed node';
  const isGivenUp = isLost(node) && kind !== 'move' && toNode !== fromNode;
  const notes = new Set<string>();
  for (const task of usersOf(view, operation)) {
    const { name } = task.serviceAnnotations;
    if (!isGivenUp) return waiting(`${name} has not stopped on ${where}`);
    if (onlyReads(task, keysOf(operation))) continue;
    const endMs = isFenced(task.spec) ? goneAt(view, task, time) : Infinity;
    if (endMs <= time.nowMs) continue;
    if (endMs < Infinity) return waiting(`the lease of ${name} on ${where} has not ended`, endMs);
    if (cause === 'policy') return waiting(`${name} has no fence, and may still run on ${where}`);
    notes.add(mayStillRun(view, operation, task));
  }
  return { wakeAt: null, waitsFor: '', notes: [...notes] };
}

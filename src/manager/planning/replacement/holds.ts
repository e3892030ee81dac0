/** Shows why a task does not stop or does not start. That follows from other tasks, so it is computed for each read. */
import { isPaused } from '../../../model/status/service-status.ts';
import { isCanary } from '../../../model/canary/status.ts';
import type { ClusterNode, Task } from '../../../model/objects.ts';
import { conditionsOf, type TaskCondition, type TaskView } from '../../../model/status/conditions.ts';
import {
  awaitsNode,
  isDesired,
  isHeldBack,
  keepsRunning,
  mayHaveStarted,
} from '../../../model/task-state.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import { enforcesFence } from '../orchestrator/fencing.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import type { StateView } from '../../state/view.ts';
import { drainHold } from './budgets.ts';
import { goneAt, isExclusive, lastRival, reachableVolume } from './claims.ts';
import { recoveryCondition } from './recovery.ts';
import { prepullingNode } from '../../state/prepulls.ts';
import { formatDuration } from '../../../model/quantities.ts';
import {
  AWAITS_NODE_MESSAGE,
  AWAITS_PREPULL_MESSAGE,
  AWAITS_PROVIDER_MESSAGE,
} from '../../../model/status/texts.ts';
import { awaitsMove } from '../../state/volume-holds.ts';

export function withHolds(view: StateView, task: TaskView): TaskView {
  if (awaitsNode(task)) return withNodeWait(view, task);
  const message = drainHold(view, task);
  const hold: TaskCondition | null =
    message === null
      ? (startCondition(view, task) ?? moveCondition(view, task))
      : { type: 'DrainHeld', reason: 'DisruptionBudget', message };
  if (hold === null) return task;
  // Docker's clients know no conditions.
  const status =
    hold.type === 'Blocked' && task.status.error === ''
      ? { ...task.status, error: hold.message }
      : task.status;
  // The hold may have outlasted the task's turn and its restart delay.
  const others = conditionsOf(task).filter(
    ({ reason }) =>
      reason !== 'AwaitingTurn' &&
      reason !== 'BackingOff' &&
      (reason !== 'Preparing' || hold.reason !== 'AwaitingProvider'),
  );
  return { ...task, status, conditions: [...others, hold] };
}

/** As an error too, which is all that lists and Docker's clients show. */
function withNodeWait(view: StateView, task: TaskView): TaskView {
  const graceMs = view.get('service', task.serviceId)?.spec.unreachableGraceMs ?? 0;
  const error = `${AWAITS_NODE_MESSAGE} (grace: ${formatDuration(graceMs)})`;
  return { ...task, status: { ...task.status, error } };
}

function moveCondition(view: StateView, task: Task): TaskCondition | null {
  if (!keepsRunning(task) || !awaitsMove(view, task, view.get('node', task.nodeId))) return null;
  const message = `${task.serviceAnnotations.name} stays on the drained node until its volumes have moved`;
  return { type: 'DrainHeld', reason: 'AwaitingVolume', message };
}

/** The claim, the pull, the provider or the paused update that keeps the task from starting; null if none does. */
export function startCondition(view: StateView, task: Task): TaskCondition | null {
  const claim = claimCondition(view, task);
  return claim?.type === 'Blocked'
    ? claim
    : (pauseCondition(view, task) ?? prepullCondition(view, task) ?? providerCondition(view, task) ?? claim);
}

/** The node knows only that a provider has not started, not that a claim blocks it. */
function providerCondition(view: StateView, task: Task): TaskCondition | null {
  if (task.status.state !== 'preparing' || !isDesired(task)) return null;
  for (const { service, taskId } of task.providers ?? []) {
    const provider = view.get('task', taskId);
    const hold = provider && startCondition(view, provider);
    if (hold?.type !== 'Blocked' && hold?.reason !== 'AwaitingProvider') continue;
    const message = `${AWAITS_PROVIDER_MESSAGE}: ${service} is blocked; see "swarmd service ps ${service}"`;
    return { type: 'Waiting', reason: 'AwaitingProvider', message };
  }
  return null;
}

function prepullCondition(view: StateView, task: Task): TaskCondition | null {
  const node = view.get('node', prepullingNode(task) ?? '');
  if (node === undefined || task.prepull?.operationId !== undefined) return null;
  const message = `${AWAITS_PREPULL_MESSAGE} on ${node.description.hostname}`;
  return { type: 'Waiting', reason: 'AwaitingPredecessor', message };
}

function pauseCondition(view: StateView, task: Task): TaskCondition | null {
  if (!isHeldBack(task) || task.status.state !== 'ready') return null;
  const status = view.get('service', task.serviceId)?.updateStatus;
  if (!isPaused(status)) return null;
  const old = view.get('task', task.delayedStart?.afterTask ?? '');
  if (old === undefined || !keepsRunning(old) || old.specVersion === task.specVersion) return null;
  const subject = status?.state === 'paused' ? 'update' : 'rollback';
  const message = `the ${subject} is paused until the service is updated again`;
  return { type: 'Waiting', reason: 'AwaitingPredecessor', message };
}

/** What the task waits for because of a claim, and how to go on if that does not end by itself; null if nothing. */
function claimCondition(view: StateView, task: Task): TaskCondition | null {
  const service = isHeldBack(task) ? view.get('service', task.serviceId) : undefined;
  if (service === undefined) return null;
  const holder = lastRival(view, service, task);
  const recovery = recoveryCondition(view, task);
  if (holder === undefined || recovery?.type === 'Blocked') return recovery;
  const node = view.get('node', holder.nodeId);
  const where = node?.description.hostname ?? 'a removed node';
  const who = `task ${holder.id.slice(0, 12)}`;
  const blocked = (message: string): TaskCondition => ({ type: 'Blocked', reason: 'Claimed', message });
  if (holder.serviceAnnotations.name !== service.spec.name && isDesired(holder))
    return blocked(`${who} of another service writes its volume; stop that one, or use another volume`);
  if (isCanary(service, task) && isDesired(holder))
    return blocked(`no canary can run beside exclusive ${who}; roll back, or update without canaries`);
  if (!isLost(node) && node?.description.runtimes.includes(holder.spec.runtime) === false)
    return blocked(
      `${who} cannot be stopped while the engine on ${where} does not respond; restart that engine`,
    );
  if (
    holder.nodeId === '' ||
    !isLost(node) ||
    goneAt(view, holder, { nowMs: task.meta.updatedAt }, task) < Infinity
  )
    return { type: 'Waiting', reason: 'AwaitingPredecessor', message: `waiting for ${who} to stop` };
  const volume = isExclusive(view, holder) && !isFenced(holder.spec) ? reachableVolume(holder) : undefined;
  const command = volume === undefined ? `node rm ${where}` : `volume abandon ${volume}`;
  return blocked(`${who} may still run on ${where}; once that machine is off, run "swarmd ${command}"`);
}

/** What the removal of a node means for the claims on it that no fence ends. */
export function removalWarnings(view: StateView, node: ClusterNode): string[] {
  const warnings = new Set<string>();
  for (const task of view.tasksOfNode(node.id)) {
    if (!mayHaveStarted(task) || !isExclusive(view, task)) continue;
    const fact = `${task.serviceAnnotations.name} may still run on ${node.description.hostname}`;
    const volume = reachableVolume(task);
    if (isFenced(task.spec)) {
      if (!enforcesFence(node, task))
        warnings.add(`${fact}, and now starts elsewhere: turn that machine off at once`);
    } else if (volume !== undefined)
      warnings.add(
        `${fact}, and keeps waiting: once that machine is off, run "swarmd volume abandon ${volume}"`,
      );
  }
  return [...warnings];
}

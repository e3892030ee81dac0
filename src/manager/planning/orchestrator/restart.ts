/**
 * Supervises a slot: asks for a successor of a task that ended or was removed, or whose node is drained or lost.
 * Invariants:
 * 1. A slot gets at most one successor per plan, and none while it has a newer active task.
 * 2. `finished` is decided once, when the task terminates.
 * 3. A successor that fails during its own start delay is replaced only after that delay, so a task that cannot even
 *    be prepared does not cause a hot loop.
 */
import type { Service, Task } from '../../../model/objects.ts';
import { taskPhase } from '../../../model/slots/task-phase.ts';
import { isStoppedByFence, isStoppedBySwarmd, stopOf } from '../../../model/status/task-codes.ts';
import { pendingDelay } from '../../../model/task-state.ts';
import { replacementReason } from '../replacement/origins.ts';
import { replaceTasks, stopTask } from '../replacement/replace.ts';
import { mayRestart } from '../replacement/restart-policy.ts';
import type { StopCause } from '../replacement/rules.ts';
import { isNodeGone } from '../replacement/successor.ts';
import type { StateView } from '../../state/view.ts';
import { isDue } from '../../state/deadline.ts';
import { isDrained, isLost } from './node-fit.ts';
import { type PlanBuilder, wakeBy } from './plan-builder.ts';
import { awaitsMove } from '../../state/volume-holds.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import type { Slot } from '../../../model/slots/slot.ts';

/** Why the task needs a successor; null when it does not. A task without a node waits for the scheduler. */
export function restartCause(view: StateView, task: Task): StopCause | null {
  if (task.removedAt !== undefined) return 'request';
  switch (taskPhase(task)) {
    case 'ended':
      return endCause(task);
    case 'unreachable':
      return null;
    case 'starting':
    case 'serving':
    case 'unready':
    case 'lost':
      return task.nodeId === '' ? null : nodeCause(view, task);
  }
}

/** Only the program's own exit uses a restart attempt. */
function endCause({ status, serviceAnnotations }: Task): StopCause {
  if (isStoppedByFence(status)) return 'node-lost';
  // As if the provider's exit had been reported first. A one-off never runs twice.
  if (stopOf(status) === 'provider' && !isOneOff(serviceAnnotations)) return 'sharing';
  return isStoppedBySwarmd(status) ? 'eviction' : 'ended';
}

function nodeCause(view: StateView, task: Task): StopCause | null {
  const node = view.get('node', task.nodeId);
  if (isLost(node)) return 'node-lost';
  return isDrained(node) && !awaitsMove(view, task, node) ? 'drain' : null;
}

/** Whether the task died while its start was still delayed. */
function isStillDelayed(task: Task, nowMs: number): boolean {
  const delay = pendingDelay(task);
  if (delay === undefined) return false;
  const { createdAt } = task.meta;
  return !isDue(createdAt, delay.notBefore - createdAt, nowMs);
}

/**
 * Replaces a slot's task if needed. `active` is ordered oldest first; all but the newest are only shut down, since they
 * already have a successor.
 * @returns whether the slot still has an active task; false once its last one has finished for good.
 */
export function superviseSlot(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  active: readonly Task[],
): boolean {
  for (const older of active.slice(0, -1)) {
    const cause = restartCause(view, older);
    if (cause !== null) stopTask(builder, view, older, cause);
  }
  const task = active.at(-1);
  if (task === undefined) return false;
  const cause = restartCause(view, task);
  if (cause === null) return true;
  const { nowMs } = builder.context;
  if (
    cause !== 'request' &&
    isStillDelayed(task, nowMs) &&
    !isNodeGone(view, task) &&
    mayRestart(task, cause)
  ) {
    wakeBy(builder, task.delayedStart?.notBefore ?? nowMs);
    return true;
  }
  const result = replaceTasks(builder, view, service, [task], {
    cause,
    reason: replacementReason(view, task),
  });
  return result !== 'finished' || active.length > 1;
}

/**
 * For a slot whose active task has just finished. A slot counts as done only by its last task, so this removes
 * the successors that an update or a drain has given up. The slot would otherwise run once more.
 */
export function closeSlot(builder: PlanBuilder, view: StateView, { tasks, active }: Slot): void {
  const [finished, ...others] = active;
  if (finished === undefined || others.length > 0) return;
  for (const task of tasks.slice(tasks.indexOf(finished) + 1)) stopTask(builder, view, task, 'removal');
}

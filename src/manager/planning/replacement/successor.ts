/** What a successor inherits from the task that it replaces, and what it waits for. */
import type { Service, Task } from '../../../model/objects.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { releasedTemplate } from '../../../model/status/dependency-status.ts';
import type { OriginReason } from '../../../model/status/task-origin.ts';
import { isLive, isRejected, isUp, pendingDelay } from '../../../model/task-state.ts';
import { restartDelayMs } from '../../../model/workload/rollout-limits.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { isDue } from '../../state/deadline.ts';
import { isDrained, isLost } from '../orchestrator/node-fit.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import { awaitsTurn } from '../orchestrator/slots.ts';
import type { PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { goneAt } from './claims.ts';
import { originOf } from './origins.ts';
import { endedAt, historyAfter } from './restart-policy.ts';
import { rules, type StopCause } from './rules.ts';
import type { TaskRequest } from './task-factory.ts';
import { awaitsMove } from '../../state/volume-holds.ts';

export function inheritance(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  task: Task,
  cause: StopCause,
  reason: OriginReason | undefined,
): TaskRequest {
  const restarts = historyAfter(service, task, cause);
  const { update } = task;
  const isAwaited =
    update !== undefined &&
    (update.runningAt ?? update.failedAt) === undefined &&
    task.specVersion === releasedTemplate(service).specVersion;
  // Otherwise a safe update would complete although its version has never come up.
  const staysOnTrial = (cause === 'node-lost' || cause === 'drain') && updatePolicy(service).guardsOldVersion;
  return {
    slot: task.slot,
    nodeId: isGlobal(service) ? task.nodeId : '',
    ...(restarts && { restarts }),
    ...(isAwaited &&
      (rules[cause].keepsUpdate || staysOnTrial) && { update: { startedAt: update.startedAt } }),
    ...(passesOnTurn(task) && { awaitsTurn: true }),
    ...(reason && originOf(builder, view, service, task, reason)),
  };
}

/** The wait of a successor that starts after `tasks`, the newest of which is last; nothing if it can start now. */
export function delayAfter(
  context: PlanContext,
  view: StateView,
  service: Service,
  tasks: readonly Task[],
  cause: StopCause,
): Pick<TaskRequest, 'delayedStart'> {
  const last = tasks.at(-1) as Task;
  const old = tasks.findLast(isUp) ?? tasks.findLast(isLive) ?? last;
  // A task that never started passes on what it was waiting for.
  const inherited = pendingDelay(old);
  const before = [view.get('task', inherited?.afterTask ?? ''), old].find(
    (one) => one !== undefined && goneAt(view, one, context) > context.nowMs,
  );
  const { delay } = rules[cause];
  let notBefore = (delay === 'inherited' ? inherited?.notBefore : undefined) ?? context.nowMs;
  let waits = before !== undefined || delay === 'inherited';
  if (delay === 'restart' && !isNodeGone(view, last)) {
    const delayMs = restartDelayMs(last.spec.restart, historyAfter(service, last, cause)?.streak);
    notBefore = endedAt(last) + delayMs;
    waits ||= !isDue(endedAt(last), delayMs, context.nowMs);
  }
  return waits ? { delayedStart: { notBefore, afterTask: (before ?? last).id } } : {};
}

/** Whether the task's node is lost or drained, in which case its successor skips the restart delay. */
export function isNodeGone(view: StateView, task: Task): boolean {
  const { nodeId } = task;
  const node = view.get('node', nodeId);
  return nodeId !== '' && (isLost(node) || (isDrained(node) && !awaitsMove(view, task, node)));
}

/**
 * Whether the slot's first start is still to come. That is also so if its first task was rejected for good.
 */
function passesOnTurn(task: Task): boolean {
  const neverStarted = task.finished === true && isRejected(task);
  return awaitsTurn(task) || (task.awaitsTurn === true && neverStarted);
}

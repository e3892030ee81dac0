/**
 * Records on a replacement why it was created, and counts a service's failures.
 * Invariant: one task per streak has `beginsCrashLoop`. The count and the window are those of the condition `CrashLoop`.
 * A streak ends with a new spec version, or after a window without a failure.
 */
import type { Service, Task } from '../../../model/objects.ts';
import { reworded } from '../../../model/status/codes.ts';
import { findCondition } from '../../../model/status/conditions.ts';
import { releasedTemplate } from '../../../model/status/dependency-status.ts';
import { FAILURE_WINDOW_MS, REPEATED_FAILURES } from '../../../model/status/service-evidence.ts';
import type { FailureStreak, OriginReason, TaskOrigin } from '../../../model/status/task-origin.ts';
import { hasEnded } from '../../../model/task-state.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';

/** Characters kept of the replaced task's error. */
const ERROR_LENGTH_MAX = 200;

/** Why a task that has ended or was removed, or whose node is lost or drained, is replaced. */
export function replacementReason(view: StateView, task: Task): OriginReason {
  const { status, nodeId, removedAt } = task;
  if (removedAt !== undefined) return { kind: 'removed' };
  const { state, errorCode } = status;
  if (hasEnded(task)) {
    const error = status.error.slice(0, ERROR_LENGTH_MAX).toWellFormed();
    return { kind: 'ended', state, ...reworded(status, { error, ...(errorCode && { errorCode }) }) };
  }
  const node = view.get('node', nodeId);
  if (node === undefined) return { kind: 'node-removed' };
  if (!isLost(node)) return { kind: 'node-drained' };
  const { reason, silentMs } = node.status;
  return { kind: 'node-down', ...(reason && { reason }), ...(silentMs !== undefined && { silentMs }) };
}

/** The field `origin` for the replacement of `task`; nothing while the cluster's feature level is too low. */
export function originOf(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  task: Task,
  reason: OriginReason,
): { readonly origin?: TaskOrigin } {
  if (!clusterSupports(view, 'taskOrigins')) return {};
  const origin = { ...reason, taskId: task.id, nodeId: task.nodeId };
  if (task.specVersion !== releasedTemplate(service).specVersion) return { origin };
  if (reason.kind !== 'ended' || findCondition(task, 'Failed') === undefined) {
    const failures = task.origin?.failures;
    return { origin: failures === undefined ? origin : { ...origin, failures } };
  }
  const { nowMs } = builder.context;
  const count = (builder.failures.get(service.id) ?? streakLength(view, task, nowMs)) + 1;
  builder.failures.set(service.id, count);
  const failures = { count, lastAt: nowMs };
  return { origin: { ...origin, failures, ...(count === REPEATED_FAILURES && { beginsCrashLoop: true }) } };
}

/** The length of the streak that a failure of `failed` continues; 0 if it begins one. */
function streakLength(view: StateView, failed: Task, nowMs: number): number {
  const isOpen = ({ lastAt }: FailureStreak): boolean => nowMs - lastAt < FAILURE_WINDOW_MS;
  let length = 0;
  for (const { origin, specVersion, jobIteration } of view.tasksOfService(failed.serviceId)) {
    const streak = origin?.failures;
    if (streak === undefined || specVersion !== failed.specVersion || !isOpen(streak)) continue;
    // One failure in each run of a job is no crash loop, but a crash loop goes on from run to run.
    if (jobIteration === failed.jobIteration || streak.count >= REPEATED_FAILURES)
      length = Math.max(length, streak.count);
  }
  return length;
}

/**
 * The one rule for when a new task counts: it is up, and has been for the policy's settling time. Until then
 * it takes over from no old task, fills no slot for an update, and holds a rollout.
 *
 * `isUp` alone is only what the node reports now, which is what traffic follows. The monitor period is a
 * different matter too: it says for how long a task's exit is blamed on the update.
 */
import type { Service, Task } from '../../../model/objects.ts';
import { isUp } from '../../../model/task-state.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { isDue } from '../../state/deadline.ts';
import { hasFailedStartHook } from '../../../model/workload/hook-commands.ts';
import { type PlanBuilder, wakeBy } from '../orchestrator/plan-builder.ts';
import { listensOnLoopback } from '../../../model/workload/safe-update.ts';

/**
 * When the task counts if nothing changes: `nowMs` if it counts already, and Infinity if it is not up.
 * A task's record is written whenever its readiness changes, so `meta.updatedAt` is never too early.
 */
export function settlesAt(service: Service, task: Task, nowMs: number): number {
  if (!isUp(task)) return Infinity;
  const { settlingMs, provesNewTasks } = updatePolicy(service);
  if (provesNewTasks && listensOnLoopback(task.status)) return Infinity;
  if (settlingMs > 0 && hasFailedStartHook(task)) return Infinity;
  const { updatedAt } = task.meta;
  return isDue(updatedAt, settlingMs, nowMs) ? nowMs : updatedAt + settlingMs;
}

/** Whether the task counts. If it only needs more time, its service is planned again when that has passed. */
export function hasSettled(builder: PlanBuilder, service: Service, task: Task): boolean {
  const { nowMs } = builder.context;
  const atMs = settlesAt(service, task, nowMs);
  if (atMs > nowMs && atMs < Infinity) wakeBy(builder, atMs);
  return atMs <= nowMs;
}

/** What remains in a slot of a safe update that was undone (ADR 143). */
import type { Service, Task } from '../objects.ts';
import { isUpToDate } from '../task-currency.ts';
import { hasEnded, isDesired } from '../task-state.ts';
import { updatesSafely } from '../workload/safe-update.ts';

/** Whether the task was only tried beside `earlier`. Although it is the later task, it is no successor. */
export function wasWithdrawn(service: Service, task: Task, earlier: Task): boolean {
  const wasBeside = task.update !== undefined && task.delayedStart === undefined;
  if (!wasBeside || isDesired(task) || !updatesSafely(task.serviceAnnotations)) return false;
  const wasOutlasted = !hasEnded(earlier) || earlier.status.at > task.status.at;
  if (!wasOutlasted && task.update.failedAt === undefined) return false;
  return earlier.specVersion < task.specVersion && isUpToDate(service, earlier) && !isUpToDate(service, task);
}

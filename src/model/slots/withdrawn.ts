/** What remains in a slot of a safe update that was undone (ADR 143). */
import { deepEqual } from '../../base/deep-equal.ts';
import type { Service, Task } from '../objects.ts';
import { isUpToDate } from '../task-currency.ts';
import { hasEnded, isDesired } from '../task-state.ts';
import { updatesSafely } from '../workload/safe-update.ts';

/** Whether the task was only tried beside `earlier`. Although it is the later task, it is no successor. */
export function wasWithdrawn(service: Service, task: Task, earlier: Task): boolean {
  const wasBeside = task.update !== undefined && task.delayedStart === undefined;
  if (!wasBeside || isDesired(task) || !updatesSafely(task.serviceAnnotations)) return false;
  // A stop ends both tasks in any order, but marks the earlier one first.
  const wasOutlasted = earlier.kept === true || !hasEnded(earlier) || earlier.status.at > task.status.at;
  if (!wasOutlasted && task.update.failedAt === undefined) return false;
  // A task that waited for a further routed port suits the restored spec too.
  const differs = !isUpToDate(service, task) || !deepEqual(task.endpointSpec, earlier.endpointSpec);
  return earlier.specVersion < task.specVersion && isUpToDate(service, earlier) && differs;
}

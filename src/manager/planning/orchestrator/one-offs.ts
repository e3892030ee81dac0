/** Removes the one-offs that their clients have left behind. One stays while its first task is meant to run on a node. */
import type { Service } from '../../../model/objects.ts';
import {
  AUTO_REMOVE_LABEL,
  isOneOff,
  ONE_OFF_CLIENT_WAIT_MS,
  ONE_OFF_START_WAIT_MS,
} from '../../../model/stack/one-off.ts';
import {
  hasEnded,
  hasRun,
  holdsPlace,
  isDesired,
  isRecallable,
  isReleased,
} from '../../../model/task-state.ts';
import type { StateView } from '../../state/view.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import { type PlanBuilder, updateService, wakeBy } from './plan-builder.ts';

export function reapOneOff(builder: PlanBuilder, view: StateView, service: Service): void {
  if (service.pendingDelete || service.spec.mode.kind !== 'replicated-job' || !isOneOff(service.spec)) return;
  const tasks = [...view.tasksOfService(service.id)];
  if (tasks.some(isRecallable)) return;
  const endedAt = tasks
    .filter((task) => hasEnded(task) || !isDesired(task))
    .map(({ meta }) => meta.updatedAt);
  if (endedAt.length === 0 && tasks.some((task) => holdsPlace(task) && isReleased(task))) return;
  const dueMs =
    endedAt.length === 0
      ? surelyDueAt(service.meta.createdAt, ONE_OFF_START_WAIT_MS, builder.context)
      : surelyDueAt(Math.min(...endedAt), ONE_OFF_CLIENT_WAIT_MS, builder.context);
  // The client still has to learn why a command did not start.
  const isOver =
    AUTO_REMOVE_LABEL in service.spec.labels && tasks.some((task) => hasEnded(task) && hasRun(task));
  if (!isOver && builder.context.nowMs < dueMs) wakeBy(builder, dueMs);
  else updateService(builder, { ...service, pendingDelete: true });
}

/**
 * Paces the new tasks that wait beside a ready old one, but that no update watches: restarts of a rejected task, and those
 * of a superseded update. Otherwise all their old tasks would stop at once when a registry comes back.
 */
import type { Service, Task, UpdateStatus } from '../../../model/objects.ts';
import { foundNoNode, holdsPlace, pendingDelay } from '../../../model/task-state.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import type { HandoverOrder } from '../orchestrator/handover.ts';
import { reasonToKeep } from '../orchestrator/stop-first.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import type { Slot } from '../../../model/slots/slot.ts';
import { isAvailable, isCreatedByUpdate } from '../orchestrator/slots.ts';
import type { StateView } from '../../state/view.ts';
import { interruptedSlots } from './dirty.ts';
import { clearClosedSlot, clearSlot } from './slot-step.ts';

type DirtyCheck = (task: Task) => boolean;

/** Whether the task has no room beside the old one, and pulls ahead or is a restart, as after a failed pull. */
function awaitsPlace(task: Task): boolean {
  return (task.prepull !== undefined || task.origin?.kind === 'ended') && foundNoNode(task);
}

function waitingSuccessor(view: StateView, { active }: Slot, isDirty: DirtyCheck): Task | undefined {
  if (active.length < 2) return undefined;
  const old = active.find((task) => isDirty(task) && isAvailable(view, task));
  return (
    old &&
    active.find((task) => !isDirty(task) && (awaitsPlace(task) || pendingDelay(task)?.afterTask === old.id))
  );
}

/** Counts those from before this update as outdated, so that it replaces them in turn by tasks that it watches. */
export function withLeftovers(
  view: StateView,
  service: Service,
  status: UpdateStatus,
  slots: readonly Slot[],
  isDirty: DirtyCheck,
): DirtyCheck {
  const leftovers = new Set<Task>();
  for (const slot of slots) {
    const task = waitingSuccessor(view, slot, isDirty);
    if (task !== undefined && !slot.tasks.some((one) => isCreatedByUpdate(service, status, one)))
      leftovers.add(task);
  }
  return (task) => leftovers.has(task) || isDirty(task);
}

/** Applies {@link clearSlot}. A restart takes over only while fewer than `parallelism` slots are changing over. */
export function clearSlots(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  slots: readonly Slot[],
  isDirty: DirtyCheck,
  order: HandoverOrder,
): void {
  for (const slot of interruptedSlots(view, service)) clearClosedSlot(builder, view, service, slot, isDirty);
  const policy = updatePolicy(service);
  const { parallelism } = policy;
  // A start-first update that continued past a failed pull leaves a task that still needs the old one's place.
  const lateOrder = policy.pacing === 'parallelism' && policy.order === 'start-first' ? policy.order : null;
  const isWatched = ({ update }: Task): boolean =>
    order !== null && update !== undefined && (update.runningAt ?? update.failedAt) === undefined;
  const isChanging = ({ active }: Slot): boolean =>
    active.some((task) => !isDirty(task) && isWatched(task)) ||
    (!active.some((task) => isAvailable(view, task)) &&
      active.some(
        (task) => !isDirty(task) && (!foundNoNode(task) || awaitsPlace(task) || isBehindOld(view, task)),
      ));
  const isPreparing = (slot: Slot): boolean => {
    const task = waitingSuccessor(view, slot, isDirty);
    const old = view.get('task', task?.delayedStart?.afterTask ?? '');
    if (task === undefined || old === undefined || !isWatched(task)) return false;
    return reasonToKeep(builder, view, service, old, task) === 'unprepared';
  };
  // All at once is chosen so that two versions do not run together, so one slow pull keeps every old task.
  const keepsAll = parallelism === 0 && order === 'stop-first' && slots.some(isPreparing);
  let changing: number | undefined;
  for (const slot of slots) {
    if (slot.active.length < 2) continue;
    const task = waitingSuccessor(view, slot, isDirty);
    if (keepsAll && task !== undefined) continue;
    const isPaced = task !== undefined && !isWatched(task) && order !== 'limits' && parallelism > 0;
    if (isPaced && (changing ??= slots.filter(isChanging).length) >= parallelism) continue;
    const planned = builder.actions.length;
    clearSlot(builder, view, service, slot, isDirty, order ?? (task && awaitsPlace(task) ? lateOrder : null));
    if (isPaced && builder.actions.length > planned) changing = (changing ?? 0) + 1;
  }
}

function isBehindOld(view: StateView, { delayedStart }: Task): boolean {
  return holdsPlace(view.get('task', delayedStart?.afterTask ?? '') ?? null);
}

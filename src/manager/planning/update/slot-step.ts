/**
 * Updates one slot from its old tasks to a new one.
 *
 * Stop-first stops the old tasks once the new one is prepared or needs their place, and starts it after they have stopped.
 * Start-first stops the old ones only once the new one is up, unless it cannot be placed beside them.
 * In either order, a ready task keeps running while the new one could not start, or its images are not pulled.
 */
import type { Service, Task, UpdateStatus } from '../../../model/objects.ts';
import type { UpdateConfig } from '../../../model/spec.ts';
import { awaitsNode, hasEnded, holdsPlace, isHeldBack, isReleased, isUp } from '../../../model/task-state.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import { drainingTask } from '../orchestrator/drain.ts';
import { servesWithoutRuntime } from '../orchestrator/lost-runtime.ts';
import { awaitsTurn, byCreation, isAvailable, type Slot } from '../orchestrator/slots.ts';
import { awaitedPuller, needsPlace, reasonToKeep, requestPrepull } from '../orchestrator/handover.ts';
import { hasSettled, isWorthKeeping } from '../replacement/held-rollouts.ts';
import { mayOverlap, replaceTasks, startsAfter, stopTask } from '../replacement/replace.ts';
import { blocksReplacement } from '../scheduler/replaced.ts';
import type { StateView } from '../../state/view.ts';

/** Creates the new task for a slot that has none yet. */
export function replaceSlot(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  slot: Slot,
  { startedAt }: UpdateStatus,
  order: UpdateConfig['order'],
): void {
  const old = slot.finished === null ? slot.active : [slot.finished];
  const isBeside = order === 'start-first' && old.every((task) => mayOverlap(view, service, task, 'update'));
  const isKept = !isBeside && old.some((task) => isAvailable(view, task) || awaitsNode(task));
  // The slot may have a successor already, for a move from a lost engine. Two would wait for each other.
  if (old.some((task) => servesWithoutRuntime(view, task)))
    for (const task of old.filter(isHeldBack)) stopTask(builder, view, task, 'surplus');
  replaceTasks(builder, view, service, old, {
    cause: 'update',
    order: isKept ? 'place-first' : order,
    // A task that waits for its turn has no deadline, so the update does not watch it.
    ...(!old.some(awaitsTurn) && { successor: { update: { startedAt } } }),
  });
}

/** The slot's older task that has to stop before `task` can start. */
export function awaitedTask(view: StateView, service: Service, slot: Slot, task: Task): Task | undefined {
  return slot.active.find((old) => old !== task && startsAfter(view, service, task, old));
}

/** Requests the images of the slot's new task, if that cannot be assigned beside the old one. */
export function prepullSlot(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  { active }: Slot,
  isDirty: (task: Task) => boolean,
): void {
  if (active.length < 2) return;
  const old = active.find((task) => isDirty(task) && isWorthKeeping(view, service, task));
  if (old === undefined) return;
  for (const task of active)
    if (!isDirty(task) && needsPlace(builder, view, task)) requestPrepull(builder, view, old, task);
}

/** Whether `task` cannot be scheduled without the place of `old`, and has its images. */
function mayDisplace(builder: PlanBuilder, view: StateView, old: Task, task: Task): boolean {
  return (
    blocksReplacement(view, old, task, builder.context) &&
    awaitedPuller(builder, view, old, task) === undefined
  );
}

/** The slot's other task whose place `task` needs, once it may take it. */
export function blockingTask(
  builder: PlanBuilder,
  view: StateView,
  slot: Slot,
  task: Task,
): Task | undefined {
  return slot.active.find((old) => old !== task && mayDisplace(builder, view, old, task));
}

/** Keeps and returns one task, preferring up, then not terminated, then oldest. Stops the others. */
export function keepBest(builder: PlanBuilder, view: StateView, tasks: readonly Task[]): Task | undefined {
  const ordered = tasks.toSorted(byCreation);
  const best = ordered.find(isUp) ?? ordered.find((task) => !hasEnded(task)) ?? ordered[0];
  for (const task of ordered) if (task !== best) stopTask(builder, view, task, 'surplus');
  return best;
}

/**
 * Reduces a slot with several active tasks towards one.
 * @param order `limits` if the update's limits decide, and null if no update is in progress.
 */
export function clearSlot(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  slot: Slot,
  isDirty: (task: Task) => boolean,
  order: UpdateConfig['order'] | 'limits' | null,
): void {
  // The orchestrator completes a drain.
  if (drainingTask(view, service, slot.active) !== undefined) return;
  // The enforcer completes a move away from a lost engine.
  const [first, second, third] = slot.active;
  if (
    first &&
    second?.desiredState === 'ready' &&
    !third &&
    isDirty(first) === isDirty(second) &&
    servesWithoutRuntime(view, first)
  )
    return;
  // The rebalancer completes its own moves.
  if (
    (order === null || order === 'limits') &&
    slot.active.some((task) => task.movedFrom !== undefined && !isUp(task) && !isDirty(task))
  )
    return;
  const keep = keepBest(
    builder,
    view,
    slot.active.filter((task) => !isDirty(task)),
  );
  const old = keepBest(builder, view, slot.active.filter(isDirty));
  if (keep === undefined || old === undefined) return;
  const isInTheWay =
    order === 'stop-first' || (order !== 'limits' && awaitedTask(view, service, slot, keep) === old);
  // After a return to an earlier spec. A sharing group places only a slot's newest task.
  const isWithdrawn = keep.nodeId === '' && !isUp(old) && byCreation(keep, old) < 0;
  if (
    hasSettled(builder, service, keep) ||
    (!isWorthKeeping(view, service, old) && hasEnded(old)) ||
    isWithdrawn
  )
    stopTask(builder, view, old, 'update');
  else if (isInTheWay) {
    if (reasonToKeep(builder, view, service, old, keep) === null) stopTask(builder, view, old, 'update');
  } else if (order === 'start-first' && mayDisplace(builder, view, old, keep)) {
    stopTask(builder, view, old, 'update');
    builder.notes.push({
      message: 'start-first task cannot be placed beside the old one; stopping the old one first',
      fields: { service: service.spec.name, task: keep.id, oldTask: old.id, reason: keep.status.error },
    });
  }
}

/**
 * Like {@link clearSlot}, on a node that takes no new task of a global service. A successor that was not told to start
 * there is withdrawn: if it failed after the old task had stopped, nothing would restart it.
 */
export function clearClosedSlot(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  slot: Slot,
  isDirty: (task: Task) => boolean,
): void {
  const started = slot.active.filter((task) => isReleased(task) && holdsPlace(task));
  const active = started.length > 0 ? started : slot.active.slice(0, 1);
  for (const task of slot.active) if (!active.includes(task)) stopTask(builder, view, task, 'surplus');
  clearSlot(builder, view, service, { ...slot, active }, isDirty, null);
}

/**
 * Updates one slot from its old tasks to a new one.
 *
 * Stop-first stops the old tasks once the new one is prepared or needs their place, and starts it after they have stopped.
 * Start-first stops the old ones only once the new one is up, unless it cannot be placed beside them.
 * In either order, a ready task keeps running while the new one could not start, or its images are not pulled.
 */
import type { Service, Task, UpdateStatus } from '../../../model/objects.ts';
import type { UpdateConfig } from '../../../model/spec.ts';
import { classifySlot, servesWithoutRuntime } from '../../../model/slots/slot-state.ts';
import { holdsPlace, isHeldBack, isReleased } from '../../../model/task-state.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import { advanceHandover, type HandoverOrder } from '../orchestrator/handover.ts';
import { slotFacts } from '../orchestrator/slot-facts.ts';
import { occupantsOf, type Slot } from '../../../model/slots/slot.ts';
import { awaitsTurn, mayServe } from '../orchestrator/slots.ts';
import { needsPlace, reasonToKeep, requestPrepull } from '../orchestrator/stop-first.ts';
import { isWorthKeeping } from '../replacement/held-rollouts.ts';
import { mayOverlap, replaceTasks, startsAfter, stopTask } from '../replacement/replace.ts';
import { updatesSafely } from '../../../model/workload/safe-update.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { needsOnlyRestart } from '../../state/kept-containers.ts';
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
  const old = occupantsOf(slot);
  const isBeside = order === 'start-first' && old.every((task) => mayOverlap(view, service, task, 'update'));
  const isKept = !isBeside && old.some((task) => mayServe(view, task));
  // A safe update guards against a bad version, and a restart brings none.
  const mayStopFirst = !isBeside || updatesSafely(service.spec);
  const passesOn = mayStopFirst && passesOnContainer(builder, view, service, slot);
  // The slot may have a successor already, for a move from a lost engine. Two would wait for each other.
  if (old.some((task) => servesWithoutRuntime(view.get('node', task.nodeId), task)))
    for (const task of old.filter(isHeldBack)) stopTask(builder, view, task, 'surplus');
  replaceTasks(builder, view, service, old, {
    cause: 'update',
    order: isKept ? 'place-first' : order,
    ...(passesOn && ({ order: 'stop-first', marks: { kept: true } } as const)),
    // A task that waits for its turn has no deadline, so the update does not watch it. Beside a task that serves,
    // it would then count as a leftover, and be replaced without end.
    ...((isKept || !old.some(awaitsTurn)) && { successor: { update: { startedAt } } }),
  });
}

/** Whether the slot restarts in its container. The old task then stops at once: nothing is left to prepare. */
function passesOnContainer(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  { active }: Slot,
): boolean {
  const [task] = active;
  if (task === undefined || active.length > 1 || !needsOnlyRestart(view, service, task)) return false;
  if (servesWithoutRuntime(view.get('node', task.nodeId), task)) return false;
  // Limits on availability decide in a later step when an old task stops.
  if (updatePolicy(service).pacing === 'availability') return false;
  return reasonToKeep(builder, view, service, task) !== 'blocked';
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

/**
 * Reduces a slot with several active tasks towards one, unless its handover is another planner's.
 */
export function clearSlot(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  slot: Slot,
  isDirty: (task: Task) => boolean,
  order: HandoverOrder,
): void {
  const state = classifySlot(slot, slotFacts(view, service, isDirty));
  if (state.kind === 'empty' || state.kind === 'finished') return;
  if (state.kind !== 'handover') for (const task of state.surplus) stopTask(builder, view, task, 'surplus');
  else if (state.cause === 'update') advanceHandover(builder, view, service, state, { order });
}

/** In a paused update, stops the successor that was prepared for a task whose engine has returned since. */
export function clearSpares(builder: PlanBuilder, view: StateView, service: Service, slot: Slot): void {
  const state = classifySlot(slot, slotFacts(view, service));
  if (state.kind !== 'serving') return;
  for (const task of state.surplus)
    if (isHeldBack(task) && task.specVersion === state.task.specVersion)
      stopTask(builder, view, task, 'surplus');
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

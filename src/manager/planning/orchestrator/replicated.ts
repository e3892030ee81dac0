/**
 * The orchestrator for replicated services: keeps the desired number of slots occupied.
 * Invariants: slots are numbered from 1 and the lowest free one is filled first; scaling down removes whole slots, from
 * the end of `keepOrder`; deleting a service removes all its tasks. With identity the slots are 1 to the replica count.
 */
import type { Service, Task } from '../../../model/objects.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { stopTask } from '../replacement/replace.ts';
import { addTask, addTaskLike } from '../replacement/task-factory.ts';
import { isAheadOfHold, withSpecOf } from '../replacement/template.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder, type PlanBuilder } from './plan-builder.ts';
import { keepsStoppedTasks } from '../../state/kept-containers.ts';
import { isStoppedService } from '../../../model/stack/stopped.ts';
import { superviseOrDrain } from './drain.ts';
import { awaitsDependants } from './removal-order.ts';
import { restartCause } from './restart.ts';
import { keepOrder } from './scale-down.ts';
import { byCreation, isOccupied, type Slot } from '../../../model/slots/slot.ts';
import { slotsOf } from './slots.ts';
import { taskToScale } from '../replacement/trial.ts';
import { lowestRemovable } from './identity.ts';

/** Tasks created or removed per service and iteration, so that the leader can serve heartbeats in between. */
const TASKS_PER_ITERATION_MAX = 10_000;

export function planReplicated(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (service.spec.mode.kind !== 'replicated') continue;
    if (service.pendingDelete) removeAllTasks(builder, view, service);
    else if (service.launch === undefined) planService(builder, view, service, service.spec.mode.replicas);
  }
  return finishPlan(builder);
}

/** Marks the service's tasks for removal, up to the limit. That dirties the service, so the rest follow. */
export function removeAllTasks(builder: PlanBuilder, view: StateView, service: Service): void {
  if (awaitsDependants(builder, view, service)) return;
  const end = builder.actions.length + TASKS_PER_ITERATION_MAX;
  for (const task of view.tasksOfService(service.id)) {
    if (builder.actions.length === end) return;
    stopTask(builder, view, task, 'removal');
  }
}

function planService(builder: PlanBuilder, view: StateView, service: Service, replicas: number): void {
  const slots = slotsOf(view, service);
  const occupied = slots.filter(isOccupied);
  const kept = keptSlots(view, service, occupied, replicas);
  for (const slot of kept) superviseOrDrain(builder, view, service, slot);

  const used = new Set(kept.map((slot) => slot.number));
  const reached = Math.min(replicas, used.size + TASKS_PER_ITERATION_MAX);
  const turn = service.spec.identity?.start === 'ordered' ? ({ awaitsTurn: true } as const) : {};
  let created: Task | undefined;
  const keeps = keepsStoppedTasks(view, service);
  for (const number of slotNumbers(keeps && service.spec.identity === undefined ? slots : [])) {
    if (used.size >= reached) break;
    if (used.has(number)) continue;
    used.add(number);
    if (created === undefined)
      created = addTask(builder, view, asScaled(view, service, kept), { slot: number, nodeId: '', ...turn });
    else addTaskLike(builder, view, service, created, number);
  }
  // The new tasks dirty the service, so the next iteration creates more.
  if (reached < replicas) return;
  // Remove unused slots, including their history. Those of a stopped service will be used again.
  const cause = keeps && isStoppedService(service.spec) ? 'surplus' : 'removal';
  const lowest = lowestRemovable(view, service);
  for (const slot of slots) {
    if (used.has(slot.number)) continue;
    if (slot.number < lowest) superviseSurplus(builder, view, slot);
    else for (const task of slot.tasks) stopTask(builder, view, task, cause);
  }
}

/** The order in which slots are filled. After a scale-down, those with containers need not be the lowest. */
function* slotNumbers(first: readonly Slot[]): Generator<number> {
  for (const { number } of first) yield number;
  for (let number = 1; ; number++) yield number;
}

/**
 * A surplus slot waits for the higher ones to stop, which may take any time. A drain or `task rm` must not
 * wait with it, so its task stops for the usual causes, but gets no successor.
 */
function superviseSurplus(builder: PlanBuilder, view: StateView, { active }: Slot): void {
  for (const task of active) {
    const cause = restartCause(view, task);
    if (cause !== null) stopTask(builder, view, task, cause);
  }
}

/** A new slot runs the good version after a failed or undone update, and the latest in use in a paused rollout. */
function asScaled(view: StateView, service: Service, slots: readonly Slot[]): Service {
  const good =
    taskToScale(view, service) ??
    slots.flatMap(({ active }) => active).find((task) => isAheadOfHold(service, task));
  if (good !== undefined) return withSpecOf(view, service, good);
  if (!updatePolicy(service).isPaused) return service;
  const latest = slots
    .flatMap(({ active }) => active)
    .sort(byCreation)
    .at(-1);
  return latest === undefined ? service : withSpecOf(view, service, latest);
}

function keptSlots(view: StateView, service: Service, occupied: Slot[], replicas: number): Slot[] {
  if (service.spec.identity !== undefined) return occupied.filter(({ number }) => number <= replicas);
  return occupied.length > replicas ? keepOrder(view, service, occupied).slice(0, replicas) : occupied;
}

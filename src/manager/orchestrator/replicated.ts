/**
 * PURE: replicated services. Keeps the wanted number of slots occupied.
 *
 * Invariants: slots count from 1, the lowest free one is filled first; scaling down asks whole slots to go, in the
 * order of `keepOrder`; a service being deleted asks all of its tasks to go.
 */
import type { Service, Task } from '../../model/objects.ts';
import type { Plan, PlanContext } from '../state/planner.ts';
import type { StateView } from '../state/view.ts';
import {
  createTask,
  eachService,
  finishPlan,
  newPlanBuilder,
  raiseDesired,
  type PlanBuilder,
} from './plan-builder.ts';
import { handingOver, handOver } from './drain.ts';
import { superviseSlot } from './restart.ts';
import { keepOrder } from './scale-down.ts';
import { isOccupied, slotsOf } from './slots.ts';
import { newTask, taskLike } from './task-factory.ts';

/** Tasks made, or asked to go, for one service in one turn at most: the leader has heartbeats to answer meanwhile. */
const TURN_TASKS_MAX = 10_000;

/** Plans every replicated service. */
export function planReplicated(view: StateView, context: PlanContext): Plan {
  const draft = newPlanBuilder(context);
  for (const service of eachService(draft, view)) {
    if (service.spec.mode.kind !== 'replicated') continue;
    if (service.pendingDelete) removeAllTasks(draft, view, service);
    else planService(draft, view, service, service.spec.mode.replicas);
  }
  return finishPlan(draft);
}

/** Asks every task of the service to go; those asked mark the service for the next turn, which asks the rest. */
export function removeAllTasks(draft: PlanBuilder, view: StateView, service: Service): void {
  const end = draft.actions.length + TURN_TASKS_MAX;
  for (const task of view.tasksOfService(service.id)) {
    if (draft.actions.length === end) return;
    raiseDesired(draft, task, 'remove');
  }
}

function planService(draft: PlanBuilder, view: StateView, service: Service, replicas: number): void {
  const slots = slotsOf(view, service);
  const occupied = slots.filter(isOccupied);
  const kept = occupied.length > replicas ? keepOrder(view, service, occupied).slice(0, replicas) : occupied;
  for (const { active } of kept) {
    const leaving = handingOver(view, service, active);
    if (leaving === undefined) superviseSlot(draft, view, service, active);
    else handOver(draft, view, service, active, leaving);
  }

  const used = new Set(kept.map((slot) => slot.number));
  const reached = Math.min(replicas, used.size + TURN_TASKS_MAX);
  let made: Task | undefined;
  for (let number = 1; used.size < reached; number++) {
    if (used.has(number)) continue;
    used.add(number);
    made =
      made === undefined
        ? newTask(service, { slot: number, nodeId: '', desiredState: 'running' }, draft.context)
        : taskLike(made, number, draft.context);
    createTask(draft, made);
  }
  // What was made marks the service for the next turn, which makes more.
  if (reached < replicas) return;
  // What is left of slots that are no longer used goes with its history.
  for (const slot of slots) {
    if (used.has(slot.number)) continue;
    for (const task of slot.tasks) raiseDesired(draft, task, 'remove');
  }
}

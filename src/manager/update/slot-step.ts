/**
 * Updates one slot from its old tasks to a new one.
 *
 * Stop-first creates the new task in the same plan that stops the old ones, and starts it after they have stopped.
 * Start-first stops the old ones only once the new one is up, unless it cannot be placed beside them.
 */
import type { Service, Task, UpdateStatus } from '../../model/objects.ts';
import type { UpdateConfig } from '../../model/spec.ts';
import { isTerminalState } from '../../model/task-state.ts';
import { createTask, raiseDesired, type PlanBuilder } from '../orchestrator/plan-builder.ts';
import { drainingTask } from '../orchestrator/drain.ts';
import { awaitsTurn, byCreation, isUp, type Slot } from '../orchestrator/slots.ts';
import { newTask } from '../orchestrator/task-factory.ts';
import { blocksReplacement } from '../scheduler/replaced.ts';
import type { StateView } from '../state/view.ts';

/** Creates the new task for a slot that has none yet. */
export function replaceSlot(
  builder: PlanBuilder,
  service: Service,
  slot: Slot,
  status: UpdateStatus,
  order: UpdateConfig['order'],
): void {
  const { context } = builder;
  const alive = slot.active.filter((task) => !isTerminalState(task.status.state));
  const before = alive.findLast(isUp) ?? alive.at(-1);
  const waits = order === 'stop-first' && before !== undefined;
  const task = newTask(
    service,
    {
      slot: slot.number,
      nodeId: slot.nodeId,
      desiredState: waits ? 'ready' : 'running',
      ...(waits ? { delayedStart: { notBefore: context.nowMs, afterTask: before.id } } : {}),
      // A task that waits for its turn has no deadline, so the update does not watch it.
      ...(slot.active.some(awaitsTurn) ? { awaitsTurn: true } : { update: { startedAt: status.startedAt } }),
    },
    context,
  );
  createTask(builder, task);
  for (const old of slot.active) {
    if (order === 'stop-first' || isTerminalState(old.status.state)) raiseDesired(builder, old, 'shutdown');
  }
}

/** The slot's other task whose place `task` needs, if it cannot be scheduled without it. */
export function blockingTask(
  builder: PlanBuilder,
  view: StateView,
  slot: Slot,
  task: Task,
): Task | undefined {
  return slot.active.find((old) => old !== task && blocksReplacement(view, old, task, builder.context));
}

/** Keeps and returns one task, preferring up, then not terminated, then oldest. Stops the others. */
export function keepBest(builder: PlanBuilder, tasks: readonly Task[]): Task | undefined {
  const ordered = tasks.toSorted(byCreation);
  const best =
    ordered.find(isUp) ?? ordered.find((task) => !isTerminalState(task.status.state)) ?? ordered[0];
  for (const task of ordered) if (task !== best) raiseDesired(builder, task, 'shutdown');
  return best;
}

/**
 * Reduces a slot with several active tasks towards one.
 * @param order null if no update is in progress, or its limits decide; an old task then stops only once a new one is up.
 */
export function clearSlot(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  slot: Slot,
  isDirty: (task: Task) => boolean,
  order: UpdateConfig['order'] | null,
): void {
  // The orchestrator completes a drain.
  if (drainingTask(view, service, slot.active) !== undefined) return;
  // The rebalancer completes its own moves.
  if (
    order === null &&
    slot.active.some((task) => task.movedFrom !== undefined && !isUp(task) && !isDirty(task))
  )
    return;
  const keep = keepBest(
    builder,
    slot.active.filter((task) => !isDirty(task)),
  );
  const old = keepBest(builder, slot.active.filter(isDirty));
  if (keep === undefined || old === undefined) return;
  if (
    isUp(keep) ||
    order === 'stop-first' ||
    service.spec.identity !== undefined ||
    isTerminalState(old.status.state)
  ) {
    raiseDesired(builder, old, 'shutdown');
  } else if (order === 'start-first' && blocksReplacement(view, old, keep, builder.context)) {
    raiseDesired(builder, old, 'shutdown');
    builder.notes.push({
      message: 'start-first task cannot be placed beside the old one; stopping the old one first',
      fields: { service: service.spec.name, task: keep.id, oldTask: old.id, reason: keep.status.error },
    });
  }
}

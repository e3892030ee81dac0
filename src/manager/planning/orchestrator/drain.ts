/** Drains start-first services without losing capacity: a task on a drained node hands its slot over. */
import type { Service, Task } from '../../../model/objects.ts';
import { classifySlot, drainingTask } from '../../../model/slots/slot-state.ts';
import { releasedTemplate } from '../../../model/status/dependency-status.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import { isUp } from '../../../model/task-state.ts';
import type { StateView } from '../../state/view.ts';
import { chargedTasks } from '../replacement/budgets.ts';
import { exceedsBudget, generationsOf, mayOverlap, replaceTasks, stopTask } from '../replacement/replace.ts';
import { asOfSlot } from '../replacement/template.ts';
import { advanceHandover } from './handover.ts';
import type { PlanBuilder } from './plan-builder.ts';
import { closeSlot, restartCause, superviseSlot } from './restart.ts';
import { slotFacts } from './slot-facts.ts';
import type { Slot } from '../../../model/slots/slot.ts';

/** Supervises a slot of a replicated service, whose task may be on a drained node. */
export function superviseOrDrain(builder: PlanBuilder, view: StateView, service: Service, slot: Slot): void {
  const { active } = slot;
  const isLeaving = (task: Task): boolean => restartCause(view, task) !== null;
  if (!active.some(isLeaving)) return;
  for (const tasks of generationsOf(builder, view, service, active, isLeaving)) {
    const leaving =
      drainingTask(tasks, slotFacts(view, service)) ?? tasks.find((task) => movesAhead(builder, view, task));
    if (leaving !== undefined) drainSlot(builder, view, service, tasks, leaving, active.at(-1));
    else if (!superviseSlot(builder, view, service, tasks)) closeSlot(builder, view, slot);
  }
}

/** Whether a budget holds the ready task on a drained node, but all that goes with it can start elsewhere first. */
function movesAhead(builder: PlanBuilder, view: StateView, task: Task): boolean {
  if (!isUp(task) || restartCause(view, task) !== 'drain' || !exceedsBudget(builder, view, task, 'drain'))
    return false;
  return chargedTasks(view, task, 'drain').every((one) => {
    const service = view.get('service', one.serviceId);
    return service?.spec.mode.kind !== 'replicated' || mayOverlap(view, service, one, 'drain');
  });
}

/**
 * Begins or advances the handover from `leaving`, which is one of the `active` tasks of a replicated slot.
 * @param newest may be of another generation than `active`, and is awaited too.
 */
export function drainSlot(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  active: readonly Task[],
  leaving: Task,
  newest?: Task,
): void {
  const kept = withoutOutdated(builder, view, service, active, leaving);
  if (kept.length === 1) {
    const reason = { kind: 'node-drained' } as const;
    replaceTasks(builder, view, service, [leaving], { cause: 'drain', reason, order: 'start-first' });
    return;
  }
  const state = classifySlot({ active: kept, finished: null }, slotFacts(view, service));
  if (state.kind === 'handover' && state.cause === 'drain')
    advanceHandover(builder, view, service, state, { alternative: newest });
  const others = kept.filter((task) => task !== leaving);
  superviseSlot(builder, view, service, others);
}

/**
 * Stops the successors of an earlier spec that are not up, and returns the other tasks. A budget could keep
 * such a successor for good, and it would take up the surge of the update that could place a new one.
 */
function withoutOutdated(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  active: readonly Task[],
  leaving: Task,
): readonly Task[] {
  const { specVersion } = releasedTemplate(asOfSlot(view, service, leaving, 'drain'));
  const outdated = active.filter(
    (task) =>
      task.specVersion !== specVersion &&
      task.specVersion < releasedTemplate(service).specVersion &&
      (task.nodeId === '' || (!isUp(task) && !isUpToDate(service, task))) &&
      exceedsBudget(builder, view, leaving, 'drain'),
  );
  for (const task of outdated) stopTask(builder, view, task, 'surplus');
  return active.filter((task) => !outdated.includes(task));
}

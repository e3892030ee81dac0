/**
 * Drains start-first services without losing capacity: a task on a drained node stops once its replacement is up.
 * Invariant: the drain completes in bounded time. The task also stops if its replacement fails, cannot be scheduled, or
 * is not up within `UPDATE_START_DEADLINE_MS`. Only a disruption budget holds it longer.
 */
import { UPDATE_START_DEADLINE_MS } from '../../../model/defaults.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { isHeldBack, isUp } from '../../../model/task-state.ts';
import { chargedTasks } from '../replacement/budgets.ts';
import { isHeld, mayOverlap, replaceTasks, stopTask } from '../replacement/replace.ts';
import { asOfSlot } from '../replacement/template.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { isDue } from './deadline.ts';
import { type PlanBuilder, wakeBy } from './plan-builder.ts';
import { restartCause, superviseSlot } from './restart.ts';
import { releasedTemplate } from '../../../model/status/dependency-status.ts';
import { startsFirst } from '../../../model/workload/rollout-limits.ts';

/** Supervises a slot of a replicated service, whose task may be on a drained node. */
export function superviseOrDrain(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  active: readonly Task[],
): void {
  if (active.every((task) => restartCause(view, task) === null)) return;
  const leaving =
    drainingTask(view, service, active) ?? active.find((task) => movesAhead(builder, view, task));
  if (leaving === undefined) superviseSlot(builder, view, service, active);
  else drainSlot(builder, view, service, active, leaving);
}

/** Whether a budget holds the ready task on a drained node, but all that goes with it can start elsewhere first. */
function movesAhead(builder: PlanBuilder, view: StateView, task: Task): boolean {
  if (!isUp(task) || restartCause(view, task) !== 'drain' || !isHeld(builder, view, task, 'drain'))
    return false;
  return chargedTasks(view, task, 'drain').every((one) => {
    const service = view.get('service', one.serviceId);
    return service?.spec.mode.kind !== 'replicated' || mayOverlap(view, service, one, 'drain');
  });
}

/** The one of a slot's active tasks that keeps serving on a drained node until its replacement is up. */
export function drainingTask(view: StateView, service: Service, active: readonly Task[]): Task | undefined {
  const { spec } = service;
  if (spec.mode.kind !== 'replicated') return undefined;
  // Its own budget, or that of a service that it shares with, may have made the replacement start first.
  const isAhead =
    active.length > 1 &&
    (spec.disruptionBudget !== undefined || active.some((task) => view.derived(sharerIndex).mayLink(task)));
  if (!isAhead && !startsFirst(spec)) return undefined;
  return active.find(
    (task) => isUp(task) && restartCause(view, task) === 'drain' && mayOverlap(view, service, task, 'drain'),
  );
}

/** Supervises a slot of a replicated service in which `leaving` is the {@link drainingTask}. */
export function drainSlot(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  active: readonly Task[],
  leaving: Task,
): void {
  const others = active.filter((task) => task !== leaving);
  const successor = others.at(-1);
  const { specVersion } = releasedTemplate(asOfSlot(view, service, leaving, 'drain'));
  // A budget may keep both for good. An outdated successor would take up the surge of the update that could place it.
  const isOutdated =
    others.length === 1 &&
    successor?.nodeId === '' &&
    successor.specVersion !== specVersion &&
    isHeld(builder, view, leaving, 'drain');
  if (isOutdated) stopTask(builder, view, successor, 'surplus');
  if (successor === undefined || isOutdated) {
    const reason = { kind: 'node-drained' } as const;
    replaceTasks(builder, view, service, [leaving], { cause: 'drain', reason, order: 'start-first' });
    return;
  }
  const { createdAt } = successor.meta;
  const isAwaited =
    !others.some(isUp) &&
    isStarting(view, successor) &&
    !isDue(createdAt, UPDATE_START_DEADLINE_MS, builder.context.nowMs);
  if (isAwaited) wakeBy(builder, createdAt + UPDATE_START_DEADLINE_MS);
  else stopTask(builder, view, leaving, 'drain');
  superviseSlot(builder, view, service, others);
}

function isStarting(view: StateView, task: Task): boolean {
  const isUnschedulable = task.nodeId === '' && task.status.error !== '';
  const isDelayed = isHeldBack(task) && task.delayedStart !== undefined;
  return !isDelayed && !isUnschedulable && restartCause(view, task) === null;
}

/**
 * Drains start-first services without losing capacity: a task on a drained node stops once its replacement is up.
 * Invariant: the drain completes in bounded time. The task also stops if its replacement fails, cannot be scheduled, or
 * is not up within `UPDATE_START_DEADLINE_MS`. Only a disruption budget holds it longer.
 */
import { UPDATE_START_DEADLINE_MS } from '../../../model/defaults.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import { isHeldBack, isUp } from '../../../model/task-state.ts';
import { chargedTasks } from '../replacement/budgets.ts';
import { generationsOf, isHeld, mayOverlap, replaceTasks, stopTask } from '../replacement/replace.ts';
import { asOfSlot } from '../replacement/template.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { isDue } from '../../state/deadline.ts';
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
  for (const tasks of generationsOf(builder, view, service, active)) {
    const leaving =
      drainingTask(view, service, tasks) ?? tasks.find((task) => movesAhead(builder, view, task));
    if (leaving === undefined) superviseSlot(builder, view, service, tasks);
    else drainSlot(builder, view, service, tasks, leaving, active.at(-1));
  }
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

/**
 * Supervises a slot of a replicated service in which `leaving` is the {@link drainingTask}.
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
  const { specVersion } = releasedTemplate(asOfSlot(view, service, leaving, 'drain'));
  // A budget may keep both for good. An outdated successor would take up the surge of the update that could place it.
  const isOutdated = (task: Task): boolean =>
    task.specVersion !== specVersion &&
    task.specVersion < releasedTemplate(service).specVersion &&
    (task.nodeId === '' || (!isUp(task) && !isUpToDate(service, task))) &&
    isHeld(builder, view, leaving, 'drain');
  const outdated = active.filter(isOutdated);
  for (const task of outdated) stopTask(builder, view, task, 'surplus');
  const others = active.filter((task) => task !== leaving && !outdated.includes(task));
  const successor = others.at(-1);
  if (successor === undefined) {
    const reason = { kind: 'node-drained' } as const;
    replaceTasks(builder, view, service, [leaving], { cause: 'drain', reason, order: 'start-first' });
    return;
  }
  const awaited = [successor, newest ?? successor].find(
    (task) =>
      isStarting(view, task) && !isDue(task.meta.createdAt, UPDATE_START_DEADLINE_MS, builder.context.nowMs),
  );
  if (awaited === undefined || others.some(isUp)) stopTask(builder, view, leaving, 'drain');
  else wakeBy(builder, awaited.meta.createdAt + UPDATE_START_DEADLINE_MS);
  superviseSlot(builder, view, service, others);
}

function isStarting(view: StateView, task: Task): boolean {
  const isUnschedulable = task.nodeId === '' && task.status.error !== '';
  const isDelayed = isHeldBack(task) && task.delayedStart !== undefined;
  return !isDelayed && !isUnschedulable && restartCause(view, task) === null;
}

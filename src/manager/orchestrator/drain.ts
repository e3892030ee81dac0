/**
 * Drains start-first services without losing capacity: a task on a drained node stops once its replacement is up.
 * Invariant: the drain completes in bounded time. The task also stops if its replacement fails, cannot be scheduled, or
 * is not up within `UPDATE_START_DEADLINE_MS`. Only a disruption budget holds it longer.
 */
import { UPDATE_START_DEADLINE_MS } from '../../model/defaults.ts';
import type { Service, Task } from '../../model/objects.ts';
import type { StateView } from '../state/view.ts';
import { isDue } from './deadline.ts';
import { createTask, type PlanBuilder, raiseDesired, wakeBy } from './plan-builder.ts';
import { isFenced } from './fencing.ts';
import { originOf } from './origins.ts';
import { mayRestart, restartCause, superviseSlot } from './restart.ts';
import { isUp } from './slots.ts';
import { newTask } from './task-factory.ts';
import { releasedTemplate } from '../../model/status/dependency-status.ts';
import { localVolumeSources } from '../../model/placement/local-volumes.ts';
import { startsFirst } from '../../model/workload/rollout-limits.ts';
import { isGuarded, spendBudget } from './budget.ts';

/** Supervises a slot of a replicated service, whose task may be on a drained node. */
export function superviseOrDrain(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  active: readonly Task[],
): void {
  const leaving = drainingTask(view, service, active);
  if (leaving !== undefined) return drainSlot(builder, view, service, active, leaving);
  const guarded = active.find((task) => isGuarded(view, service, task));
  if (guarded === undefined || mayStop(builder, view, service, active, guarded))
    superviseSlot(builder, view, service, active);
  else if (mayOverlap(service, guarded)) drainSlot(builder, view, service, active, guarded);
  else superviseSlot(builder, view, service, active.slice(active.indexOf(guarded) + 1));
}

/** The one of a slot's active tasks that keeps serving on a drained node until its replacement is up. */
export function drainingTask(view: StateView, service: Service, active: readonly Task[]): Task | undefined {
  const { spec } = service;
  if (spec.mode.kind !== 'replicated') return undefined;
  // A budget may have made the replacement start first.
  if (!startsFirst(spec) && (spec.disruptionBudget === undefined || active.length < 2)) return undefined;
  return active.find(
    (task) =>
      isUp(task) &&
      causeOf(view, task) === 'node-drained' &&
      !isFenced(task) &&
      mayRestart(task, 'node-drained'),
  );
}

/** Whether the task's replacement can run beside it on another node, although the service does not ask for that. */
function mayOverlap({ spec }: Service, task: Task): boolean {
  return (
    spec.identity === undefined &&
    !isFenced(task) &&
    mayRestart(task, 'node-drained') &&
    localVolumeSources(task.spec).length === 0 &&
    task.spec.networks.every((one) => (one.ipv4Address ?? one.ipv6Address) === undefined)
  );
}

/** Whether the budget lets a task on a drained node stop. If so, it is counted against the budget. */
function mayStop(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  active: readonly Task[],
  task: Task,
): boolean {
  if (!isGuarded(view, service, task)) return true;
  const isCovered = active.some((other) => isUp(other) && causeOf(view, other) === null);
  return isCovered || spendBudget(builder, view, service);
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
  const { specVersion } = releasedTemplate(service);
  // A budget may keep both for good. An outdated successor would take up the surge of the update that could place it.
  const isOutdated =
    others.length === 1 &&
    successor?.nodeId === '' &&
    successor.specVersion !== specVersion &&
    isGuarded(view, service, leaving);
  if (isOutdated) raiseDesired(builder, successor, 'shutdown');
  if (successor === undefined || isOutdated) {
    const restarts = leaving.specVersion === specVersion ? leaving.restarts : undefined;
    const origin = originOf(builder, view, service, leaving, { kind: 'node-drained' });
    const request = { slot: leaving.slot, nodeId: '', desiredState: 'running', ...origin } as const;
    createTask(
      builder,
      newTask(service, restarts === undefined ? request : { ...request, restarts }, builder.context),
    );
    return;
  }
  const { createdAt } = successor.meta;
  const isAwaited =
    !others.some(isUp) &&
    isStarting(view, successor) &&
    !isDue(createdAt, UPDATE_START_DEADLINE_MS, builder.context.nowMs);
  if (isAwaited) wakeBy(builder, createdAt + UPDATE_START_DEADLINE_MS);
  else if (mayStop(builder, view, service, active, leaving)) raiseDesired(builder, leaving, 'shutdown');
  superviseSlot(builder, view, service, others);
}

function causeOf(view: StateView, task: Task): ReturnType<typeof restartCause> {
  return restartCause(task, view.get('node', task.nodeId));
}

function isStarting(view: StateView, task: Task): boolean {
  const isUnschedulable = task.nodeId === '' && task.status.error !== '';
  return task.desiredState === 'running' && !isUnschedulable && causeOf(view, task) === null;
}

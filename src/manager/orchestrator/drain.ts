/**
 * Drains start-first services without losing capacity: a task on a drained node stops once its replacement is up.
 *
 * Invariant: the drain completes in bounded time. The task also stops if its replacement fails, cannot be scheduled, or
 * is not up within `UPDATE_START_DEADLINE_MS`.
 */
import { UPDATE_START_DEADLINE_MS } from '../../model/defaults.ts';
import type { Service, Task } from '../../model/objects.ts';
import type { StateView } from '../state/view.ts';
import { isDue } from './deadline.ts';
import { createTask, type PlanBuilder, raiseDesired, wakeBy } from './plan-builder.ts';
import { isFenced } from './fencing.ts';
import { mayRestart, restartCause, superviseSlot } from './restart.ts';
import { isUp } from './slots.ts';
import { newTask } from './task-factory.ts';

/** The one of a slot's active tasks that keeps serving on a drained node until its replacement is up. */
export function handingOver(view: StateView, service: Service, wanted: readonly Task[]): Task | undefined {
  if (service.spec.update.order !== 'start-first' || service.spec.mode.kind !== 'replicated')
    return undefined;
  return wanted.find(
    (task) =>
      isUp(task) &&
      causeOf(view, task) === 'node-drained' &&
      !isFenced(task) &&
      mayRestart(task, 'node-drained'),
  );
}

/** Supervises a slot of a replicated service in which `leaving` is the {@link drainingTask}. */
export function handOver(
  draft: PlanBuilder,
  view: StateView,
  service: Service,
  wanted: readonly Task[],
  leaving: Task,
): void {
  const others = wanted.filter((task) => task !== leaving);
  const successor = others.at(-1);
  if (successor === undefined) {
    const restarts = leaving.specVersion === service.specVersion ? leaving.restarts : undefined;
    const wish = { slot: leaving.slot, nodeId: '', desiredState: 'running' } as const;
    createTask(draft, newTask(service, restarts === undefined ? wish : { ...wish, restarts }, draft.context));
    return;
  }
  const { createdAt } = successor.meta;
  const isAwaited =
    !others.some(isUp) &&
    isOnItsWay(view, successor) &&
    !isDue(createdAt, UPDATE_START_DEADLINE_MS, draft.context.nowMs);
  if (isAwaited) wakeBy(draft, createdAt + UPDATE_START_DEADLINE_MS);
  else raiseDesired(draft, leaving, 'shutdown');
  superviseSlot(draft, view, service, others);
}

function causeOf(view: StateView, task: Task): ReturnType<typeof restartCause> {
  return restartCause(task, view.get('node', task.nodeId));
}

function isOnItsWay(view: StateView, task: Task): boolean {
  const hasNoPlace = task.nodeId === '' && task.status.error !== '';
  return task.desiredState === 'running' && !hasNoPlace && causeOf(view, task) === null;
}

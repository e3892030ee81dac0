/**
 * PURE: a task of a start-first service leaves a drained node once its successor is up, so that the drain costs no capacity.
 *
 * Invariant: the drain wins in bounded time: the task stops also when its successor fails, has no place, or is not up within
 * `UPDATE_START_DEADLINE_MS`.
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

/** The task among the wanted ones of a slot that serves on a drained node until another is up. */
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

/** Supervises a slot of a replicated service, of which `leaving` is {@link handingOver}. */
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

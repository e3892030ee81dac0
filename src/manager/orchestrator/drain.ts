/**
 * Drains start-first services without losing capacity: a task on a drained node stops once its replacement is up.
 * Invariant: the drain completes in bounded time. The task also stops if its replacement fails, cannot be scheduled, or
 * is not up within `UPDATE_START_DEADLINE_MS`.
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

/** The one of a slot's active tasks that keeps serving on a drained node until its replacement is up. */
export function drainingTask(view: StateView, service: Service, active: readonly Task[]): Task | undefined {
  if (service.spec.update.order !== 'start-first' || service.spec.mode.kind !== 'replicated')
    return undefined;
  return active.find(
    (task) =>
      isUp(task) &&
      causeOf(view, task) === 'node-drained' &&
      !isFenced(task) &&
      mayRestart(task, 'node-drained'),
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
  if (successor === undefined) {
    const restarts =
      leaving.specVersion === releasedTemplate(service).specVersion ? leaving.restarts : undefined;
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
  else raiseDesired(builder, leaving, 'shutdown');
  superviseSlot(builder, view, service, others);
}

function causeOf(view: StateView, task: Task): ReturnType<typeof restartCause> {
  return restartCause(task, view.get('node', task.nodeId));
}

function isStarting(view: StateView, task: Task): boolean {
  const isUnschedulable = task.nodeId === '' && task.status.error !== '';
  return task.desiredState === 'running' && !isUnschedulable && causeOf(view, task) === null;
}

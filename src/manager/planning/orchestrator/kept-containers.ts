/**
 * Marks the task whose container waits for the next task of its slot (ADR 140).
 *
 * Invariants:
 * - A slot has at most one marked task, and no later task of the slot has run.
 * - A container gets its mark only while the slot has no active task, or waits for a provider that has none.
 *   So a task that is replaced at once, as after a failed health check, passes nothing on.
 *   One exception is a task that its node's drain or outage has ended, because its successor may wait for
 *   that node. The other is a restart after a dependency's update, for which the updater sets the mark.
 */
import type { Service, Task } from '../../../model/objects.ts';
import {
  canPassOnContainer,
  containerIdOf,
  isKept,
  followsInterruption,
} from '../../../model/slots/kept-container.ts';
import type { Slot } from '../../../model/slots/slot.ts';
import { isStoppedService } from '../../../model/stack/stopped.ts';
import { hasRun, isDesired, isRecallable } from '../../../model/task-state.ts';
import { fitsService, hasKeptContainers, keepsStoppedTasks } from '../../state/kept-containers.ts';
import { needsRunning, providerNames } from '../../../model/placement/sharing.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder, patchTask } from './plan-builder.ts';
import { slotsOf } from './slots.ts';
import { wasWithdrawn } from '../../../model/slots/withdrawn.ts';

export function planKeptContainers(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    const keeps = keepsStoppedTasks(view, service);
    if (!keeps && !hasKeptContainers(view, service)) continue;
    const isWaiting = lacksProvider(view, service);
    for (const slot of slotsOf(view, service)) {
      // An empty slot gets a task when its service starts again. A finished slot would not.
      if (slot.finished !== null && isStoppedService(service.spec))
        patchTask(builder, slot.finished, { finished: false });
      const keeper = keeps ? keeperOf(service, slot, isWaiting) : undefined;
      for (const task of slot.tasks)
        if ((task.kept === true) !== (task === keeper)) patchTask(builder, task, { kept: task === keeper });
    }
  }
  return finishPlan(builder);
}

/** Whether it shares a namespace of a service that is stopped or has ended. */
function lacksProvider(view: StateView, { spec: { task } }: Service): boolean {
  return providerNames(task).some((name) => {
    const provider = needsRunning(task, name) ? view.byName('service', name) : undefined;
    return provider?.pendingDelete === false && ![...view.tasksOfService(provider.id)].some(isDesired);
  });
}

/** A task that took the container over and could not start it gets the mark next. */
function keeperOf(service: Service, { tasks, active }: Slot, isWaiting: boolean): Task | undefined {
  const marked = tasks.filter(isKept).map(containerIdOf);
  const isIdle = active.length === 0 || isWaiting;
  const unprepared = active.filter((one) => followsInterruption(one) && containerIdOf(one) === '');
  const isInterrupted = (task: Task): boolean =>
    !isRecallable(task) && unprepared.some(({ origin }) => origin?.taskId === task.id);
  const line = tasks.filter((task) => !tasks.some((earlier) => wasWithdrawn(service, task, earlier)));
  return line
    .slice(Math.max(0, line.findLastIndex(hasRun)))
    .filter((task) => isIdle || isInterrupted(task) || marked.includes(containerIdOf(task)))
    .findLast((task) => !isDesired(task) && canPassOnContainer(task) && fitsService(service, task));
}

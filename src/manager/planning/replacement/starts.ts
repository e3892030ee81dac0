/** The one place that releases a held task to start. It does so once all the gates of gates.ts are open. */
import type { Service, Task } from '../../../model/objects.ts';
import { placeIn } from '../../../model/slots/slot.ts';
import { isHeldBack } from '../../../model/task-state.ts';
import { claimIndex, ClaimIndex } from '../../state/claim-index.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder, type PlanBuilder } from '../orchestrator/plan-builder.ts';
import { earlierTasks, placedRivals, rivalsOf } from './claims.ts';
import { firstWait, gatesOf } from './gates.ts';
import { replanAfter } from './wait.ts';
import { runningState } from '../../../model/workload/service-mode.ts';

export function planStarts(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const granted = new ClaimIndex();
  for (const service of eachService(builder, view)) {
    const held: Task[] = [];
    for (const task of view.tasksOfService(service.id)) if (isHeldBack(task)) held.push(task);
    if (held.length > 0) releaseTasks(builder, view, service, held, granted);
  }
  return finishPlan(builder);
}

/** @param granted the claims that this plan hands out, which the state does not show yet. */
function releaseTasks(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  held: readonly Task[],
  granted: ClaimIndex,
): void {
  const released = new Map<string, Task>();
  const gates = gatesOf({
    view,
    service,
    time: builder.context,
    *rivalsOf(task) {
      yield* rivalsOf(view, view.derived(claimIndex), service, task);
      yield* rivalsOf(view, granted, service, task);
      yield* earlierTasks(view, service, task);
      // The user is not told of this wait, because the lack of a node says more.
      yield* placedRivals(view, task);
    },
    releasedBeside: (task) => released.get(placeIn(service, task)),
  });
  const desiredState = runningState(service);
  for (const task of held) {
    const wait = firstWait(gates, task);
    if (wait !== null) {
      replanAfter(builder, task, wait);
      continue;
    }
    builder.actions.push({ kind: 'patch-task', id: task.id, patch: { desiredState }, expect: null });
    released.set(placeIn(service, task), task);
    granted.add({ ...task, desiredState });
  }
}

/** For an update that awaits availability: the count of available slots, and the progress deadline. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { RolloutStatus, Service, Task } from '../../../model/objects.ts';
import { currentRollout } from '../../../model/status/rollout-status.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  type PlanBuilder,
  updateService,
  wakeBy,
} from '../orchestrator/plan-builder.ts';
import { isAvailable, type Slot } from '../orchestrator/slots.ts';
import { hasSettled } from '../replacement/held-rollouts.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { dirtyCheck, updatableSlots } from './dirty.ts';

/** The slots that are as the rollout wants them, and how many have to be. */
export function countAvailable(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  slots: readonly Slot[],
  isDirty: (task: Task) => boolean,
): { readonly available: number; readonly total: number } {
  const isDone = ({ active, finished }: Slot): boolean =>
    finished === null
      ? active.some((task) => !isDirty(task) && isAvailable(view, task) && hasSettled(builder, service, task))
      : !isDirty(finished);
  const { mode } = service.spec;
  return {
    available: slots.filter(isDone).length,
    total: mode.kind === 'replicated' ? mode.replicas : slots.length,
  };
}

/** Records the progress of first starts and updates. It only reports: no other planner reads it. */
export function planRolloutProgress(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    const { rolloutStatus: before, ...rest } = service;
    if (service.pendingDelete || (before ?? updatePolicy(service).progressDeadlineMs) === undefined) continue;
    const rolloutStatus = nextStatus(builder, view, service);
    if (!deepEqual(before, rolloutStatus))
      updateService(builder, rolloutStatus === undefined ? rest : { ...rest, rolloutStatus });
  }
  return finishPlan(builder);
}

function nextStatus(builder: PlanBuilder, view: StateView, service: Service): RolloutStatus | undefined {
  const { specVersion, dependencyStatus } = service;
  const { isPaused, progressDeadlineMs } = updatePolicy(service);
  if (progressDeadlineMs === undefined || isPaused || dependencyStatus?.hold !== undefined) return undefined;
  const known = currentRollout(service);
  if (known?.state === 'complete') return known;
  const { nowMs } = builder.context;
  const slots = updatableSlots(view, service);
  const { available, total } = countAvailable(builder, view, service, slots, dirtyCheck(view, service));
  if (available >= total) return { specVersion, state: 'complete', available, progressAt: nowMs };
  const last = known !== null && known.available >= available ? known : { available, progressAt: nowMs };
  const dueMs = surelyDueAt(last.progressAt, progressDeadlineMs, builder.context);
  if (nowMs < dueMs) wakeBy(builder, dueMs);
  return { ...last, specVersion, state: nowMs < dueMs ? 'progressing' : 'stalled' };
}

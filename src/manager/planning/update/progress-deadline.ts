/** Reports a rollout that has made no progress within its deadline. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { RolloutStatus, Service } from '../../../model/objects.ts';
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
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { countUpdated, desiredSlots } from './census.ts';
import { dirtyCheck, updatableSlots } from './dirty.ts';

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
  const census = { builder, view, service, slots, isDirty: dirtyCheck(view, service) };
  const available = countUpdated(census);
  if (available >= desiredSlots(census))
    return { specVersion, state: 'complete', available, progressAt: nowMs };
  const last = known !== null && known.available >= available ? known : { available, progressAt: nowMs };
  const dueMs = surelyDueAt(last.progressAt, progressDeadlineMs, builder.context);
  if (nowMs < dueMs) wakeBy(builder, dueMs);
  return { ...last, specVersion, state: nowMs < dueMs ? 'progressing' : 'stalled' };
}

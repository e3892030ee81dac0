/** How a safe update that fails gets back to the version that works (ADR 143). */
import type { Service, Task } from '../../../model/objects.ts';
import { isSameProgram } from '../../../model/task-currency.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import type { StateView } from '../../state/view.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import { restartCause } from '../orchestrator/restart.ts';
import { isAvailable, slotsOf } from '../orchestrator/slots.ts';
import { stopTask } from '../replacement/replace.ts';
import type { Census } from './census.ts';
import { dirtyCheck } from './dirty.ts';
import { hasLastingVolumes } from '../../state/anonymous-volumes.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { isBroken } from '../replacement/trial.ts';

/**
 * Whether a failure would roll the update back. It pauses instead if the old version fails too, or if the new
 * version takes over data, which it may have migrated.
 */
export function undoesFailure({ view, service, slots, isDirty }: Census): boolean {
  const { previousSpec } = service;
  if (!updatePolicy(service).undoesFailure || previousSpec === undefined) return false;
  // Anyone can set the label, but older managers do not know the marks of such an update.
  if (!clusterSupports(view, 'safeUpdates')) return false;
  const isPrevious = (task: Task): boolean => isDirty(task) && isSameProgram(task.spec, previousSpec.task);
  // Only a task with a container knows of the image's volumes, so one speaks for all.
  if (slots.some(({ tasks }) => tasks.filter(isPrevious).some(hasLastingVolumes))) return false;
  const old = slots.flatMap(
    ({ active, tasks }) => active.find(isPrevious) ?? tasks.findLast(isPrevious) ?? [],
  );
  return old.some((task) => !isBroken(task));
}

/** In a paused update, the failed version would restart and get traffic whenever it listens. */
export function withdrawNewTasks(builder: PlanBuilder, view: StateView, service: Service): void {
  if (service.updateStatus?.state !== 'paused' || !updatePolicy(service).provesNewTasks) return;
  const isDirty = dirtyCheck(view, service);
  const servesOn = (task: Task): boolean =>
    isDirty(task) && isAvailable(view, task) && !isBroken(task) && restartCause(view, task) === null;
  // Another planner would only create the successor of a move again.
  const isTried = (task: Task): boolean =>
    !isDirty(task) && (task.update !== undefined || task.origin?.kind === 'ended');
  for (const { active } of slotsOf(view, service))
    if (active.some(servesOn))
      for (const task of active.filter(isTried)) stopTask(builder, view, task, 'surplus');
}

/**
 * Rolling updates and rollbacks of replicated and global services. The only state is `service.updateStatus`
 * and the marks on tasks (`task.update`). Each plan counts (census.ts, progress.ts), lets the policy's pacing
 * choose steps (by-parallelism.ts or by-availability.ts), and takes them (steps.ts).
 * Invariants:
 * 1. A paused update creates no tasks until the API resumes it. A completed update or rollback restarts, as
 *    the same kind, only for slots that it could not reach (paused nodes of a global service).
 * 2. A rollback is never rolled back. An automatic one leaves nothing to roll back to.
 * 3. The current spec is the only target: a newer update supersedes this one by replacing the service.
 * 4. No update begins or continues while dependencies hold the service.
 * 5. No slot is updated while the update has canaries (canaries.ts).
 * 6. An update that awaits availability lasts until every slot has a ready, up-to-date task.
 */
import { isRollback, type Service, type Task, type UpdateStatus } from '../../../model/objects.ts';
import { withoutOutdatedCodes } from '../../../model/status/codes.ts';
import { isPaused, isUpdating } from '../../../model/status/service-status.ts';
import { hasRejectedCanaries, withUpdateWait } from '../../../model/status/update-codes.ts';
import { isActive } from '../../../model/task-state.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { isDue, laterThan } from '../../state/deadline.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  updateService,
  wakeBy,
  type PlanBuilder,
} from '../orchestrator/plan-builder.ts';
import { finalTask, type Slot } from '../../../model/slots/slot.ts';
import { chooseByAvailability } from './by-availability.ts';
import { chooseByParallelism } from './by-parallelism.ts';
import { type Census, countUpdated, desiredSlots, type OutdatedSlot, outdatedSlots } from './census.ts';
import { mayComplete } from './clean-exits.ts';
import { dirtyCheck, isDirtySlot, updatableSlots } from './dirty.ts';
import { failureAction } from './failure-action.ts';
import { readProgress, type UpdateProgress } from './progress.ts';
import { clearSpares, prepullSlot } from './slot-step.ts';
import { takeSteps } from './steps.ts';
import { clearSlots, withLeftovers } from './waiting-successors.ts';
import { undoesFailure, withdrawNewTasks } from './good-version.ts';

/** Plans the next step of every update. Runs after the orchestrators, which fill slots and restart tasks. */
export function planUpdates(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    const { kind } = service.spec.mode;
    if (service.pendingDelete || (kind !== 'replicated' && kind !== 'global')) continue;
    if (service.canaryStatus === undefined) planService(builder, view, service);
  }
  return finishPlan(builder);
}

/** Fast path for the usual case: all tasks have the current spec, and no slot has two active tasks. */
function isUniform(view: StateView, service: Service): boolean {
  const ofNodes = isGlobal(service);
  const taken = new Set<string | number>();
  for (const task of view.tasksOfService(service.id)) {
    if (task.specVersion !== service.specVersion) return false;
    if (!isActive(task)) continue;
    const key = ofNodes ? task.nodeId : task.slot;
    if (taken.has(key)) return false;
    taken.add(key);
  }
  return true;
}

function planService(builder: PlanBuilder, view: StateView, service: Service): void {
  const status = service.updateStatus;
  if (isPaused(status)) {
    for (const slot of updatableSlots(view, service)) clearSpares(builder, view, service, slot);
    return withdrawNewTasks(builder, view, service);
  }
  if (!isUpdating(status) && isUniform(view, service)) return;
  const isDirty = dirtyCheck(view, service);
  const slots = updatableSlots(view, service);
  const dirty = slots.filter((slot) => isDirtySlot(slot, isDirty));
  for (const slot of slots) prepullSlot(builder, view, service, slot, isDirty);
  // A completed update restarts only for slots that it never reached, such as on a node that was paused.
  const isOver = status !== undefined && !isUpdating(status);
  const begins = isOver ? dirty.some((slot) => !wasTried(slot, isDirty)) : dirty.length > 0;
  const isHeld = service.dependencyStatus?.hold !== undefined;
  if (!isHeld && (begins || (status !== undefined && !isOver))) {
    const begun = begin(builder, status, dirty.length);
    const work = { slots, dirty, isDirty: withLeftovers(view, service, begun, dirty, isDirty) };
    runUpdate(builder, view, service, begun, work);
  } else clearSlots(builder, view, service, slots, isDirty, null);
}

/** Whether the slot has an up-to-date task that is active, or that has ended and is not restarted. */
function wasTried(slot: Slot, isDirty: (task: Task) => boolean): boolean {
  const last = finalTask(slot);
  if (last !== null && !isDirty(last)) return true;
  return slot.active.some((task) => !isDirty(task));
}

/** The status to continue with: a new one, or the stored one with its slot count filled in. */
function begin(builder: PlanBuilder, status: UpdateStatus | undefined, dirtySlots: number): UpdateStatus {
  if (status !== undefined && isUpdating(status))
    return status.slots === undefined ? { ...status, slots: dirtySlots } : status;
  const again = isRollback(status);
  return {
    state: again ? 'rollback_started' : 'updating',
    startedAt: laterThan(status?.startedAt, builder.context.nowMs),
    message: again ? 'rollback in progress' : 'update in progress',
    slots: dirtySlots,
  };
}

interface Work {
  readonly slots: readonly Slot[];
  readonly dirty: readonly Slot[];
  readonly isDirty: ReturnType<typeof dirtyCheck>;
}

function runUpdate(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  status: UpdateStatus,
  work: Work,
): void {
  const policy = updatePolicy(service);
  const { slots, isDirty } = work;
  // Handovers are advanced in a plan of their own, which is discarded if the update stops here.
  const clearing: PlanBuilder = { ...builder, actions: [], notes: [] };
  const order = policy.pacing === 'availability' ? 'limits' : policy.order;
  clearSlots(clearing, view, service, slots, isDirty, order);
  const ending = new Set(
    clearing.actions.flatMap((one) => (one.kind === 'patch-task' ? [one.id as string] : [])),
  );
  const census: Census = { builder, view, service, slots, isDirty, ending };
  const tasks = view.tasksOfService(service.id);
  const terms = { ...policy, undoesFailure: undoesFailure(census) };
  const progress = readProgress(builder, service, status, terms, tasks, ending, mayComplete(census, status));
  const stopped = failureAction(builder, view, service, status, terms, progress);
  if (stopped?.updateStatus?.state === 'rollback_started') {
    // The rollback starts at once, and its plan writes the service.
    planService(builder, view, stopped);
    return;
  }
  if (stopped !== null) {
    updateService(builder, stopped);
    withdrawNewTasks(builder, view, stopped);
    return;
  }
  builder.actions.push(...clearing.actions);
  builder.notes.push(...clearing.notes);
  const next = advanceUpdate(census, status, outdatedSlots(census, work.dirty), progress);
  if (next !== service.updateStatus) updateService(builder, { ...service, updateStatus: next });
}

const strategies = { parallelism: chooseByParallelism, availability: chooseByAvailability };

/** Takes the steps that the pacing allows, and returns the update's next status. */
function advanceUpdate(
  census: Census,
  status: UpdateStatus,
  outdated: readonly OutdatedSlot[],
  progress: UpdateProgress,
): UpdateStatus {
  const { pacing, awaitsAvailability } = updatePolicy(census.service);
  const kept = outdated.filter((one) => !isHandedOver(census, one));
  const remaining = kept.filter((one) => !isGivenUp(census, one, progress));
  const { steps, isOpen, waitsFor } = strategies[pacing](census, remaining, progress);
  takeSteps(census, status, steps);
  const next = waitsFor === undefined ? status : withUpdateWait(status, waitsFor);
  if (isOpen || (awaitsAvailability && countUpdated(census) < desiredSlots(census))) return next;
  if (progress.busy > 0) return next;
  return completion(census, next, progress, kept.filter(({ slot }) => slot.active.length > 0).length);
}

/** Whether this plan has stopped the slot's last outdated task. */
function isHandedOver({ isDirty, ending }: Census, { stage, slot }: OutdatedSlot): boolean {
  return stage === 'changing' && slot.active.every((task) => !isDirty(task) || ending.has(task.id));
}

/** Whether the slot's new task failed beside the old task and is not restarted, so the update skips it. */
function isGivenUp({ isDirty }: Census, { stage, slot }: OutdatedSlot, progress: UpdateProgress): boolean {
  return stage !== 'changing' && progress.attempted.has(slot.key) && wasTried(slot, isDirty);
}

/** The status once no slot is left to change: completed when the last task has been monitored long enough. */
function completion(
  { builder, service }: Census,
  status: UpdateStatus,
  progress: UpdateProgress,
  oldSlots: number,
): UpdateStatus {
  const { nowMs } = builder.context;
  const { completionMs } = updatePolicy(service);
  // An automatic rollback may have nothing to replace. It still lasts, so that clients and alerts see why.
  const isAutomatic =
    isRollback(status) && service.previousSpec === undefined && !hasRejectedCanaries(status);
  const sinceMs = progress.lastOutcomeAt ?? (isAutomatic ? status.startedAt : null);
  if (sinceMs !== null && !isDue(sinceMs, completionMs, nowMs)) {
    wakeBy(builder, sinceMs + completionMs);
    return status;
  }
  const rest = progress.failures > 0 && oldSlots > 0 ? `; slots that still run an old task: ${oldSlots}` : '';
  return withoutOutdatedCodes({
    ...status,
    state: isRollback(status) ? 'rollback_completed' : 'completed',
    // No task shows why canaries were rejected, so that reason is kept.
    message: hasRejectedCanaries(status)
      ? status.message
      : `${isRollback(status) ? 'rollback' : 'update'} completed${rest}`,
    completedAt: nowMs,
  });
}

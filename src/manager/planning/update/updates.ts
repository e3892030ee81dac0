/**
 * Rolling updates and rollbacks of replicated and global services. The only state is `service.updateStatus` and the
 * marks on tasks (`task.update`).
 * Invariants:
 * 1. At most `parallelism` slots have a new task that is still starting, or that settled less than `delay` ago.
 *    Limits of surge and unavailability, and identity, have their own rules instead (limited.ts).
 * 2. A paused update creates no tasks until the API resumes it. A completed update or rollback restarts, as the same
 *    kind, only for slots that it could not reach (paused nodes of a global service).
 * 3. A rollback is never rolled back. An automatic one leaves nothing to roll back to.
 * 4. The current spec is the only target: a newer update supersedes this one by replacing the service.
 * 5. No update begins or continues while dependencies hold the service.
 * 6. No slot is updated while the update has canaries (canaries.ts).
 * 7. An update that awaits availability lasts until every slot has an available task (availability.ts).
 */
import { isRollback, type Service, type Task, type UpdateStatus } from '../../../model/objects.ts';
import { needsRunning } from '../../../model/placement/sharing.ts';
import { isPaused, isUpdating } from '../../../model/status/service-status.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { GRACE_PERIOD_MS } from '../../../model/status/service-conditions.ts';
import { hasFailed, isActive, isUnreachable, isUp } from '../../../model/task-state.ts';
import { isDue, laterThan } from '../../state/deadline.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  updateService,
  wakeBy,
  type PlanBuilder,
} from '../orchestrator/plan-builder.ts';
import { isCreatedByUpdate, type Slot } from '../orchestrator/slots.ts';
import { runsOnce } from '../../state/dependency-index.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { countAvailable } from './availability.ts';
import { dirtyCheck, isDirtySlot, updatableSlots } from './dirty.ts';
import { readProgress, type UpdateProgress } from './progress.ts';
import { prepullSlot, replaceSlot } from './slot-step.ts';
import { failureAction } from './failure-action.ts';
import { isRejectionText, withUpdateWait } from '../../../model/status/texts.ts';
import { mayBeOneShot } from '../../../model/workload/one-shot.ts';
import { type UpdatePolicy, updatePolicy } from '../../../model/workload/update-policy.ts';
import { stepWithinLimits } from './limited.ts';
import { clearSlots, withLeftovers } from './waiting-successors.ts';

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
  if (isPaused(status)) return;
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

/** Whether the slot has an up-to-date task that is active or finished for good. `clearSlot` handles any others. */
function wasTried(slot: Slot, isDirty: (task: Task) => boolean): boolean {
  const last = slot.tasks.at(-1);
  if (last?.finished === true && !isDirty(last)) return true;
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
  const isLimited = policy.pacing === 'availability';
  // Plan the cleanup of slots separately, so that it can be discarded if the update stops here.
  const clearing: PlanBuilder = { ...builder, actions: [], notes: [] };
  clearSlots(clearing, view, service, work.slots, work.isDirty, isLimited ? 'limits' : policy.order);
  const ending = new Set(
    clearing.actions.flatMap((one) => (one.kind === 'patch-task' ? [one.id as string] : [])),
  );
  const tasks = view.tasksOfService(service.id);
  const isOneShot = mayComplete(view, service, status, work);
  const progress = readProgress(builder, service, status, policy, tasks, ending, isOneShot);
  const stopped = failureAction(builder, view, service, status, policy, progress);
  if (stopped?.updateStatus?.state === 'rollback_started') {
    // The rollback starts at once, and its plan writes the service.
    planService(builder, view, stopped);
    return;
  }
  if (stopped !== null) {
    updateService(builder, stopped);
    return;
  }
  builder.actions.push(...clearing.actions);
  builder.notes.push(...clearing.notes);
  let next = status;
  let isOpen: boolean;
  if (isLimited) {
    const isCleared = ({ active }: Slot): boolean =>
      active.length > 1 && active.every((task) => !work.isDirty(task) || ending.has(task.id));
    const remaining = work.dirty.filter((slot) => !isCleared(slot) && !isGivenUp(slot, progress, work));
    const { resting, failed } = progress;
    const step = stepWithinLimits(builder, view, service, {
      ...work,
      status,
      remaining,
      resting,
      failed,
      ending,
    });
    const message = withUpdateWait(status.message, step.waitsFor);
    if (message !== status.message) next = { ...status, message };
    isOpen = step.isOpen;
  } else isOpen = startSlots(builder, view, service, status, policy, progress, work) > 0;
  if (policy.awaitsAvailability && !isOpen) {
    const { available, total } = countAvailable(builder, view, service, work.slots, work.isDirty);
    isOpen = available < total;
  }
  if (progress.busy === 0 && !isOpen) {
    const kept = work.dirty.filter(({ active }) =>
      active.some((task) => work.isDirty(task) && !ending.has(task.id)),
    );
    next = completion(builder, service, next, policy, progress, kept.length);
  }
  if (next !== service.updateStatus) updateService(builder, { ...service, updateStatus: next });
}

/**
 * Whether exit code 0 is no failure: of a one-shot, a data container, or a service that did not serve before the update.
 * A server that suddenly exits with 0 must still stop its update.
 */
function mayComplete(view: StateView, service: Service, status: UpdateStatus, work: Work): boolean {
  if (runsOnce(view, service)) return true;
  const { name, task } = service.spec;
  if (task.restart.condition === 'any') return false;
  const sharers = view.derived(sharerIndex).sharersOf(name);
  if (sharers.length > 0) return !sharers.some(({ spec }) => needsRunning(spec.task, name));
  if (mayBeOneShot(service.spec)) return true;
  const isEarlier = (one: Task): boolean =>
    !isCreatedByUpdate(service, status, one) && (one.meta.createdAt < status.startedAt || work.isDirty(one));
  const earlier = work.slots.map(({ tasks }) => tasks.filter(isEarlier)).filter(({ length }) => length > 0);
  return earlier.length > 0 && !earlier.some((tasks) => wasServing(tasks, status));
}

/** Whether a slot with these tasks, oldest first, would have kept running without the update. */
function wasServing(tasks: readonly Task[], { startedAt }: UpdateStatus): boolean {
  const last = tasks.at(-1) as Task;
  if (tasks.some((task) => task !== last && isUp(task))) return true;
  if (last.nodeId === '' || last.finished === true || hasFailed(last)) return false;
  const isRetry =
    last.origin?.kind === 'ended' ||
    tasks.some((task) => task.specVersion === last.specVersion && hasFailed(task));
  return !isRetry || startedAt - last.meta.createdAt >= GRACE_PERIOD_MS;
}

/** Whether the slot's new task finished for good beside an old one (start-first). This update does not retry it. */
function isGivenUp(slot: Slot, { attempted }: UpdateProgress, { isDirty }: Work): boolean {
  return attempted.has(slot.key) && slot.active.every(isDirty) && wasTried(slot, isDirty);
}

/** Starts updating as many slots as `parallelism` allows: the unreachable ones, then the lowest. Returns their number. */
function startSlots(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  status: UpdateStatus,
  policy: UpdatePolicy,
  progress: UpdateProgress,
  work: Work,
): number {
  const places = policy.parallelism === 0 ? Number.POSITIVE_INFINITY : policy.parallelism - progress.busy;
  let started = 0;
  const isCutOff = ({ active }: Slot): number => Number(active.some(isUnreachable));
  for (const slot of work.dirty.toSorted((a, b) => isCutOff(b) - isCutOff(a))) {
    if (started >= places) break;
    // The slot already has an up-to-date task: from this update, from a restart, or from before a reverted update.
    if (slot.active.some((task) => !work.isDirty(task))) continue;
    if (isGivenUp(slot, progress, work)) continue;
    replaceSlot(builder, view, service, slot, status, policy.order);
    started++;
  }
  return started;
}

/** The status once no slot is left to change: completed after the last task has been monitored for long enough. */
function completion(
  builder: PlanBuilder,
  service: Service,
  status: UpdateStatus,
  policy: UpdatePolicy,
  progress: UpdateProgress,
  outdatedSlots: number,
): UpdateStatus {
  const { nowMs } = builder.context;
  const { completionMs } = policy;
  // An automatic rollback may have nothing to replace. It still lasts, so that clients and alerts see its cause.
  const isAutomatic =
    isRollback(status) && service.previousSpec === undefined && !isRejectionText(status.message);
  const settledAt = progress.settledAt ?? (isAutomatic ? status.startedAt : null);
  if (settledAt !== null && !isDue(settledAt, completionMs, nowMs)) {
    wakeBy(builder, settledAt + completionMs);
    return status;
  }
  const rest =
    progress.failures > 0 && outdatedSlots > 0 ? `; slots that still run an old task: ${outdatedSlots}` : '';
  return {
    ...status,
    state: isRollback(status) ? 'rollback_completed' : 'completed',
    // No task shows why canaries were rejected, so that reason is kept.
    message: isRejectionText(status.message)
      ? status.message
      : `${isRollback(status) ? 'rollback' : 'update'} completed${rest}`,
    completedAt: nowMs,
  };
}

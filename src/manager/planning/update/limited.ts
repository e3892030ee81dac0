/**
 * Chooses the next slots of an update that is limited by surge and unavailability, as is every update with identity.
 * Invariants:
 * 1. A task is started beside an old one only while fewer than `surge` extra tasks may be running. Stopping ones count.
 * 2. A ready task is stopped first only while fewer than `unavailable` slots lack a ready task, for whatever reason.
 *    A share that rounds down to none still lets one stop if nothing else can move the update on. A plain 0 never does.
 * 3. An outdated slot without a ready task is replaced at once, since that takes nothing away. A bad update therefore
 *    never blocks its own repair. Only a held rollout spares it, because it may be ready again and a new task may not.
 * 4. A task that waits for its node is replaced out of turn too, but kept as a ready one is. With identity it holds the update.
 */
import type { Service, Task, UpdateStatus } from '../../../model/objects.ts';
import { awaitsNode, foundNoNode, hasEnded, isActive, isReleased } from '../../../model/task-state.ts';
import { isZero } from '../../../model/workload/rollout-limits.ts';
import { updateLimits, updatePolicy } from '../../../model/workload/update-policy.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import { awaitsTurn, isAvailable, mayBeRunning, type Slot, slotKey } from '../orchestrator/slots.ts';
import { isPrepared, reasonToKeep } from '../orchestrator/handover.ts';
import { hasSettled, holdCheck } from '../replacement/held-rollouts.ts';
import { mayOverlap, stopTask } from '../replacement/replace.ts';
import type { StateView } from '../../state/view.ts';
import { awaitedTask, blockingTask, replaceSlot } from './slot-step.ts';

export interface LimitedWork {
  readonly status: UpdateStatus;
  readonly slots: readonly Slot[];
  /** The slots that still have an outdated task to replace, lowest first. */
  readonly remaining: readonly Slot[];
  readonly isDirty: (task: Task) => boolean;
  /** The new tasks that settled less than the delay ago. Each keeps its place. */
  readonly resting: number;
  /** Ids of the new tasks that count as failed. */
  readonly failed: ReadonlySet<string>;
  /** Ids of the tasks that this plan has shut down already. */
  readonly ending: ReadonlySet<string>;
}

export interface LimitedProgress {
  /** Whether the update has slots left to replace, or has just begun to replace one. */
  readonly isOpen: boolean;
  /** Why it cannot go on for now; null if it only waits for new tasks to start beside old ones. */
  readonly waitsFor: string | null;
}

/** Plans the steps that the limits allow. */
export function stepWithinLimits(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  { status, slots, remaining, isDirty, resting, failed, ending }: LimitedWork,
): LimitedProgress {
  const { mode } = service.spec;
  const policy = updatePolicy(service);
  const total = mode.kind === 'replicated' ? mode.replicas : slots.length;
  const overlaps = (old: Task): boolean => mayOverlap(view, service, old, 'update');
  const maySurge = remaining.every(({ active }) =>
    active.filter((old) => isDirty(old) && isAvailable(view, old)).every(overlaps),
  );
  const { surge, unavailable } = updateLimits(service, total, maySurge);
  const isReady = ({ active }: Slot): boolean =>
    active.some((task) => isAvailable(view, task) && (isDirty(task) || hasSettled(builder, service, task)));
  let missing =
    total - slots.filter((slot) => isReady(slot) || slot.finished?.status.state === 'complete').length;
  const isHeld = holdCheck(view, service, (task) => !isDirty(task) && !hasSettled(builder, service, task));
  const isSpared = (slot: Slot): boolean =>
    !isReady(slot) && slot.active.some((old) => isDirty(old) && isHeld(old));
  const { broken = [], cutOff = [] } = Object.groupBy(
    remaining.filter((slot) => !isReady(slot) && slot.active.every(isDirty) && !isSpared(slot)),
    ({ active }) => (active.some(awaitsNode) ? 'cutOff' : 'broken'),
  );
  for (const slot of broken) replaceSlot(builder, view, service, slot, status, 'stop-first');
  const ended = broken.flatMap(({ active }) => active.map(({ id }) => id));
  let extra = extraTasks(view, service, new Set([...ending, ...ended]));
  const hasPlace = (promised = 0): boolean =>
    Math.max(0, unavailable - missing - promised) + Math.max(0, surge - extra) > resting;
  let [isUnplaced, isQueued] = [false, false];
  let waiting = 0;
  const cleared = new Set<Slot>();
  const stopped = new Set(ending);
  const mayRoundUp = !isZero(policy.maxUnavailable) && resting === 0 && isStalled(view, service, ending);
  const lacksRoom = slots.some(
    (slot) => !isReady(slot) && slot.active.some((task) => isReleased(task) && foundNoNode(task)),
  );
  // New tasks that found no node come first, since they hold the surge.
  for (const slot of remaining) {
    const task = slot.active.find((one) => !isDirty(one));
    const awaited = task && awaitedTask(view, service, slot, task);
    if (task === undefined) continue;
    if (awaited === undefined && !foundNoNode(task)) {
      // A rejected task's successor will wait for the old one too.
      const isBehind = surge === 0 || slot.active.some(({ id }) => id === task.delayedStart?.afterTask);
      waiting += Number(hasEnded(task) && isBehind && isReady(slot));
      continue;
    }
    const mayStop = isReady(slot)
      ? (missing < unavailable && hasPlace()) || (missing === 0 && mayRoundUp)
      : !isSpared(slot) || awaited !== undefined || missing <= unavailable;
    // It is from a time when no surge was possible. Now its old task may not stop first, so a surge takes its place.
    const needsSurge =
      unavailable === 0 &&
      task.update !== undefined &&
      isReady(slot) &&
      slot.active.filter(isDirty).every(overlaps);
    // It may not start while another slot lacks a ready task, and may hold the very room that this slot needs.
    const takesRoom = !mayStop && lacksRoom && isPrepared(builder, task);
    if (awaited !== undefined && (needsSurge || takesRoom)) {
      stopTask(builder, view, task, 'surplus');
      stopped.add(task.id);
      continue;
    }
    const kept = awaited === undefined ? null : reasonToKeep(builder, view, service, awaited, task);
    const old = mayStop && kept === null ? (awaited ?? blockingTask(builder, view, slot, task)) : undefined;
    if (old === undefined) {
      isUnplaced ||= kept === 'blocked' || foundNoNode(task);
      isQueued ||= !mayStop;
      waiting += Number(awaited !== undefined);
    } else {
      stopTask(builder, view, old, 'update');
      cleared.add(slot);
      missing += Number(isReady(slot));
    }
  }
  // A new task that has lost its old one keeps its share of the surge, or a held rollout would spread with each loss.
  const alone = slots.filter(
    (slot) => !isReady(slot) && slot.active.some((task) => !foundNoNode(task)) && !slot.active.some(isDirty),
  );
  const lost = remaining.some(({ active }) => active.some(isHeld)) ? alone.length - unavailable : 0;
  // Their old tasks stop as soon as they are prepared, so no other slot may take their share.
  const outdated = remaining
    .map((slot) => ({ ...slot, active: slot.active.filter(({ id }) => !stopped.has(id)) }))
    .filter((slot) => isReady(slot) && slot.active.every(isDirty));
  const begin = (slot: Slot): void => {
    if (extra < surge) {
      replaceSlot(builder, view, service, slot, status, 'start-first');
      extra++;
    } else {
      replaceSlot(builder, view, service, slot, status, 'stop-first');
      isUnplaced ||= slot.active.some((old) => reasonToKeep(builder, view, service, old) === 'blocked');
      waiting++;
    }
  };
  if (!policy.awaitsUnreachable) cutOff.forEach(begin);
  for (const slot of policy.slotOrder === 'lowest-first' ? outdated : outdated.toReversed()) {
    if (!hasPlace(waiting) || (lost > 0 && extra + lost >= surge)) isQueued = true;
    else begin(slot);
  }
  // A task can be ready and yet await its turn, if a restore lost its release. Its slot is still to be replaced.
  const isOpen = remaining.some(
    (slot) => !cleared.has(slot) && (isReady(slot) || !slot.active.some(awaitsTurn)),
  );
  const counts = `${missing} of ${total} tasks not ready, ${unavailable} allowed`;
  if (isUnplaced) return { isOpen, waitsFor: `a new task cannot be placed beside the old ones (${counts})` };
  if (isQueued && missing > 0 && missing >= unavailable) return { isOpen, waitsFor: counts };
  const isLate = remaining.some(({ active }) => active.some(({ id }) => failed.has(id)));
  return { isOpen, waitsFor: isLate ? 'a new task has not become ready beside its old one' : null };
}

/** Whether no task is starting or stopping, so that none is about to make room. */
function isStalled(view: StateView, service: Service, ending: ReadonlySet<string>): boolean {
  return (
    ending.size === 0 &&
    [...view.tasksOfService(service.id)].every(
      (task) => !mayBeRunning(view, task) || isAvailable(view, task) || foundNoNode(task),
    )
  );
}

/** The tasks that run, or are about to, beyond one for each slot; and those of removed slots. */
function extraTasks(view: StateView, service: Service, ending: ReadonlySet<string>): number {
  const all = Array.from(
    view.tasksOfService(service.id),
    (task): Task => (ending.has(task.id) ? { ...task, desiredState: 'shutdown' } : task),
  );
  let extra = 0;
  for (const tasks of Map.groupBy(all, (task) => slotKey(service, task)).values()) {
    const running = tasks.filter((task) => mayBeRunning(view, task)).length;
    const isKept = tasks.some(({ desiredState }) => desiredState !== 'remove');
    // A task whose restart is delayed will run beside the slot's other active one, unless it waits for that.
    const active = tasks.filter(isActive);
    const beside = active.filter(
      (task) =>
        task.desiredState !== 'ready' || !active.some(({ id }) => id === task.delayedStart?.afterTask),
    );
    extra += Math.max(0, Math.max(running, beside.length) - Number(isKept));
  }
  return extra;
}

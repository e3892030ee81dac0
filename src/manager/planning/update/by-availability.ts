/**
 * Chooses the next steps of an update that is paced by surge and unavailability, as in Kubernetes.
 * Invariants:
 * 1. A task is started beside an old task only while fewer than `surge` extra tasks may be running.
 * 2. A ready task is stopped first only while fewer than `unavailable` slots lack a ready task, for whatever
 *    reason. {@link mayStopOld} has the one exception.
 * 3. An outdated slot without a ready task is replaced at once, since that takes nothing away. A bad update
 *    therefore never blocks its own repair. Only a held rollout spares such a slot.
 * 4. A task that waits for its node is replaced out of turn too, but kept as a ready task is. With identity
 *    it holds the update instead.
 */
import type { Task } from '../../../model/objects.ts';
import { handover } from '../../../model/slots/slot-state.ts';
import { foundNoNode, hasEnded, isReleased } from '../../../model/task-state.ts';
import { isZero } from '../../../model/workload/rollout-limits.ts';
import { type UpdateLimits, updateLimits, updatePolicy } from '../../../model/workload/update-policy.ts';
import { handoverOutcome } from '../orchestrator/handover.ts';
import { isPrepared, reasonToKeep } from '../orchestrator/stop-first.ts';
import { isCompletedSlot, type Slot } from '../../../model/slots/slot.ts';
import { awaitsTurn, isAvailable } from '../orchestrator/slots.ts';
import { holdCheck } from '../replacement/held-rollouts.ts';
import { mayOverlap } from '../replacement/replace.ts';
import { hasSettled } from '../replacement/settling.ts';
import {
  type Census,
  countExtra,
  desiredSlots,
  isAtStandstill,
  isReadyTask,
  type OutdatedSlot,
  outdatedSlots,
} from './census.ts';
import type { UpdateProgress } from './progress.ts';
import { awaitedTask } from './slot-step.ts';
import type { Choice, UpdateStep } from './steps.ts';

/** The facts that stay the same while the steps of one plan are chosen. */
interface Situation extends Census, UpdateLimits {
  /** The slots with a ready task. */
  readonly ready: ReadonlySet<Slot>;
  /** The new tasks that came up or failed less than the rest time ago. Each keeps one place in the limits. */
  readonly resting: number;
  /** Whether an old task keeps its settings for now, because a newer task is not ready. */
  readonly isHeld: (old: Task) => boolean;
  /** Whether a slot without a ready task has a task that could start, but finds no node. */
  readonly lacksRoom: boolean;
  /** Whether a share of unavailable tasks that rounds down to none may be taken as one. */
  readonly mayRoundUp: boolean;
}

/** The steps that have been chosen so far, and how much of the limits is used with them. */
interface StepTally {
  readonly steps: UpdateStep[];
  /** Slots without a ready task. */
  missing: number;
  /** Tasks above the replica count. */
  extra: number;
  /** Slots whose old task will stop once the new task is prepared. No other slot may take their share. */
  promised: number;
  /** The slots whose old task has been stopped. */
  readonly cleared: Set<Slot>;
  /** Whether some new task finds no place. */
  isUnplaced: boolean;
  /** Whether the limits keep some slot waiting. */
  isQueued: boolean;
}

/** Repairs the slots that are down, then advances those that have begun, then begins others. */
export function chooseByAvailability(
  census: Census,
  remaining: readonly OutdatedSlot[],
  { resting, failed }: UpdateProgress,
): Choice {
  const situation = assess(census, remaining, resting);
  const { ready, slots } = situation;
  const due = remaining.filter(({ slot }) => !isSpared(situation, slot));
  const down = due.filter(({ stage }) => stage === 'down');
  const filled = slots.filter((slot) => ready.has(slot) || isCompletedSlot(slot));
  const tally: StepTally = {
    steps: down.map(({ slot }) => ({ kind: 'begin', slot, order: 'stop-first' })),
    missing: desiredSlots(census) - filled.length,
    extra: countExtra(census, new Set(down.flatMap(({ slot }) => slot.active.map(({ id }) => id)))),
    promised: 0,
    cleared: new Set(),
    isUnplaced: false,
    isQueued: false,
  };
  for (const one of remaining) if (one.stage === 'changing') advance(situation, tally, one);
  if (!updatePolicy(census.service).awaitsUnreachable)
    for (const { stage, slot } of due) if (stage === 'unreachable') begin(situation, tally, slot);
  beginServing(situation, tally, remaining);
  // A task can be ready and yet await its turn, if a restore lost its release. Its slot is still to replace.
  const isOpen = remaining.some(
    ({ slot }) => !tally.cleared.has(slot) && (ready.has(slot) || !slot.active.some(awaitsTurn)),
  );
  const isLate = remaining.some(({ slot }) => slot.active.some(({ id }) => failed.has(id)));
  return { steps: tally.steps, isOpen, waitsFor: waitText(situation, tally, isLate) };
}

function assess(census: Census, remaining: readonly OutdatedSlot[], resting: number): Situation {
  const { builder, view, service, slots, isDirty } = census;
  const maySurge = remaining.every(({ slot }) =>
    slot.active.every((old) => !isDirty(old) || !isAvailable(view, old) || overlaps(census, old)),
  );
  const ready = new Set(slots.filter(({ active }) => active.some((task) => isReadyTask(census, task))));
  return {
    ...census,
    ...updateLimits(service, desiredSlots(census), maySurge),
    ready,
    resting,
    isHeld: holdCheck(view, service, (task) => !isDirty(task) && !hasSettled(builder, service, task)),
    lacksRoom: slots.some(
      (slot) => !ready.has(slot) && slot.active.some((task) => isReleased(task) && foundNoNode(task)),
    ),
    mayRoundUp: !isZero(updatePolicy(service).maxUnavailable) && resting === 0 && isAtStandstill(census),
  };
}

function overlaps({ view, service }: Census, old: Task): boolean {
  return mayOverlap(view, service, old, 'update');
}

/** Whether a held rollout keeps the slot's unready old task, which may recover where a new task would not. */
function isSpared({ ready, isDirty, isHeld }: Situation, slot: Slot): boolean {
  return !ready.has(slot) && slot.active.some((old) => isDirty(old) && isHeld(old));
}

/** Whether the two limits together leave room for one more slot, besides `promised` others. */
function hasPlace({ surge, unavailable, resting }: Situation, tally: StepTally, promised: number): boolean {
  return Math.max(0, unavailable - tally.missing - promised) + Math.max(0, surge - tally.extra) > resting;
}

/**
 * Advances a slot that has its new task. A new task that runs beside the old task needs nothing here: its
 * handover ends by itself. The others wait for the old task to stop, or for its place on the node.
 */
function advance(
  situation: Situation,
  tally: StepTally,
  changing: OutdatedSlot & { stage: 'changing' },
): void {
  const { slot, next } = changing;
  const { builder, view, service, surge, ready } = situation;
  const awaited = awaitedTask(view, service, slot, next);
  if (awaited === undefined && !foundNoNode(next)) {
    // The successor of a rejected task will wait for the old task too, so the slot keeps its share.
    const isBehind = surge === 0 || slot.active.some(({ id }) => id === next.delayedStart?.afterTask);
    if (hasEnded(next) && isBehind && ready.has(slot)) tally.promised++;
    return;
  }
  const mayStop = mayStopOld(situation, tally, slot, awaited !== undefined);
  const mayDeadlock = !mayStop && takesRoom(situation, next);
  if (awaited !== undefined && (mayDeadlock || needsSurge(situation, slot, next))) {
    tally.steps.push({ kind: 'cancel-new', task: next });
    return;
  }
  const old = awaited ?? changing.old;
  // An old task that the new task waits for is examined in any case, to report a new task that is blocked.
  const outcome =
    mayStop || awaited !== undefined
      ? handoverOutcome(builder, view, service, handover('update', old, next), { order: 'start-first' })
      : 'waiting';
  if (mayStop && outcome === 'completed') {
    tally.steps.push({ kind: 'stop-old', task: old });
    tally.cleared.add(slot);
    tally.missing += Number(ready.has(slot));
    return;
  }
  tally.isUnplaced ||= outcome === 'blocked' || foundNoNode(next);
  tally.isQueued ||= !mayStop;
  tally.promised += Number(awaited !== undefined);
}

/**
 * Whether the limits let the slot's old task stop before the new task is ready.
 *
 * A share that rounds down to none still lets one task stop if nothing else can move the update on. Take 3
 * replicas with 25% for both limits, which gives a surge of 1 and no unavailable task. If the nodes are full,
 * the extra task never finds a place, so one old task stops for it. A plain 0 never allows that.
 */
function mayStopOld(situation: Situation, tally: StepTally, slot: Slot, isAwaited: boolean): boolean {
  const { ready, unavailable, mayRoundUp } = situation;
  const { missing } = tally;
  if (!ready.has(slot)) return !isSpared(situation, slot) || isAwaited || missing <= unavailable;
  return (missing < unavailable && hasPlace(situation, tally, 0)) || (missing === 0 && mayRoundUp);
}

/**
 * Whether a new task that may not start yet could cause a deadlock on full nodes. Slot 1's new task reserves
 * memory, and waits until slot 2 is ready again. Slot 2's task needs that memory. So slot 1's new task is
 * cancelled, and slot 1 begins again later.
 */
function takesRoom({ builder, lacksRoom }: Situation, next: Task): boolean {
  return lacksRoom && isPrepared(builder, next);
}

/**
 * Whether the new task waits for a stop that the limits no longer allow. It was created while some old task
 * could not run beside its successor, so the surge was 0 and one task could be unavailable. Now the surge is
 * back and no task may be unavailable. The slot must begin again, start-first.
 */
function needsSurge(situation: Situation, slot: Slot, next: Task): boolean {
  const { unavailable, ready, isDirty } = situation;
  if (unavailable > 0 || next.update === undefined || !ready.has(slot)) return false;
  return slot.active.every((old) => !isDirty(old) || overlaps(situation, old));
}

/** Begins the slot start-first while the surge lasts, and otherwise stop-first. */
function begin({ builder, view, service, surge }: Situation, tally: StepTally, slot: Slot): void {
  if (tally.extra < surge) {
    tally.steps.push({ kind: 'begin', slot, order: 'start-first' });
    tally.extra++;
    return;
  }
  tally.steps.push({ kind: 'begin', slot, order: 'stop-first' });
  tally.isUnplaced ||= slot.active.some((old) => reasonToKeep(builder, view, service, old) === 'blocked');
  tally.promised++;
}

/** Begins the slots whose old task serves, in the policy's order, as far as the limits allow. */
function beginServing(situation: Situation, tally: StepTally, remaining: readonly OutdatedSlot[]): void {
  const { service, surge, ending } = situation;
  // A slot whose new task has just been cancelled may begin again in this plan.
  const cancelled = new Set(tally.steps.flatMap((step) => (step.kind === 'cancel-new' ? step.task : [])));
  const stays = (task: Task): boolean => !ending.has(task.id) && !cancelled.has(task);
  const serving = remaining
    .flatMap((one) =>
      one.slot.active.every(stays)
        ? one
        : outdatedSlots(situation, [{ ...one.slot, active: one.slot.active.filter(stays) }]),
    )
    .filter(({ stage }) => stage === 'serving');
  if (updatePolicy(service).slotOrder === 'highest-first') serving.reverse();
  const stranded = countStranded(situation, remaining);
  for (const { slot } of serving) {
    const isSurgeSpent = stranded > 0 && tally.extra + stranded >= surge;
    if (hasPlace(situation, tally, tally.promised) && !isSurgeSpent) begin(situation, tally, slot);
    else tally.isQueued = true;
  }
}

/**
 * The unready new tasks of a held rollout that have lost their old task, beyond the allowed unavailability.
 * Each keeps its share of the surge, or a bad version would spread with each loss.
 *
 * Take a surge of 1. Slot 1's new task never becomes ready, and the old task beside it goes away. No task is
 * extra now, so without this count slot 2 would get the bad version too.
 */
function countStranded(situation: Situation, remaining: readonly OutdatedSlot[]): number {
  const { slots, ready, isDirty, isHeld, unavailable } = situation;
  if (!remaining.some(({ slot }) => slot.active.some(isHeld))) return 0;
  const alone = slots.filter(
    (slot) =>
      !ready.has(slot) && slot.active.some((task) => !foundNoNode(task)) && !slot.active.some(isDirty),
  );
  return alone.length - unavailable;
}

/** Why the update cannot go on for now; null if it only waits for new tasks to start beside old tasks. */
function waitText(situation: Situation, tally: StepTally, isLate: boolean): string | null {
  const { unavailable } = situation;
  const { missing, isUnplaced, isQueued } = tally;
  const counts = `${missing} of ${desiredSlots(situation)} tasks not ready, ${unavailable} allowed`;
  if (isUnplaced) return `a new task cannot be placed beside the old ones (${counts})`;
  if (isQueued && missing > 0 && missing >= unavailable) return counts;
  return isLate ? 'a new task has not become ready beside its old one' : null;
}

/**
 * Advances a handover: decides when the old task of a slot stops for the next task, or the next task is
 * withdrawn. Planners only choose the slots in which a handover begins. `handoverRules` has what differs by
 * cause.
 * Invariant: the old task of a drain or a move is kept for at most `UPDATE_START_DEADLINE_MS`. Only a
 * disruption budget holds it longer.
 */
import { UPDATE_START_DEADLINE_MS } from '../../../model/defaults.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { byCreation } from '../../../model/slots/slot.ts';
import { type Handover, handoverPhase } from '../../../model/slots/slot-state.ts';
import type { UpdateConfig } from '../../../model/spec.ts';
import { hasError } from '../../../model/status/task-codes.ts';
import { hasEnded, isHeldBack, isUp } from '../../../model/task-state.ts';
import { isDue } from '../../state/deadline.ts';
import type { StateView } from '../../state/view.ts';
import { wholeMember } from '../../../model/status/restarts.ts';
import { isGuardedFrom, isWorthKeeping } from '../replacement/held-rollouts.ts';
import { startsAfter, stopTask } from '../replacement/replace.ts';
import { handoverRules } from '../replacement/rules.ts';
import { hasSettled } from '../replacement/settling.ts';
import { isLost } from './node-fit.ts';
import { isPrepared, mayDisplace, reasonToKeep } from './stop-first.ts';
import { type PlanBuilder, wakeBy } from './plan-builder.ts';
import { restartCause } from './restart.ts';

/**
 * When the old task of an update may stop before the next task is up. `stop-first`: as soon as the next task
 * could start. `start-first`: only if the next task cannot run, or be placed, beside it. `limits`: not now.
 * Null, if no update is in progress: only if the next task cannot run beside it.
 */
export type HandoverOrder = UpdateConfig['order'] | 'limits' | null;

export interface HandoverTerms {
  readonly order?: HandoverOrder;
  /** A task of the slot's other generation, which may take over as well. */
  readonly alternative?: Task | undefined;
  /** Whether the reason for the handover has gone. */
  readonly isCalledOff?: boolean;
}

export type HandoverOutcome =
  | 'waiting'
  /** The old task stays because the next task could not start anyway. */
  | 'blocked'
  /** The old task stops. */
  | 'completed'
  /** The next task stops instead. */
  | 'withdrawn';

/** Decides the handover's outcome for this plan, and stops the tasks that have to go. */
export function advanceHandover(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  handover: Handover,
  terms: HandoverTerms = {},
): HandoverOutcome {
  const { cause, old, next, surplus } = handover;
  for (const task of surplus) stopTask(builder, view, task, 'surplus');
  const outcome = handoverOutcome(builder, view, service, handover, terms);
  const { stopCause } = handoverRules[cause];
  if (outcome === 'withdrawn') stopTask(builder, view, next, 'surplus');
  if (outcome === 'completed' && stopCause !== null) stopTask(builder, view, old, stopCause);
  return outcome;
}

/** The decision alone, for an update that must count it against its limits before anything stops. */
export function handoverOutcome(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  handover: Handover,
  terms: HandoverTerms,
): HandoverOutcome {
  const { cause, phase, old, next } = handover;
  const rule = handoverRules[cause];
  switch (rule.takesOver) {
    case 'once-up':
      if (phase === 'up') return 'completed';
      return isStuck(builder, view, next, terms) ? rule.ifStuck : 'waiting';
    case 'once-prepared-elsewhere':
      if (next.nodeId === old.nodeId || isLost(view.get('node', next.nodeId))) return 'waiting';
      return isPrepared(builder, next) ? 'completed' : 'waiting';
    case 'by-update-order':
      if (hasSettled(builder, service, next) || isSpent(view, service, handover)) return 'completed';
      return earlyStop(builder, view, service, handover, terms.order ?? null);
  }
}

/** Whether the old task of an update has nothing left to give. */
function isSpent(view: StateView, service: Service, { old, next }: Handover): boolean {
  if (hasEnded(old) && !isWorthKeeping(view, service, old)) return true;
  if (isGuardedFrom(service, old, next)) return false;
  // After a return to an earlier spec, the "next" task is the older one. A sharing group places only a
  // slot's newest task, so it would never get a node beside the other.
  return next.nodeId === '' && !isUp(old) && byCreation(next, old) < 0;
}

/** The outcome for an update whose next task does not count as ready yet. */
function earlyStop(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  { old, next }: Handover,
  order: HandoverOrder,
): HandoverOutcome {
  if (order === 'limits') return 'waiting';
  if (order === 'stop-first' || startsAfter(view, service, next, old)) {
    const reason = reasonToKeep(builder, view, service, old, next);
    return reason === 'unprepared' ? 'waiting' : (reason ?? 'completed');
  }
  const sharesDatabase = next.nodeId === old.nodeId && hasError(next.status, 'AwaitsServer');
  if (order !== 'start-first' || !(sharesDatabase || mayDisplace(builder, view, old, next))) return 'waiting';
  builder.notes.push({
    message: 'start-first task cannot be placed beside the old one; stopping the old one first',
    fields: { service: service.spec.name, task: next.id, oldTask: old.id, reason: next.status.error },
  });
  return 'completed';
}

/** Whether no task is likely to come up in time. Otherwise the service is planned again at the deadline. */
function isStuck(builder: PlanBuilder, view: StateView, next: Task, terms: HandoverTerms): boolean {
  if (terms.isCalledOff === true) return true;
  const awaited = [next, terms.alternative ?? next].find(
    (task) =>
      isUnderWay(view, task) && !isDue(task.meta.createdAt, UPDATE_START_DEADLINE_MS, builder.context.nowMs),
  );
  if (awaited !== undefined) wakeBy(builder, awaited.meta.createdAt + UPDATE_START_DEADLINE_MS);
  return awaited === undefined;
}

function isUnderWay(view: StateView, task: Task): boolean {
  switch (handoverPhase(task)) {
    case 'unplaced':
    case 'failed':
      return false;
    case 'under-way':
    case 'up':
      if (wholeMember(task.spec, task.status)?.exitsInRow !== undefined) return false;
      // A delayed start means that the task replaces a successor that has failed already.
      return !(isHeldBack(task) && task.delayedStart !== undefined) && restartCause(view, task) === null;
  }
}

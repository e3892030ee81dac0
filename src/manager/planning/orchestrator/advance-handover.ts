/**
 * Advances a handover: decides when the old task of a slot stops for the next one, or the next one is
 * withdrawn. Planners only choose the slots in which a handover begins. `handoverRules` has what differs by cause.
 * Invariant: the old task of a drain or a move is kept for at most `UPDATE_START_DEADLINE_MS`. Only a
 * disruption budget holds it longer.
 */
import { UPDATE_START_DEADLINE_MS } from '../../../model/defaults.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { byCreation } from '../../../model/slots/slot.ts';
import { type Handover, handoverPhase } from '../../../model/slots/slot-state.ts';
import type { UpdateConfig } from '../../../model/spec.ts';
import { hasEnded, isHeldBack, isUp } from '../../../model/task-state.ts';
import { isDue } from '../../state/deadline.ts';
import type { StateView } from '../../state/view.ts';
import { isWorthKeeping } from '../replacement/held-rollouts.ts';
import { startsAfter, stopTask } from '../replacement/replace.ts';
import { handoverRules } from '../replacement/rules.ts';
import { hasSettled } from '../replacement/settling.ts';
import { isPrepared, mayDisplace, reasonToKeep } from './handover.ts';
import { type PlanBuilder, wakeBy } from './plan-builder.ts';
import { restartCause } from './restart.ts';

export interface HandoverTerms {
  /** An update's order. `limits`: no task stops first for now. Absent if no update is in progress. */
  readonly order?: UpdateConfig['order'] | 'limits' | null;
  /** A task of the slot's other generation, which may take over as well. */
  readonly alternative?: Task | undefined;
  /** Whether the reason for the handover has gone. */
  readonly isCalledOff?: boolean;
}

/** `completed`: the old task may stop. `withdrawn`: the next task stops instead. */
export type HandoverOutcome = 'waiting' | 'completed' | 'withdrawn';

export function advanceHandover(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  handover: Handover,
  terms: HandoverTerms = {},
): HandoverOutcome {
  const { cause, old, next, surplus } = handover;
  const { ifStuck, stopCause } = handoverRules[cause];
  for (const task of surplus) stopTask(builder, view, task, 'surplus');
  let outcome: HandoverOutcome = 'waiting';
  if (mayTakeOver(builder, view, service, handover, terms)) outcome = 'completed';
  else if (ifStuck !== 'waiting' && isStuck(builder, view, next, terms)) outcome = ifStuck;
  if (outcome === 'withdrawn') stopTask(builder, view, next, 'surplus');
  if (outcome === 'completed' && stopCause !== null) stopTask(builder, view, old, stopCause);
  return outcome;
}

function mayTakeOver(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  handover: Handover,
  { order = null }: HandoverTerms,
): boolean {
  const { cause, phase, old, next } = handover;
  switch (handoverRules[cause].takesOver) {
    case 'once-up':
      return phase === 'up';
    case 'once-prepared-elsewhere':
      return next.nodeId !== old.nodeId && isPrepared(builder, next);
    case 'by-update-order':
      return (
        hasSettled(builder, service, next) ||
        isSpent(view, service, handover) ||
        stopsFirst(builder, view, service, handover, order)
      );
  }
}

/** Whether the old task of an update has nothing left to give. */
function isSpent(view: StateView, service: Service, { old, next }: Handover): boolean {
  if (hasEnded(old) && !isWorthKeeping(view, service, old)) return true;
  // After a return to an earlier spec, the "next" task is the older one. A sharing group places only a
  // slot's newest task, so it would never get a node beside the other.
  return next.nodeId === '' && !isUp(old) && byCreation(next, old) < 0;
}

/** Whether the old task of an update stops now, although the next one is not up. */
function stopsFirst(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  { old, next }: Handover,
  order: HandoverTerms['order'],
): boolean {
  if (order === 'limits') return false;
  if (order === 'stop-first' || startsAfter(view, service, next, old))
    return reasonToKeep(builder, view, service, old, next) === null;
  if (order !== 'start-first' || !mayDisplace(builder, view, old, next)) return false;
  builder.notes.push({
    message: 'start-first task cannot be placed beside the old one; stopping the old one first',
    fields: { service: service.spec.name, task: next.id, oldTask: old.id, reason: next.status.error },
  });
  return true;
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
    case 'preparing':
    case 'prepared':
    case 'proving':
    case 'up':
      // A delayed start means that the task replaces a successor that has failed already.
      return !(isHeldBack(task) && task.delayedStart !== undefined) && restartCause(view, task) === null;
  }
}

/** While a new task that is not ready holds a rollout, the old tasks are all that is known to work (ADR 120). */
import { isRollback, type Service, type Task } from '../../../model/objects.ts';
import { foundNoNode } from '../../../model/task-state.ts';
import type { StateView } from '../../state/view.ts';
import { awaitsTurn, slotsOf } from '../orchestrator/slots.ts';

/**
 * Returns whether a task keeps its settings for now, because a later one is not ready. It must have been ready once, or
 * have succeeded such a task during this update.
 */
export function holdCheck(
  view: StateView,
  service: Service,
  isUnready: (task: Task) => boolean,
): (task: Task) => boolean {
  const { spec, updateStatus } = service;
  if (spec.rollout?.strategy !== 'rolling' || isRollback(updateStatus)) return () => false;
  // The task of a new slot may lack its turn, or a node, only because the old ones stay.
  const holding = slotsOf(view, service).flatMap(({ active }) =>
    active.filter((one) => isUnready(one) && !awaitsTurn(one) && (active.length > 1 || !foundNoNode(one))),
  );
  const latest = holding.reduce((max, one) => Math.max(max, one.specVersion), 0);
  return ({ specVersion, status, meta }) =>
    specVersion < latest &&
    (status.state === 'running' || meta.createdAt > (updateStatus?.startedAt ?? Infinity));
}

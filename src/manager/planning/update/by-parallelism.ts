/**
 * Chooses the next slots of an update that is paced by parallelism, as in Swarm.
 * Invariant: at most `parallelism` slots have a new task that is still starting or resting. Tasks that are
 * missing for other reasons do not slow the update.
 */
import { isUnreachable } from '../../../model/task-state.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import type { Census, OutdatedSlot } from './census.ts';
import type { UpdateProgress } from './progress.ts';
import type { Choice, UpdateStep } from './steps.ts';

/** Begins as many slots as `parallelism` allows. Unreachable slots go first, since they serve nobody. */
export function chooseByParallelism(
  { service }: Census,
  remaining: readonly OutdatedSlot[],
  { busy }: UpdateProgress,
): Choice {
  const { parallelism, order } = updatePolicy(service);
  const places = parallelism === 0 ? Infinity : Math.max(0, parallelism - busy);
  const { first = [], later = [] } = Object.groupBy(
    remaining.filter(({ stage }) => stage !== 'changing'),
    ({ slot }) => (slot.active.some(isUnreachable) ? 'first' : 'later'),
  );
  const chosen = first.concat(later).slice(0, places);
  const steps = chosen.map(({ slot }): UpdateStep => ({ kind: 'begin', slot, order }));
  return { steps, isOpen: steps.length > 0 };
}

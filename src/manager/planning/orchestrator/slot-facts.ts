/** What the manager knows for the classification of a service's slots. */
import type { Service, Task } from '../../../model/objects.ts';
import type { SlotFacts } from '../../../model/slots/slot-state.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import { startsFirst } from '../../../model/workload/update-policy.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { mayOverlap } from '../replacement/replace.ts';
import { restartCause } from './restart.ts';

/** @param isOutdated the updater's own check, which also compares placement and live files. */
export function slotFacts(
  view: StateView,
  service: Service,
  isOutdated = (task: Task): boolean => !isUpToDate(service, task),
): SlotFacts {
  return {
    nodeOf: ({ nodeId }) => view.get('node', nodeId),
    isOutdated,
    mayServeOn: (task, active) =>
      drainsStartFirst(view, service, active) &&
      restartCause(view, task) === 'drain' &&
      mayOverlap(view, service, task, 'drain'),
  };
}

function drainsStartFirst(view: StateView, { spec }: Service, active: readonly Task[]): boolean {
  if (spec.mode.kind !== 'replicated') return false;
  if (startsFirst(spec)) return true;
  // Its own budget, or the budget of a service that it shares with, may have made a successor start first.
  const mayHaveBudget = (task: Task): boolean =>
    spec.disruptionBudget !== undefined || view.derived(sharerIndex).mayLink(task);
  return active.length > 1 && active.some(mayHaveBudget);
}

/** A service's task counts as text. */
import type { ServiceView } from '../model/api.ts';
import { isExternal } from '../model/network/selector.ts';
import { traitsOf } from '../model/workload/traits.ts';

/** `3/5`, `3/5 (max 2 per node)`, `1/1 (3/5 completed)`. */
export function replicasText(service: ServiceView): string {
  const { running, desired, completed } = service.taskCounts;
  const { mode, task, selector } = service.spec;
  const { ready = 0, selected = 0 } = service.selection ?? {};
  if (selector !== undefined) return isExternal(selector) ? '-' : `${ready}/${selected}`;
  const counts = `${running}/${desired}`;
  if (mode.kind === 'replicated-job') return `${counts} (${completed}/${mode.totalCompletions} completed)`;
  if (mode.kind === 'global-job') return `${counts} (${completed}/${desired} completed)`;
  if (
    service.runsOnce === true ||
    (mode.kind === 'replicated' &&
      traitsOf(service.spec).finishesOnExit &&
      completed > 0 &&
      running + completed <= desired)
  )
    return `${running}/${desired - completed} (${completed}/${desired} completed)`;
  const most = task.placement.maxReplicasPerNode;
  return mode.kind === 'replicated' && most > 0 ? `${counts} (max ${most} per node)` : counts;
}

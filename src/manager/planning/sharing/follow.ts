/**
 * Replaces a sharer's task when the task that it shares with is replaced: a container cannot change its namespaces or
 * mounts. Such a replacement is no restart: it has no delay, and needs no permission from the restart policy.
 */
import type { Service, Task } from '../../../model/objects.ts';
import { isLive } from '../../../model/task-state.ts';
import { eachService, finishPlan, newPlanBuilder } from '../orchestrator/plan-builder.ts';
import { slotsOf } from '../orchestrator/slots.ts';
import { replaceTasks, stopTask } from '../replacement/replace.ts';
import { emptyPlan, type Plan, type PlanContext } from '../../state/planner.ts';
import { groupSpec, sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { Groups, usableTask } from '../replacement/groups.ts';

/** Plans the replacement of every task whose provider is gone. */
export function planFollowing(view: StateView, context: PlanContext): Plan {
  const index = view.derived(sharerIndex);
  if (index.isEmpty) return emptyPlan;
  const builder = newPlanBuilder(context);
  const sharers = new Set<Service>();
  for (const service of eachService(builder, view)) {
    if (groupSpec(service).shares !== undefined && !service.pendingDelete) sharers.add(service);
    for (const sharer of index.sharersOf(service.spec.name)) sharers.add(sharer);
  }
  // A whole chain is replaced in one plan, so that its end does not hold the group on its old node.
  for (const service of sharers) for (const sharer of index.sharersOf(service.spec.name)) sharers.add(sharer);
  const lostProvider = providerCheck(view);
  for (const service of sharers) {
    for (const slot of slotsOf(view, service)) {
      const live = slot.tasks.filter(isLive);
      const stale = live.filter((task) => lostProvider(task) !== null);
      const provider = stale[0] === undefined ? null : lostProvider(stale[0]);
      if (provider !== null && stale.length === live.length)
        replaceTasks(builder, view, service, live, {
          cause: 'sharing',
          reason: { kind: 'provider', service: provider },
        });
      else for (const task of stale) stopTask(builder, view, task, 'sharing');
    }
  }
  return finishPlan(builder);
}

/** Returns a function that names a service whose task the given one can no longer use; null if there is none. */
function providerCheck(view: StateView): (task: Task) => string | null {
  const groups = new Groups(view);
  const known = new Map<Task, string | null>();
  const lostProvider = (task: Task): string | null => {
    const result = known.get(task);
    if (result !== undefined) return result;
    const lost = task.providers?.find(({ service, taskId }) => {
      const member = groups.providerOf(task, service, task.nodeId);
      const bound = member?.tasks.find(({ id }) => id === taskId);
      if (member === undefined || bound === undefined) return true;
      // During a start-first update, the old task serves until the new one is up.
      return isLive(bound) ? lostProvider(bound) !== null : usableTask(task, member) !== bound;
    });
    known.set(task, lost?.service ?? null);
    return lost?.service ?? null;
  };
  return lostProvider;
}

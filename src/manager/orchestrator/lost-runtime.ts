/**
 * Decides which tasks stay on a node whose engine hangs or has died. Their containers may still serve, and the node
 * reports those that exit.
 * Invariant: a task that is up leaves only if another node can start its successor now.
 */
import type { ClusterNode, Task } from '../../model/objects.ts';
import { isGlobal } from '../../model/placement/service-mode.ts';
import { isUp } from '../../model/task-state.ts';
import { overlapObstacle } from '../../model/workload/exclusivity.ts';
import { isExclusive } from '../replacement/claims.ts';
import { withCompanions } from '../replacement/companions.ts';
import { mayRestart } from '../replacement/restart-policy.ts';
import { preparePipeline } from '../scheduler/pipeline.ts';
import { type ClusterUsage, clusterUsage } from '../scheduler/usage.ts';
import { homesOf } from '../scheduler/volume-affinity.ts';
import type { StateView } from '../state/view.ts';
import { type PlanBuilder, wakeBy } from './plan-builder.ts';

/** Neither room elsewhere nor a task's exit marks the node as dirty, so it is examined again at this interval. */
const RECHECK_MS = 3_000;

/** The node's tasks that have lost their runtime, still serve, and cannot be replaced. */
export function irreplaceableTasks(builder: PlanBuilder, view: StateView, node: ClusterNode): Set<Task> {
  const kept = new Set<Task>();
  const undecided = new Set<Task>();
  for (const task of view.tasksOfNode(node.id))
    if (
      !node.description.runtimes.includes(task.spec.runtime) &&
      task.desiredState === 'running' &&
      isUp(task)
    )
      undecided.add(task);
  if (undecided.size === 0) return kept;
  const usage = view.derived(clusterUsage);
  usage.attempt(() => {
    for (const task of undecided) {
      const group = withCompanions(view, task);
      const stays = group.some((one) => isBound(view, one)) || !reserveRoom(usage, group);
      for (const one of group) {
        undecided.delete(one);
        if (stays) kept.add(one);
      }
    }
  });
  if (kept.size > 0) wakeBy(builder, builder.context.nowMs + RECHECK_MS);
  return kept;
}

/** Whether the task would get no successor, or one that waits for this node: for its data, or for the task to stop. */
function isBound(view: StateView, task: Task): boolean {
  const service = view.get('service', task.serviceId);
  if (service === undefined) return false;
  return (
    isGlobal(service) ||
    !mayRestart(task, 'eviction') ||
    isExclusive(view, task) ||
    overlapObstacle(service.spec) !== null ||
    homesOf(view, task).length > 0
  );
}

/** Tentatively places the tasks on one node; false if none takes them all. */
function reserveRoom(usage: ClusterUsage, group: readonly Task[]): boolean {
  const checks = group.map((task) => ({ task, pipeline: preparePipeline(task, usage) }));
  const target = usage.nodes.find((info) =>
    usage.attempt(() =>
      checks.every(({ task, pipeline }) => {
        const fits = pipeline.accepts(info);
        if (fits) usage.place(info, task);
        return fits;
      }),
    ),
  );
  if (target !== undefined) for (const task of group) usage.place(target, task);
  return target !== undefined;
}

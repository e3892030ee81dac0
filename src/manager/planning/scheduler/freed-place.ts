/** Tells whether an update that dependencies hold would make a place for a task that found no node. */
import type { Service, Task } from '../../../model/objects.ts';
import { constraintsHold } from '../../../model/placement/constraint.ts';
import { requiredOf } from '../../../model/placement/requirements.ts';
import { withDependencyStatus } from '../../../model/status/dependency-status.ts';
import { holdsPlace, isActive } from '../../../model/task-state.ts';
import type { PlanTime } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import type { NodeInfo } from './node-info.ts';
import { preparePipeline } from './pipeline.ts';
import { draftSuccessor } from './successor-fit.ts';
import { clusterUsage } from './usage.ts';
import { volumeBinding } from '../volumes/binding.ts';

/** The successor that `old` gets once the hold has ended. */
export function afterUpdate(held: Service, old: Task): Task {
  return draftSuccessor(withDependencyStatus(held, { hold: undefined }), old, old.meta.createdAt);
}

/** What the update of `held` frees for the task; undefined if it is not needed, or not enough. */
export function freedPlace(view: StateView, time: PlanTime, task: Task, held: Service): string | undefined {
  const usage = view.derived(clusterUsage);
  const holders = volumeBinding(view, task, time)?.nodes;
  /** Once the task's predecessors are gone, and the `updated` services run their new specs. */
  const obstacles = (info: NodeInfo, updated: readonly Service[]): string[] =>
    usage.attempt(() => {
      for (const old of [...view.tasksOfNode(info.node.id)].filter(holdsPlace)) {
        const service = updated.find(({ id }) => id === old.serviceId);
        const isLeaving =
          !isActive(old) || (old.serviceId === task.serviceId && old.specVersion !== task.specVersion);
        if (isLeaving || service !== undefined) usage.displace(info, old);
        const next = isLeaving ? undefined : service && afterUpdate(service, old);
        if (next !== undefined && constraintsHold(requiredOf(next), info.node)) usage.place(info, next);
      }
      return preparePipeline(task, usage, undefined, holders)
        .failedFilters(info)
        .map(({ name }) => name);
    });
  const nodesOf = (service: Task['serviceId']): NodeInfo[] =>
    usage.nodes.filter(
      ({ node, activeByService }) => activeByService.has(service) && ['', node.id].includes(task.nodeId),
    );
  if (nodesOf(task.serviceId).some((info) => obstacles(info, []).length === 0)) return undefined;
  for (const info of nodesOf(held.id)) {
    // It may take several updates. Those that are not needed keep their order.
    let needed = [...info.activeByService.keys()]
      .sort()
      .flatMap((id) => view.get('service', id) ?? [])
      .filter(({ dependencyStatus }) => dependencyStatus?.hold?.released !== undefined);
    if (obstacles(info, needed).length > 0) continue;
    for (const service of needed) {
      const others = needed.filter((one) => one !== service);
      const left = obstacles(info, others);
      if (left.length === 0) needed = others;
      else if (service.id === held.id) return left.includes('host-port') ? 'a host port' : 'room';
    }
  }
  return undefined;
}

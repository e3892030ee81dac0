/** Builds summaries from the API's lists. */
import type { NodeView, ScaledView } from '../api.ts';
import type { TaskView } from '../status/conditions.ts';
import type { ClusterSummary, SummarySelection } from './api.ts';
import { nodeSummary } from './node.ts';
import { serviceSummary } from './service.ts';
import { matchesFilter, taskSummary } from './task.ts';

/** The lists of the API at one moment. */
export interface ClusterLists {
  readonly nodes: readonly NodeView[];
  readonly services: readonly ScaledView[];
  readonly tasks: readonly TaskView[];
}

export function summaryOfLists(
  { nodes, services, tasks }: ClusterLists,
  selection: SummarySelection,
  nowMs: number,
): ClusterSummary {
  const onNode = Map.groupBy(tasks, (task) => task.nodeId);
  const ofService = Map.groupBy(tasks, (task) => task.serviceId);
  const byId = new Map(services.map((service) => [service.id, service]));
  const filter = selection.tasks ?? null;
  return {
    nodes: selection.nodes ? nodes.map((node) => nodeSummary(node, onNode.get(node.id) ?? [])) : [],
    services: selection.services
      ? services.map((service) => serviceSummary(service, ofService.get(service.id) ?? [], nodes, nowMs))
      : [],
    tasks: tasks
      .filter((task) => filter !== null && matchesFilter(filter, task))
      .map((task) => taskSummary(task, byId.get(task.serviceId))),
  };
}

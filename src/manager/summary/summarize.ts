/** `cluster.summary`. */
import type { ClusterSummary, SummarySelection } from '../../model/summary/api.ts';
import { summaryOfLists } from '../../model/summary/lists.ts';
import { CallerScope } from '../access/caller-scope.ts';
import { shownNode, shownService, shownTask } from '../access/shown.ts';
import type { NodeApiContext } from '../api/context.ts';
import { listNodes } from '../api/nodes.ts';
import { listServices, listTasks } from '../api/services.ts';

export function summarizeCluster(context: NodeApiContext, selection: SummarySelection): ClusterSummary {
  const scope = new CallerScope(context.caller, context.view);
  const nodes = listNodes(context).map((node) => shownNode(scope, node));
  const services = listServices(context, null)
    .filter((service) => scope.owns(service))
    .map((service) => shownService(scope, service));
  const tasks = listTasks(context.view, { service: null, node: null, stack: null })
    .filter((task) => scope.ownsTask(task))
    .map((task) => shownTask(scope, task));
  return summaryOfLists({ nodes, services, tasks }, selection, context.nowMs());
}

/** Warns of what restarting managers or forcing a new cluster means for tasks that must never run twice. */
import { keepsRunning } from '../../model/task-state.ts';
import { isFenced } from '../../model/workload/exclusivity.ts';
import {
  leaderlessWarning,
  outlastsRestarts,
  recoveryWarnings,
} from '../../model/workload/fence-warnings.ts';
import { printable } from '../../host/remote/text.ts';
import { isNeededForQuorum, namesOf } from '../../host/remote/upgrade-order.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { printError, printWarnings } from './format.ts';

/** Call before these nodes are restarted, one at a time. A node's own tasks have the longer lease of its announcement. */
export async function warnOfRestarts(
  cli: CliEnv,
  api: ApiConnection,
  nodeIds: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const nodes = await api.call('node.list', {}, { signal });
  const needed = nodes.filter((node) => isNeededForQuorum(nodes, node) && nodeIds.includes(node.id));
  if (needed.length === 0 || outlastsRestarts(await api.call('cluster.inspect', {}, { signal }), nodes))
    return;
  const tasks = await api.call('task.list', { service: null, node: null, stack: null }, { signal });
  const names = tasks
    .filter(
      (task) => isFenced(task.spec) && keepsRunning(task) && needed.some(({ id }) => id !== task.nodeId),
    )
    .map(({ serviceAnnotations }) => serviceAnnotations.name);
  if (names.length === 0) return;
  const warning = leaderlessWarning(`restarting ${printable(namesOf(needed))}`, [...new Set(names)]);
  printError(cli, `warning: ${warning}`);
}

export async function warnOfForcedCluster(cli: CliEnv, api: ApiConnection): Promise<void> {
  const services = await api.call('service.list', { stack: null }, { signal: cli.interrupt });
  printWarnings(cli, recoveryWarnings(services, 'this manager lost contact'));
}

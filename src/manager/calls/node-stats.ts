/** Asks a node for the resource usage of its tasks. */
import type { NodeId } from '../../model/ids.ts';
import type { TaskStats } from '../../model/task-io.ts';
import type { NodeApiContext } from './context.ts';

/** A node that does not respond in time is reported as missing; the others are still returned. */
const STATS_TIMEOUT_MS = 5_000;

/**
 * Requests the usage of one node's tasks, omitting those that have ended and any that the node adds. Throws if the node
 * does not respond.
 */
export async function requestStats(
  { connectionOf }: Pick<NodeApiContext, 'connectionOf'>,
  nodeId: NodeId,
  taskIds: readonly string[],
  signal: AbortSignal,
): Promise<readonly TaskStats[]> {
  const connection = connectionOf(nodeId);
  if (connection === null) throw new Error('the node is not connected');
  const options = { signal, timeoutMs: STATS_TIMEOUT_MS };
  const stats = (await connection.call('worker.stats', taskIds, options)) as readonly TaskStats[];
  const unanswered = new Set(taskIds);
  return stats.filter(({ taskId }) => unanswered.delete(taskId));
}

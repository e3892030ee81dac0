/** Collects the resource usage of running tasks from their nodes. */
import { compareTexts } from '../../base/order.ts';
import { errorMessage } from '../../base/errors.ts';
import type { TaskStatsView } from '../../model/api.ts';
import type { NodeId } from '../../model/ids.ts';
import type { Task } from '../../model/objects.ts';
import { serviceOrTaskId } from '../access/visibility.ts';
import type { NodeApiContext } from '../calls/context.ts';
import { findReachableTask, originOf, runningTasks } from '../calls/task-lookup.ts';
import { findService } from '../calls/lookup.ts';
import { requestStats } from '../calls/node-stats.ts';
import type { Handlers } from './handler.ts';
import { hostnameOf } from '../state/hostname.ts';

export async function taskStats(
  context: NodeApiContext,
  { service: ref }: { readonly service: string | null },
  signal: AbortSignal,
): Promise<TaskStatsView> {
  const { view } = context;
  // A running task always has a node.
  const byNode = Map.groupBy(tasksOf(context, ref), (task) => task.nodeId as NodeId);
  const tasks: TaskStatsView['tasks'][number][] = [];
  const missing: TaskStatsView['missing'][number][] = [];
  await Promise.all(
    [...byNode].map(async ([nodeId, nodeTasks]) => {
      try {
        const byId = new Map(nodeTasks.map((task) => [task.id, task]));
        for (const { taskId, ...use } of await requestStats(context, nodeId, [...byId.keys()], signal)) {
          const task = byId.get(taskId);
          if (task !== undefined) tasks.push({ ...use, ...originOf(view, task) });
        }
      } catch (error) {
        const hostname = hostnameOf(view, nodeId);
        missing.push({ nodeId, hostname, reason: errorMessage(error) });
      }
    }),
  );
  tasks.sort(
    (a, b) =>
      compareTexts(a.serviceName, b.serviceName) || a.slot - b.slot || compareTexts(a.taskId, b.taskId),
  );
  return { tasks, missing };
}

function tasksOf({ view }: NodeApiContext, ref: string | null): readonly Task[] {
  if (ref === null) return runningTasks(view, null);
  try {
    return runningTasks(view, findService(view, ref).id);
  } catch {
    return [findReachableTask(view, ref)];
  }
}

export const statsHandlers = {
  'task.stats': {
    run: taskStats,
    visibility: {
      params: (scope, { service: ref }) => ({
        service: ref === null ? null : scope.find('service or task', ref, serviceOrTaskId),
      }),
      result: (scope, { tasks, missing }) => ({
        tasks: tasks.filter(({ serviceId }) => scope.visible.get('service', serviceId) !== undefined),
        missing,
      }),
    },
  },
} satisfies Handlers;

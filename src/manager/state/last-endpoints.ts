/**
 * A silent node may be merely slow, or cut off from the managers alone. So its tasks keep their traffic while
 * no other task could take it (ADR 135).
 */
import type { Service, Task } from '../../model/objects.ts';
import { isServing } from '../../model/task-state.ts';
import type { Change } from './actions.ts';
import { newMemo } from './memo.ts';
import { absentTaskIds, downNodeIds, isAbsent } from './outage-index.ts';
import { selectedTasks, selectorsOfTask } from './selector-index.ts';
import type { StateView } from './view.ts';
import type { NodeId } from '../../model/ids.ts';

function isOnDownNode(view: StateView, { nodeId }: Task): boolean {
  return downNodeIds(view).has(nodeId as NodeId);
}

const served = newMemo<boolean>();

/** Whether a task of the service, or one that it selects, serves on a node that is not down. */
export function isServed(view: StateView, { id, spec }: Service): boolean {
  return served(view, id, () =>
    Iterator.from(spec.selector === undefined ? view.tasksOfService(id) : selectedTasks(view, spec)).some(
      (task) => isServing(task) && !isOnDownNode(view, task),
    ),
  );
}

export function servesAsLast(view: StateView, task: Task): boolean {
  // The planners mark the task a moment after its node has gone down.
  if (!isAbsent(task) && !(isServing(task) && isOnDownNode(view, task))) return false;
  const service = view.get('service', task.serviceId);
  return service !== undefined && !isServed(view, service);
}

/** The services for which the change may alter {@link isServed}. */
function affectedServices(view: StateView, { table, id, before, after }: Change): string[] {
  if (table === 'service') return [id];
  if (table === 'task') return [before, after].flatMap((one) => (one && isServing(one) ? one.serviceId : []));
  if (table !== 'node' || before?.status.state === after?.status.state) return [];
  return Array.from(view.tasksOfNode(id as NodeId), ({ serviceId }) => serviceId);
}

/** The tasks of silent nodes whose endpoints may have changed because another object did. */
export function absentSiblings(view: StateView, changes: readonly Change[]): Task[] {
  const [absent, down] = [absentTaskIds(view), downNodeIds(view)];
  if (absent.size + down.size === 0) return [];
  const services = new Set(changes.flatMap((change) => affectedServices(view, change)));
  if (services.size === 0) return [];
  return [
    ...[...absent].flatMap((id) => view.get('task', id) ?? []),
    ...[...down].flatMap((id) => [...view.tasksOfNode(id)].filter(isServing)),
  ].filter((task) => services.has(task.serviceId) || selectorsOfTask(view, task).length > 0);
}

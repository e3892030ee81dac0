/**
 * A silent node may be merely slow, or cut off from the managers alone. So its tasks keep their traffic while
 * no other task could take it (ADR 135).
 */
import type { Service, Task } from '../../model/objects.ts';
import { awaitsNode, isRecallable, isServing, isUp } from '../../model/task-state.ts';
import type { Change } from './actions.ts';
import { newMemo } from './memo.ts';
import { reverseIndex } from './reverse-index.ts';
import { selectedTasks, selectorsOfTask } from './selector-index.ts';
import type { StateView } from './view.ts';
import type { NodeId } from '../../model/ids.ts';

/** Whether the task was up when its node went silent, and may yet go on. */
function isAbsent(task: Task): boolean {
  return (
    (awaitsNode(task) || isRecallable(task)) && task.outage !== 'dormant' && isUp({ status: task.status })
  );
}

function isOnDownNode(view: StateView, { nodeId }: Task): boolean {
  return view.get('node', nodeId)?.status.state === 'down';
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

const ALL = '';
const absentTasks = reverseIndex('task', (task) => (isAbsent(task) ? [ALL] : []));
const downNodes = reverseIndex('node', ({ status }) => (status.state === 'down' ? [ALL] : []));

/** The services for which the change may alter {@link isServed}. */
function affectedServices(view: StateView, { table, id, before, after }: Change): string[] {
  if (table === 'service') return [id];
  if (table === 'task') return [before, after].flatMap((one) => (one && isServing(one) ? one.serviceId : []));
  if (table !== 'node' || before?.status.state === after?.status.state) return [];
  return Array.from(view.tasksOfNode(id as NodeId), ({ serviceId }) => serviceId);
}

/** The tasks of silent nodes whose endpoints may have changed because another object did. */
export function absentSiblings(view: StateView, changes: readonly Change[]): Task[] {
  const [absent, down] = [view.derived(absentTasks).ids.get(ALL), view.derived(downNodes).ids.get(ALL)];
  if (absent.size + down.size === 0) return [];
  const services = new Set(changes.flatMap((change) => affectedServices(view, change)));
  if (services.size === 0) return [];
  return [
    ...[...absent].flatMap((id) => view.get('task', id) ?? []),
    ...[...down].flatMap((id) => [...view.tasksOfNode(id as NodeId)].filter(isServing)),
  ].filter((task) => services.has(task.serviceId) || selectorsOfTask(view, task).length > 0);
}

/** A task that replaced one on a lost node has not waited for it. It must, if both meet on that node. */
import type { Task } from '../../../model/objects.ts';
import { holdsPlace, isDesired, isUnreachable } from '../../../model/task-state.ts';
import { reverseIndex } from '../../state/reverse-index.ts';
import type { StateView } from '../../state/view.ts';

const keyOf = ({ serviceId, slot }: Task, nodeId: string): string => `${serviceId} ${slot} ${nodeId}`;

const lostTasks = reverseIndex('task', (task) =>
  isUnreachable(task) && !isDesired(task) && holdsPlace(task) ? [keyOf(task, task.nodeId)] : [],
);

export function meetsLostTask(view: StateView, task: Task, nodeId: string): boolean {
  return view.derived(lostTasks).ids.has(keyOf(task, nodeId));
}

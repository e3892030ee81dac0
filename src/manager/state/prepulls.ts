/** The pulls that nodes make for tasks that are not assigned yet or whose volumes move, and what their reports change. */
import { deepEqual } from '../../base/deep-equal.ts';
import type { NodeId } from '../../model/ids.ts';
import type { Task, TaskStatus } from '../../model/objects.ts';
import { containersOf } from '../../model/pod.ts';
import { compareTaskStates, isDesired, hasEnded } from '../../model/task-state.ts';
import type { Change, TaskPatch } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

/** The node that is to pull for the task now, if any. */
export function prepullingNode(task: Task | null): NodeId | undefined {
  if (task?.prepull === undefined || task.prepull.isDone || !isDesired(task)) return undefined;
  if (task.prepull.operationId !== undefined) return hasEnded(task) ? undefined : task.prepull.nodeId;
  return compareTaskStates(task.status.state, 'assigned') < 0 ? task.prepull.nodeId : undefined;
}

/** Whether a node has the images for a task of the service with the same containers. */
export function isPulled(view: StateView, { serviceId, spec }: Task): boolean {
  return Iterator.from(view.tasksOfService(serviceId)).some(
    (one) =>
      (one.prepull?.isDone === true || ['ready', 'starting', 'running'].includes(one.status.state)) &&
      deepEqual(containersOf(one.spec), containersOf(spec)),
  );
}

/** Null if the report is out of date. A failed pull rejects the task on that node, as if it had been assigned there. */
export function prepullPatch(
  task: Task,
  nodeId: NodeId,
  report: TaskStatus,
  nowMs: number,
): TaskPatch | null {
  if (prepullingNode(task) !== nodeId) return null;
  const { state, at, message, error, errorCode } = report;
  if (task.prepull?.operationId !== undefined) {
    const isDone = state === 'ready' || state === 'rejected';
    return { prepull: { ...task.prepull, at: nowMs, isDone, ...(state === 'rejected' && { error }) } };
  }
  if (state === 'rejected')
    return { nodeId, status: { state, at, message, error, ...(errorCode && { errorCode }) } };
  return { prepull: { nodeId, at: nowMs, isDone: state === 'ready' } };
}

class PrepullIndex implements DerivedState {
  readonly byNode = new Map<NodeId, Map<string, Task>>();

  constructor(view: StateView) {
    for (const task of view.all('task')) this.#add(task);
  }

  changed({ table, id, before, after }: Change): void {
    if (table !== 'task') return;
    const nodeId = prepullingNode(before);
    if (nodeId !== undefined) {
      const tasks = this.byNode.get(nodeId);
      tasks?.delete(id);
      if (tasks?.size === 0) this.byNode.delete(nodeId);
    }
    if (after !== null) this.#add(after);
  }

  #add(task: Task): void {
    const nodeId = prepullingNode(task);
    if (nodeId !== undefined) this.byNode.getOrInsertComputed(nodeId, () => new Map()).set(task.id, task);
  }
}

const prepullIndex = (view: StateView): PrepullIndex => new PrepullIndex(view);

export function prepullsOf(view: StateView, nodeId: NodeId): Iterable<Task> {
  return view.derived(prepullIndex).byNode.get(nodeId)?.values() ?? [];
}

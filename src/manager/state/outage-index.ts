/**
 * Finds the few tasks and nodes that an outage concerns, without a look at the others. The tasks have one index
 * for all questions, because a new leader reads every task to build one.
 */
import type { NodeId, ServiceId } from '../../model/ids.ts';
import { type ClusterNode, stateSince, type Task } from '../../model/objects.ts';
import {
  awaitsNode,
  holdsPlace,
  isDesired,
  isRecallable,
  isUnreachable,
  isUp,
} from '../../model/task-state.ts';
import { reverseIndex } from './reverse-index.ts';
import type { StateView } from './view.ts';

const ABSENT = 'absent';
const DOWN = 'down';
const NONE: readonly string[] = [];
const recallableKey = (id: ServiceId): string => `recallable ${id}`;
const lostKey = ({ serviceId, slot }: Task, nodeId: string): string => `lost ${serviceId} ${slot} ${nodeId}`;

/** Whether the task was up when its node went silent, and may yet go on. */
export function isAbsent(task: Task): boolean {
  return (
    (awaitsNode(task) || isRecallable(task)) && task.outage !== 'dormant' && isUp({ status: task.status })
  );
}

function* keysOf(task: Task): Generator<string> {
  if (isAbsent(task)) yield ABSENT;
  if (isRecallable(task)) yield recallableKey(task.serviceId);
  if (!isDesired(task) && holdsPlace(task)) yield lostKey(task, task.nodeId);
}

const taskIndex = reverseIndex('task', (task) => (isUnreachable(task) ? keysOf(task) : NONE));
const nodeIndex = reverseIndex('node', ({ status }) => (status.state === 'down' ? [DOWN] : NONE));

export function downNodeIds(view: StateView): ReadonlySet<NodeId> {
  return view.derived(nodeIndex).ids.get(DOWN);
}

export function absentTaskIds(view: StateView): ReadonlySet<Task['id']> {
  return view.derived(taskIndex).ids.get(ABSENT);
}

export function recallableTasks(view: StateView, serviceId: ServiceId): Task[] {
  const ids = view.derived(taskIndex).ids.get(recallableKey(serviceId));
  return [...ids].flatMap((id) => view.get('task', id) ?? []);
}

/** A task that replaced one on a lost node has not waited for it. It must, if both meet on that node. */
export function meetsLostTask(view: StateView, task: Task, nodeId: string): boolean {
  const { ids } = view.derived(taskIndex);
  return !ids.isEmpty && ids.has(lostKey(task, nodeId));
}

/** Nodes that were cut off together reconnect within this time of each other. */
export const JOINT_RETURN_MS = 5_000;

/**
 * When `node` returned, if it was away together with the node of the task's original; otherwise -Infinity.
 * The first node that is back must not take over the tasks of those that follow.
 */
export function jointReturnAt(view: StateView, { origin }: Task, { returnedAt }: ClusterNode): number {
  const original = returnedAt === undefined ? undefined : view.get('task', origin?.taskId ?? '');
  const home = original !== undefined && isRecallable(original) && view.get('node', original.nodeId);
  return home && returnedAt !== undefined && stateSince(home) <= returnedAt ? returnedAt : -Infinity;
}

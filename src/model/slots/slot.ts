/**
 * Groups a service's tasks by slot (replicated) or node (global).
 * Invariants: a task with desired state REMOVE belongs to no slot; a slot's tasks are ordered oldest first; a
 * slot is occupied while it has an active task, or its last task has finished for good. Canaries are grouped
 * apart from the old tasks whose slot numbers they share.
 */
import { isCanary } from '../canary/status.ts';
import type { NodeId } from '../ids.ts';
import type { Service, Task } from '../objects.ts';
import { hasLeftSlot, isActive, isCompleted, taskStateRank } from '../task-state.ts';
import { isGlobal } from '../workload/service-mode.ts';

/** One slot of a replicated service, or one node of a global one. */
export interface Slot {
  /** Slot number as text, or node id. */
  readonly key: string;
  readonly number: number;
  /** '' for replicated services. */
  readonly nodeId: NodeId | '';
  readonly tasks: readonly Task[];
  /** The tasks with desired state READY or RUNNING. */
  readonly active: readonly Task[];
  /** The last task, if it terminated and will not be replaced. */
  readonly finished: Task | null;
}

/**
 * Creation order. The spec version comes first, because clock skew cannot reverse it. Within one millisecond,
 * higher desired states come first and the task that finished its slot last. Ids break the remaining ties, so
 * that table iteration order never matters.
 */
export function byCreation(a: Task, b: Task): number {
  return (
    a.specVersion - b.specVersion ||
    a.meta.createdAt - b.meta.createdAt ||
    taskStateRank[b.desiredState] - taskStateRank[a.desiredState] ||
    Number(a.finished === true) - Number(b.finished === true) ||
    (a.id < b.id ? -1 : 1)
  );
}

/** A task's slot number, or its node if it has none, as in a global service. */
export function placeOf({ slot, nodeId }: { readonly slot: number; readonly nodeId: string }): string {
  return slot === 0 ? nodeId : String(slot);
}

/** The same for all tasks of one replica, including a canary, and unique in the cluster. */
export function replicaKey(task: Pick<Task, 'serviceId' | 'slot' | 'nodeId'>): string {
  return `${task.serviceId}/${placeOf(task)}`;
}

/** The key of the slot a task belongs to. */
export function slotKey(service: Service, task: Task): string {
  if (isCanary(service, task)) return `${task.slot} canary`;
  return placeIn(service, task);
}

/** Unlike {@link slotKey}, it is the same for a canary and the old task beside it. */
export function placeIn(service: Service, task: Task): string {
  return isGlobal(service) ? task.nodeId : String(task.slot);
}

const NO_TASKS: readonly Task[] = [];

function createSlot(key: string | number, tasks: Task[], ofNodes: boolean): Slot {
  const isSingle = tasks.length === 1;
  if (!isSingle) tasks.sort(byCreation);
  const last = tasks.at(-1) as Task;
  const active = isSingle ? (isActive(last) ? tasks : NO_TASKS) : tasks.filter(isActive);
  return {
    key: String(key),
    number: last.slot,
    nodeId: ofNodes ? last.nodeId : '',
    tasks,
    active,
    finished: active.length === 0 ? finalTask({ tasks }) : null,
  };
}

/** Every slot that has tasks, lowest first (by number, then node id): only its canaries, or all but those. */
export function groupSlots(service: Service, tasks: Iterable<Task>, ofCanaries: boolean): Slot[] {
  const ofNodes = isGlobal(service);
  const groups = new Map<string | number, Task[]>();
  for (const task of tasks) {
    if (hasLeftSlot(task) || isCanary(service, task) !== ofCanaries) continue;
    const key = ofNodes ? task.nodeId : task.slot;
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [task]);
    else group.push(task);
  }
  const slots: Slot[] = [];
  for (const [key, own] of groups) slots.push(createSlot(key, own, ofNodes));
  return slots.sort((a, b) => a.number - b.number || (a.key < b.key ? -1 : 1));
}

export function isOccupied(slot: Slot): boolean {
  return slot.active.length > 0 || slot.finished !== null;
}

/** The tasks that occupy the slot: its active tasks, or else the one that has finished it. */
export function occupantsOf({ active, finished }: Slot): readonly Task[] {
  return finished === null ? active : [finished];
}

/** The slot's newest task, if it has ended and is not restarted. An older task may still be active. */
export function finalTask({ tasks }: Pick<Slot, 'tasks'>): Task | null {
  const last = tasks.at(-1);
  return last?.finished === true ? last : null;
}

/** Whether a task has finished the slot with success, so that the slot lacks nothing. */
export function isCompletedSlot(slot: Slot): slot is Slot & { readonly finished: Task } {
  return slot.finished !== null && isCompleted(slot.finished);
}

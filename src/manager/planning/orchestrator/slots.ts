/**
 * Groups a service's tasks by slot (replicated) or node (global).
 * Invariants: a task with desired state REMOVE belongs to no slot; a slot's tasks are ordered oldest first; a slot is
 * occupied while it has an active task, or its last task has finished for good. Canaries are grouped apart from
 * the old tasks whose slot numbers they share.
 */
import type { NodeId } from '../../../model/ids.ts';
import type { Service, Task, UpdateStatus } from '../../../model/objects.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { awaitsNode, isActive, isUp, mayHaveStarted, taskStateRank } from '../../../model/task-state.ts';
import type { StateView } from '../../state/view.ts';
import { isCanary } from '../../../model/canary/status.ts';
import { isLost } from './node-fit.ts';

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

/** Whether the task is up, is meant to stay, and its node is not lost. */
export function isAvailable(view: StateView, task: Task): boolean {
  return isActive(task) && isUp(task) && !isLost(view.get('node', task.nodeId));
}

/** Whether the task is the first of its slot under ordered identity, and has not been released to start. */
export function awaitsTurn(task: Task): boolean {
  return task.awaitsTurn === true && task.desiredState === 'ready';
}

/** Whether the task was released to start, and has neither stopped nor been given up with its node. */
export function mayBeRunning(view: StateView, task: Task): boolean {
  if (!mayHaveStarted(task)) return false;
  return task.nodeId === '' || awaitsNode(task) || !isLost(view.get('node', task.nodeId));
}

/**
 * Creation order. The spec version comes first, because clock skew cannot reverse it. Within one millisecond, higher
 * desired states come first and the task that finished its slot last. Ids break the remaining ties, so that table
 * iteration order never matters.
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

/** Whether the update or rollback that `status` describes created the task. */
export function isCreatedByUpdate(service: Service, status: UpdateStatus, task: Task): boolean {
  // A canary outlasts changes of the weight and the replica count.
  const isCurrent = task.specVersion === service.specVersion || isCanary(service, task);
  return isCurrent && task.update?.startedAt === status.startedAt;
}

/** The key of the slot a task belongs to. */
export function slotKey(service: Service, task: Task): string {
  if (isCanary(service, task)) return `${task.slot} canary`;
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
    finished: active.length === 0 && last.finished === true ? last : null,
  };
}

/** Every slot that has tasks, lowest first (by number, then node id), without its canaries. */
export function slotsOf(view: StateView, service: Service): Slot[] {
  return groupSlots(view, service, false);
}

/** Every slot that has canaries, lowest first, with only those. */
export function canarySlotsOf(view: StateView, service: Service): Slot[] {
  return service.canaryStatus === undefined ? [] : groupSlots(view, service, true);
}

function groupSlots(view: StateView, service: Service, ofCanaries: boolean): Slot[] {
  const ofNodes = isGlobal(service);
  const groups = new Map<string | number, Task[]>();
  for (const task of view.tasksOfService(service.id)) {
    if (task.desiredState === 'remove' || isCanary(service, task) !== ofCanaries) continue;
    const key = ofNodes ? task.nodeId : task.slot;
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [task]);
    else group.push(task);
  }
  const slots: Slot[] = [];
  for (const [key, tasks] of groups) slots.push(createSlot(key, tasks, ofNodes));
  return slots.sort((a, b) => a.number - b.number || (a.key < b.key ? -1 : 1));
}

export function isOccupied(slot: Slot): boolean {
  return slot.active.length > 0 || slot.finished !== null;
}

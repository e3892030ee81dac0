/**
 * Classifies a slot. The state is derived from the slot's tasks on each use, and never stored.
 * A slot has at most one handover, which the planner of its cause advances. The exception is a task that has
 * lost its engine: the enforcer also lets it go for a task that another planner created.
 *
 * @see docs/internals/design/slots-and-updates.md
 */
import type { ClusterNode, Task } from '../objects.ts';
import { foundNoNode, hasEnded, isUp } from '../task-state.ts';
import type { Slot } from './slot.ts';
import { type TaskPhase, taskPhase } from './task-phase.ts';

export type SlotState =
  | { readonly kind: 'empty' }
  /** Its last task has ended, and the restart policy does not replace it. */
  | { readonly kind: 'finished'; readonly task: Task }
  | SingleTask
  | Handover;

/** A slot that one task fills, in that task's phase. */
interface SingleTask {
  readonly kind: TaskPhase;
  readonly task: Task;
  /** The other active tasks, such as the successor of a drain that was called off. */
  readonly surplus: readonly Task[];
}

/** A slot in which `next` is to take over from `old`. Both are still active. */
export interface Handover {
  readonly kind: 'handover';
  readonly cause: HandoverCause;
  readonly phase: HandoverPhase;
  readonly old: Task;
  readonly next: Task;
  /** Further active tasks that the handover does not need. */
  readonly surplus: readonly Task[];
}

export type HandoverCause = 'drain' | 'rebalance' | 'engine-lost' | 'update';

/** How far the next task has come. */
export type HandoverPhase =
  /** No node takes it, or it gets no address. */
  | 'unplaced'
  /** It is being scheduled, prepared or started. */
  | 'under-way'
  | 'up'
  | 'failed';

/** What the classification needs to know besides the tasks. It asks only about slots with several tasks. */
export interface SlotFacts {
  nodeOf(task: Task): ClusterNode | undefined;
  /** Whether an update has to replace the task. */
  isOutdated(task: Task): boolean;
  /** Whether the task, which is up on a drained node, may go on serving while another task starts. */
  mayServeOn(task: Task, active: readonly Task[]): boolean;
}

const EMPTY: SlotState = { kind: 'empty' };
const NO_TASKS: readonly Task[] = [];

export function classifySlot(
  { active, finished }: Pick<Slot, 'active' | 'finished'>,
  facts: SlotFacts,
): SlotState {
  const [task] = active;
  if (task === undefined) return finished === null ? EMPTY : { kind: 'finished', task: finished };
  if (active.length === 1) return { kind: taskPhase(task), task, surplus: NO_TASKS };
  // An old task that must leave its node comes first, whatever its successor was created for.
  return (
    drainOf(active, facts) ?? moveOf(active) ?? engineLossOf(active, facts) ?? classifyVersions(active, facts)
  );
}

export function handover(cause: HandoverCause, old: Task, next: Task, surplus = NO_TASKS): Handover {
  return { kind: 'handover', cause, phase: handoverPhase(next), old, next, surplus };
}

export function handoverPhase(next: Task): HandoverPhase {
  switch (taskPhase(next)) {
    case 'starting':
      return foundNoNode(next) || (next.nodeId === '' && next.status.error !== '') ? 'unplaced' : 'under-way';
    case 'unready':
    case 'unreachable':
      return 'under-way';
    case 'serving':
      return 'up';
    case 'lost':
    case 'ended':
      return 'failed';
  }
}

/** Whether the task's node has lost the task's runtime, and so can neither start nor stop it. */
export function lacksRuntime(node: ClusterNode | undefined, { spec }: Task): boolean {
  return node?.description.runtimes.includes(spec.runtime) === false;
}

/** Whether the task is up on a node whose engine hangs or has died. Its container may well go on serving. */
export function servesWithoutRuntime(node: ClusterNode | undefined, task: Task): boolean {
  return lacksRuntime(node, task) && task.desiredState === 'running' && isUp(task);
}

/** The one of the tasks that keeps serving on a drained node until another is up. */
export function drainingTask(active: readonly Task[], facts: SlotFacts): Task | undefined {
  return active.find(
    (task) =>
      isUp(task) && facts.nodeOf(task)?.spec.availability === 'drain' && facts.mayServeOn(task, active),
  );
}

function drainOf(active: readonly Task[], facts: SlotFacts): Handover | undefined {
  const old = drainingTask(active, facts);
  if (old === undefined) return undefined;
  const others = active.filter((task) => task !== old);
  return handover('drain', old, others.find(isUp) ?? (others.at(-1) as Task));
}

function moveOf(active: readonly Task[]): Handover | undefined {
  const next = active.findLast(({ movedFrom }) => movedFrom !== undefined);
  const old = active.find(({ id }) => id === next?.movedFrom);
  return old && next && handover('rebalance', old, next);
}

/** If only one of the two tasks is outdated, and the second names no origin, an update created it. */
function engineLossOf([old, next, third]: readonly Task[], facts: SlotFacts): Handover | undefined {
  if (old === undefined || next?.desiredState !== 'ready' || third !== undefined) return undefined;
  const isSuccessor = next.origin?.taskId === old.id || facts.isOutdated(old) === facts.isOutdated(next);
  const isLoss = servesWithoutRuntime(facts.nodeOf(old), old) && isSuccessor;
  return isLoss ? handover('engine-lost', old, next) : undefined;
}

/**
 * The state of several active tasks by their versions alone: the best up-to-date task takes over from the
 * best outdated task.
 */
export function classifyVersions(active: readonly Task[], facts: SlotFacts): SingleTask | Handover {
  const current = active.filter((task) => !facts.isOutdated(task));
  const outdated = active.filter((task) => !current.includes(task));
  // A task that was recreated with its old spec is younger than the failed version beside it.
  const byVersion = outdated.toSorted((a, b) => a.specVersion - b.specVersion);
  const [next, old] = [bestOf(current), bestOf(byVersion)];
  const surplus = [...current, ...outdated].filter((task) => task !== next && task !== old);
  if (old !== undefined && next !== undefined) return handover('update', old, next, surplus);
  const task = (next ?? old) as Task;
  return { kind: taskPhase(task), task, surplus };
}

/** Of tasks that are ordered oldest first, the first that is up, or else that has not ended. */
export function bestOf(tasks: readonly Task[]): Task | undefined {
  return tasks.find(isUp) ?? tasks.find((task) => !hasEnded(task)) ?? tasks[0];
}

/** Finds the wait to show for a task. It follows from other tasks and the time, so each read computes it. */
import type { Service, Task } from '../../../model/objects.ts';
import { slotKey } from '../../../model/slots/slot.ts';
import { conditionsOf, type TaskReason, type TaskView } from '../../../model/status/conditions.ts';
import { isPaused } from '../../../model/status/service-status.ts';
import {
  awaitsNode,
  foundNoNode,
  isDesired,
  isHeldBack,
  isPreparing,
  keepsRunning,
} from '../../../model/task-state.ts';
import type { PlanTime } from '../../state/planner.ts';
import { prepullingNode } from '../../state/prepulls.ts';
import type { StateView } from '../../state/view.ts';
import { awaitsMove } from '../../state/volume-holds.ts';
import { newLedger } from '../orchestrator/plan-builder.ts';
import { blocksReplacement } from '../scheduler/replaced.ts';
import { budgetWait } from './budgets.ts';
import { lastRivalFinder } from './claims.ts';
import { type Gate, gatesOf } from './gates.ts';
import type { Wait } from './wait.ts';
import { needsPerson, waitCondition } from './wait-texts.ts';
import { OUTAGE_GRACE_MS } from '../../../model/defaults.ts';

/** What `taskConditions` concludes from the task alone. A wait knows better. */
const ESTIMATES: ReadonlySet<TaskReason> = new Set(['AwaitingTurn', 'BackingOff', 'NodeDown']);

/** Serves one read of one state, and keeps what the tasks of a service have in common. */
export class WaitReader {
  readonly #view: StateView;
  readonly #time: PlanTime;
  readonly #gates = new Map<Service, readonly Gate[]>();
  readonly #running = new Map<Service, ReadonlyMap<unknown, readonly Task[]>>();
  readonly #budgets = newLedger();
  #afterJump: WaitReader | undefined;

  constructor(view: StateView, time: PlanTime) {
    this.#view = view;
    this.#time = time;
  }

  /** Why the task does not stop, or does not start; null if the managers do not keep it from either. */
  waitOf(task: Task): Wait | null {
    const stop = this.#stopWait(task);
    if (stop !== null) return stop;
    const start = isHeldBack(task) ? this.#startWait(task) : null;
    if (start !== null && needsPerson(start)) return start;
    return this.#placeWait(task) ?? this.#pullWait(task) ?? this.#providerWait(task) ?? start;
  }

  /** The task with the condition of its wait. */
  withWait(task: TaskView): TaskView {
    const wait = this.waitOf(task);
    if (wait === null && !isHeldBack(task)) return task;
    const own = conditionsOf(task).filter(
      ({ reason }) => !ESTIMATES.has(reason) && (reason !== 'Preparing' || wait?.reason !== 'provider'),
    );
    // Without a list, even an empty list, clients would make the same estimates again.
    if (wait === null || isBehindError(task, wait))
      return own.length === conditionsOf(task).length ? task : { ...task, conditions: own };
    const condition = waitCondition(this.#view, task, wait);
    if (replacesSchedulingError(task, wait)) {
      const conditions = [...own.filter(({ reason }) => reason !== 'Unschedulable'), condition];
      return { ...task, status: { ...task.status, message: condition.message, error: '' }, conditions };
    }
    // Docker's clients know no conditions.
    const isError = wait.reason === 'node-down' || (needsPerson(wait) && task.status.error === '');
    const status = isError ? { ...task.status, error: condition.message } : task.status;
    return { ...task, status, conditions: [...own, condition] };
  }

  #stopWait(task: Task): Wait | null {
    const view = this.#view;
    if (awaitsNode(task)) {
      const graceMs = view.get('service', task.serviceId)?.spec.unreachableGraceMs ?? OUTAGE_GRACE_MS;
      return { reason: 'node-down', blocker: { graceMs } };
    }
    const node = view.get('node', task.nodeId);
    if (node !== undefined && keepsRunning(task) && awaitsMove(view, task, node))
      return { reason: 'volume-move', blocker: node };
    return budgetWait(this.#budgets, view, task);
  }

  /**
   * The first closed gate, with two exceptions. A later gate that needs a person comes first, so that nobody
   * waits in vain. And an old task is often kept because of a later gate, which is then the real cause.
   */
  #startWait(task: Task): Wait | null {
    const service = this.#view.get('service', task.serviceId);
    if (service === undefined) return null;
    let first: Wait | null = null;
    for (const gate of this.#gatesOf(service)) {
      const wait = gate(task);
      if (wait === null) continue;
      if (needsPerson(wait)) return wait;
      if (first === null || (first.reason === 'kept-task' && wait.reason !== 'kept-task')) first = wait;
    }
    if (first !== null || this.#time.steadySinceMs !== undefined) return first;
    // The leader counts a fence again if it cannot rule out a jump of its clock, and only the leader knows
    // that. The task is still held, so assume that this has just happened.
    const { nowMs } = this.#time;
    const reader = this.#afterJump ?? new WaitReader(this.#view, { nowMs, steadySinceMs: nowMs });
    this.#afterJump = reader;
    return reader.#startWait(task);
  }

  #gatesOf(service: Service): readonly Gate[] {
    return this.#gates.getOrInsertComputed(service, () => {
      const [view, time] = [this.#view, this.#time];
      // The planner stops at the first rival. The user wants to know which rival takes the longest.
      return gatesOf({ view, service, time, rivalsOf: lastRivalFinder(view, service, time) });
    });
  }

  /**
   * A new task may find no node only because the old task of its slot has the place, and a paused update does
   * not stop that task. This is no gate, because the new task of a start-first update is not held.
   */
  #placeWait(task: Task): Wait | null {
    if (!foundNoNode(task) || !isDesired(task)) return null;
    const view = this.#view;
    const service = view.get('service', task.serviceId);
    if (service === undefined || !isPaused(service.updateStatus)) return null;
    const running = this.#running.getOrInsertComputed(service, () =>
      Map.groupBy([...view.tasksOfService(service.id)].filter(keepsRunning), (one) => slotKey(service, one)),
    );
    const old = running.get(slotKey(service, task))?.find((one) => one.specVersion !== task.specVersion);
    return old !== undefined && blocksReplacement(view, old, task, this.#time)
      ? { reason: 'paused-update', blocker: old }
      : null;
  }

  #pullWait(task: Task): Wait | null {
    const node = this.#view.get('node', prepullingNode(task) ?? '');
    const isOwn = node !== undefined && task.prepull?.operationId === undefined;
    return isOwn ? { reason: 'image-pull', blocker: node } : null;
  }

  /** The task's node knows only that a provider has not started, and not that a claim blocks the provider. */
  #providerWait(task: Task): Wait | null {
    if (!isPreparing(task) || !isDesired(task)) return null;
    for (const { service, taskId } of task.providers ?? []) {
      const provider = this.#view.get('task', taskId);
      const wait = provider === undefined ? null : this.waitOf(provider);
      if (wait !== null && (needsPerson(wait) || wait.reason === 'provider'))
        return { reason: 'provider', blocker: service };
    }
    return null;
  }
}

/** Whether the wait is why the task found no node. The scheduler's error would suggest the wrong remedy. */
export function replacesSchedulingError(task: Task, wait: Wait): boolean {
  return wait.reason === 'paused-update' && foundNoNode(task);
}

/**
 * Whether the task's own error, such as a pull that fails, says more than a wait that ends by itself.
 * Clients show a task's wait in place of its error, so such a wait is left out.
 */
export function isBehindError(task: Task, wait: Wait): boolean {
  if (!isHeldBack(task) || needsPerson(wait) || wait.reason === 'image-pull') return false;
  return conditionsOf(task).some(({ type, reason }) => type === 'Blocked' && reason !== 'Unschedulable');
}

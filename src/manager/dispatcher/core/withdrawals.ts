/**
 * PURE: which tasks that are to end some node may still send new connections to.
 *
 * Withdrawals are numbered. The message that takes endpoints back from a node carries the newest number, and the node
 * confirms it with its next heartbeat, once its routes follow. One number covers everything withdrawn since the last
 * flush, so a node confirms a flush, not a task.
 * Invariants: a task is released once, when every node that was there at its withdrawal has confirmed it or is gone;
 * a node's confirmed number only rises.
 */
import type { NodeId, TaskId } from '../../../model/ids.ts';

/** A task with the node it runs on. */
export interface LeavingTask {
  readonly id: TaskId;
  readonly nodeId: NodeId;
}

interface Withdrawal {
  readonly version: number;
  readonly tasks: readonly LeavingTask[];
  /** Nodes that have not confirmed it. */
  waiting: number;
}

/** The withdrawals of one term of leadership. */
export class Withdrawals {
  /** Number of the newest withdrawal; 0: none yet. */
  version = 0;
  /** By node that may route: the newest number it has confirmed. */
  readonly #confirmed = new Map<NodeId, number>();
  /** Oldest first. */
  #open: Withdrawal[] = [];
  #gathered: LeavingTask[] = [];
  readonly #waiting = new Set<TaskId>();

  /** A node that routes from now on. What was withdrawn before it came it never had. */
  join(nodeId: NodeId): void {
    if (!this.#confirmed.has(nodeId)) this.#confirmed.set(nodeId, this.version);
  }

  /** Takes back the routes to a task. */
  withdraw(task: LeavingTask): void {
    if (this.#waiting.has(task.id)) return;
    this.#waiting.add(task.id);
    this.#gathered.push(task);
  }

  /** Whether the task was withdrawn and is not released yet. */
  isWaiting(taskId: TaskId): boolean {
    return this.#waiting.has(taskId);
  }

  /** Numbers what was withdrawn since the last call. Returns what is released at once, with no node to wait for. */
  seal(): readonly LeavingTask[] {
    if (this.#gathered.length === 0) return [];
    this.version += 1;
    this.#open.push({ version: this.version, tasks: this.#gathered, waiting: this.#confirmed.size });
    this.#gathered = [];
    return this.#released();
  }

  /** The node's routes follow everything up to `version`. Returns the tasks that no node routes to any more. */
  confirm(nodeId: NodeId, version: number): readonly LeavingTask[] {
    const before = this.#confirmed.get(nodeId);
    if (before === undefined || version <= before) return [];
    const reached = Math.min(version, this.version);
    this.#confirmed.set(nodeId, reached);
    return this.#countDown(before, reached);
  }

  /** The node is gone or out of reach: nobody waits for it. Returns the tasks that are released by that. */
  leave(nodeId: NodeId): readonly LeavingTask[] {
    const before = this.#confirmed.get(nodeId);
    if (before === undefined) return [];
    this.#confirmed.delete(nodeId);
    return this.#countDown(before, this.version);
  }

  #countDown(after: number, upTo: number): readonly LeavingTask[] {
    for (const withdrawal of this.#open) {
      if (withdrawal.version > after && withdrawal.version <= upTo) withdrawal.waiting -= 1;
    }
    return this.#released();
  }

  #released(): readonly LeavingTask[] {
    if (!this.#open.some(({ waiting }) => waiting === 0)) return [];
    const tasks = this.#open.flatMap((withdrawal) => (withdrawal.waiting === 0 ? withdrawal.tasks : []));
    this.#open = this.#open.filter(({ waiting }) => waiting > 0);
    for (const { id } of tasks) this.#waiting.delete(id);
    return tasks;
  }
}

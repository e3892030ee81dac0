/**
 * Tracks the stopping tasks to which some node may still send new connections.
 *
 * Withdrawals are versioned. A message that removes endpoints carries the latest version, and the node confirms that
 * version in a heartbeat once its routes are updated. One version covers everything withdrawn since the previous flush.
 * Invariants: a task is released once, when every node present at its withdrawal has confirmed it or left; a node's
 * confirmed version only increases.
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
  /** Number of nodes that have not confirmed it. */
  waiting: number;
}

/** The withdrawals of one term of leadership. */
export class Withdrawals {
  /** Version of the latest withdrawal; 0 before the first. */
  version = 0;
  /** The latest confirmed version of each node that may route traffic. */
  readonly #confirmed = new Map<NodeId, number>();
  /** Oldest first. */
  #open: Withdrawal[] = [];
  #gathered: LeavingTask[] = [];
  readonly #waiting = new Set<TaskId>();

  /** Adds a node. It never had the routes withdrawn before it joined, so it need not confirm those. */
  join(nodeId: NodeId): void {
    if (!this.#confirmed.has(nodeId)) this.#confirmed.set(nodeId, this.version);
  }

  /** Adds a task to the next withdrawal. */
  withdraw(task: LeavingTask): void {
    if (this.#waiting.has(task.id)) return;
    this.#waiting.add(task.id);
    this.#gathered.push(task);
  }

  /** Whether the task was withdrawn and is not released yet. */
  isWaiting(taskId: TaskId): boolean {
    return this.#waiting.has(taskId);
  }

  /** Assigns a version to the tasks withdrawn since the last call. Returns them if there is no node to wait for. */
  seal(): readonly LeavingTask[] {
    if (this.#gathered.length === 0) return [];
    this.version += 1;
    this.#open.push({ version: this.version, tasks: this.#gathered, waiting: this.#confirmed.size });
    this.#gathered = [];
    return this.#released();
  }

  /** Records that the node has applied all withdrawals up to `version`. Returns the tasks that this releases. */
  confirm(nodeId: NodeId, version: number): readonly LeavingTask[] {
    const before = this.#confirmed.get(nodeId);
    if (before === undefined || version <= before) return [];
    const reached = Math.min(version, this.version);
    this.#confirmed.set(nodeId, reached);
    return this.#countDown(before, reached);
  }

  /** Stops waiting for a removed or unreachable node. Returns the tasks that this releases. */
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

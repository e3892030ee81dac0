/**
 * Tracks the stopping tasks to which some node may still send new connections.
 *
 * Withdrawals are versioned. A message that removes endpoints carries the latest version that concerns its node, and the
 * node confirms that version in a heartbeat once its routes are updated. One version covers everything withdrawn since
 * the previous broadcast.
 * Invariant: a task is released once, when every node that had one of its scopes at its withdrawal has confirmed or left.
 */
import type { NodeId, TaskId } from '../../../../model/ids.ts';
import type { Scope } from './scopes.ts';

/** A task with the node it runs on. */
export interface LeavingTask {
  readonly id: TaskId;
  readonly nodeId: NodeId;
}

interface Waiter {
  readonly task: LeavingTask;
  /** Number of its scopes in which a node has not confirmed. */
  scopes: number;
}

/** One version's withdrawal in one scope. */
interface Withdrawal {
  readonly version: number;
  readonly waiters: readonly Waiter[];
  /** Number of nodes that have not confirmed it. */
  nodes: number;
}

/** The withdrawals of one term of leadership. */
export class Withdrawals {
  #version = 0;
  /** What each node has yet to confirm, oldest first. */
  readonly #owed = new Map<NodeId, Withdrawal[]>();
  readonly #gathered = new Map<Scope, Waiter[]>();
  readonly #waiting = new Set<TaskId>();

  /** Adds a task to the next withdrawal. It has at least one scope. */
  withdraw(task: LeavingTask, scopes: ReadonlySet<Scope>): void {
    if (this.#waiting.has(task.id)) return;
    this.#waiting.add(task.id);
    const waiter = { task, scopes: scopes.size };
    for (const scope of scopes) this.#gathered.getOrInsert(scope, []).push(waiter);
  }

  /** Whether the task was withdrawn and is not released yet. */
  isWaiting(taskId: TaskId): boolean {
    return this.#waiting.has(taskId);
  }

  /** The latest version that the node must confirm; 0 for none. */
  owedBy(nodeId: NodeId): number {
    return this.#owed.get(nodeId)?.at(-1)?.version ?? 0;
  }

  /**
   * Assigns a version to the tasks withdrawn since the last call, and adds the nodes that must confirm it to `asked`.
   * Returns the tasks that have no node to wait for.
   */
  seal(nodesOf: (scope: Scope) => Iterable<NodeId>, asked: Set<NodeId>): readonly LeavingTask[] {
    if (this.#gathered.size === 0) return [];
    const version = ++this.#version;
    const all = Array.from(this.#gathered, ([scope, waiters]) => {
      const withdrawal = { version, waiters, nodes: 0 };
      for (const nodeId of nodesOf(scope)) {
        withdrawal.nodes += 1;
        this.#owed.getOrInsert(nodeId, []).push(withdrawal);
        asked.add(nodeId);
      }
      return withdrawal;
    });
    this.#gathered.clear();
    return this.#released(all);
  }

  /** Records that the node has applied all withdrawals up to `version`. Returns the tasks that this releases. */
  confirm(nodeId: NodeId, version: number): readonly LeavingTask[] {
    const owed = this.#owed.get(nodeId);
    if (owed === undefined) return [];
    const confirmed = owed.splice(0, owed.findLastIndex((one) => one.version <= version) + 1);
    if (owed.length === 0) this.#owed.delete(nodeId);
    for (const withdrawal of confirmed) withdrawal.nodes -= 1;
    return this.#released(confirmed);
  }

  /** Stops waiting for a removed or unreachable node. Returns the tasks that this releases. */
  leave(nodeId: NodeId): readonly LeavingTask[] {
    return this.confirm(nodeId, this.#version);
  }

  #released(withdrawals: readonly Withdrawal[]): readonly LeavingTask[] {
    const tasks: LeavingTask[] = [];
    for (const { nodes, waiters } of withdrawals)
      for (const waiter of nodes === 0 ? waiters : []) if (--waiter.scopes === 0) tasks.push(waiter.task);
    for (const { id } of tasks) this.#waiting.delete(id);
    return tasks;
  }
}

/** The last counters and usage of one node's tasks, and whose turn it is to be read. */
import type { TaskId } from '../ids.ts';
import type { TaskStats } from '../task-io.ts';
import { READS_PER_ROUND_MAX, type Reading, UNKNOWN_USAGE, type Usage, usageBetween } from './report.ts';

interface Known {
  /** When it was last due, whether or not the read succeeded. */
  readonly turn: number;
  readonly reading: Reading<TaskStats> | undefined;
  readonly usage: Usage;
}

export class TaskReadings {
  #known = new Map<TaskId, Known>();
  #turn = 0;

  /** Forgets all other tasks, and returns those to read now: the ones that have waited longest. */
  due(taskIds: readonly TaskId[]): TaskId[] {
    const unread: Known = { turn: 0, reading: undefined, usage: UNKNOWN_USAGE };
    this.#known = new Map(taskIds.map((id) => [id, this.#known.get(id) ?? unread]));
    const longest = [...this.#known].sort(([, a], [, b]) => a.turn - b.turn);
    return longest.slice(0, READS_PER_ROUND_MAX).map(([id]) => id);
  }

  /** `reading` is undefined if the read failed. Returns whether it was the task's first, which gives no rates. */
  record(taskId: TaskId, reading: Reading<TaskStats> | undefined): boolean {
    const before = this.#known.get(taskId)?.reading;
    const usage = reading === undefined ? UNKNOWN_USAGE : usageBetween(before, reading);
    this.#known.set(taskId, { turn: ++this.#turn, reading: reading ?? before, usage });
    return reading !== undefined && before === undefined;
  }

  /** A task that was not due repeats its last usage. */
  usageOf(taskIds: readonly TaskId[]): Usage {
    return taskIds.flatMap((id) => this.#known.get(id)?.usage ?? UNKNOWN_USAGE);
  }
}

/** An incrementally maintained index of the tasks that wait for allocation or scheduling. */
import type { Task } from '../../model/objects.ts';
import { awaitsDependency } from '../../model/status/texts.ts';
import { isDesired } from '../../model/task-state.ts';
import type { Change } from './actions.ts';
import type { Follower, StateView } from './view.ts';

/** Obtain with `view.derived(waitingTasks)`. */
export class WaitingTasks implements Follower {
  /** Tasks in NEW, which wait for addresses and ports. */
  readonly new = new Map<string, Task>();
  /** Tasks in PENDING, which wait for a node. */
  readonly pending = new Map<string, Task>();

  constructor(view: StateView) {
    for (const task of view.all('task')) this.#mapOf(task)?.set(task.id, task);
  }

  changed(change: Change): void {
    if (change.table !== 'task') return;
    const was = this.#mapOf(change.before);
    const is = this.#mapOf(change.after);
    if (was !== is) was?.delete(change.id);
    is?.set(change.id, change.after as Task);
  }

  #mapOf(task: Task | null): Map<string, Task> | undefined {
    if (task === null || !isDesired(task)) return undefined;
    if (awaitsDependency(task.status)) return undefined;
    const { state } = task.status;
    return state === 'new' ? this.new : state === 'pending' ? this.pending : undefined;
  }
}

/** Factory for `view.derived`. */
export function waitingTasks(view: StateView): WaitingTasks {
  return new WaitingTasks(view);
}

/** An incrementally maintained index of the tasks that wait for allocation or scheduling. */
import type { Task } from '../../model/objects.ts';
import { awaitsDependency } from '../../model/status/task-codes.ts';
import { isDesired } from '../../model/task-state.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

/** Obtain with `view.derived(waitingTasks)`. */
export class WaitingTasks implements DerivedState {
  /** Tasks in NEW, which wait for addresses and ports. */
  readonly new = new Map<string, Task>();
  /** Tasks in PENDING, which wait for a node. */
  readonly pending = new Map<string, Task>();
  /** The pending tasks that wait for room on a certain node. */
  readonly nominated = new Map<string, Task>();

  constructor(view: StateView) {
    for (const task of view.all('task')) this.#move(task.id, null, task);
  }

  changed(change: Change): void {
    if (change.table === 'task') this.#move(change.id, change.before, change.after);
  }

  #move(id: string, before: Task | null, after: Task | null): void {
    const was = this.#mapOf(before);
    const is = this.#mapOf(after);
    if (was !== is) was?.delete(id);
    is?.set(id, after as Task);
    if (is === this.pending && after?.status.nominatedNodeId !== undefined) this.nominated.set(id, after);
    else if (before?.status.nominatedNodeId !== undefined) this.nominated.delete(id);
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

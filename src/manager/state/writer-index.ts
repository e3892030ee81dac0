/** An index of the tasks that may be writing each volume or host path. */
import type { ServiceId, TaskId } from '../../model/ids.ts';
import type { Task } from '../../model/objects.ts';
import { mayHaveStarted } from '../../model/task-state.ts';
import { dataOfTask } from '../../model/volumes/written-data.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

/** Obtain with `view.derived(writerIndex)`. */
export class WriterIndex implements DerivedState {
  readonly #writers = new Map<string, Map<ServiceId, Map<TaskId, Task>>>();

  constructor(view: StateView) {
    for (const task of view.all('task')) this.#add(task);
  }

  /** @param data a key of `dataOfTask`. */
  writersOf(data: string): Iterable<readonly [ServiceId, ReadonlyMap<TaskId, Task>]> {
    return this.#writers.get(data) ?? [];
  }

  changed({ table, before, after }: Change): void {
    if (table !== 'task') return;
    if (before !== null) this.#remove(before);
    if (after !== null) this.#add(after);
  }

  #add(task: Task): void {
    if (!mayHaveStarted(task)) return;
    for (const data of dataOfTask(task).keys())
      this.#writers
        .getOrInsertComputed(data, () => new Map())
        .getOrInsertComputed(task.serviceId, () => new Map())
        .set(task.id, task);
  }

  #remove(task: Task): void {
    if (!mayHaveStarted(task)) return;
    for (const data of dataOfTask(task).keys()) {
      const services = this.#writers.get(data);
      const tasks = services?.get(task.serviceId);
      if (tasks?.delete(task.id) && tasks.size === 0) services?.delete(task.serviceId);
      if (services?.size === 0) this.#writers.delete(data);
    }
  }
}

export function writerIndex(view: StateView): WriterIndex {
  return new WriterIndex(view);
}

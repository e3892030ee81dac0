/** An index of the services whose tasks may be writing each volume or host path. */
import type { ServiceId } from '../../model/ids.ts';
import type { Task } from '../../model/objects.ts';
import { mayHaveStarted } from '../../model/task-state.ts';
import { inheritableData } from '../../model/volumes/written-data.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

/** Templates that differ only in their placeholders may expand to one name, as those of a slot and an ordinal do. */
export function patternOf(data: string): string {
  return data.replaceAll(/\{\{[^{}]*\}\}/g, '{{}}');
}

/** Obtain with `view.derived(writerIndex)`. */
export class WriterIndex implements DerivedState {
  /** The number of tasks, by pattern of data and service. */
  readonly #counts = new Map<string, Map<ServiceId, number>>();

  constructor(view: StateView) {
    for (const task of view.all('task')) this.#count(task, 1);
  }

  /** @param data a key of `inheritableData`. */
  writersOf(data: string): Iterable<ServiceId> {
    return this.#counts.get(patternOf(data))?.keys() ?? [];
  }

  changed({ table, before, after }: Change): void {
    if (table !== 'task') return;
    if (before !== null) this.#count(before, -1);
    if (after !== null) this.#count(after, 1);
  }

  #count(task: Task, step: number): void {
    if (!mayHaveStarted(task)) return;
    for (const data of inheritableData(task.spec).keys().map(patternOf)) {
      const counts = this.#counts.getOrInsertComputed(data, () => new Map());
      const count = (counts.get(task.serviceId) ?? 0) + step;
      if (count > 0) counts.set(task.serviceId, count);
      else if (counts.delete(task.serviceId) && counts.size === 0) this.#counts.delete(data);
    }
  }
}

export function writerIndex(view: StateView): WriterIndex {
  return new WriterIndex(view);
}

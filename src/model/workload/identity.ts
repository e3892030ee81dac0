/** The ordinals of tasks. */
import type { Task } from '../objects.ts';

/** The slot less one, plus the first ordinal. For a replicated job it is the completion index, and for a global task 0. */
export function taskOrdinal(task: Pick<Task, 'slot' | 'firstOrdinal' | 'jobIteration'>): number {
  const { slot, firstOrdinal = 0, jobIteration } = task;
  // The slots of a job start at 0.
  return slot === 0 || jobIteration !== undefined ? slot : slot - 1 + firstOrdinal;
}

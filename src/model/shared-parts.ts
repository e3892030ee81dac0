/**
 * Deduplicates the objects that the tasks of a service have in common.
 *
 * Thousands of tasks can carry the same spec. A log entry, checkpoint or message holds each such part once, and tasks
 * refer to it by index. Decoding restores the original tasks, which then share one object in memory.
 */
import { ok, refuse, type Result } from '../base/result.ts';
import type { Task } from './objects.ts';

/** The fields that all tasks of a service get from it. */
const sharedMembers = ['spec', 'endpointSpec', 'serviceAnnotations'] as const satisfies (keyof Task)[];

export function isSharedMember(name: string): boolean {
  return (sharedMembers as readonly string[]).includes(name);
}

/** A task whose shared fields are indexes into a list of parts. */
export type SparseTask = { readonly [K in keyof Task]: unknown };

/** Collects parts while tasks are written. */
export class PartsWriter {
  readonly parts: object[] = [];
  readonly #numbers = new Map<object, number>();

  /** Returns the task with its shared fields replaced by indexes into {@link parts}. */
  write(task: Task): SparseTask {
    const sparse: Record<string, unknown> = { ...task };
    for (const member of sharedMembers) {
      const part = task[member];
      if (part === undefined) continue;
      let number = this.#numbers.get(part);
      if (number === undefined) {
        number = this.parts.push(part) - 1;
        this.#numbers.set(part, number);
      }
      sparse[member] = number;
    }
    return sparse as SparseTask;
  }
}

/** Resolves the indexes of a sparse task. Fails if one is out of range. */
export function readTask(sparse: SparseTask, parts: readonly unknown[]): Result<Task> {
  const task: Record<string, unknown> = { ...sparse };
  for (const member of sharedMembers) {
    const number = sparse[member];
    if (typeof number !== 'number') continue;
    const part = parts[number];
    if (typeof part !== 'object' || part === null)
      return refuse(`a task names part ${number}, which is missing`);
    task[member] = part;
  }
  return ok(task as unknown as Task);
}

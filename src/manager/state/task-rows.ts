/**
 * Delta encoding for tasks, which within a service differ in little but id, slot and node.
 *
 * A row is `[base, members, ...values]`: the position of an earlier task, a bitmask of the members that differ from it
 * (in the order of `taskMembers`), and their values, with `undefined` for an absent member.
 * Invariant: decoding returns what was encoded, and a decoded task shares its unchanged members with its base.
 */
import { ok, refuse, type Result } from '../../base/result.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import type { Task } from '../../model/objects.ts';

/** The order defines the bits, so add new members at the end. */
const taskMembers = [
  'id',
  'slot',
  'nodeId',
  'meta',
  'serviceId',
  'serviceAnnotations',
  'spec',
  'specVersion',
  'status',
  'desiredState',
  'networks',
  'endpointPorts',
  'genericResources',
  'genericNames',
  'jobIteration',
  'delayedStart',
  'endpointSpec',
  'restarts',
  'finished',
  'movedFrom',
  'update',
  'providers',
  'origin',
  'firstOrdinal',
  'awaitsTurn',
  'preemptedBy',
  'eviction',
  'prepull',
  'removedAt',
  'formerSecrets',
  'activeSince',
  'outage',
] as const satisfies (keyof Task)[];

/** Fails to compile when a task has a member that rows would lose. */
type Missing = Exclude<keyof Task, (typeof taskMembers)[number]>;
const nothingIsMissing: Missing extends never ? true : Missing = true;
void nothingIsMissing;

/** Shifts wrap at 32, so a 33rd member would be stored as the first. Fails to compile before that. */
const maskHasRoom: '32' extends keyof typeof taskMembers ? never : true = true;
void maskHasRoom;

/** The first task with a given spec is written in full, later ones as rows. */
export type TaskRow = Task | readonly unknown[];

/** Encodes a sequence of tasks. */
export class TaskRowWriter {
  /** The last task written for each spec. A service's tasks share one spec object. */
  readonly #bases = new Map<Task['spec'], { number: number; readonly values: unknown[] }>();
  #count = 0;

  write(task: Task): TaskRow {
    const base = this.#bases.get(task.spec);
    const number = this.#count++;
    if (base === undefined) {
      this.#bases.set(task.spec, { number, values: taskMembers.map((member) => task[member]) });
      return task;
    }
    let members = 0;
    const row: unknown[] = [base.number, 0];
    for (let bit = 0; bit < taskMembers.length; bit++) {
      const value = task[taskMembers[bit] as keyof Task];
      const earlier = base.values[bit];
      if (earlier === value) continue;
      base.values[bit] = value;
      if (deepEqual(earlier, value)) continue;
      members |= 1 << bit;
      row.push(value);
    }
    base.number = number;
    row[1] = members;
    return row;
  }
}

/** Reads what a {@link TaskRowWriter} wrote, in the same order. */
export class TaskRowReader {
  readonly #tasks: Task[] = [];

  read(row: TaskRow): Result<Task> {
    const task = isRow(row) ? this.#apply(row) : ok(row);
    if (task.ok) this.#tasks.push(task.value);
    return task;
  }

  #apply([base, members, ...values]: readonly unknown[]): Result<Task> {
    const earlier = this.#tasks[base as number];
    if (earlier === undefined || typeof members !== 'number')
      return refuse(`a task builds on task ${String(base)}, which is missing`);
    const task: Record<string, unknown> = { ...earlier };
    let at = 0;
    for (let bit = 0; bit < taskMembers.length && members >> bit !== 0; bit++) {
      if ((members & (1 << bit)) === 0) continue;
      const member = taskMembers[bit] as string;
      const value = values[at++];
      if (value === undefined) delete task[member];
      else task[member] = value;
    }
    return ok(task as unknown as Task);
  }
}

function isRow(row: TaskRow): row is readonly unknown[] {
  return Array.isArray(row);
}

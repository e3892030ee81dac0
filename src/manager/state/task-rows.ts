/**
 * Delta encoding for tasks, which within a service differ in little but id, slot and node.
 *
 * A row is `[base, changed, ...values]`: the position of an earlier task, the members that differ from that
 * task, and their values, with `undefined` for an absent member. `changed` has two forms:
 * - A number is a bitmask of the first 32 of `taskMembers`. It is signed, so bit 31 makes it negative.
 * - In a wide row it is `[mask, ...positions]`, with the positions of the later members that differ. For
 *   example, `[7, [0b11, 33], 'id', 2, true]` is task 7 with another id, slot and 34th member.
 *
 * Invariants:
 * 1. Decoding returns what was encoded, and a decoded task shares its unchanged members with its base.
 * 2. Below feature level 9 no row is wide: a task that would need a wide row is written in full.
 * 3. No reader drops a member. 0.3.0 refuses a wide row, because `changed` is not a number, and later
 *    versions refuse a position that they do not know.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { supports } from '../../base/feature-level.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import type { Task } from '../../model/objects.ts';

/** Rows name a member by its position here, so add new members at the end. */
export const taskMembers = [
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
  'hostname',
  'kept',
  'foundHostname',
  'podMetadata',
  'evictionCode',
  'revision',
] as const satisfies (keyof Task)[];

/** Fails to compile when a task has a member that rows would lose. */
type Missing = Exclude<keyof Task, (typeof taskMembers)[number]>;
true satisfies Missing extends never ? true : Missing;

/** JavaScript's bit operators work on 32 bits, and a shift by 32 wraps around to the first. */
const MASK_BITS = 32;

type Members = Record<string, unknown>;

/** The first task with a given spec is written in full, later ones as rows. */
export type TaskRow = Task | readonly unknown[];

/** Encodes a sequence of tasks. */
export class TaskRowWriter {
  /** The last task written for each spec. A service's tasks share one spec object. */
  readonly #bases = new Map<Task['spec'], { number: number; readonly values: unknown[] }>();
  readonly #allowsWideRows: boolean;
  readonly #members: readonly (keyof Task)[];
  #count = 0;

  /** `level` is the cluster's feature level. */
  constructor(level: number, members: readonly (keyof Task)[] = taskMembers) {
    this.#allowsWideRows = supports(level, 'wideTaskRows');
    this.#members = members;
  }

  write(task: Task): TaskRow {
    const members = this.#members;
    const base = this.#bases.get(task.spec);
    const number = this.#count++;
    if (base === undefined) {
      this.#bases.set(task.spec, { number, values: members.map((member) => task[member]) });
      return task;
    }
    let mask = 0;
    let positions: number[] | undefined;
    const row: unknown[] = [base.number, 0];
    for (let position = 0; position < members.length; position++) {
      const value = task[members[position] as keyof Task];
      const earlier = base.values[position];
      if (earlier === value) continue;
      base.values[position] = value;
      if (deepEqual(earlier, value)) continue;
      if (position < MASK_BITS) mask |= 1 << position;
      else (positions ??= []).push(position);
      row.push(value);
    }
    base.number = number;
    if (positions !== undefined && !this.#allowsWideRows) return task;
    row[1] = positions === undefined ? mask : [mask, ...positions];
    return row;
  }
}

/** Reads what a {@link TaskRowWriter} wrote at any level, in the same order. */
export class TaskRowReader {
  readonly #tasks: Task[] = [];
  readonly #members: readonly (keyof Task)[];

  constructor(members: readonly (keyof Task)[] = taskMembers) {
    this.#members = members;
  }

  read(row: TaskRow): Result<Task> {
    const task = isRow(row) ? this.#apply(row) : ok(row);
    if (task.ok) this.#tasks.push(task.value);
    return task;
  }

  #apply([base, changed, ...values]: readonly unknown[]): Result<Task> {
    const earlier = this.#tasks[base as number];
    if (earlier === undefined) return refuse(`a task builds on task ${String(base)}, which is missing`);
    const isWide = Array.isArray(changed);
    const mask: unknown = isWide ? changed[0] : changed;
    if (typeof mask !== 'number') return refuse('a task does not say which of its members have changed');
    const task: Members = { ...earlier };
    let at = 0;
    for (let bit = 0; bit < MASK_BITS && mask >> bit !== 0; bit++)
      if ((mask & (1 << bit)) !== 0) setMember(task, this.#members[bit] as string, values[at++]);
    if (isWide) {
      for (const position of changed.slice(1) as unknown[]) {
        const member = typeof position === 'number' ? this.#members[position] : undefined;
        if (member === undefined)
          return refuse(`a task has member ${String(position)}, which this swarmd does not know`);
        setMember(task, member, values[at++]);
      }
    }
    return ok(task as unknown as Task);
  }
}

function setMember(task: Members, member: string, value: unknown): void {
  if (value === undefined) delete task[member];
  else task[member] = value;
}

function isRow(row: TaskRow): row is readonly unknown[] {
  return Array.isArray(row);
}

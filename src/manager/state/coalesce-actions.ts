/**
 * Reduces a list of changes to the fewest actions with the same effect.
 * Invariants:
 * - There is at most one action per object.
 * - An existing task is patched field by field, so that a concurrent worker report is not overwritten and does not
 *   conflict with a change of desired state.
 * - A name is released before another object takes it.
 */
import type { Meta, Task } from '../../model/objects.ts';
import { compareTaskStates, taskStateRank } from '../../model/task-state.ts';
import { type Action, type Change, patchableMembers, type TaskPatch } from './actions.ts';
import { nameOf } from './tables.ts';

export type PatchAction = Extract<Action, { kind: 'patch-task' }>;

/** Applies a patch. The observed state never decreases, and the desired state only in a recall. */
export function patchedTask(task: Task, patch: TaskPatch, meta: Meta): Task {
  const next = { ...task, ...patch, meta };
  const { desiredState, status } = patch;
  const isRecall =
    patch.outage === 'over' &&
    (task.outage === 'recallable' || task.outage === 'dormant') &&
    task.desiredState === 'shutdown';
  if (
    !isRecall &&
    desiredState !== undefined &&
    taskStateRank[desiredState] < taskStateRank[task.desiredState]
  )
    next.desiredState = task.desiredState;
  if (status !== undefined && compareTaskStates(status.state, task.status.state) < 0)
    next.status = task.status;
  return next;
}

/**
 * The actions equivalent to `changes` followed by `patches`. Each list has at most one entry per object; an object that
 * was deleted and recreated counts as two.
 */
export function coalesceActions(changes: readonly Change[], patches: readonly PatchAction[]): Action[] {
  if (changes.length === 0) return [...patches];
  const left = new Map<string, PatchAction | null>();
  for (const action of patches) left.set(action.id, action);
  const actions: Action[] = [];
  for (const { table, id, before, after } of namesReleasedFirst(changes)) {
    if (after === null) actions.push({ kind: 'delete', table, id, expect: null });
    else if (table === 'task') {
      const patch = left.get(id)?.patch;
      if (patch !== undefined) left.set(id, null);
      const object = patch === undefined ? after : patchedTask(after, patch, after.meta);
      const action =
        before === null ? ({ kind: 'create', table, object } as const) : patchTask(before, object);
      if (action !== null) actions.push(action);
    } else if (before === null) actions.push({ kind: 'create', table, object: after } as Action);
    else actions.push({ kind: 'update', table, object: after, expect: before.meta.version } as Action);
  }
  for (const action of left.values()) if (action !== null) actions.push(action);
  return actions;
}

/**
 * Moves to the front the changes that release a name which another change takes. Such an object is deleted and
 * recreated if it also gets a new name, because no order of updates lets two objects swap names.
 */
function namesReleasedFirst(changes: readonly Change[]): readonly Change[] {
  const taken = new Set<string>();
  for (const { table, before, after } of changes) {
    const name = nameOf(table, after);
    if (name !== null && name !== nameOf(table, before)) taken.add(`${table}/${name}`);
  }
  if (taken.size === 0) return changes;
  const first: Change[] = [];
  const rest: Change[] = [];
  for (const change of changes) {
    const { table, before, after } = change;
    const name = nameOf(table, before);
    if (name === null || !taken.has(`${table}/${name}`)) rest.push(change);
    else if (nameOf(table, after) === null) first.push(change);
    else {
      first.push({ ...change, after: null } as Change);
      rest.push({ ...change, before: null } as Change);
    }
  }
  return [...first, ...rest];
}

function patchTask(before: Task, after: Task): Action | null {
  const patch: Record<string, unknown> = {};
  let isEmpty = true;
  for (const field of patchableMembers) {
    if (before[field] === after[field]) continue;
    patch[field] = after[field];
    isEmpty = false;
  }
  if (isEmpty) return null;
  // A desired state is valid whatever the worker reports meanwhile. A placement or status depends on the version read.
  const onSeen = before.status !== after.status || before.nodeId !== after.nodeId;
  return { kind: 'patch-task', id: after.id, patch, expect: onSeen ? before.meta.version : null };
}

/**
 * PURE: the smallest set of actions with the effect of a list of changes.
 *
 * Invariants: at most one action an object; a task that existed before is patched field by field, so that a
 * worker's report that lands in between is neither overwritten nor a reason to refuse a wish; a name is given up
 * before another object takes it.
 */
import type { Meta, Task } from '../../model/objects.ts';
import { compareTaskStates, taskStateRank } from '../../model/task-state.ts';
import type { Action, Change, TaskPatch } from './actions.ts';
import { nameOf } from './tables.ts';

const patchable = [
  'desiredState',
  'nodeId',
  'networks',
  'endpointPorts',
  'genericResources',
  'genericNames',
  'status',
  'spec',
  'specVersion',
  'finished',
  'update',
] as const satisfies (keyof TaskPatch)[];

export type PatchAction = Extract<Action, { kind: 'patch-task' }>;

/** The task after a patch. Neither its observed nor its desired state goes back. */
export function patchedTask(task: Task, patch: TaskPatch, meta: Meta): Task {
  const next = { ...task, ...patch, meta };
  const { desiredState, status } = patch;
  if (desiredState !== undefined && taskStateRank[desiredState] < taskStateRank[task.desiredState])
    next.desiredState = task.desiredState;
  if (status !== undefined && compareTaskStates(status.state, task.status.state) < 0)
    next.status = task.status;
  return next;
}

/**
 * The actions that make `changes` and then `patches`. Each list names an object once at most; what was deleted and made
 * again is two objects.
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
 * The changes, led by those that give up a name which another takes. An object that has a new name then is deleted and made
 * again: no order of updates lets two swap their names.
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
  for (const field of patchable) {
    if (before[field] === after[field]) continue;
    patch[field] = after[field];
    isEmpty = false;
  }
  if (isEmpty) return null;
  // A wish alone holds whatever the worker says meanwhile; a placement or a status was decided on what was seen.
  const onSeen = before.status !== after.status || before.nodeId !== after.nodeId;
  return { kind: 'patch-task', id: after.id, patch, expect: onSeen ? before.meta.version : null };
}

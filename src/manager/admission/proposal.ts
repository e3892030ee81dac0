/** A proposed change, as the admission checks see it: each object before and after. */
import type { SwarmdError } from '../../base/errors.ts';
import type { Caller } from '../../model/access/caller.ts';
import type { Action, Change } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';

export interface Proposal {
  readonly caller: Caller;
  /** The state before the change. */
  readonly view: StateView;
  /** The net change of each object, with the contents of the chunks that it switches. */
  readonly changes: readonly Change[];
  /** The actions that write no whole object, such as patches of tasks. */
  readonly others: readonly Action[];
  /** It is only planned, and will not be applied as it is. */
  readonly isPreview?: boolean;
}

/** Returns why the proposal is refused, or null. It runs for every caller, and may run more than once for one change. */
export type AdmissionCheck = (proposal: Proposal) => SwarmdError | null;

export function proposalOf(view: StateView, caller: Caller, actions: readonly Action[]): Proposal {
  const changes = new Map<string, Change>();
  const others: Action[] = [];
  const add = (action: Action): void => {
    if (action.kind === 'switch') {
      for (const id of action.chunks)
        for (const staged of view.get('chunk', id)?.actions ?? []) add(staged as Action);
    } else if (action.kind === 'create' || action.kind === 'update' || action.kind === 'delete') {
      const { table } = action;
      const [id, after] = action.kind === 'delete' ? [action.id, null] : [action.object.id, action.object];
      const before = view.get(table, id) ?? null;
      if (before === null && after === null) changes.delete(`${table}/${id}`);
      else changes.set(`${table}/${id}`, { table, id, before, after } as Change);
    } else others.push(action);
  };
  for (const action of actions) add(action);
  return { caller, view, changes: [...changes.values()], others };
}

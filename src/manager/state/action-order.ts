/** Orders a plan's actions for proposal. */
import type { Action } from './actions.ts';
import type { StateView } from './view.ts';
import { isGang } from '../../model/workload/jobs.ts';

/** The node that the action assigns a task to; '' for other task changes, undefined for all other actions. */
function placeOf(action: Action): string | undefined {
  if (action.kind === 'patch-task') return action.patch.nodeId ?? '';
  return action.kind === 'create' && action.table === 'task' ? action.object.nodeId : undefined;
}

/**
 * Groups task actions by node, so that a large plan reaches each node in one message rather than one per batch. Only
 * consecutive task actions are reordered, so whatever they depend on stays ahead of them.
 */
export function byNode(actions: readonly Action[]): Action[] {
  const ordered: Action[] = [];
  let places = new Map<string, Action[]>();
  const flush = (): void => {
    for (const group of places.values()) for (const action of group) ordered.push(action);
    places = new Map();
  };
  for (const action of actions) {
    const place = placeOf(action);
    if (place === undefined) {
      flush();
      ordered.push(action);
      continue;
    }
    places.getOrInsert(place, []).push(action);
  }
  flush();
  return ordered;
}

/**
 * Moves the assignments of each gang next to each other, behind all other actions. `joined` are those that must be in the
 * same batch as the action before them.
 */
export function gangsLast(
  view: StateView,
  actions: readonly Action[],
): { readonly ordered: readonly Action[]; readonly joined: ReadonlySet<Action> } {
  const gangs = Map.groupBy(actions, (action) => {
    if (action.kind !== 'patch-task' || action.patch.nodeId === undefined) return '';
    const service = view.get('service', view.get('task', action.id)?.serviceId ?? '');
    return service !== undefined && isGang(service.spec) ? service.id : '';
  });
  const others = gangs.get('') ?? [];
  gangs.delete('');
  const assignments = [...gangs.values()];
  return {
    ordered: others.concat(assignments.flat()),
    joined: new Set(assignments.flatMap((gang) => gang.slice(1))),
  };
}

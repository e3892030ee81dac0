/** PURE: the order in which a plan is written. */
import type { Action } from './actions.ts';

/** The node that the action places a task on; '' for other changes of a task, undefined for anything else. */
function placeOf(action: Action): string | undefined {
  if (action.kind === 'patch-task') return action.patch.nodeId ?? '';
  return action.kind === 'create' && action.table === 'task' ? action.object.nodeId : undefined;
}

/**
 * The same actions with tasks of one node next to each other, so that a large plan reaches a node in one message and
 * not in one a batch. Only neighbours that place tasks change places: what they build on stays before them.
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
    const group = places.get(place);
    if (group === undefined) places.set(place, [action]);
    else group.push(action);
  }
  flush();
  return ordered;
}

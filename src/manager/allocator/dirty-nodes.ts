/**
 * PURE: the nodes that the allocator has to look at. Every change marks the nodes it concerns, also one that is taken
 * back; the allocator takes a mark away where it finds the view as it should be, and never for what it only plans.
 *
 * Invariant: a node that is not marked has all the addresses it needs, and no others.
 */
import type { Task } from '../../model/objects.ts';
import { isTerminalState, taskStateRank } from '../../model/task-state.ts';
import type { Change } from '../state/actions.ts';
import type { Follower, StateView } from '../state/view.ts';

/** Whether the task's node has to be on networks for it. */
export function needsGateways(task: Task | null): task is Task {
  if (task === null || task.networks.length === 0) return false;
  const { state } = task.status;
  return taskStateRank[state] >= taskStateRank.assigned && !isTerminalState(state);
}

/** The marks of nodes. Get them by `view.derived(dirtyNodes)`. */
export class DirtyNodes implements Follower {
  readonly #view: StateView;
  readonly #ids = new Set<string>();
  /** The ingress network that nodes were checked for; undefined: they never were. */
  #ingressId: string | null | undefined;

  constructor(view: StateView) {
    this.#view = view;
  }

  /** The marks, where all nodes are to be on the network `ingressId`; null: on none. */
  ids(ingressId: string | null): Set<string> {
    if (ingressId !== this.#ingressId) for (const { id } of this.#view.all('node')) this.#ids.add(id);
    this.#ingressId = ingressId;
    return this.#ids;
  }

  changed({ table, id, before, after }: Change): void {
    if (table === 'node') this.#ids.add(id);
    if (table !== 'task') return;
    const needed = needsGateways(before);
    const needs = needsGateways(after);
    if (needed && needs && before.nodeId === after.nodeId && before.networks === after.networks) return;
    if (needed) this.#ids.add(before.nodeId);
    if (needs) this.#ids.add(after.nodeId);
  }
}

/** The marks of a view: for `view.derived`. */
export function dirtyNodes(view: StateView): DirtyNodes {
  return new DirtyNodes(view);
}

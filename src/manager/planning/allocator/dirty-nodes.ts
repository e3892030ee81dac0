/**
 * The nodes that the allocator must check. Every change marks the nodes it affects, even a tentative change that is
 * rolled back. The allocator clears a mark only when the view is already correct, never because of an action that it
 * has only planned.
 * Invariant: an unmarked node has exactly the addresses that it needs.
 */
import type { Task } from '../../../model/objects.ts';
import { holdsPlace } from '../../../model/task-state.ts';
import type { Change } from '../../state/actions.ts';
import { ingressChoiceOf } from '../../state/ingress-nodes.ts';
import { type PodNetworks, reachIndex } from '../../state/reach-index.ts';
import type { Follower, StateView } from '../../state/view.ts';

/** Whether the task requires its node to be attached to networks. */
export function needsGateways(task: Task | null): task is Task {
  return holdsPlace(task) && task.networks.length > 0;
}

/** Obtain with `view.derived(dirtyNodes)`. */
export class DirtyNodes implements Follower {
  readonly #view: StateView;
  readonly #ids = new Set<string>();
  /** The ingress network and the choice of its nodes at the last check; undefined before the first. */
  #ingress: string | null | undefined;
  #podNetworks: PodNetworks | undefined;

  constructor(view: StateView) {
    this.#view = view;
  }

  /** The dirty nodes, given that the entry nodes must be attached to `ingressId` (null: to no ingress network). */
  ids(ingressId: string | null): Set<string> {
    const ingress = ingressId && `${ingressId} ${ingressChoiceOf(this.#view)}`;
    const { networks } = this.#view.derived(reachIndex);
    if (ingress !== this.#ingress || networks !== this.#podNetworks)
      for (const { id } of this.#view.all('node')) this.#ids.add(id);
    this.#ingress = ingress;
    this.#podNetworks = networks;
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

/** Factory for `view.derived`. */
export function dirtyNodes(view: StateView): DirtyNodes {
  return new DirtyNodes(view);
}

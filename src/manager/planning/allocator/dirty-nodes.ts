/**
 * The nodes that the allocator must check. Every change marks the nodes it affects, even a tentative change that is
 * rolled back. The allocator clears a mark only when the view is already correct, never because of an action that it
 * has only planned. The networks that each node's tasks use are counted here, so that a check reads no task.
 * Invariant: an unmarked node has exactly the addresses that it needs.
 */
import { tallyIn } from '../../../base/tally.ts';
import type { Task } from '../../../model/objects.ts';
import { holdsPlace } from '../../../model/task-state.ts';
import type { Change } from '../../state/actions.ts';
import { isKept } from '../../../model/slots/kept-container.ts';
import { ingressChoiceOf } from '../../state/ingress-nodes.ts';
import { type PodNetworks, reachIndex } from '../../state/reach-index.ts';
import type { DerivedState, StateView } from '../../state/view.ts';

/**
 * Whether the task requires its node to be attached to networks. A kept container has the node's gateways as
 * its name servers, and the engine cannot change those.
 */
function needsGateways(task: Task | null): task is Task {
  return task !== null && task.networks.length > 0 && (isKept(task) || holdsPlace(task));
}

/** Obtain with `view.derived(dirtyNodes)`. */
export class DirtyNodes implements DerivedState {
  readonly #view: StateView;
  readonly #ids = new Set<string>();
  /** By node and network, the tasks that need a gateway. */
  readonly #uses = new Map<string, Map<string, number>>();
  /** The ingress network and the choice of its nodes at the last check; undefined before the first. */
  #ingress: string | null | undefined;
  #podNetworks: PodNetworks | undefined;

  constructor(view: StateView) {
    this.#view = view;
    for (const task of view.all('task')) if (needsGateways(task)) this.#count(task, 1);
  }

  /** The networks on which the node's tasks need a gateway. */
  networksOf(nodeId: string): Iterable<string> {
    return this.#uses.get(nodeId)?.keys() ?? [];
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
    if (needs) this.#count(after, 1);
    if (needed) this.#count(before, -1);
  }

  #count({ nodeId, networks }: Task, by: 1 | -1): void {
    this.#ids.add(nodeId);
    for (const { networkId } of networks) tallyIn(this.#uses, nodeId, networkId, by);
  }
}

/** Factory for `view.derived`. */
export function dirtyNodes(view: StateView): DirtyNodes {
  return new DirtyNodes(view);
}

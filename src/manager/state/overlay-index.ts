/** Counts the nodes whose overlay needs attention, so that a plan need not visit the nodes to learn that there are none. */
import type { ClusterNode } from '../../model/objects.ts';
import { isOverlayDead } from '../../model/status/node-conditions.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

/**
 * Whether the node must have peers although it may have no task: to find out that it has to dial out, to have a relay, and
 * to see whose fault its isolation is and when it ends.
 */
export function needsPeers({ status, description: { overlay } }: ClusterNode): boolean {
  return status.state !== 'down' && (overlay?.isBehindNat === true || overlay?.isolated !== undefined);
}

export class OverlayIndex implements DerivedState<'node'> {
  readonly tables = ['node'] as const;
  #needingPeers = 0;
  #dead = 0;

  constructor(view: StateView) {
    for (const node of view.all('node')) this.#count(node, 1);
  }

  /** Whether the nodes join the ingress network even if no service uses it. */
  get needsIngress(): boolean {
    return this.#needingPeers > 0;
  }

  get hasDeadOverlay(): boolean {
    return this.#dead > 0;
  }

  changed(change: Change<'node'>): void {
    this.#count(change.before, -1);
    this.#count(change.after, 1);
  }

  #count(node: ClusterNode | null, by: 1 | -1): void {
    if (node === null) return;
    if (needsPeers(node)) this.#needingPeers += by;
    if (isOverlayDead(node.description, ['plain', 'encrypted'])) this.#dead += by;
  }
}

/** For `view.derived`. */
export function overlayIndex(view: StateView): OverlayIndex {
  return new OverlayIndex(view);
}

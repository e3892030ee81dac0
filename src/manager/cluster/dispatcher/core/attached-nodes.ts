/** An incrementally maintained index of the nodes on each network. */
import type { NetworkId, NodeId } from '../../../../model/ids.ts';
import type { ClusterNode } from '../../../../model/objects.ts';
import type { Change } from '../../../state/actions.ts';
import type { Follower, StateView } from '../../../state/view.ts';

class AttachmentIndex implements Follower {
  readonly nodes = new Map<NetworkId, Set<NodeId>>();

  constructor(view: StateView) {
    for (const node of view.all('node')) this.#put(node, true);
  }

  changed({ table, before, after }: Change): void {
    if (table !== 'node' || before?.attachments === after?.attachments) return;
    if (before !== null) this.#put(before, false);
    if (after !== null) this.#put(after, true);
  }

  #put({ id, attachments }: ClusterNode, isAttached: boolean): void {
    for (const { networkId } of attachments) {
      const nodes = this.nodes.getOrInsertComputed(networkId, () => new Set());
      if (isAttached) nodes.add(id);
      else nodes.delete(id);
      if (nodes.size === 0) this.nodes.delete(networkId);
    }
  }
}

const attachmentIndex = (view: StateView): AttachmentIndex => new AttachmentIndex(view);

export function attachedNodes(view: StateView, id: NetworkId): Iterable<NodeId> {
  return view.derived(attachmentIndex).nodes.get(id) ?? [];
}

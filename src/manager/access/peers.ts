/** Which nodes may call a manager: those with a certificate that were not removed. */
import { SwarmdError } from '../../base/errors.ts';
import type { Cluster } from '../../model/objects.ts';
import type { PeerIdentity, RpcContext } from '../../rpc/types.ts';
import type { StateView } from '../state/view.ts';
import type { NodeId } from '../../model/ids.ts';

/** The message that a removed node gets. */
export const REMOVED_NODE =
  'this node was removed from the cluster; run "swarmd leave --force" on it, then join again';

/** The removed nodes whose certificates have not expired yet. */
export class BlockedNodes {
  readonly #view: StateView;
  #list: Cluster['blockedNodes'] | null = null;
  #ids: ReadonlySet<string> = new Set();

  constructor(view: StateView) {
    this.#view = view;
  }

  /** Returns the same set object until the ids change. */
  ids(): ReadonlySet<string> {
    const [cluster] = this.#view.all('cluster');
    if (cluster !== undefined && cluster.blockedNodes !== this.#list) {
      this.#list = cluster.blockedNodes;
      this.#ids = new Set(cluster.blockedNodes.map((blocked) => blocked.id));
    }
    return this.#ids;
  }

  /** Calls `listener` with the ids now, and returns a function that calls it again if they have changed. */
  notifier(listener: (nodeIds: readonly string[]) => void): () => void {
    let notified: ReadonlySet<string> | null = null;
    const check = (): void => {
      const ids = this.ids();
      if (ids === notified) return;
      notified = ids;
      listener([...ids]);
    };
    check();
    return check;
  }

  has(nodeId: string): boolean {
    return this.ids().has(nodeId);
  }

  /** Throws PERMISSION_DENIED for a removed node. */
  rejectIfBlocked(peer: PeerIdentity | null): void {
    if (peer === null || !this.has(peer.nodeId)) return;
    throw new SwarmdError('PERMISSION_DENIED', REMOVED_NODE, { details: { reason: 'removed' } });
  }
}

/** The node id of the peer's certificate; UNAUTHENTICATED without one. */
export function requirePeer(context: RpcContext): NodeId {
  const { peer } = context.connection;
  if (peer === null)
    throw new SwarmdError('UNAUTHENTICATED', 'a node certificate is needed; join the cluster first');
  return peer.nodeId as NodeId;
}

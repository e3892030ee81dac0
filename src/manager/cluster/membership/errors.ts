/** Errors about cluster membership: no leader, a leader of an older version, and removed nodes. */
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import { parseParams } from '../../../model/validation/api-schema.ts';
import type { Cluster } from '../../../model/objects.ts';
import { parseServiceSpec } from '../../../model/validation/service.ts';
import { unsupportedPart } from '../../../model/unsupported.ts';
import type { RaftStatus } from '../../../raft/types.ts';
import type { PeerIdentity } from '../../../rpc/types.ts';
import type { LeaderMethod } from '../../api/methods.ts';
import type { StateView } from '../../state/view.ts';

/** The message that a removed node gets. */
export const REMOVED_NODE =
  'this node was removed from the cluster; run "swarmd leave --force" on it, then join again';

/** The error for a cluster without a leader. Its details give the number of voters and the quorum. */
export function noLeaderError({ members, memberId }: RaftStatus): SwarmdError {
  const voters = members.filter((member) => member.voter).length;
  const needed = Math.floor(voters / 2) + 1;
  if (!members.some((member) => member.id === memberId)) {
    return new SwarmdError(
      'NO_LEADER',
      'this manager is not a member of the Raft cluster; wait until the leader has added it, or try another manager',
      { details: { voters, needed } },
    );
  }
  return new SwarmdError(
    'NO_LEADER',
    `The swarm does not have a leader: ${needed} of ${voters} managers must be up and reach one another. Start the managers that are down, or check the network between them`,
    { details: { voters, needed } },
  );
}

/**
 * Translates the leader's error for a forwarded call. During an upgrade, an older leader may reject something that this
 * version supports; the error then advises upgrading rather than blaming the input.
 */
export function translateLeaderError(error: unknown, method: LeaderMethod, params: unknown): unknown {
  const unsupported = unsupportedPart(error);
  if (unsupported === null || !isSupportedLocally(method, params)) return error;
  return new SwarmdError(
    'FAILED_PRECONDITION',
    `the leader runs an older version that does not support this request; upgrade all managers, then try again (leader's error: ${errorMessage(error)})`,
    { details: { unsupported }, cause: error },
  );
}

function isSupportedLocally(method: LeaderMethod, params: unknown): boolean {
  try {
    const { spec, services } = parseParams(method, params) as {
      readonly spec?: unknown;
      readonly services?: readonly { readonly spec?: unknown }[];
    };
    if (method === 'service.deploy') return services?.every((one) => parseServiceSpec(one.spec).ok) === true;
    return !/^service\.(?:create|update)$/.test(method) || parseServiceSpec(spec).ok;
  } catch {
    return false;
  }
}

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

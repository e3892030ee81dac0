/** Refusals about the group of managers: no leader, one of an older version, and nodes that were removed. */
import { SwarmdError } from '../../base/errors.ts';
import { parseParams } from '../../model/validation/api-schema.ts';
import type { Cluster } from '../../model/objects.ts';
import { parseServiceSpec } from '../../model/validation/service.ts';
import type { RaftStatus } from '../../raft/types.ts';
import type { PeerIdentity } from '../../rpc/types.ts';
import type { LeaderMethod } from '../api/methods.ts';
import type { StateView } from '../state/view.ts';

/** What a node that was removed is told. */
export const REMOVED_NODE =
  'this node was removed from the cluster; run "swarmd leave --force" on it, then join again';

/** Why no change can be made now, and what would help. `details`: voters, and how many of them are needed. */
export function noLeaderError({ members, memberId }: RaftStatus): SwarmdError {
  const voters = members.filter((member) => member.voter).length;
  const needed = Math.floor(voters / 2) + 1;
  if (!members.some((member) => member.id === memberId)) {
    return new SwarmdError(
      'NO_LEADER',
      'this manager is not part of the group of managers yet (or any more); wait until the leader added it, or ask another manager',
      { details: { voters, needed } },
    );
  }
  return new SwarmdError(
    'NO_LEADER',
    `The swarm does not have a leader: ${needed} of ${voters} managers must be up and reach one another. Start the managers that are down, or check the network between them`,
    { details: { voters, needed } },
  );
}

/** How a manager refuses what it has never heard of. */
const UNHEARD_OF = /^there is no API method |: unknown field; | has no parameter /;

/**
 * What the leader threw at a call that was forwarded to it. Where it does not know what this version does, in the middle of an
 * upgrade, the error says that instead of calling it a mistake.
 */
export function leaderRefusal(error: unknown, method: LeaderMethod, params: unknown): unknown {
  if (!(error instanceof SwarmdError) || !UNHEARD_OF.test(error.message) || !isKnownHere(method, params))
    return error;
  return new SwarmdError(
    'FAILED_PRECONDITION',
    `the manager that leads is of an older version and does not know this yet; upgrade all managers, then try again (it said: ${error.message})`,
    { cause: error },
  );
}

function isKnownHere(method: LeaderMethod, params: unknown): boolean {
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

/** The nodes that were removed from the cluster and whose certificates have not ended yet. */
export class BlockedNodes {
  readonly #view: StateView;
  #list: Cluster['blockedNodes'] | null = null;
  #ids: ReadonlySet<string> = new Set();

  constructor(view: StateView) {
    this.#view = view;
  }

  /** Their ids; the same set until it changes. */
  ids(): ReadonlySet<string> {
    const [cluster] = this.#view.all('cluster');
    if (cluster !== undefined && cluster.blockedNodes !== this.#list) {
      this.#list = cluster.blockedNodes;
      this.#ids = new Set(cluster.blockedNodes.map((blocked) => blocked.id));
    }
    return this.#ids;
  }

  /** Tells the ids at once, and again whenever the function that is returned finds others. */
  teller(tell: (nodeIds: readonly string[]) => void): () => void {
    let told: ReadonlySet<string> | null = null;
    const look = (): void => {
      const ids = this.ids();
      if (ids === told) return;
      told = ids;
      tell([...ids]);
    };
    look();
    return look;
  }

  has(nodeId: string): boolean {
    return this.ids().has(nodeId);
  }

  /** Throws PERMISSION_DENIED for a node that was removed. */
  refuse(peer: PeerIdentity | null): void {
    if (peer === null || !this.has(peer.nodeId)) return;
    throw new SwarmdError('PERMISSION_DENIED', REMOVED_NODE, { details: { reason: 'removed' } });
  }
}

/**
 * Writes the entries that daemons deliver: calls that change no cluster state, and denials.
 * Invariants: an entry is recorded once however often it is delivered. The node of a record is the one that sent it, and
 * a worker's record names no object and counts towards that worker's share.
 */
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import type { DeliveredEntry } from '../../../model/audit/record.ts';
import { deliverySchema } from '../../../model/validation/audit.ts';
import type { PeerIdentity, RpcHandlers } from '../../../rpc/types.ts';
import { commit } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { LeaderForwarder } from '../../calls/forwarding/leader-forwarder.ts';
import type { Action } from '../../state/actions.ts';
import { isAuditing, nodeName } from './changes.ts';
import { recordAction } from './records.ts';
import { type BlockedNodes, requirePeer } from '../../access/peers.ts';

export const AUDIT_METHOD = 'audit.deliver';
const FORWARDED_METHOD = 'audit.deliver.forwarded';

type Sender = Pick<PeerIdentity, 'nodeId' | 'role'>;

export interface DeliveryDependencies {
  readonly calls: Pick<LeaderForwarder, 'atLeader'>;
  api(): ApiContext;
}

/** Resolves once the entries are committed, or at once in a cluster that has no audit log yet. */
export async function deliverEntries(
  manager: DeliveryDependencies,
  sender: Sender,
  entries: unknown,
  signal: AbortSignal,
): Promise<null> {
  const { view } = manager.api();
  // A manager that is still loading its state does not know the level.
  if (view.count('cluster') > 0 && !isAuditing(view)) return null;
  await manager.calls.atLeader<unknown>(signal, {
    local: () => writeEntries(manager.api(), sender, entries, signal),
    remote: (connection) => connection.call(FORWARDED_METHOD, { sender, entries }, { signal }),
  });
  return null;
}

/** Runs on the leader. */
export async function writeEntries(
  context: ApiContext,
  { nodeId, role }: Sender,
  entries: unknown,
  signal: AbortSignal,
): Promise<null> {
  const { view } = context;
  const parsed = deliverySchema.safeParse(entries);
  if (!parsed.success) throw invalidArgument('the audit entries are malformed');
  const node = nodeName(view, nodeId);
  const actions = (parsed.data as DeliveredEntry[]).flatMap(({ id: own, entry }): Action[] => {
    // With the sender in the id, no node can take the ids of another.
    const id = `${nodeId}${own}`;
    if (view.get('audit', id) !== undefined) return [];
    if (role === 'manager') return [recordAction(id, { ...entry, node })];
    const { stack: _claimed, ...rest } = entry;
    return [recordAction(id, { ...rest, objects: [], node, reportedByWorker: true }, nodeId)];
  });
  if (actions.length > 0 && isAuditing(view)) await commit(context, actions, signal);
  return null;
}

export function auditCalls(
  manager: DeliveryDependencies & { readonly blocked: BlockedNodes },
): RpcHandlers['calls'] {
  return {
    [AUDIT_METHOD]: (entries, context) => {
      requirePeer(context);
      const { nodeId, role } = context.connection.peer as PeerIdentity;
      manager.blocked.rejectIfBlocked(context.connection.peer);
      // The certificate of a demoted manager is still valid.
      const isManager = role === 'manager' && manager.api().view.get('node', nodeId)?.manager !== undefined;
      return deliverEntries(manager, { nodeId, role: isManager ? role : 'worker' }, entries, context.signal);
    },
    [FORWARDED_METHOD]: (params, { connection: { peer }, signal }) => {
      if (peer?.role !== 'manager') throw new SwarmdError('PERMISSION_DENIED', 'only managers may do this');
      manager.blocked.rejectIfBlocked(peer);
      const { sender, entries } = params as { readonly sender: Sender; readonly entries: unknown };
      return writeEntries(manager.api(), sender, entries, signal);
    },
  };
}

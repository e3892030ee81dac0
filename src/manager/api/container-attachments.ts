/** The API calls that any node may make, even a worker: connecting and disconnecting its own standalone containers. */
import { SwarmdError } from '../../base/errors.ts';
import type { PeerIdentity } from '../../rpc/types.ts';

/** The RPC method that carries these calls. */
export const OWN_CONTAINERS_METHOD = 'node.containers';

/** Whether a node may make this API call for itself. */
export function isForOwnContainers(method: unknown): method is 'network.connect' | 'network.disconnect' {
  return method === 'network.connect' || method === 'network.disconnect';
}

/** The API call that `peer` requests, forced to apply to `peer` itself whichever node it names. */
export function ownContainersCall(
  peer: PeerIdentity | null,
  request: unknown,
): { readonly method: string; readonly params: unknown } {
  const { method, params } = (request ?? {}) as Readonly<Record<string, unknown>>;
  if (peer === null || !isForOwnContainers(method))
    throw new SwarmdError('PERMISSION_DENIED', 'a node may only connect or disconnect its own containers');
  return { method, params: { ...(params as object | null), node: peer.nodeId } };
}

/** PURE: who else is on a network. */
import type { AssignedNetwork, NetworkRecord, PeerRecord } from './wire.ts';

/** The network with those of `nodes` that are on it, but for `ownNode`, by id. */
export function withPeers(
  network: NetworkRecord,
  nodes: Iterable<PeerRecord>,
  ownNode: string,
): AssignedNetwork {
  const peers: AssignedNetwork['peers'][number][] = [];
  for (const { nodeId, address, attachments, wireguardKey, down } of nodes) {
    const theirs = attachments.find(({ networkId }) => networkId === network.id);
    if (theirs === undefined || nodeId === ownNode) continue;
    peers.push({
      nodeId,
      address,
      gateway: theirs.address,
      ...(theirs.address6 === undefined ? {} : { gateway6: theirs.address6 }),
      ...(network.encrypted && wireguardKey !== undefined ? { wireguardKey } : {}),
      ...(down ? { down } : {}),
    });
  }
  return { ...network, peers: peers.sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1)) };
}

/** Computes a node's peers on a network. */
import type { AttachedContainer } from '../objects.ts';
import type { AssignedNetwork, ContainerRecord, NetworkRecord, PeerRecord } from '../session/messages.ts';
import { isTunnelled } from './overlay-report.ts';

/** The standalone containers that have an address on network `id`. */
export function containersOn(id: string, containers: readonly AttachedContainer[] = []): ContainerRecord[] {
  return containers.flatMap(({ networkId, ...record }) =>
    networkId === id && record.address !== '' ? [record] : [],
  );
}

/**
 * `nodes` without those whose address now belongs to another node, as after a machine left and joined again. Frames for such a
 * node would loop back into its successor, or enter the wrong tunnel.
 */
function withoutReplaced(nodes: readonly PeerRecord[], ownNode: string): PeerRecord[] {
  const ownAddress = nodes.find(({ nodeId }) => nodeId === ownNode)?.address;
  const live = new Set(nodes.filter(({ down }) => down !== true).map(({ address }) => address));
  return nodes.filter(({ address, down }) => down !== true || (address !== ownAddress && !live.has(address)));
}

/** Adds to the network its peers: the `nodes` attached to it except `ownNode`, sorted by ID. */
export function withPeers(
  network: NetworkRecord,
  nodes: Iterable<PeerRecord>,
  ownNode: string,
): AssignedNetwork {
  const members = [...nodes].filter(({ attachments }) =>
    attachments.some(({ networkId }) => networkId === network.id),
  );
  const own = members.find(({ nodeId }) => nodeId === ownNode);
  const peers: AssignedNetwork['peers'][number][] = [];
  for (const peer of withoutReplaced(members, ownNode)) {
    const { nodeId, address, attachments, wireguardKey, overlay, down, containers: all } = peer;
    const theirs = attachments.find(({ networkId }) => networkId === network.id);
    if (theirs === undefined || nodeId === ownNode) continue;
    const containers = containersOn(network.id, all);
    const tunnelled = own !== undefined && isTunnelled(own, peer);
    peers.push({
      nodeId,
      address,
      gateway: theirs.address,
      ...(theirs.address6 === undefined ? {} : { gateway6: theirs.address6 }),
      ...((network.encrypted || tunnelled) && wireguardKey !== undefined ? { wireguardKey } : {}),
      ...(overlay && { overlay }),
      ...(tunnelled && { isTunnelled: true }),
      ...(down ? { down } : {}),
      ...(containers.length === 0 ? {} : { containers }),
    });
  }
  const { overlay } = own ?? {};
  return {
    ...network,
    ...(overlay && { overlay }),
    peers: peers.sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1)),
  };
}

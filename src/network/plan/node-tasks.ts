/**
 * Opens the ports of this node's tasks that are known on a network by the node's address.
 *
 * Connections to them end in the host's INPUT chain, where firewalls drop what they do not know. These rules mark those
 * that come from the network's tasks and nodes, and one iptables rule accepts the mark (iptables.ts).
 */
import { isIP } from 'node:net';
import type { EndpointRecord } from '../../model/session/messages.ts';
import type { RoutingState } from '../../worker/types.ts';
import { endpointsByNode } from './endpoints.ts';
import { bridgeName, type FamilyNetwork } from './family.ts';
import type { TablePart } from './filter.ts';
import { type NftSet, plainSet } from './nft.ts';

export const NODE_TASK_MARK = '0x5f000000';

/** The known ports of such tasks, as `tcp . 80`, by network id. */
export function nodeTaskPorts(
  { endpoints, networks }: RoutingState,
  nodeId: string,
): Map<string, Set<string>> {
  const found = new Map<string, Set<string>>();
  for (const endpoint of endpointsByNode.of(endpoints).get(nodeId) ?? []) {
    for (const { networkId, address } of endpoint.networks) {
      if (address !== '' || !networks.has(networkId) || networks.get(networkId)?.driver !== undefined)
        continue;
      for (const port of portsOf(endpoint))
        found.set(networkId, (found.get(networkId) ?? new Set<string>()).add(port));
    }
  }
  return found;
}

function portsOf({ ports, selectedBy = [] }: EndpointRecord): string[] {
  return [
    ...ports.map(({ protocol, hostPort }) => `${protocol} . ${hostPort}`),
    ...selectedBy.flatMap(({ targets }) =>
      targets.map(({ protocol, nodePort, target }) => `${protocol} . ${nodePort ?? target}`),
    ),
  ];
}

/** The marking rules of one family; nothing if there is no such port. */
export function nodeTaskMarks(
  ports: ReadonlyMap<string, ReadonlySet<string>>,
  networks: readonly FamilyNetwork[],
): TablePart {
  const sets: [string, NftSet][] = [];
  const rules: string[] = [];
  for (const network of networks) {
    const own = ports.get(network.id);
    if (own === undefined) continue;
    const { family, vni, peers } = network;
    const nodes = peers
      .map(({ address }) => address)
      .filter((one) => isIP(one) === (family === 'ip' ? 4 : 6));
    sets.push(
      [`node_ports_${vni}`, plainSet('inet_proto . inet_service', own)],
      [`node_peers_${vni}`, plainSet(family === 'ip' ? 'ipv4_addr' : 'ipv6_addr', nodes)],
    );
    const mark = `ct state new meta l4proto . th dport @node_ports_${vni} meta mark set ${NODE_TASK_MARK}`;
    rules.push(`iifname "${bridgeName(network)}" ${mark}`, `${family} saddr @node_peers_${vni} ${mark}`);
  }
  const hook = 'type filter hook input priority -10';
  return { sets, chains: rules.length === 0 ? [] : [['node_tasks', { hook, rules }]] };
}

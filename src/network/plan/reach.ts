/**
 * Plans the rules that route between the networks of Kubernetes stacks (ADR 118).
 *
 * - One chain, before all others, marks the packets that tasks address to these networks, and marks as allowed those whose
 *   stack may reach the destination. The other rules, and the host's firewall, go by that mark.
 * - The caller's node routes a request, and the callee's node the reply. Each sees the other direction bridged.
 * - A pod with a published port or a route has its default route on the ingress network. Its packets get its own address.
 * - Stacks with the same patterns share one set, so the rules grow with the number of stacks and not with its square.
 */
import type { MemberRecord } from '../../model/network/policy-members.ts';
import { reaches } from '../../model/network/reach.ts';
import type { AssignedNetwork } from '../../model/session/messages.ts';
import { bareAddress, bridgeName } from './family.ts';
import type { TablePart } from './filter.ts';
import { type NftChain, type NftSet, plainSet } from './nft.ts';
import type { KernelFeatures } from './types.ts';

/** The first octet of the marks. */
export const REACH_MARK = '0x5c000000';
export const REACH_MASK = '0xff000000';
const ALLOWED = '0x5c000001';

/** What the base chains of the IPv4 table get. */
export interface ReachRules {
  readonly prerouting: readonly string[];
  readonly forward: readonly string[];
  readonly postrouting: readonly string[];
}

const NO_RULES: ReachRules = { prerouting: [], forward: [], postrouting: [] };

/** The networks between which the node routes; none unless there are several. */
export function podNetworks(networks: Iterable<AssignedNetwork>): AssignedNetwork[] {
  const found = [...networks].filter(({ reach }) => reach !== undefined);
  return found.length < 2 ? [] : found.sort((a, b) => a.vni - b.vni);
}

export function reachRules(networks: readonly AssignedNetwork[], features: KernelFeatures): ReachRules {
  if (podNetworks(networks).length === 0) return NO_RULES;
  const routed = `meta mark ${ALLOWED} ip daddr @reach_networks`;
  return {
    prerouting: [`meta mark ${ALLOWED} meta l4proto { tcp, udp, sctp } ip daddr vmap @host`],
    forward: [`${routed} accept`],
    // Translating the source to itself forestalls the masquerading of its subnet, also where the callee's node bridges the
    // request. Without bridge netfilter, only masquerading brings the reply back through this node's rules.
    postrouting: features.bridgeNetfilter
      ? [
          `${routed} snat to ip saddr map @reach_sources`,
          `meta mark and ${REACH_MASK} == ${REACH_MARK} ip daddr @reach_networks snat to ip saddr`,
        ]
      : [],
  };
}

function map(type: string, elements: ReadonlyMap<string, string>): NftSet {
  return { kind: 'map', options: [`type ${type}`], elements };
}

function subnetSet(networks: readonly AssignedNetwork[]): NftSet {
  return plainSet(
    'ipv4_addr',
    networks.map(({ subnet }) => subnet),
    'flags interval',
  );
}

/** The sets and chains that {@link reachRules} needs. `tasks` are those of this node. */
export function reachPart(
  networks: ReadonlyMap<string, AssignedNetwork>,
  tasks: readonly MemberRecord[],
): TablePart {
  const all = podNetworks(networks.values());
  if (all.length === 0) return { sets: [], chains: [] };
  const sets: [string, NftSet][] = [['reach_networks', subnetSet(all)]];
  const chains: [string, NftChain][] = [];
  const verdicts = new Map<AssignedNetwork | undefined, string>();
  const groups = Map.groupBy(all, ({ reach, encrypted }) => `${encrypted} ${reach?.patterns.join()}`);
  for (const group of groups.values()) {
    const first = group[0] as AssignedNetwork;
    const name = `reach_${first.vni}`;
    sets.push([name, subnetSet(all.filter((other) => reaches(first, other)))]);
    chains.push([name, { hook: '', rules: [`ip daddr @${name} meta mark set ${ALLOWED}`] }]);
    for (const network of group) verdicts.set(network, `goto ${name}`);
  }
  const [callers, sources] = [new Map<string, string>(), new Map<string, string>()];
  for (const task of tasks) {
    const own = task.networks.find(({ networkId }) => verdicts.has(networks.get(networkId)));
    if (own === undefined || own.address === '') continue;
    for (const { networkId, address } of task.networks) {
      const network = networks.get(networkId);
      if (network === undefined || network.driver !== undefined || verdicts.has(network) || address === '')
        continue;
      const verdict = verdicts.get(networks.get(own.networkId)) as string;
      callers.set(`"${bridgeName(network)}" . ${bareAddress(address)}`, verdict);
      sources.set(bareAddress(address), bareAddress(own.address));
    }
  }
  const bridges = new Map(all.map((one) => [`"${bridgeName(one)}"`, verdicts.get(one) as string]));
  sets.push(
    ['reach_bridges', map('ifname : verdict', bridges)],
    ['reach_callers', map('ifname . ipv4_addr : verdict', callers)],
    ['reach_sources', map('ipv4_addr : ipv4_addr', sources)],
  );
  const rules = [
    'ip daddr != @reach_networks accept',
    'iifname != @bridges accept',
    `meta mark set ${REACH_MARK}`,
    'iifname vmap @reach_bridges',
    'iifname . ip saddr vmap @reach_callers',
  ];
  // Before the engine's rules of the priority `raw`, which drop what comes to a container from another interface.
  return {
    sets,
    chains: [...chains, ['reach', { hook: 'type filter hook prerouting priority -310', rules }]],
  };
}

/**
 * Plans the nftables rules that filter traffic forwarded to and from task networks.
 *
 * - A packet of an established connection is accepted by the first rule.
 * - Networks cannot reach one another, except as reach.ts allows, and internal networks cannot reach the outside.
 * - On the ingress network a task is reachable only from nodes, at the ports that its service publishes, and from the
 *   tasks to which the engine gives that address: those of its project's networks, and its neighbours on the node.
 */
import { isBound } from '../../model/network/port-addresses.ts';
import type { EndpointRecord, ServiceRecord } from '../../model/session/messages.ts';
import type { PortConfig } from '../../model/spec.ts';
import { publishedTasks } from './selectors.ts';
import { bridgeName, type FamilyNetwork } from './family.ts';
import { type NftChain, type NftSet, plainSet } from './nft.ts';
import type { RuleSettings } from './types.ts';

/** Sets and chains to add to a table. */
export interface TablePart {
  readonly sets: readonly (readonly [string, NftSet])[];
  readonly chains: readonly (readonly [string, NftChain])[];
}

/** Neighbour discovery and multicast listener reports are bridged, and so pass the forward hook. */
export const LINK_CONTROL = 'icmpv6 type 130-143 accept';

/** The forward hook of one family. `rejectRules` reject connections to virtual IPs that have no task. */
export function forwardFilter(
  networks: readonly FamilyNetwork[],
  rejectRules: readonly string[],
  reachRules: readonly string[] = [],
): TablePart {
  const names = (some: readonly FamilyNetwork[]): string[] => some.map((one) => `"${bridgeName(one)}"`);
  const ingress = networks.find((network) => network.ingress);
  const toIngress = ingress === undefined ? null : ingressFilter(ingress, networks);
  const rules = [
    'ct state established,related accept',
    ...rejectRules,
    'oifname @ingress goto to_ingress',
    'iifname . oifname @within accept',
    'iifname @internal drop',
    'oifname @internal drop',
    ...reachRules,
    // A port that the engine publishes in host mode.
    'ct status dnat accept',
    'iifname @bridges oifname @bridges drop',
  ];
  return {
    sets: [
      ['bridges', plainSet('ifname', names(networks))],
      ['internal', plainSet('ifname', names(networks.filter(({ internal }) => internal)))],
      ['ingress', plainSet('ifname', names(ingress === undefined ? [] : [ingress]))],
      [
        'within',
        plainSet(
          'ifname . ifname',
          names(networks).map((name) => `${name} . ${name}`),
        ),
      ],
      ...(toIngress?.sets ?? []),
    ],
    chains: [
      ['to_ingress', { hook: '', rules: toIngress?.rules ?? [] }],
      ['forward', { hook: 'type filter hook forward priority -10', rules }],
    ],
  };
}

/**
 * Traffic from a node is accepted on any port. That node has checked the connection itself, and may know of a task
 * earlier or longer than this node does: a dropped packet would fail a request during an update.
 */
function ingressFilter(
  ingress: FamilyNetwork,
  networks: readonly FamilyNetwork[],
): {
  readonly sets: TablePart['sets'];
  readonly rules: readonly string[];
} {
  const { family } = ingress;
  const members = networks.filter(({ project }) => project).map((network) => memberSet(network, []));
  return {
    sets: [
      [
        'gateways',
        plainSet(
          'ether_addr',
          ingress.peers.map(({ mac }) => mac),
        ),
      ],
      exposedSet(family, []),
      ...members,
      restrictedSet(family, []),
      neighbourMap(family, new Map()),
    ],
    rules: [
      'ct status dnat accept',
      'iifname != @ingress drop',
      'ether saddr @gateways accept',
      `${family} daddr . meta l4proto . th dport @exposed accept`,
      ...members.map(
        ([name]) => `${family} saddr @${name} ${family} daddr @${name} ${family} daddr != @restricted accept`,
      ),
      `${family} daddr != @restricted ${family} daddr vmap @neighbours`,
      // Name resolution.
      ...['daddr', 'saddr'].map(
        (end) =>
          `${family} ${end} ${ingress.gateway} meta l4proto { tcp, udp } th ${end === 'daddr' ? 'dport' : 'sport'} 53 accept`,
      ),
      ...(family === 'ip6' ? [LINK_CONTROL] : []),
      'drop',
    ],
  };
}

/** The tasks whose policy restricts their callers. Other tasks must not get around it on the ingress network. */
export function restrictedSet(family: 'ip' | 'ip6', addresses: readonly string[]): [string, NftSet] {
  return ['restricted', plainSet(family === 'ip' ? 'ipv4_addr' : 'ipv6_addr', addresses)];
}

function memberSet({ family, vni }: FamilyNetwork, addresses: readonly string[]): readonly [string, NftSet] {
  return [`members_${vni}`, plainSet(family === 'ip' ? 'ipv4_addr' : 'ipv6_addr', addresses)];
}

/**
 * The ingress addresses of the tasks on each project network. The engine gives them out for host names, and programs
 * advertise them as their own, so they must work between tasks that reach each other anyway.
 */
export function projectMembers(
  tasks: readonly EndpointRecord[],
  ingress: FamilyNetwork,
  networks: ReadonlyMap<string, FamilyNetwork>,
): TablePart {
  const members = new Map<FamilyNetwork, string[]>();
  for (const task of tasks) {
    const onIngress = task.networks.find(({ networkId }) => networkId === ingress.id);
    const address = onIngress === undefined ? '' : ingress.addressOf(onIngress);
    if (address === '') continue;
    for (const attachment of task.networks) {
      const network = networks.get(attachment.networkId);
      if (network?.project === true && attachment.address !== '')
        members.getOrInsert(network, []).push(address);
    }
  }
  return { sets: Array.from(members, ([network, addresses]) => memberSet(network, addresses)), chains: [] };
}

function neighbourMap(
  family: 'ip' | 'ip6',
  elements: ReadonlyMap<string, string>,
): readonly [string, NftSet] {
  const options = [`type ${family === 'ip' ? 'ipv4_addr' : 'ipv6_addr'} : verdict`];
  return ['neighbours', { kind: 'map', options, elements }];
}

/**
 * The engine resolves the host name of a container on the same node to its ingress address, if the caller has one too.
 * That address leads on to the task's own, so it is open to those of this node's `tasks` that are on the same network.
 */
export function neighbours(
  tasks: readonly EndpointRecord[],
  ingress: FamilyNetwork,
  networks: ReadonlyMap<string, FamilyNetwork>,
): TablePart {
  const { family } = ingress;
  const callers = new Map<string, string[]>();
  const firstOf = new Map<string, string>();
  for (const task of tasks) {
    const onIngress = task.networks.find(({ networkId }) => networkId === ingress.id);
    const address = onIngress === undefined ? '' : ingress.addressOf(onIngress);
    if (address === '') continue;
    for (const [index, { networkId }] of task.networks.filter((one) => one !== onIngress).entries()) {
      const network = networks.get(networkId);
      if (network === undefined || network.project) continue;
      const name = `neighbours_${network.vni}`;
      callers.getOrInsert(name, []).push(address);
      if (index === 0) firstOf.set(address, name);
    }
  }
  const shared = new Map([...callers].filter(([, addresses]) => addresses.length > 1));
  const jumps = [...firstOf].flatMap(([address, name]) =>
    shared.has(name) ? [[address, `jump ${name}`] as const] : [],
  );
  const type = family === 'ip' ? 'ipv4_addr' : 'ipv6_addr';
  return {
    sets: [
      neighbourMap(family, new Map(jumps)),
      ...Array.from(shared, ([name, addresses]) => [name, plainSet(type, addresses)] as const),
    ],
    chains: Array.from(shared.keys(), (name) => [
      name,
      { hook: '', rules: [`${family} saddr @${name} accept`] },
    ]),
  };
}

function exposedSet(family: 'ip' | 'ip6', elements: readonly string[]): readonly [string, NftSet] {
  return [
    'exposed',
    plainSet(`${family === 'ip' ? 'ipv4_addr' : 'ipv6_addr'} . inet_proto . inet_service`, elements),
  ];
}

/** The ports of a service's tasks that other tasks may reach on the ingress network. */
export function exposedPorts(
  service: ServiceRecord,
  tasks: readonly EndpointRecord[],
  ingress: FamilyNetwork,
  nodeId: string,
): readonly [string, NftSet] {
  const elements = service.ports
    .filter(({ publishMode }) => publishMode === 'ingress')
    .flatMap((config) =>
      publishedTasks(ingress, tasks, config, nodeId).backends.map(
        ({ address, port = config.targetPort }) => `${address} . ${config.protocol} . ${port}`,
      ),
    );
  return exposedSet(ingress.family, elements);
}

/** For the IPv6 table, where the ingress network has no IPv6: tasks could still reach one another at link-local addresses. */
export function linkLocalFilter(ingress: FamilyNetwork): TablePart {
  const rules = [`oifname "${bridgeName(ingress)}" drop`];
  return { sets: [], chains: [['link_local', { hook: 'type filter hook forward priority -10', rules }]] };
}

/** The filter of the bridge table. `ingress` has the ingress network once for each of its families. */
export function bridgeFilter(ingress: readonly FamilyNetwork[], settings: RuleSettings): TablePart {
  const [first] = ingress;
  if (first === undefined) return { sets: [], chains: [] };
  const rules = [
    // Nodes are trusted by their MAC address, so tasks must not spoof it.
    'ether saddr @gateways iifname != "vx*" drop',
    // If bridged packets bypass the forward hook, all traffic between tasks on this network is dropped.
    ...(settings.features.bridgeNetfilter ? [] : ingress).map(
      ({ family, subnet, gateway }) =>
        `${family} daddr ${subnet} ${family} saddr != ${gateway} ${family} daddr != ${gateway} ether saddr != @gateways ether daddr != @gateways drop`,
    ),
  ];
  return {
    sets: [['gateways', plainSet('ether_addr', [first.mac, ...first.peers.map(({ mac }) => mac)])]],
    chains: [['ingress_guard', { hook: 'type filter hook prerouting priority -200', rules }]],
  };
}

/**
 * Protects the IPv4 loopback address, before replies get their original address back. `route_localnet` on the ingress
 * bridge would let tasks reach the host's loopback services. Also, engines before 28 translate a neighbour's packet to
 * 127.0.0.1 like the host's own, which would expose a host-mode port bound to that address.
 */
export function loopbackGuard(): TablePart {
  const rules = ['iifname "sw*" drop', 'iifname != "lo" meta l4proto . th dport @bound_ports drop'];
  return {
    sets: [boundPorts([])],
    chains: [
      ['to_loopback', { hook: '', rules }],
      [
        'guard',
        {
          hook: 'type filter hook prerouting priority -300',
          rules: ['ip daddr 127.0.0.0/8 goto to_loopback'],
        },
      ],
    ],
  };
}

/** Those of the ports that {@link loopbackGuard} protects. */
export function boundPorts(ports: readonly PortConfig[]): readonly [string, NftSet] {
  const elements = ports
    .filter((port) => isBound(port) && port.publishedPort !== 0)
    .map(({ protocol, publishedPort }) => `${protocol} . ${publishedPort}`);
  return ['bound_ports', plainSet('inet_proto . inet_service', elements)];
}

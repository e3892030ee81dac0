/**
 * Plans the routing mesh: any node accepts a connection to a published port, and the task sees the client's address.
 *
 * The entry node applies DNAT and routes the packets through the task's node. That node marks the connection with the
 * entry node, and policy routing sends the replies back through it.
 * - Tasks on the entry node are preferred.
 * - Only clients that nodes reach by another path (nodes and tasks) are masqueraded; without policy routing, all are.
 * - Between IPv6 nodes, so are IPv4 clients that are passed on to another node.
 */
import { isIP } from 'node:net';
import { Grouping, type Groups } from '../../base/incremental/grouping.ts';
import { allPorts, mappingOf } from '../../model/network/port-addresses.ts';
import type { EndpointRecord, ServiceRecord } from '../../model/session/messages.ts';
import type { PortConfig } from '../../model/spec.ts';
import { type Frontend, frontendChain, backendsOn } from './frontends.ts';
import { bridgeName, type FamilyNetwork } from './family.ts';
import { type NftChain, type NftSet, plainSet } from './nft.ts';
import { gatewayRoute, permanentNeighbour, markRule, ownPacketsRule } from './routes.ts';
import type { RoutingEntry } from './operations.ts';
import type { RuleSettings } from './types.ts';
import { publishedTasks } from './selectors.ts';
import { Memo } from './memo.ts';
import { publishedFor } from '../../model/network/entrances.ts';

/** The first octet of mesh connection marks. The rest identifies the entry node, and is 0 on the entry node itself. */
export const MESH_MARK = 0x5d000000;
export const MESH_MASK = '0xff000000';
const ENTERED_HERE = `0x${MESH_MARK.toString(16)}`;

/** The part of the rules that the mesh adds whatever the services are. */
export interface MeshPlan {
  readonly sets: readonly (readonly [string, NftSet])[];
  readonly prerouting: readonly string[];
  readonly output: readonly string[];
  readonly postrouting: readonly string[];
  readonly chains: readonly (readonly [string, NftChain])[];
  readonly routes: readonly RoutingEntry[];
}

const NOTHING: MeshPlan = {
  sets: [],
  prerouting: [],
  output: [],
  postrouting: [],
  chains: [],
  routes: [],
};

/** Plans the mesh on the ingress network among `networks`; empty if there is none. */
export function planMesh(
  networks: readonly FamilyNetwork[],
  family: 'ip' | 'ip6',
  settings: RuleSettings,
): MeshPlan {
  const ingress = networks.find((network) => network.ingress);
  if (ingress === undefined) return NOTHING;
  const bridge = bridgeName(ingress);
  const nodes = [settings.address, ...ingress.peers.map(({ address }) => address)];
  const known = new Set(nodes.filter((address) => isIP(address) === (family === 'ip' ? 4 : 6)));
  const type = family === 'ip' ? 'ipv4_addr' : 'ipv6_addr';
  const published = portMaps([], family);
  // Gateway addresses are excluded: the DNS server and, for published ports, the proxy serve them.
  const toPublished = `${family} daddr != @networks fib daddr type local meta l4proto . th dport vmap @published`;
  const bound = `fib daddr type local ${family} daddr . meta l4proto . th dport vmap @bound`;
  // A neighbour can address a packet to 127.0.0.1, which must not count as the host's own.
  const outside = family === 'ip' ? 'ip daddr != 127.0.0.0/8 ' : 'ip6 daddr != ::1 ';
  const sent = `ct mark ${ENTERED_HERE} oifname "${bridge}"`;
  const { policyRouting } = settings.features;
  // IPv6 never routes a packet from the loopback address off the loopback device.
  const proxied = family === 'ip' && settings.loopback === true ? '' : outside;
  const own = {
    prerouting: [`${outside}${bound}`, toPublished],
    output: [`${proxied}${bound}`, `${proxied}${toPublished}`],
  };
  if (!policyRouting) return { ...NOTHING, ...own, sets: published, postrouting: [`${sent} masquerade`] };
  const returnPaths = ingress.peers.map((peer) => ({
    ...peer,
    mark: MESH_MARK + hostPart(peer.mac),
  }));
  // A node without an IPv4 route fails the reverse path filter for every IPv4 client, however loose the filter is.
  const hidesClients = family === 'ip' && isIP(settings.address) === 6;
  const relays = plainSet(
    type,
    ingress.peers.map(({ gateway }) => gateway),
  );
  return {
    ...own,
    sets: [
      ...published,
      ...(hidesClients ? [['relays', relays] as const] : []),
      [
        'nodes',
        { kind: 'set', options: [`type ${type}`], elements: new Map([...known].map((one) => [one, ''])) },
      ],
      [
        // The return path's mark by the MAC address of the entry node's bridge.
        'ways',
        {
          kind: 'map',
          options: ['type ether_addr : mark'],
          elements: new Map(returnPaths.map(({ mac, mark }) => [mac, `0x${mark.toString(16)}`])),
        },
      ],
    ],
    postrouting: [
      `${sent} fib saddr type local masquerade`,
      `${sent} ${family} saddr @nodes masquerade`,
      `${sent} ${family} saddr @networks masquerade`,
      ...(hidesClients ? [`${sent} rt ip nexthop @relays masquerade`] : []),
    ],
    chains: [
      [
        'marks',
        {
          hook: 'type filter hook prerouting priority -150',
          rules: [
            // A task may reply through another of its networks, since engines choose its default route themselves.
            `iifname "sw*" ct direction reply ct mark and ${MESH_MASK} == ${ENTERED_HERE} ct mark != ${ENTERED_HERE} meta mark set ct mark`,
            `iifname "${bridge}" ct state new ${family} saddr != ${ingress.subnet} ct mark set ether saddr map @ways`,
          ],
        },
      ],
    ],
    routes: [
      ...returnPaths.flatMap(({ gateway, mac, mark }) => [
        permanentNeighbour(family, gateway, mac, bridge),
        gatewayRoute(family, 'default', gateway, bridge, mark),
        markRule(family, mark, mark),
      ]),
      ownPacketsRule(family, MESH_MARK, Number(MESH_MASK)),
    ],
  };
}

/** A published port. `addresses` are the addresses of this family that it is bound to, or null for all. */
interface MeshFrontend extends Frontend {
  readonly addresses: readonly string[] | null;
}

/** The verdict maps from a port to its chain: `published` for all addresses, `bound` for specific ones. */
export function portMaps(frontends: readonly MeshFrontend[], family: 'ip' | 'ip6'): MeshPlan['sets'] {
  const addressType = family === 'ip' ? 'ipv4_addr' : 'ipv6_addr';
  const [published, bound] = [new Map<string, string>(), new Map<string, string>()];
  for (const { id, addresses } of frontends) {
    const [port, verdict] = [id.replace('-', ' . '), `goto ${frontendChain(id)}`];
    if (addresses === null) published.set(port, verdict);
    for (const address of addresses ?? []) bound.set(`${address} . ${port}`, verdict);
  }
  const type = 'inet_proto . inet_service : verdict';
  return [
    ['published', { kind: 'map', options: [`type ${type}`], elements: published }],
    ['bound', { kind: 'map', options: [`type ${addressType} . ${type}`], elements: bound }],
  ];
}

/** The service's ports in ingress mode, by the id of their frontend. */
function meshPorts(service: ServiceRecord): ReadonlyMap<string, PortConfig> {
  const ports = new Map<string, PortConfig>();
  for (const config of allPorts(service)) {
    const { protocol, publishedPort, publishMode } = config;
    if (publishMode === 'ingress' && publishedPort !== 0)
      ports.getOrInsert(`${protocol}-${publishedPort}`, config);
  }
  return ports;
}

/** The services that publish each port. If there are several, the first gets it. */
export const servicesByPort: Grouping<ServiceRecord> = new Grouping(
  (service) => Array.from(meshPorts(service).keys(), (id) => [id, service]),
  ({ id }) => id,
);

/** The frontends of a service that have backends. `publishers` is from {@link servicesByPort}. */
export function meshFrontends(
  service: ServiceRecord,
  group: readonly EndpointRecord[],
  publishers: Groups<ServiceRecord>,
  ingress: FamilyNetwork,
  settings: RuleSettings,
): MeshFrontend[] {
  const frontends: MeshFrontend[] = [];
  for (const [id, config] of meshPorts(service)) {
    if (publishers.get(id)?.[0] !== service) continue;
    const { protocol, publishedPort, targetPort, proxyProtocol, hostIps } = config;
    const port = { protocol, number: targetPort };
    const { tasks, backends: all } = publishedTasks(ingress, group, config, settings.nodeId);
    // The proxy serves a port whose tasks are reached through a node port, or need the PROXY protocol.
    const isMapped = tasks.some(
      (task) =>
        task.ports.length > 0 && mappingOf(service, publishedFor(task, config), task.ports) !== undefined,
    );
    const proxied = all.length < tasks.length || isMapped;
    const local = all.filter((backend) => backend.local);
    const isFree = (suffix: string): boolean =>
      settings.foreignPorts?.has(`${protocol}/${publishedPort}${suffix}`) !== true;
    const addresses =
      hostIps?.filter((ip) => ip.includes(':') === (ingress.family === 'ip6') && isFree(`@${ip}`)) ?? null;
    const isOpen = addresses === null ? isFree('') : addresses.length > 0;
    const backends = !isOpen || proxied || proxyProtocol !== undefined ? [] : local.length > 0 ? local : all;
    const sticky = service.sessionAffinity === 'client-ip';
    frontends.push({ id, port, addresses, backends, sticky, mark: `ct mark set ${ENTERED_HERE} ` });
  }
  return frontends.filter(({ backends }) => backends.length > 0);
}

/** Identifies a bridge within its network: the last three octets of its MAC address, and so of its IPv4 address. */
function hostPart(mac: string): number {
  return Number.parseInt(mac.split(':').slice(3).join(''), 16);
}

const gatewayMemo = new Memo<FamilyNetwork, ReadonlyMap<string, string>>();

/** The addresses of the other nodes on a network, by node id. */
export function peerGateways(network: FamilyNetwork): ReadonlyMap<string, string> {
  return gatewayMemo.of(
    network,
    '',
    () => new Map(network.peers.map(({ nodeId, gateway }) => [nodeId, gateway])),
  );
}

/** Routes to remote tasks through their node. */
export function taskRoutes(
  tasks: readonly EndpointRecord[],
  ingress: FamilyNetwork,
  { nodeId: ownNode, features }: RuleSettings,
): RoutingEntry[] {
  if (!features.policyRouting) return [];
  return backendsOn(ingress, tasks, ownNode).flatMap(({ nodeId, address, local }) => {
    const gateway = peerGateways(ingress).get(nodeId);
    return local || gateway === undefined
      ? []
      : gatewayRoute(ingress.family, address, gateway, bridgeName(ingress));
  });
}

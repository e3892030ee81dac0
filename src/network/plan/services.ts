/**
 * Plans the kernel rules for virtual IPs and published ports, which DNAT each connection to a task.
 *
 * - A task is a backend exactly while it has an endpoint record.
 * - A virtual IP is reachable only from its own network, from those that reach it (reach.ts), and from the host.
 * - The client's address is preserved wherever the reply takes the same path back.
 * - A port with a backend that only the user-space proxy can reach is left to the proxy.
 *
 * The rules are planned in parts, which rule-planner.ts merges: one for the networks, and one for each service.
 */
import type { Groups } from '../../base/incremental/grouping.ts';
import { allPorts } from '../../model/network/port-addresses.ts';
import type { AssignedNetwork, EndpointRecord, ServiceRecord } from '../../model/session/messages.ts';
import { dnsChains } from './dns.ts';
import { type Frontend, frontendChain, frontendChains, type Backend, backendsOn } from './frontends.ts';
import { bridgeName, type FamilyNetwork, familyNetworks, solicitedAddress } from './family.ts';
import {
  boundPorts,
  bridgeFilter,
  exposedPorts,
  forwardFilter,
  linkLocalFilter,
  loopbackGuard,
  type TablePart,
} from './filter.ts';
import { meshFrontends, type MeshPlan, planMesh, portMaps } from './mesh.ts';
import { type NftChain, type NftSet, type NftTable, plainSet as set } from './nft.ts';
import { type ReachRules, reachRules } from './reach.ts';
import { dispatchPorts, type PortDispatch } from './selectors.ts';
import { localRoute, proxiedNeighbour } from './routes.ts';
import type { RoutingEntry } from './operations.ts';
import type { RuleSettings } from './types.ts';
import { SKIP_FORWARDED, spareAddressPart } from './spare-addresses.ts';

/** The name of swarmd's table in each family. */
export const TABLE = 'swarmd';

/** Some of the desired kernel state. Parts may have sets of the same name, whose elements are then merged. */
export interface RulePart {
  readonly tables: readonly (readonly [NftTable['family'], TablePart])[];
  readonly routes?: readonly RoutingEntry[];
  readonly backends?: readonly Backend[];
}

/** The networks of one family, of which there is at least one. */
export interface FamilyView {
  readonly family: 'ip' | 'ip6';
  readonly networks: ReadonlyMap<string, FamilyNetwork>;
  readonly ingress: FamilyNetwork | undefined;
}

/** Marks balanced connections for masquerading, which they need if bridge netfilter is unavailable. */
const VIP_MARK = '0x5e000000';
const PROTOCOLS = 'meta l4proto { tcp, udp, sctp }';
/**
 * Conntrack timeouts for closed connections to tasks, instead of the kernel's 30 and 120 seconds.
 *
 * When a container exits, Docker lists the conntrack entries of its address and then deletes them one by one. If a
 * client meanwhile reuses the source port of a listed entry, its new connection is deleted instead and never gets a
 * reply. A task stops one second after its last new connection, so no closed entry may remain by then. With the default
 * timeouts, 2,000 new connections per second also fill the conntrack table.
 */
const CLOSED = ['protocol tcp', 'policy = { last_ack : 5, time_wait : 1 }'];

/** What the rules need whatever the services are: the base chains, and the sets that the services fill. */
export function networksPart(assigned: readonly AssignedNetwork[], settings: RuleSettings): RulePart {
  const tables: [NftTable['family'], TablePart][] = [];
  const routes: RoutingEntry[] = [];
  const ingress: FamilyNetwork[] = [];
  for (const family of ['ip', 'ip6'] as const) {
    const networks = familyNetworks(assigned, family);
    if (networks.length === 0) continue;
    const mesh = planMesh(networks, family, settings);
    const reach = reachRules(family === 'ip' ? assigned : [], settings.features);
    tables.push(
      [family, serviceTable(family, networks, mesh, reach, settings)],
      [family, forwardFilter(networks, rejectRules(family), reach.forward)],
    );
    if (family === 'ip') tables.push([family, loopbackGuard()]);
    ingress.push(...networks.filter((network) => network.ingress));
    routes.push(...mesh.routes);
  }
  if (tables.length === 0) return { tables };
  const [first, second] = ingress;
  if (first !== undefined && second === undefined) tables.push(['ip6', linkLocalFilter(first)]);
  tables.push(['bridge', bridgeTable()], ['bridge', bridgeFilter(ingress, settings)]);
  if (settings.redirectsDns === true) {
    for (const family of ['ip', 'bridge'] as const)
      tables.push([family, { sets: [], chains: dnsChains(assigned, family) }]);
  }
  return { tables, routes };
}

/** What one service and its `tasks` add in one family. It must not depend on the networks' peers. */
export function servicePart(
  service: ServiceRecord,
  tasks: readonly EndpointRecord[],
  publishers: Groups<ServiceRecord>,
  { family, networks, ingress }: FamilyView,
  settings: RuleSettings,
): RulePart {
  const vips = vipFrontends(service, tasks, networks, settings);
  const spares = spareFrontends(service, tasks, networks, settings);
  const published = ingress === undefined ? [] : meshFrontends(service, tasks, publishers, ingress, settings);
  const balancers = [...vips, ...spares]
    .flatMap(balancersOf)
    .map((frontend) => ({ ...frontend, mark: vipMark(settings) }));
  const [affinity, chains] = frontendChains([...balancers, ...published], family);
  const dispatchers = vips.flatMap(({ id, dispatch }) =>
    dispatch === undefined || dispatch.frontends.length === 0
      ? []
      : [[frontendChain(id), dispatch.chain] as const],
  );
  const shared = [
    ...vipSets(family, vips, spares),
    ...portMaps(published, family),
    ...(ingress === undefined ? [] : [exposedPorts(service, tasks, ingress, settings.nodeId)]),
    ...(family === 'ip' ? [boundPorts(allPorts(service))] : []),
  ];
  const isFilled = ([, { elements }]: readonly [string, NftSet]): boolean => elements.size > 0;
  return {
    tables: [
      [family, { sets: [...shared.filter(isFilled), ...affinity], chains: [...chains, ...dispatchers] }],
      ['bridge', { sets: bridgeSets(vips).filter(isFilled), chains: [] }],
      ['bridge', spareAddressPart(spares)],
    ],
    routes: (family === 'ip' ? vips : [...vips, ...spares]).map(({ network, address }) =>
      family === 'ip' ? localRoute(address) : proxiedNeighbour(address, bridgeName(network)),
    ),
    backends: [...balancers, ...published].flatMap(({ backends }) => backends),
  };
}

function vipMark({ features }: RuleSettings): string {
  return features.bridgeNetfilter ? '' : `ct mark set ${VIP_MARK} `;
}

interface VipFrontend extends Frontend {
  readonly network: FamilyNetwork;
  readonly address: string;
  /** Set for a selector service, which has no backends but those of these frontends. */
  readonly dispatch?: PortDispatch;
}

/** The frontends that have the backends of a virtual IP; none if it has no backend. */
function balancersOf(frontend: VipFrontend): readonly Frontend[] {
  return frontend.dispatch?.frontends ?? (frontend.backends.length > 0 ? [frontend] : []);
}

/** One frontend per network of a service in VIP mode, even if it has no backends. */
function vipFrontends(
  service: ServiceRecord,
  tasks: readonly EndpointRecord[],
  networks: FamilyView['networks'],
  { nodeId }: RuleSettings,
): VipFrontend[] {
  if (service.mode !== 'vip') return [];
  return service.virtualIps.flatMap((virtual): VipFrontend | [] => {
    const network = networks.get(virtual.networkId);
    const address = network === undefined ? '' : network.addressOf(virtual);
    if (network === undefined || network.ingress || address === '') return [];
    const base = { ...frontendOf(service), id: address, network, address };
    return service.selector === undefined
      ? { ...base, backends: backendsOn(network, tasks, nodeId) }
      : { ...base, backends: [], dispatch: dispatchPorts(network, address, tasks, base.sticky, nodeId) };
  });
}

/** A spare address forwards while the service has backends, and none of them has that address. */
function spareFrontends(
  service: ServiceRecord,
  tasks: readonly EndpointRecord[],
  networks: FamilyView['networks'],
  settings: RuleSettings,
): VipFrontend[] {
  const { spareAddresses: virtualIps } = service;
  if (virtualIps === undefined) return [];
  return vipFrontends({ ...service, mode: 'vip', virtualIps }, tasks, networks, settings).filter(
    ({ address, backends }) => backends.length > 0 && backends.every((one) => one.address !== address),
  );
}

function frontendOf(service: ServiceRecord): Pick<Frontend, 'sticky' | 'port'> {
  return { sticky: service.sessionAffinity === 'client-ip', port: null };
}

function policy(...options: string[]): NftSet {
  return { kind: 'ct timeout', options, elements: new Map() };
}

function map(type: string, elements: Iterable<readonly [string, string]>): NftSet {
  return { kind: 'map', options: [`type ${type}`], elements: new Map(elements) };
}

/** The sets that lead to the chains of virtual IPs. */
function vipSets(
  family: 'ip' | 'ip6',
  frontends: readonly VipFrontend[],
  spares: readonly VipFrontend[] = [],
): TablePart['sets'] {
  const type = family === 'ip' ? 'ipv4_addr' : 'ipv6_addr';
  const open = frontends.filter((frontend) => balancersOf(frontend).length > 0);
  const addresses = frontends.map(({ address }) => address);
  const itself = [...open, ...spares]
    .flatMap(balancersOf)
    .flatMap(({ backends }) => backends.filter(({ local, atNode }) => local && atNode !== true))
    .map(({ address }) => `${address} . ${address}`);
  const verdicts = (
    some: readonly VipFrontend[],
    keyOf: (frontend: VipFrontend) => string,
  ): [string, string][] => some.map((frontend) => [keyOf(frontend), `goto ${frontendChain(frontend.id)}`]);
  const fromTasks = verdicts(
    [...open, ...spares],
    ({ network, address }) => `"${bridgeName(network)}" . ${address}`,
  );
  const fromHost = verdicts(open, ({ address }) => address);
  return [
    ['virtual', set(type, addresses)],
    ['itself', set(`${type} . ${type}`, itself)],
    ['services', map(`ifname . ${type} : verdict`, fromTasks)],
    ['host', map(`${type} : verdict`, fromHost)],
  ];
}

function serviceTable(
  family: 'ip' | 'ip6',
  networks: readonly FamilyNetwork[],
  mesh: MeshPlan,
  reach: ReachRules,
  settings: RuleSettings,
): TablePart {
  const subnets = networks.map(({ subnet }) => subnet);
  const chain = (hook: string, ...rules: string[]): NftChain => ({ hook, rules });
  return {
    sets: [
      ...vipSets(family, []),
      ['networks', set(family === 'ip' ? 'ipv4_addr' : 'ipv6_addr', subnets, 'flags interval')],
      ...(settings.features.conntrackTimeouts
        ? [['closed', policy(...CLOSED, `l3proto ${family}`)] as const]
        : []),
      ...mesh.sets,
    ],
    chains: [
      [
        'prerouting',
        chain(
          'type nat hook prerouting priority -110',
          SKIP_FORWARDED,
          `${PROTOCOLS} iifname . ${family} daddr vmap @services`,
          ...reach.prerouting,
          ...mesh.prerouting,
        ),
      ],
      [
        'output',
        chain(
          'type nat hook output priority -110',
          `${PROTOCOLS} ${family} daddr vmap @host`,
          ...mesh.output,
        ),
      ],
      [
        'postrouting',
        chain(
          'type nat hook postrouting priority 90',
          ...(settings.features.conntrackTimeouts
            ? [`${family} daddr @networks meta l4proto tcp ct timeout set "closed"`]
            : []),
          `${family} saddr . ${family} daddr @itself masquerade`,
          `${family} saddr @virtual masquerade`,
          ...(vipMark(settings) === '' ? [] : [`ct mark ${VIP_MARK} masquerade`]),
          ...mesh.postrouting,
          ...reach.postrouting,
          ...outboundRules(family, networks, settings.translated?.[family] ?? []),
        ),
      ],
      ['input_refuse', chain('type filter hook input priority -10', ...rejectRules(family))],
      ...mesh.chains,
    ],
  };
}

/** A virtual IP without backends rejects connections instead of letting them time out. */
function rejectRules(family: 'ip' | 'ip6'): string[] {
  return [
    `${family} daddr @virtual ct state new meta l4proto tcp reject with tcp reset`,
    `${family} daddr @virtual ct state new meta l4proto { udp, sctp } reject`,
  ];
}

/** Masquerades outbound traffic, except on the bridges in `translated`, for which the engine does. */
function outboundRules(
  family: 'ip' | 'ip6',
  networks: readonly FamilyNetwork[],
  translated: readonly string[],
): string[] {
  return networks
    .filter((network) => !network.internal && !translated.includes(bridgeName(network)))
    .map((network) => `${family} saddr ${network.subnet} oifname != "${bridgeName(network)}" masquerade`);
}

/** Each node answers ARP and NDP for virtual IPs itself, so those requests must not cross the VXLAN. */
function bridgeTable(): TablePart {
  const chain = (hook: string, device: string): NftChain => ({
    hook: `type filter hook ${hook} priority 0`,
    rules: [
      `${device} "vx*" ether type arp arp daddr ip @virtual drop`,
      `${device} . ip6 daddr @solicited drop`,
    ],
  });
  return {
    sets: bridgeSets([]),
    chains: [
      ['forward', chain('forward', 'oifname')],
      ['output', chain('output', 'oifname')],
      ['input', chain('input', 'iifname')],
    ],
  };
}

function bridgeSets(frontends: readonly VipFrontend[]): TablePart['sets'] {
  const vips = frontends.flatMap(({ network, address }) => (network.family === 'ip' ? address : []));
  const solicited = frontends.flatMap(({ network, address }) =>
    network.family === 'ip' ? [] : `"vx${network.vni}" . ${solicitedAddress(address)}`,
  );
  return [
    ['virtual', set('ipv4_addr', vips)],
    ['solicited', set('ifname . ipv6_addr', solicited)],
  ];
}

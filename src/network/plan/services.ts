/**
 * Plans the kernel rules for virtual IPs and published ports, which DNAT each connection to a task.
 *
 * - A task is a backend exactly while it has an endpoint record.
 * - A virtual IP is reachable only from its own network and from the host.
 * - The client's address is preserved wherever the reply takes the same path back.
 * - A port with a backend that only the user-space proxy can reach is left to the proxy.
 */
import type { ServiceRecord } from '../../model/session/messages.ts';
import type { RoutingState } from '../../worker/types.ts';
import { withDnsChains } from './dns.ts';
import { type Frontend, frontendChain, frontendChains, type Backend, backendsOn } from './frontends.ts';
import { bridgeName, type FamilyNetwork, familyNetworks, solicitedAddress } from './family.ts';
import { bridgeFilter, forwardFilter, linkLocalFilter, loopbackGuard, type TablePart } from './filter.ts';
import { type MeshPlan, planMesh } from './mesh.ts';
import { type NftChain, type NftSet, type NftTable, plainSet as set } from './nft.ts';
import { nodeTaskMarks, nodeTaskPorts } from './node-tasks.ts';
import { dispatchPorts, type PortDispatch } from './selectors.ts';
import { localRoute, proxiedNeighbour } from './routes.ts';
import type { RoutingEntry } from './operations.ts';
import type { RuleSettings } from './types.ts';
import { groupTasks, type TaskGroups } from './endpoints.ts';

/** The name of swarmd's table in each family. */
export const TABLE = 'swarmd';

/** The desired kernel state for services. */
export interface RulePlan {
  readonly tables: readonly NftTable[];
  readonly routes: ReadonlyMap<string, RoutingEntry>;
  /** The backends of each frontend. */
  readonly backends: ReadonlySet<readonly Backend[]>;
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

/**
 * Plans the rules of one node. `endpoints` are those of `routing`; if they were grouped from the previous groups,
 * unchanged services are served from memos.
 */
export function planRules(
  routing: RoutingState,
  settings: RuleSettings,
  endpoints: TaskGroups = groupTasks(routing.endpoints.values()),
): RulePlan {
  const tables: NftTable[] = [];
  const routes = new Map<string, RoutingEntry>();
  const backends = new Set<readonly Backend[]>();
  const vips = new Set<string>();
  const solicitedGroups = new Set<string>();
  const ingress: FamilyNetwork[] = [];
  const nodePorts = nodeTaskPorts(routing, settings.nodeId);
  for (const family of ['ip', 'ip6'] as const) {
    const networks = familyNetworks(routing.networks.values(), family);
    if (networks.length === 0) continue;
    const frontends = vipFrontends(routing, endpoints, networks, settings);
    const mesh = planMesh(routing, endpoints, networks, family, settings);
    const filter = forwardFilter(routing, endpoints, networks, settings, rejectRules(family));
    const guard = family === 'ip' ? [loopbackGuard(routing)] : [];
    tables.push(
      withParts(
        serviceTable(family, networks, frontends, mesh, settings),
        nodeTaskMarks(nodePorts, networks),
        filter,
        ...guard,
      ),
    );
    ingress.push(...networks.filter((network) => network.ingress));
    for (const { network, address } of frontends) {
      const device = bridgeName(network);
      const entry = family === 'ip' ? localRoute(address) : proxiedNeighbour(address, device);
      routes.set(entry.key, entry);
      if (family === 'ip') vips.add(address);
      else solicitedGroups.add(`"vx${network.vni}" . ${solicitedAddress(address)}`);
    }
    for (const entry of mesh.routes) routes.set(entry.key, entry);
    for (const frontend of [...frontends.flatMap(balancersOf), ...mesh.frontends])
      backends.add(frontend.backends);
  }
  const [first, second] = ingress;
  if (first !== undefined && second === undefined) {
    const empty: NftTable = { family: 'ip6', name: TABLE, sets: new Map(), chains: new Map() };
    tables[1] = withParts(tables[1] ?? empty, linkLocalFilter(first));
  }
  if (tables.length > 0) {
    tables.push(withParts(bridgeTable(vips, solicitedGroups), bridgeFilter(ingress, settings)));
  }
  if (settings.redirectsDns !== true) return { tables, routes, backends };
  return {
    tables: tables.map((table) => withDnsChains(table, routing.networks.values())),
    routes,
    backends,
  };
}

function withParts(table: NftTable, ...parts: TablePart[]): NftTable {
  return {
    ...table,
    sets: new Map([...table.sets, ...parts.flatMap(({ sets }) => sets)]),
    chains: new Map([...table.chains, ...parts.flatMap(({ chains }) => chains)]),
  };
}

/** The backends that are in `before` but not in `after`, as node ids by {@link backendKey}. */
export function removedBackends(before: RulePlan, after: RulePlan): ReadonlyMap<string, string> {
  const removed = new Map<string, string>();
  for (const backends of before.backends) {
    if (after.backends.has(backends)) continue;
    for (const backend of backends) removed.set(backendKey(backend), backend.nodeId);
  }
  if (removed.size === 0) return removed;
  for (const backends of after.backends) for (const backend of backends) removed.delete(backendKey(backend));
  return removed;
}

/** The task's address. A node's address has other uses, so a space and the port follow it; 0 stands for all. */
function backendKey({ address, atNode, port = 0 }: Backend): string {
  return atNode === true ? `${address} ${port}` : address;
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

/** One frontend per network of each service in VIP mode, even if it has no backends. */
function vipFrontends(
  routing: RoutingState,
  endpoints: TaskGroups,
  networks: readonly FamilyNetwork[],
  settings: RuleSettings,
): VipFrontend[] {
  const byId = new Map(networks.map((network) => [network.id as string, network]));
  const frontends: VipFrontend[] = [];
  for (const service of routing.services.values()) {
    if (service.mode !== 'vip') continue;
    for (const virtual of service.virtualIps) {
      const network = byId.get(virtual.networkId);
      const address = network === undefined ? '' : network.addressOf(virtual);
      if (network === undefined || network.ingress || address === '') continue;
      const tasks = endpoints.get(service.id) ?? [];
      const base = { ...frontendOf(service), id: address, network, address };
      frontends.push(
        service.selector === undefined
          ? { ...base, backends: backendsOn(network, tasks, settings.nodeId) }
          : {
              ...base,
              backends: [],
              dispatch: dispatchPorts(network, address, tasks, base.sticky, settings.nodeId),
            },
      );
    }
  }
  return frontends.toSorted((a, b) => (a.address < b.address ? -1 : 1));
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

function serviceTable(
  family: 'ip' | 'ip6',
  networks: readonly FamilyNetwork[],
  frontends: readonly VipFrontend[],
  mesh: MeshPlan,
  settings: RuleSettings,
): NftTable {
  const address = family === 'ip' ? 'ipv4_addr' : 'ipv6_addr';
  const open = frontends.filter((frontend) => balancersOf(frontend).length > 0);
  const balancers = open.flatMap(balancersOf);
  const itself = balancers.flatMap(({ backends }) =>
    backends.filter(({ local, atNode }) => local && atNode !== true),
  );
  const mark = settings.features.bridgeNetfilter ? '' : `ct mark set ${VIP_MARK} `;
  const chain = (hook: string, ...rules: string[]): NftChain => ({ hook, rules });
  const [sets, chains] = frontendChains(
    [...balancers.map((frontend) => ({ ...frontend, mark })), ...mesh.frontends],
    family,
  );
  return {
    family,
    name: TABLE,
    sets: new Map<string, NftSet>([
      [
        'virtual',
        set(
          address,
          frontends.map((frontend) => frontend.address),
        ),
      ],
      [
        'itself',
        set(
          `${address} . ${address}`,
          itself.map((one) => `${one.address} . ${one.address}`),
        ),
      ],
      [
        'networks',
        set(
          address,
          networks.map(({ subnet }) => subnet),
          'flags interval',
        ),
      ],
      [
        'services',
        map(
          `ifname . ${address} : verdict`,
          open.map((frontend) => [
            `"${bridgeName(frontend.network)}" . ${frontend.address}`,
            `goto ${frontendChain(frontend.id)}`,
          ]),
        ),
      ],
      [
        'host',
        map(
          `${address} : verdict`,
          open.map((frontend) => [frontend.address, `goto ${frontendChain(frontend.id)}`]),
        ),
      ],
      ...(settings.features.conntrackTimeouts
        ? [['closed', policy(...CLOSED, `l3proto ${family}`)] as const]
        : []),
      ...mesh.sets,
      ...sets,
    ]),
    chains: new Map<string, NftChain>([
      ...chains,
      ...open.flatMap(({ id, dispatch }) =>
        dispatch === undefined ? [] : [[frontendChain(id), dispatch.chain] as const],
      ),
      [
        'prerouting',
        chain(
          'type nat hook prerouting priority -110',
          `${PROTOCOLS} iifname . ${family} daddr vmap @services`,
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
          ...(mark === '' ? [] : [`ct mark ${VIP_MARK} masquerade`]),
          ...mesh.postrouting,
          ...outboundRules(family, networks, settings.translated?.[family] ?? []),
        ),
      ],
      ['input_refuse', chain('type filter hook input priority -10', ...rejectRules(family))],
      ...mesh.chains,
    ]),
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
function bridgeTable(vips: Iterable<string>, solicitedGroups: Iterable<string>): NftTable {
  const chain = (hook: string, device: string): NftChain => ({
    hook: `type filter hook ${hook} priority 0`,
    rules: [
      `${device} "vx*" ether type arp arp daddr ip @virtual drop`,
      `${device} . ip6 daddr @solicited drop`,
    ],
  });
  return {
    family: 'bridge',
    name: TABLE,
    sets: new Map([
      ['virtual', set('ipv4_addr', vips)],
      ['solicited', set('ifname . ipv6_addr', solicitedGroups)],
    ]),
    chains: new Map([
      ['forward', chain('forward', 'oifname')],
      ['output', chain('output', 'oifname')],
      ['input', chain('input', 'iifname')],
    ]),
  };
}

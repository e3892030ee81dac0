/** Plans how a node's tasks and attached containers resolve names, and the DNS server's settings for them. */
import type { DnsClient, DnsGateway } from '../../dns/settings.ts';
import { MTU_OPTION } from '../../model/defaults.ts';
import { parseIpAddress, parseIpPrefix, prefixContains } from '../../model/network/ip-address.ts';
import { STACK_LABEL, type Task } from '../../model/objects.ts';
import {
  ENGINE_RESOLVER,
  engineDnsOptions,
  formatResolvConf,
  ndotsOf,
  type ResolverConfig,
} from '../../model/network/resolv-conf.ts';
import type { AssignedNetwork, ContainerRecord } from '../../model/session/messages.ts';
import type { TaskNetworking } from '../../worker/types.ts';
import { resolverMac } from './dns.ts';
import { bareAddress, bridgeName } from './family.ts';
import { VXLAN_OVERHEAD_BYTES, WIREGUARD_OVERHEAD_BYTES } from './types.ts';

type Networks = ReadonlyMap<string, AssignedNetwork>;

/** The engine's resolver forwards to three servers, and the gateway is the first. */
const ENGINE_FALLBACKS_MAX = 2;

/** Where the DNS server listens. */
export interface GatewaySettings {
  /** On its own bridge port. */
  readonly onBridge: boolean;
  /** In the host's network namespace, for nodes whose rules do not redirect queries. */
  readonly onHost: boolean;
  readonly pathMtu: number;
}

export function dnsGateways(
  networks: Networks,
  { onBridge, onHost, pathMtu }: GatewaySettings,
): DnsGateway[] {
  return [...networks.values()].flatMap((network) => {
    const address = bareAddress(network.gateway);
    if (network.driver !== undefined || address === '') return [];
    const gateway = { networkId: network.id, address, subnet: network.subnet, internal: network.internal };
    // Small enough for any container of the network to receive.
    const fitting = pathMtu - VXLAN_OVERHEAD_BYTES - WIREGUARD_OVERHEAD_BYTES;
    const mtu = Math.min(fitting, Number(network.options?.[MTU_OPTION]) || fitting);
    const port = { bridge: bridgeName(network), mac: resolverMac(address), mtu };
    return [...(onBridge ? [{ ...gateway, port }] : []), ...(onHost ? [gateway] : [])];
  });
}

/** @param engineServers the `dns` setting of the engine, which containers without servers of their own use. */
export function dnsClients(
  tasks: readonly Task[],
  networks: Networks,
  engineServers: readonly string[],
): DnsClient[] {
  const ofTasks = tasks.flatMap((task) => {
    const joined = task.networks.flatMap(({ networkId }) => networks.get(networkId) ?? []);
    if (joined.length === 0) return [];
    const isContainer = task.spec.runtime === 'docker';
    const own = task.spec.container.dns?.nameservers ?? [];
    return {
      addresses: task.networks.map(({ address }) => bareAddress(address)).filter((one) => one !== ''),
      networkIds: joined.map(({ id }) => id),
      stack: task.serviceAnnotations.labels[STACK_LABEL]?.toLowerCase() ?? '',
      upstreams: upstreamsOf(own, joined, networks, isContainer ? engineServers : null),
    };
  });
  return [...ofTasks, ...attachedClients(networks, engineServers)];
}

/** A symbolic link to the network namespace of a container that queries the gateway directly. It outlives the daemon. */
export function namespaceLink(container: string): string {
  return `/run/swarmd-containers/${container}`;
}

function attachedClients(networks: Networks, engineServers: readonly string[]): DnsClient[] {
  const places = [...networks.values()].flatMap((network) =>
    (network.containers ?? []).map((record): [ContainerRecord, AssignedNetwork] => [record, network]),
  );
  return [...Map.groupBy(places, ([{ container }]) => container)].map(([container, own]) => {
    const joined = own.map(([, network]) => network);
    const servers = own.find(([{ nameservers }]) => nameservers !== undefined)?.[0].nameservers ?? [];
    return {
      addresses: own.map(([{ address }]) => bareAddress(address)),
      networkIds: joined.map(({ id }) => id),
      stack: '',
      upstreams: upstreamsOf(servers, joined, networks, engineServers),
      namespaceLink: namespaceLink(container),
    };
  });
}

/** @param engineServers null for a process task, which has no engine resolver in front of the DNS server. */
function upstreamsOf(
  own: readonly string[],
  joined: readonly AssignedNetwork[],
  networks: Networks,
  engineServers: readonly string[] | null,
): DnsClient['upstreams'] {
  const isInternal = joined.every(({ internal }) => internal);
  if (own.length === 0) {
    if (isInternal) return 'none';
    return engineServers === null || engineServers.length === 0 ? 'host' : engineServers;
  }
  // Best left to the engine: it queries from the container's namespace, with the container's routes and firewall rules.
  if (engineServers !== null && own.length <= ENGINE_FALLBACKS_MAX) return [];
  // A loopback address is the task's own, and must not be mistaken for the host's.
  const servers = own.filter((server) => !isLoopback(server));
  // The DNS server queries from the host, which also reaches the overlay networks that the client is not on.
  const overlays = [...networks.values()].filter(({ driver }) => driver === undefined);
  return servers.filter(
    (server) => isOnNetworks(server, joined) || !(isInternal || isOnNetworks(server, overlays)),
  );
}

function isLoopback(server: string): boolean {
  return isWithin(server, ['127.0.0.0/8', '0.0.0.0/32', '::/127', '::ffff:0:0/96']);
}

function isOnNetworks(server: string, networks: readonly AssignedNetwork[]): boolean {
  return isWithin(
    server,
    networks.flatMap(({ subnet, subnet6 = '' }) => [subnet, subnet6]),
  );
}

function isWithin(server: string, subnets: readonly string[]): boolean {
  const address = parseIpAddress(server);
  const prefixes = subnets.flatMap((subnet) => parseIpPrefix(subnet) ?? []);
  return address !== null && prefixes.some((prefix) => prefixContains(prefix, address));
}

/** The first of `configs` that sets them decides the search list, and likewise the options. */
function firstSet(
  configs: readonly (ResolverConfig | undefined)[],
  key: 'search' | 'options',
): readonly string[] {
  return configs.find((config) => config !== undefined && config[key].length > 0)?.[key] ?? [];
}

/** `networking` with the task's resolver settings: the service's, else the engine's, else the host's. */
export function withResolverConfig(
  networking: TaskNetworking,
  task: Task,
  defaults: { readonly engine: ResolverConfig; readonly host: ResolverConfig },
): TaskNetworking {
  const { dns } = task.spec.container;
  const { namespace } = networking;
  if (namespace !== undefined) {
    const configs = [dns, defaults.host];
    const options = firstSet(configs, 'options');
    const resolvConf = formatResolvConf({
      nameservers: [...namespace.dnsServers, ...(dns?.nameservers ?? []).filter(isLoopback)],
      search: firstSet(configs, 'search'),
      options: ndotsOf(options) === null ? [...options, 'ndots:0'] : options,
    });
    return { ...networking, namespace: { ...namespace, resolvConf } };
  }
  if (networking.dnsServers.length === 0) return networking;
  const configs = [dns, defaults.engine, defaults.host];
  const options = firstSet(configs, 'options');
  const withOptions = { ...networking, dnsOptions: engineDnsOptions(options) };
  // The engine writes ndots:0 by itself. Any other value must reach the application without the engine seeing it.
  if ((ndotsOf(options) ?? 0) === 0) return withOptions;
  const resolvConf = formatResolvConf({
    nameservers: [ENGINE_RESOLVER],
    search: firstSet(configs, 'search'),
    options,
  });
  return { ...withOptions, resolvConf };
}

/**
 * PURE: what the networks of a node should look like, and the ordered steps from what is there to that.
 *
 * Invariants: steps touch only what swarmd made (engine networks with its label, VXLAN devices with its alias);
 * every step names the network it serves, so that one network's failure stops only that one;
 * the plan of a state that is already as wanted is empty.
 */
import { isIPv4 } from 'node:net';
import type { AssignedNetwork, EndpointRecord } from '../../model/session/messages.ts';
import type { EngineNetwork, EngineNetworkSpec } from '../engine-networks.ts';
import { MTU_OPTION } from '../../model/defaults.ts';
import { bareAddress, gatewayMac, taskMac, tunnelAddress } from './family.ts';
import { diffDevice, forwardingSteps } from './vxlan.ts';
import {
  type DesiredNetworks,
  FLOOD_MAC,
  type ForwardingEntry,
  type NetworkStep,
  type ObservedNetworks,
  type OverlaySettings,
  type SysctlValue,
  VXLAN_OVERHEAD_BYTES,
  WIREGUARD_OVERHEAD_BYTES,
} from './types.ts';
import type { KernelOperation } from './operations.ts';
import { subnetConflict } from './subnet.ts';

/** Name of a network on the engine. The ingress network sorts first: engines take the default route from there. */
export function engineNetworkName(network: AssignedNetwork): string {
  if (network.driver === 'host') return 'host';
  if (network.driver === 'null') return 'none';
  const name = network.name.replaceAll(/[^a-zA-Z0-9_.-]/g, '-');
  return `${network.ingress ? '0sw' : 'sw'}-${name}-${network.id.slice(0, 8)}`;
}

/** What the node should have for `networks`, given where the tasks of the cluster are. */
export function desiredNetworks(
  networks: Iterable<AssignedNetwork>,
  endpoints: Iterable<EndpointRecord>,
  settings: OverlaySettings,
): DesiredNetworks {
  const all = [...networks].toSorted((a, b) => a.vni - b.vni);
  const sorted = all.filter(
    ({ driver, encrypted }) => driver === undefined && (encrypted !== true || settings.encrypts),
  );
  const unencryptable = new Map(
    all.filter(({ encrypted }) => encrypted === true && !settings.encrypts).map(({ id, name }) => [id, name]),
  );
  const specs = all
    .filter(({ id }) => !unencryptable.has(id))
    .flatMap((network) => engineNetwork(network, settings));
  const nodeAddresses = new Map(
    sorted.map((network) => [network.id, [settings.address, ...network.peers.map((peer) => peer.address)]]),
  );
  const base = { nodeId: settings.nodeId, networks: specs, nodeAddresses, unencryptable };
  if (!settings.overlay) return { ...base, devices: [], sysctls: [], overlay: false };

  const remote = remoteTasks(endpoints, settings);
  const devices = sorted.map((network) => ({
    networkId: network.id,
    name: `vx${network.vni}`,
    vni: network.vni,
    bridge: `sw${network.vni}`,
    bridgeMac: gatewayMac(bareAddress(network.gateway)),
    local: network.encrypted === true ? tunnelAddress(settings.nodeId) : settings.address,
    port: settings.vxlanPort,
    mtu: networkMtu(network, settings),
    forwarding: forwardingEntries(network, remote.get(network.id) ?? []),
  }));
  const setting = (networkId: string, name: string, value: string): SysctlValue => ({
    networkId,
    key: `net.ipv4.conf.${name}`,
    value,
  });
  // Packets leave a bridge by the way they came: no reason to tell anybody of a shorter one.
  const sysctls = sorted.flatMap((network) => [
    setting(network.id, `sw${network.vni}.send_redirects`, '0'),
    // Clients of the mesh, and answers to them, come by another way than packets to them would take.
    setting(network.id, `sw${network.vni}.rp_filter`, '2'),
    ...(network.subnet6 === undefined ? [] : dualStackSettings(network)),
  ]);
  return {
    ...base,
    devices,
    sysctls: sysctls.length === 0 ? [] : [setting('', 'all.send_redirects', '0'), ...sysctls],
    overlay: true,
  };
}

/** The size its option asks for, which all nodes then share, or what fits the path from this node. */
export function networkMtu({ options, encrypted }: AssignedNetwork, { pathMtu }: OverlaySettings): number {
  const asked = Number(options?.[MTU_OPTION]);
  if (asked > 0) return asked;
  return pathMtu - VXLAN_OVERHEAD_BYTES - (encrypted === true ? WIREGUARD_OVERHEAD_BYTES : 0);
}

/** The network as the engine makes it; nothing for those that every engine has. */
function engineNetwork(network: AssignedNetwork, settings: OverlaySettings): EngineNetworkSpec[] {
  const { driver, gateway6 } = network;
  if (driver === 'host' || driver === 'null') return [];
  return [
    {
      name: engineNetworkName(network),
      networkId: network.id,
      nodeId: settings.nodeId,
      bridge: driver === undefined ? `sw${network.vni}` : '',
      subnet: network.subnet,
      gateway: bareAddress(network.gateway),
      mtu: networkMtu(network, settings),
      internal: network.internal,
      ...(network.ingress && settings.filtersIngress === true ? { unprotected: true } : {}),
      ...(network.subnet6 === undefined ? {} : { subnet6: network.subnet6 }),
      ...(gateway6 === undefined ? {} : { gateway6: bareAddress(gateway6) }),
      ...(driver === undefined ? {} : { driver, options: network.options ?? {} }),
    },
  ];
}

/** What virtual addresses need in IPv6: the host answers for them, and bridged packets pass its rules. */
function dualStackSettings({ id: networkId, vni }: AssignedNetwork): SysctlValue[] {
  return [
    { networkId, key: `net.ipv6.conf.sw${vni}.proxy_ndp`, value: '1' },
    { networkId, key: 'net.ipv6.conf.all.forwarding', value: '1' },
    { networkId, key: 'net.bridge.bridge-nf-call-ip6tables', value: '1' },
  ];
}

interface TaskEntry {
  readonly networkId: string;
  readonly entry: ForwardingEntry;
}

const knownEntries = new WeakMap<EndpointRecord, readonly TaskEntry[]>();

/** Where frames to the addresses of a task go. */
function taskEntries(endpoint: EndpointRecord): readonly TaskEntry[] {
  const known = knownEntries.get(endpoint);
  if (known !== undefined) return known;
  const entries = endpoint.networks.flatMap(({ networkId, address }) => {
    const bare = bareAddress(address);
    return isIPv4(bare) ? [{ networkId, entry: { mac: taskMac(bare), peer: endpoint.nodeAddress } }] : [];
  });
  knownEntries.set(endpoint, entries);
  return entries;
}

/** Hardware address and node of each task elsewhere, by network id. */
function remoteTasks(
  endpoints: Iterable<EndpointRecord>,
  settings: OverlaySettings,
): ReadonlyMap<string, readonly ForwardingEntry[]> {
  const byNetwork = new Map<string, ForwardingEntry[]>();
  for (const endpoint of endpoints) {
    if (endpoint.nodeId === settings.nodeId || endpoint.nodeAddress === settings.address) continue;
    for (const { networkId, entry } of taskEntries(endpoint)) {
      const entries = byNetwork.get(networkId);
      if (entries === undefined) byNetwork.set(networkId, [entry]);
      else entries.push(entry);
    }
  }
  return byNetwork;
}

function forwardingEntries(
  network: AssignedNetwork,
  tasks: readonly ForwardingEntry[],
): readonly ForwardingEntry[] {
  const own = bareAddress(network.gateway);
  const peers = network.peers.filter((peer) => isIPv4(peer.address) && bareAddress(peer.gateway) !== own);
  const addresses = new Set(peers.map((peer) => peer.address));
  const unicast = new Map<string, ForwardingEntry>();
  for (const { gateway, address: peer } of peers) {
    if (gateway === '') continue;
    const mac = gatewayMac(bareAddress(gateway));
    unicast.set(mac, { mac, peer });
  }
  // A task on a node that is no peer (yet) is left to flooding: an entry to nowhere would break traffic.
  for (const task of tasks) if (addresses.has(task.peer)) unicast.set(task.mac, task);
  const flood = [...addresses].map((peer) => ({ mac: FLOOD_MAC, peer }));
  const entries = [...flood, ...unicast.values()];
  if (network.encrypted !== true) return entries;
  const tunnels = new Map(peers.map(({ address, nodeId }) => [address, tunnelAddress(nodeId)]));
  return entries.map(({ mac, peer }) => ({ mac, peer: tunnels.get(peer) ?? peer }));
}

/** The steps that turn `observed` into `desired`, in the order they must be done. */
export function planNetworks(desired: DesiredNetworks, observed: ObservedNetworks): NetworkStep[] {
  const created = new Set<string>();
  const steps: NetworkStep[] = [];
  const wanted = new Set(desired.networks.map((network) => network.networkId));
  for (const network of observed.networks) {
    if (network.nodeId !== desired.nodeId || wanted.has(network.networkId)) continue;
    steps.push(removal(network, observed));
  }
  for (const [networkId, name] of desired.unencryptable) {
    const message = `network ${name} is encrypted, and this node has neither WireGuard in the kernel nor wireguard-go with wg`;
    steps.push({ kind: 'blocked', networkId, message });
  }
  steps.push(...strayDevices(desired, observed));
  for (const spec of desired.networks) steps.push(...planEngineNetwork(spec, desired, observed, created));
  // What goes with a former network is made anew.
  const gone = new Set(steps.flatMap((step) => (step.kind === 'remove-network' ? step.devices : [])));
  const left = { ...observed, devices: observed.devices.filter(({ name }) => !gone.has(name)) };
  for (const device of desired.devices) {
    steps.push(...diffDevice(device, desired.nodeId, left, created.has(device.networkId)));
  }
  for (const { networkId, key, value } of desired.sysctls) {
    if (observed.sysctls.get(key) === value && !created.has(networkId)) continue;
    steps.push({
      kind: 'kernel',
      networkId,
      operations: [{ kind: 'set-sysctl', key, value }],
      optional: true,
    });
  }
  return steps;
}

/**
 * The steps from `before`, as it was applied, to `after` when nothing but where tasks are has changed; null when
 * more did, and the whole plan is needed.
 */
export function planForwarding(before: DesiredNetworks, after: DesiredNetworks): NetworkStep[] | null {
  const shape = ({ devices, nodeAddresses, ...rest }: DesiredNetworks): string =>
    JSON.stringify([
      rest,
      [...nodeAddresses.keys()],
      devices.map((device) => ({ ...device, forwarding: [] })),
    ]);
  if (shape(before) !== shape(after)) return null;
  return after.devices.flatMap((device, index) =>
    forwardingSteps(device, before.devices[index]?.forwarding ?? []),
  );
}

/** Removes an engine network, and its devices once the engine let go of it. */
function removal(network: EngineNetwork, observed: ObservedNetworks): NetworkStep {
  const devices = observed.devices.filter(
    (device) => device.master === network.bridge && device.alias.startsWith('swarmd:'),
  );
  return {
    kind: 'remove-network',
    networkId: network.networkId,
    engineId: network.engineId,
    name: network.name,
    // The engine leaves a bridge that it did not make itself.
    devices: [...devices.map(({ name }) => name), network.bridge].filter((name) => name !== ''),
  };
}

/** Our VXLAN devices that no wanted network and no engine network has a use for. */
function strayDevices(desired: DesiredNetworks, observed: ObservedNetworks): NetworkStep[] {
  const kept = new Set(desired.devices.map((device) => device.name));
  const bridges = new Set(observed.networks.map((network) => network.bridge));
  return observed.devices
    .filter((device) => device.alias === `swarmd:${desired.nodeId}` && !kept.has(device.name))
    .filter((device) => !bridges.has(device.master))
    .map((device) => ({
      kind: 'kernel',
      networkId: '',
      operations: [{ kind: 'delete-link', device: device.name }],
      optional: true,
    }));
}

function planEngineNetwork(
  spec: EngineNetworkSpec,
  desired: DesiredNetworks,
  observed: ObservedNetworks,
  created: Set<string>,
): NetworkStep[] {
  const current = observed.networks.find((network) => sameNetwork(network, spec));
  // Without an engine the bridge is the network, and another look finds both gone.
  if (current?.engineId === spec.bridge) return [];
  if (current !== undefined) return mendBridge(spec, desired, observed, created);
  const { networkId } = spec;
  const ownBridges = new Set([spec.bridge, ...observed.networks.map((network) => network.bridge)]);
  const addresses = desired.nodeAddresses.get(networkId) ?? [];
  // The others are meant to be on a network of the host.
  const message =
    spec.driver === undefined ? subnetConflict(spec, addresses, observed.routes, ownBridges) : null;
  if (message !== null) return [{ kind: 'blocked', networkId, message }];
  created.add(networkId);
  // What a former cluster or another shape of this network left behind stands in the way; in use, it stays.
  const obstacles = observed.networks.filter(
    (network) =>
      network.name === spec.name ||
      (spec.bridge !== '' && network.bridge === spec.bridge) ||
      (spec.subnet !== '' && network.subnet === spec.subnet),
  );
  const isBridgeNew =
    desired.overlay &&
    spec.bridge !== '' &&
    (!observed.bridges.has(spec.bridge) || obstacles.some((network) => network.bridge === spec.bridge));
  return [
    ...obstacles.map((network) => ({ ...removal(network, observed), networkId })),
    { kind: 'create-network', networkId, spec, isBridgeNew },
  ];
}

/** Somebody deleted the bridge of a network that the engine still has, or took it down. */
function mendBridge(
  spec: EngineNetworkSpec,
  desired: DesiredNetworks,
  observed: ObservedNetworks,
  created: Set<string>,
): NetworkStep[] {
  const { networkId, bridge, mtu } = spec;
  const address = observed.bridges.get(bridge);
  if (!desired.overlay || bridge === '' || (address ?? '') !== '') return [];
  created.add(networkId);
  const operations: KernelOperation[] = [
    ...(address === undefined ? [{ kind: 'add-bridge', device: bridge } as const] : []),
    { kind: 'set-link', device: bridge, mtu, up: true },
    ...gatewayAddresses(spec),
  ];
  // One step each, so that the first failure stops the rest.
  return operations.map((operation) => ({ kind: 'kernel', networkId, operations: [operation] }));
}

/** The operations that assign a network's gateway addresses to its bridge. */
export function gatewayAddresses(spec: EngineNetworkSpec): KernelOperation[] {
  const { bridge: device, subnet, gateway, subnet6 = '', gateway6 } = spec;
  const assign = (family: 'ip' | 'ip6', address: string, prefix: string): KernelOperation => ({
    kind: 'set-address',
    device,
    family,
    cidr: `${address}${prefix.slice(prefix.indexOf('/'))}`,
  });
  return [
    assign('ip', gateway, subnet),
    ...(gateway6 === undefined ? [] : [assign('ip6', gateway6, subnet6)]),
  ];
}

function sameNetwork(network: EngineNetwork, spec: EngineNetworkSpec): boolean {
  // What a network that is the engine's own was made with never changes in the cluster.
  if (spec.driver !== undefined) {
    return (
      network.networkId === spec.networkId && network.nodeId === spec.nodeId && network.driver === spec.driver
    );
  }
  return (
    network.networkId === spec.networkId &&
    network.nodeId === spec.nodeId &&
    network.name === spec.name &&
    network.bridge === spec.bridge &&
    network.subnet === spec.subnet &&
    network.gateway === spec.gateway &&
    network.mtu === spec.mtu &&
    network.internal === spec.internal &&
    network.subnet6 === spec.subnet6 &&
    network.gateway6 === spec.gateway6
  );
}

/**
 * Computes a node's desired networks, and the ordered steps from the observed state to them.
 *
 * - Steps touch only what swarmd created: engine networks with its label, VXLAN devices with its alias.
 * - Every step names its network, so that a failure stops only that network.
 * - The plan for a state that is already as desired is empty.
 */
import { parseIpPrefix, prefixesOverlap } from '../../model/network/ip-address.ts';
import type { AssignedNetwork, EndpointRecord } from '../../model/session/messages.ts';
import type { EngineNetwork, EngineNetworkSpec } from '../../model/network/engine-networks.ts';
import { MTU_OPTION } from '../../model/defaults.ts';
import { bareAddress, gatewayMac, tunnelAddress } from './family.ts';
import { diffDevice, forwardingChanges, forwardingEntries, hasForwarding } from './vxlan.ts';
import {
  type DesiredNetworks,
  type NetworkStep,
  type ObservedNetworks,
  type OverlaySettings,
  type SysctlValue,
  VXLAN_OVERHEAD_BYTES,
  WIREGUARD_OVERHEAD_BYTES,
} from './types.ts';
import { INGRESS_ENGINE_PREFIX } from '../../model/network/engine-names.ts';
import type { FdbEntry, KernelOperation } from './operations.ts';
import { sameItems } from './memo.ts';
import { subnetConflict, bridgeConflict } from './subnet.ts';
import { vxlanOverheadBytes, vxlanSource } from './underlay.ts';
import { builtinEngineName } from '../../model/network/predefined-networks.ts';

/** Name of a network on the engine. */
export function engineNetworkName(network: AssignedNetwork): string {
  const builtin = builtinEngineName(network);
  if (builtin !== null) return builtin;
  const name = network.name.replaceAll(/[^a-zA-Z0-9_.-]/g, '-');
  return `${network.ingress ? INGRESS_ENGINE_PREFIX : 'sw-'}${name}-${network.id.slice(0, 8)}`;
}

/** The desired state for `networks`, given the endpoints of the cluster's tasks. */
export function desiredNetworks(
  networks: Iterable<AssignedNetwork>,
  endpoints: Iterable<EndpointRecord>,
  settings: OverlaySettings,
): DesiredNetworks {
  const all = [...networks].toSorted((a, b) => a.vni - b.vni);
  const sorted = all.filter((network) => isOverlay(network, settings));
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

  const tasks = [...endpoints];
  const devices = sorted.map((network) => ({
    networkId: network.id,
    name: `vx${network.vni}`,
    vni: network.vni,
    bridge: `sw${network.vni}`,
    bridgeMac: gatewayMac(bareAddress(network.gateway)),
    local: network.encrypted === true ? tunnelAddress(settings.nodeId) : vxlanSource(settings),
    port: settings.vxlanPort,
    mtu: networkMtu(network, settings),
    forwarding: forwardingEntries(network, tasks, settings),
  }));
  const setting = (networkId: string, name: string, value: string): SysctlValue => ({
    networkId,
    key: `net.ipv4.conf.${name}`,
    value,
  });
  // Routed packets often leave through the bridge they arrived on, which must not trigger ICMP redirects.
  const sysctls = sorted.flatMap((network) => [
    setting(network.id, `sw${network.vni}.send_redirects`, '0'),
    // Mesh traffic is routed asymmetrically, so reverse path filtering must be loose.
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

/** Whether it is a network of swarmd's own that this node can build. */
function isOverlay({ driver, encrypted }: AssignedNetwork, { encrypts }: OverlaySettings): boolean {
  return driver === undefined && (encrypted !== true || encrypts);
}

/** The network's MTU option, which all nodes share, or else the largest MTU that fits this node's path. */
export function networkMtu(
  { options, encrypted }: AssignedNetwork,
  { pathMtu, address }: OverlaySettings,
): number {
  const configured = Number(options?.[MTU_OPTION]);
  if (configured > 0) return configured;
  return (
    pathMtu -
    (encrypted === true ? VXLAN_OVERHEAD_BYTES + WIREGUARD_OVERHEAD_BYTES : vxlanOverheadBytes(address))
  );
}

/** The engine network to create; empty for a built-in network. */
function engineNetwork(network: AssignedNetwork, settings: OverlaySettings): EngineNetworkSpec[] {
  const { driver, gateway6 } = network;
  if (builtinEngineName(network) !== null) return [];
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
      ...(network.configFrom === undefined ? {} : { configFrom: network.configFrom }),
    },
  ];
}

/** The sysctls that IPv6 virtual IPs need: proxy NDP, forwarding and bridge netfilter. */
function dualStackSettings({ id: networkId, vni }: AssignedNetwork): SysctlValue[] {
  return [
    { networkId, key: `net.ipv6.conf.sw${vni}.proxy_ndp`, value: '1' },
    { networkId, key: 'net.ipv6.conf.all.forwarding', value: '1' },
    { networkId, key: 'net.bridge.bridge-nf-call-ip6tables', value: '1' },
  ];
}

/** The steps that turn `observed` into `desired`, in execution order. */
export function planNetworks(wanted: DesiredNetworks, observed: ObservedNetworks): NetworkStep[] {
  const desired = withMtusInUse(wanted, observed);
  const created = new Set<string>();
  const steps: NetworkStep[] = [];
  const desiredIds = new Set(desired.networks.map((network) => network.networkId));
  for (const network of observed.networks) {
    if (network.nodeId !== desired.nodeId || desiredIds.has(network.networkId)) continue;
    steps.push(removal(network, observed));
  }
  for (const [networkId, name] of desired.unencryptable) {
    const message = `network ${name} is encrypted, and this node has neither WireGuard in the kernel nor wireguard-go with wg`;
    steps.push({ kind: 'blocked', networkId, message });
  }
  steps.push(...strayDevices(desired, observed));
  for (const spec of desired.networks) steps.push(...planEngineNetwork(spec, desired, observed, created));
  // Devices that are deleted with an old network must be recreated.
  const deleted = new Set(steps.flatMap((step) => (step.kind === 'remove-network' ? step.devices : [])));
  const left = { ...observed, devices: observed.devices.filter(({ name }) => !deleted.has(name)) };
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
 * The engine cannot change the MTU of a network, nor remove one that has containers. Such a network keeps its MTU until
 * it is empty, so that tasks can still start on it; the kernel tells them of a path that is narrower.
 */
function withMtusInUse(desired: DesiredNetworks, observed: ObservedNetworks): DesiredNetworks {
  const used = observed.networks.filter(({ bridge }) => observed.usedBridges?.has(bridge));
  const kept = <T extends { readonly networkId: string; readonly mtu: number }>(one: T): T => ({
    ...one,
    mtu: used.find(({ networkId }) => networkId === one.networkId)?.mtu ?? one.mtu,
  });
  return { ...desired, networks: desired.networks.map(kept), devices: desired.devices.map(kept) };
}

/** What a node's desired networks are computed from. */
export interface NetworkInputs {
  readonly networks: readonly AssignedNetwork[];
  readonly endpoints: ReadonlyMap<string, EndpointRecord>;
}

/**
 * The steps from the applied state `before` to `after` if only forwarding entries differ; null if a full plan is
 * needed.
 */
export function planForwarding(
  before: NetworkInputs,
  after: NetworkInputs,
  settings: OverlaySettings,
): NetworkStep[] | null {
  const shape = ({ networks }: NetworkInputs): string => {
    const alone = networks.map((network) => ({ ...network, peers: [] }));
    const { nodeAddresses, unencryptable, ...rest } = desiredNetworks(alone, [], settings);
    return JSON.stringify([rest, [...nodeAddresses.keys()], [...unencryptable.keys()]]);
  };
  if (!sameItems(before.networks, after.networks) && shape(before) !== shape(after)) return null;
  if (!settings.overlay) return [];
  const earlier = new Map(before.networks.map((network) => [network.id, network]));
  const versions = after.networks
    .filter((network) => isOverlay(network, settings))
    .map((network) => [earlier.get(network.id) ?? network, network] as const);
  return forwardingChanges(versions, before.endpoints, after.endpoints, settings);
}

/** Whether the FDB entry is one that the node should have. */
export function isForwarded(
  { networks, endpoints }: NetworkInputs,
  entry: FdbEntry,
  settings: OverlaySettings,
): boolean {
  const network = networks.find((one) => isOverlay(one, settings) && `vx${one.vni}` === entry.device);
  return settings.overlay && network !== undefined && hasForwarding(network, endpoints, entry, settings);
}

/** Removes an engine network, then its devices. */
function removal(network: EngineNetwork, observed: ObservedNetworks): NetworkStep {
  const devices = observed.devices.filter(
    (device) => device.master === network.bridge && device.alias.startsWith('swarmd:'),
  );
  return {
    kind: 'remove-network',
    networkId: network.networkId,
    engineId: network.engineId,
    name: network.name,
    // The engine does not delete a bridge that it did not create.
    devices: [...devices.map(({ name }) => name), network.bridge].filter((name) => name !== ''),
  };
}

/** Deletes this node's VXLAN devices that belong to neither a desired network nor an engine network. */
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
  // Without an engine the bridge is the network: if it is deleted, the next pass finds no network either.
  if (current?.engineId === spec.bridge) return [];
  if (current !== undefined) return repairBridge(spec, desired, observed, created);
  const { networkId } = spec;
  const ownBridges = new Set([spec.bridge, ...observed.networks.map((network) => network.bridge)]);
  const addresses = desired.nodeAddresses.get(networkId) ?? [];
  // Networks with a driver are meant to overlap a network of the host.
  const message =
    spec.driver === undefined
      ? (bridgeConflict(spec, observed.networks) ??
        subnetConflict(spec, addresses, observed.routes, ownBridges))
      : null;
  if (message !== null) return [{ kind: 'blocked', networkId, message }];
  created.add(networkId);
  // Conflicting networks, left by a former cluster or configuration, are removed first unless they are in use.
  const conflicts = observed.networks.filter(
    (network) =>
      network.name === spec.name ||
      (spec.bridge !== '' && network.bridge === spec.bridge) ||
      (spec.subnet !== '' && network.subnet === spec.subnet),
  );
  const isBridgeNew =
    desired.overlay &&
    spec.bridge !== '' &&
    (!observed.bridges.has(spec.bridge) || conflicts.some((network) => network.bridge === spec.bridge));
  return [
    ...conflicts.map((network) => ({ ...removal(network, observed), networkId })),
    { kind: 'create-network', networkId, spec, isBridgeNew },
  ];
}

/** Restores the bridge of an existing engine network if it was deleted or set down. */
function repairBridge(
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
  // The configuration of a network with a driver never changes in the cluster.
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

/** Whether `network` is not among the current ones, and one of these has its VNI or its addresses. Both cannot be built. */
export function isDisplaced(
  network: AssignedNetwork,
  current: ReadonlyMap<string, AssignedNetwork>,
): boolean {
  if (current.has(network.id) || network.driver !== undefined) return false;
  const own = parseIpPrefix(network.subnet);
  return current.values().some(({ driver, vni, subnet }) => {
    const other = parseIpPrefix(subnet);
    return (
      driver === undefined &&
      (vni === network.vni || (own !== null && other !== null && prefixesOverlap(own, other)))
    );
  });
}

/** Detects a subnet that would shadow something the node must reach: a node, a next hop, or a network of the host. */
import {
  type IpPrefix,
  parseIpAddress,
  parseIpPrefix,
  prefixContains,
  prefixesOverlap,
} from '../../model/network/ip-address.ts';
import type { EngineNetwork, EngineNetworkSpec } from '../../model/network/engine-networks.ts';
import type { ObservedRoute } from './types.ts';

/** Why `spec` must not be created on this host, or null. Routes on `ownBridges` are swarmd's and are ignored. */
export function subnetConflict(
  spec: EngineNetworkSpec,
  nodeAddresses: readonly string[],
  routes: readonly ObservedRoute[],
  ownBridges: ReadonlySet<string>,
): string | null {
  const subnet = parseIpPrefix(spec.subnet);
  if (subnet === null) return `the subnet ${spec.subnet} of network ${spec.name} is malformed`;
  const hidden =
    nodeAddresses.find((address) => covers(subnet, address)) ??
    routes.find(({ gateway, device }) => !ownBridges.has(device) && covers(subnet, gateway))?.gateway;
  const route = routes.find(({ prefix, device }) => {
    const other = prefix === '' || ownBridges.has(device) ? null : parseIpPrefix(prefix);
    return other !== null && other.length >= subnet.length && prefixContains(subnet, other);
  });
  if (hidden === undefined && route === undefined) return null;
  const what =
    hidden === undefined
      ? `the host's network ${route?.prefix} on ${route?.device}`
      : `the address ${hidden}`;
  return `the subnet ${spec.subnet} of network ${spec.name} would hide ${what} from this node; give the network another subnet, or the cluster another address pool`;
}

/** The engine chooses the subnets of swarmd's `bridge` networks itself, and frees them with their last task. */
export function bridgeConflict(
  spec: Pick<EngineNetworkSpec, 'name' | 'subnet'>,
  networks: readonly Pick<EngineNetwork, 'name' | 'subnet' | 'driver'>[],
): string | null {
  const subnet = parseIpPrefix(spec.subnet);
  const bridge = networks.find((one) => {
    const other = one.driver === 'bridge' ? parseIpPrefix(one.subnet) : null;
    return subnet !== null && other !== null && prefixesOverlap(subnet, other);
  });
  if (bridge === undefined) return null;
  return `the subnet ${spec.subnet} of network ${spec.name} overlaps the bridge ${bridge.name} on this node; stop the services on that bridge (swarmd compose stop), then deploy again`;
}

function covers(subnet: IpPrefix, address: string): boolean {
  const parsed = parseIpAddress(address);
  return parsed !== null && prefixContains(subnet, parsed);
}

/** Projects networks onto one address family, and derives device names and addresses from them. */
import { createHash } from 'node:crypto';
import { formatIpAddress, ipv4Octets, parseIpAddress } from '../../model/network/ip-address.ts';
import type { NetworkAttachment } from '../../model/objects.ts';
import type { AssignedNetwork } from '../../model/session/messages.ts';
import { Memo } from './memo.ts';

/** A network with the addresses it has in one family. */
export interface FamilyNetwork {
  readonly id: string;
  readonly family: 'ip' | 'ip6';
  readonly vni: number;
  readonly internal: boolean;
  readonly ingress: boolean;
  readonly project: boolean;
  /** It is the network of a Kubernetes stack. */
  readonly hasPods?: boolean;
  readonly subnet: string;
  /** This node's address on the network. */
  readonly gateway: string;
  /** MAC address of this node's bridge. */
  readonly mac: string;
  /** The other nodes on the network, with the IP address (`gateway`) and MAC address of their bridges. */
  readonly peers: readonly {
    readonly nodeId: string;
    readonly address: string;
    readonly gateway: string;
    readonly mac: string;
  }[];
  /** The address of an attachment in this family, '' for none. */
  addressOf(attachment: Pick<NetworkAttachment, 'address' | 'address6'>): string;
}

/** The address part of `10.0.0.5/24`. */
export function bareAddress(address: string): string {
  return address.split('/', 1)[0] as string;
}

/** Name of a network's bridge. */
export function bridgeName({ vni }: { readonly vni: number }): string {
  return `sw${vni}`;
}

/** A task's MAC address on a network: `02:42:` and the four octets of its address. */
export function taskMac(address: string): string {
  return macOf('02:42', address);
}

/** The MAC address of a node's bridge: `02:5d:` and the four octets of its gateway address. */
export function gatewayMac(address: string): string {
  return macOf('02:5d', address);
}

function macOf(prefix: string, address: string): string {
  const octets = ipv4Octets(address).map((octet) => octet.toString(16).padStart(2, '0'));
  return `${prefix}:${octets.join(':')}`;
}

/** The IPv4 address in the last four octets of a MAC address. */
export function addressInMac(mac: string): string {
  return mac
    .split(':')
    .slice(2)
    .map((octet) => Number.parseInt(octet, 16))
    .join('.');
}

/** The solicited-node multicast address of an IPv6 address. @see RFC 4291 §2.7.1 */
export function solicitedAddress(address: string): string {
  const low = (parseIpAddress(address)?.value ?? 0n) & 0xff_ffffn;
  return formatIpAddress({ version: 6, value: (0xff02n << 112n) | (0x1_ff00_0000n + low) });
}

/** A node's address inside the WireGuard tunnel. */
export function tunnelAddress(nodeId: string): string {
  const digest = createHash('sha256').update(nodeId).digest('hex').slice(0, 28);
  return formatIpAddress({ version: 6, value: BigInt(`0xfd5d${digest}`) });
}

/** Reserved addresses (RFC 1112 §4), which Linux routes and no provider assigns. */
export const TUNNEL_IPV4_PREFIX = '244.0.0.0/6';

/** The same for unencrypted networks, whose VXLAN devices speak IPv4. */
export function tunnelIpv4Address(nodeId: string): string {
  const host = createHash('sha256').update(nodeId).digest().readUInt32BE(0) >>> 6;
  return formatIpAddress({ version: 4, value: BigInt(0xf400_0000 + host) });
}

const familyMemo = new Memo<AssignedNetwork, readonly FamilyNetwork[]>();

/** The overlay networks that have a subnet in `family`, sorted by VNI. The same network always gives the same object. */
export function familyNetworks(networks: Iterable<AssignedNetwork>, family: 'ip' | 'ip6'): FamilyNetwork[] {
  return [...networks]
    .flatMap((network) => familyMemo.of(network, family, () => inFamily(network, family)))
    .toSorted((a, b) => a.vni - b.vni);
}

function inFamily(network: AssignedNetwork, family: 'ip' | 'ip6'): FamilyNetwork[] {
  const subnet = family === 'ip' ? network.subnet : network.subnet6;
  if (subnet === undefined || network.driver !== undefined) return [];
  const { id, vni, internal, ingress } = network;
  const gatewayOf = ({ gateway, gateway6 = '' }: Pick<AssignedNetwork, 'gateway' | 'gateway6'>): string =>
    bareAddress(family === 'ip' ? gateway : gateway6);
  return [
    {
      id,
      family,
      vni,
      internal,
      ingress,
      project: network.project === true,
      ...(network.reach && { hasPods: true }),
      subnet,
      gateway: gatewayOf(network),
      mac: gatewayMac(bareAddress(network.gateway)),
      peers: network.peers.flatMap((peer) => {
        const { nodeId, address } = peer;
        const gateway = gatewayOf(peer);
        return gateway === ''
          ? []
          : [{ nodeId, address, gateway, mac: gatewayMac(bareAddress(peer.gateway)) }];
      }),
      addressOf: ({ address, address6 = '' }) => bareAddress(family === 'ip' ? address : address6),
    },
  ];
}

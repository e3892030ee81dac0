/** The plain data of the network plan: desired state, observed state and steps. Sizes are in bytes. */
import type { EngineNetwork, EngineNetworkSpec } from '../../model/network/engine-networks.ts';
import type { KernelOperation } from './operations.ts';

/** Facts of the node that the plan depends on. */
export interface OverlaySettings {
  readonly nodeId: string;
  /** The address of this node to which peers send VXLAN packets. */
  readonly address: string;
  /** Whether no interface has that address, as behind 1:1 NAT. Default false. */
  readonly isMapped?: boolean;
  /** MTU of the path between the nodes. */
  readonly pathMtu: number;
  /** UDP port of the VXLAN. */
  readonly vxlanPort: number;
  /** Whether the node has WireGuard, for encrypted networks. */
  readonly encrypts: boolean;
  /** False in host-ports mode, which uses only the engine's bridge networks. */
  readonly overlay: boolean;
  /** Whether swarmd's own rules protect the ingress network, so that the engine's need not. Default false. */
  readonly filtersIngress?: boolean;
}

/** Optional kernel features that service rules use. */
export interface KernelFeatures {
  /** Bridged packets traverse netfilter, so replies between tasks of one network have their DNAT reversed. */
  readonly bridgeNetfilter: boolean;
  /** Routing by mark works, so replies to external clients can return through the entry node. */
  readonly policyRouting: boolean;
  /** Conntrack timeout policies work, so closed connections can expire early. */
  readonly conntrackTimeouts: boolean;
}

/** Facts of the node that the plan depends on. */
export interface RuleSettings {
  readonly nodeId: string;
  /** The node's advertised address. */
  readonly address: string;
  readonly features: KernelFeatures;
  /**
   * Whether `route_localnet` is enabled on the ingress bridge, so that the rules can serve published ports on
   * 127.0.0.1.
   */
  readonly loopback?: boolean;
  /** Published ports, such as `tcp/80` or `tcp/80@127.0.0.1`, that another program has bound. The rules skip them. */
  readonly foreignPorts?: ReadonlySet<string>;
  /** Bridges whose outbound traffic the engine translates, by family. Default: none. */
  readonly translated?: Readonly<Record<'ip' | 'ip6', readonly string[]>>;
  /** Whether queries to the gateways are redirected to the DNS server's bridge ports. */
  readonly redirectsDns?: boolean;
}

/** Outer IPv4, UDP and VXLAN headers and the inner Ethernet header, bytes. */
export const VXLAN_OVERHEAD_BYTES = 50;
/** Extra bytes per packet on an encrypted network, including the VXLAN's outer IPv6 header. */
export const WIREGUARD_OVERHEAD_BYTES = 100;

/** The FDB address for broadcast and unknown destinations; such frames are copied to every peer that has this entry. */
export const FLOOD_MAC = '00:00:00:00:00:00';

/** Maps a MAC address to the peer that its frames are sent to. */
export interface ForwardingEntry {
  readonly mac: string;
  readonly peer: string;
}

/** A VXLAN device enslaved to the bridge of its network. */
export interface VxlanDevice {
  readonly networkId: string;
  readonly name: string;
  readonly vni: number;
  readonly bridge: string;
  /** MAC address of the bridge, derived from the gateway address so that peers know it. */
  readonly bridgeMac: string;
  readonly local: string;
  readonly port: number;
  readonly mtu: number;
  /** One entry per MAC address, except for the flood address, which has one per peer. */
  readonly forwarding: readonly ForwardingEntry[];
}

export interface SysctlValue {
  readonly networkId: string;
  readonly key: string;
  readonly value: string;
}

/** The desired state of a node's task networks. */
export interface DesiredNetworks {
  readonly nodeId: string;
  readonly networks: readonly EngineNetworkSpec[];
  /** Names of the encrypted networks that this node cannot create, by id. */
  readonly unencryptable: ReadonlyMap<string, string>;
  /** Addresses of this node and its peers, by network id. The network's subnet must not contain any of them. */
  readonly nodeAddresses: ReadonlyMap<string, readonly string[]>;
  readonly devices: readonly VxlanDevice[];
  readonly sysctls: readonly SysctlValue[];
  /** False in host-ports mode, where the plan has no devices or sysctls. */
  readonly overlay: boolean;
}

export interface ObservedDevice {
  readonly name: string;
  readonly vni: number;
  readonly local: string;
  readonly port: number;
  readonly mtu: number;
  /** Name of the bridge it is enslaved to, '' for none. */
  readonly master: string;
  readonly up: boolean;
  /** Whether it learns MAC addresses from received frames. */
  readonly learning: boolean;
  /** Interface alias; `swarmd:<node id>` on swarmd's devices. */
  readonly alias: string;
  /** Static entries only. */
  readonly forwarding: readonly ForwardingEntry[];
}

/** The observed state of a node's task networks. */
export interface ObservedNetworks {
  readonly networks: readonly EngineNetwork[];
  readonly devices: readonly ObservedDevice[];
  /** MAC addresses by bridge name; '' for a bridge that is down. */
  readonly bridges: ReadonlyMap<string, string>;
  /** The bridges that have a task. Read only while a network has another MTU than it should. */
  readonly usedBridges?: ReadonlySet<string>;
  readonly routes: readonly ObservedRoute[];
  /** The requested keys that exist. */
  readonly sysctls: ReadonlyMap<string, string>;
}

/** A route of the host. */
export interface ObservedRoute {
  /** CIDR text; '' for the default route. */
  readonly prefix: string;
  readonly device: string;
  /** Next hop, '' where there is none. */
  readonly gateway: string;
}

/** One step of a plan. `networkId` is '' for a step that belongs to no single network. */
export type NetworkStep =
  | {
      readonly kind: 'create-network';
      readonly networkId: string;
      readonly spec: EngineNetworkSpec;
      /** Whether the bridge does not exist yet, so that one found after a failed attempt is a leftover to delete. */
      readonly isBridgeNew: boolean;
    }
  | {
      readonly kind: 'remove-network';
      readonly networkId: string;
      readonly engineId: string;
      readonly name: string;
      /** Devices to delete once the network is removed; a failure is only logged. */
      readonly devices: readonly string[];
    }
  | {
      readonly kind: 'kernel';
      readonly networkId: string;
      readonly operations: readonly KernelOperation[];
      /** A failure is only logged, and the network's remaining steps still run. */
      readonly optional?: boolean;
    }
  /** The network cannot be created on this node. */
  | { readonly kind: 'blocked'; readonly networkId: string; readonly message: string };

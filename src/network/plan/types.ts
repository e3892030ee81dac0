/**
 * The vocabulary of the network plan: what is wanted, what is there, and the steps between the two.
 *
 * Invariant: plain data; addresses are IPv4 text, sizes are bytes.
 */
import type { EngineNetwork, EngineNetworkSpec } from '../engine-networks.ts';
import type { KernelOperation } from './operations.ts';

/** Facts of the node that the plan depends on. */
export interface OverlaySettings {
  readonly nodeId: string;
  /** Address of this node that the peers send VXLAN packets to. */
  readonly address: string;
  /** Largest packet the path between the nodes carries, bytes. */
  readonly pathMtu: number;
  /** UDP port of the VXLAN. */
  readonly vxlanPort: number;
  /** Whether the node has WireGuard, for encrypted networks. */
  readonly encrypts: boolean;
  /** False on the host-ports rung: bridge networks of the engine only, nothing in the kernel. */
  readonly overlay: boolean;
  /** Whether swarmd's own rules protect the ingress network, so that the engine's need not. Default false. */
  readonly filtersIngress?: boolean;
}

/** What the node's kernel can do. */
export interface KernelFeatures {
  /** Bridged packets pass the rules, so that answers between tasks of one network find back. */
  readonly bridgeNetfilter: boolean;
  /** Routing by mark, so that answers to clients outside go back through the node that they called. */
  readonly policyRouting: boolean;
  /** Connections can be given times of their own, after which the kernel forgets closed ones. */
  readonly connectionTimes: boolean;
}

/** Facts of the node that the plan depends on. */
export interface RuleSettings {
  readonly nodeId: string;
  /** Address of the node as others know it. */
  readonly address: string;
  readonly features: KernelFeatures;
  /** Whether packets of the loopback address get onto the ingress network and back: published ports then answer there. */
  readonly loopback?: boolean;
  /** Published ports, as `tcp/80` or `tcp/80@127.0.0.1`, that another program of the node has: they stay its own. */
  readonly foreignPorts?: ReadonlySet<string>;
  /** Bridges whose outbound traffic the engine translates, by family. Default: none. */
  readonly translated?: Readonly<Record<'ip' | 'ip6', readonly string[]>>;
  /** Whether queries to the gateways are redirected to the DNS server's bridge ports. */
  readonly redirectsDns?: boolean;
}

/** Outer IPv4, UDP and VXLAN headers and the inner Ethernet header, bytes. */
export const VXLAN_OVERHEAD_BYTES = 50;
/** What the way through WireGuard takes of each packet, the VXLAN's outer IPv6 header included, bytes. */
export const WIREGUARD_OVERHEAD_BYTES = 100;

/** The forwarding entry for frames whose place is not known: copied to each such peer. */
export const FLOOD_MAC = '00:00:00:00:00:00';

/** Where frames for a hardware address go: to this peer. */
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
  /** Hardware address of the bridge, derived from the gateway so that peers know it. */
  readonly bridgeMac: string;
  readonly local: string;
  readonly port: number;
  readonly mtu: number;
  /** Sorted by address, then peer; one entry a hardware address except for the flood entries. */
  readonly forwarding: readonly ForwardingEntry[];
}

export interface SysctlValue {
  readonly networkId: string;
  readonly key: string;
  readonly value: string;
}

/** All that should exist on the node for its task networks. */
export interface DesiredNetworks {
  readonly nodeId: string;
  readonly networks: readonly EngineNetworkSpec[];
  /** Encrypted networks that this node cannot build, by id with their names. */
  readonly unencryptable: ReadonlyMap<string, string>;
  /** Addresses of this node and its peers by network id: no network may cover one of its own. */
  readonly nodeAddresses: ReadonlyMap<string, readonly string[]>;
  readonly devices: readonly VxlanDevice[];
  readonly sysctls: readonly SysctlValue[];
  /** False: the kernel is left alone. */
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
  /** Whether it learns from received frames where hardware addresses are. */
  readonly learning: boolean;
  /** Interface alias: `swarmd:<node id>` on ours. */
  readonly alias: string;
  /** Without those that it has learned. */
  readonly forwarding: readonly ForwardingEntry[];
}

/** What is there. */
export interface ObservedNetworks {
  readonly networks: readonly EngineNetwork[];
  readonly devices: readonly ObservedDevice[];
  /** Hardware address by bridge name, '' for one that is down. */
  readonly bridges: ReadonlyMap<string, string>;
  readonly routes: readonly ObservedRoute[];
  /** Only the keys that were asked for and exist. */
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

/** One step of a plan. `networkId` is '' for what serves all networks. */
export type NetworkStep =
  | {
      readonly kind: 'create-network';
      readonly networkId: string;
      readonly spec: EngineNetworkSpec;
      /** Whether a bridge of that name after a refusal is what the engine left of its attempt. */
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
  /** Something that is not ours stands in the way. */
  | { readonly kind: 'blocked'; readonly networkId: string; readonly message: string };

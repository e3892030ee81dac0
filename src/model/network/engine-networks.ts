/**
 * The interface to whatever creates a network's bridge: the container engine, or `kernel/iproute/bridges.ts` on a node
 * without one.
 *
 * Only networks with the label `swarmd.network` are listed or removed. Calls are idempotent as far as the engine
 * allows.
 */
import type { EndpointOptions } from './attachments.ts';

/** The desired configuration of an engine network. Addresses are IPv4 unless their name ends in 6. */
export interface EngineNetworkSpec {
  /** The network's unique name in the engine. */
  readonly name: string;
  /** Cluster id of the network, kept in the label `swarmd.network`. */
  readonly networkId: string;
  /** The swarmd node that owns it, kept in the label `swarmd.node`. */
  readonly nodeId: string;
  /** Name of the Linux bridge. */
  readonly bridge: string;
  /** CIDR. */
  readonly subnet: string;
  /** Address of the host on the bridge, without a prefix length. */
  readonly gateway: string;
  /** The IPv6 side of a dual-stack network. */
  readonly subnet6?: string;
  readonly gateway6?: string;
  readonly mtu: number;
  readonly internal: boolean;
  /** The engine is to forward connections to any port, where it supports that: swarmd filters them. Not reported back. */
  readonly unprotected?: boolean;
  /**
   * Absent for a bridge that swarmd connects to an overlay. With a driver, `bridge` is '', and an address of '' lets
   * the engine choose.
   */
  readonly driver?: string;
  readonly options?: Readonly<Record<string, string>>;
  /** A config-only network of the engine, which replaces the addresses and options. Not reported back. */
  readonly configFrom?: string;
}

/** A network as the engine reports it. */
export interface EngineNetwork extends EngineNetworkSpec {
  /** The engine's own id. */
  readonly engineId: string;
}

/** How a container resolves names. */
export interface ContainerDns {
  /** The engine's file on the host. */
  readonly resolvConfPath: string;
  /** The name servers that the container was created with. */
  readonly nameservers: readonly string[];
  /** The option that swarmd withheld from the engine. */
  readonly ndots: number | null;
  /** 0 while the container is not running. */
  readonly pid: number;
}

export interface EngineEndpoint extends EndpointOptions {
  readonly container: string;
  readonly address: string;
  readonly address6?: string;
  readonly mac: string;
}

/** Networks of one container engine. Errors are SwarmdErrors: UNAVAILABLE when it cannot be reached, else RUNTIME. */
export interface EngineNetworks {
  /** Creates the network. Rejects with RUNTIME if its name, subnet or bridge is taken. */
  create(spec: EngineNetworkSpec, signal: AbortSignal): Promise<void>;
  /** Every network with the label `swarmd.network`. */
  list(signal: AbortSignal): Promise<EngineNetwork[]>;
  /** Connects a container to the named network, unless it is already connected. `gone`: there is no such container. */
  connect(network: string, endpoint: EngineEndpoint, signal: AbortSignal): Promise<'connected' | 'gone'>;
  /** Null: there is no such container. Absent without an engine. */
  containerDns?(container: string, signal: AbortSignal): Promise<ContainerDns | null>;
  /** Disconnects a container. Succeeds if it does not exist or is not connected. */
  disconnect(network: string, container: string, signal: AbortSignal): Promise<void>;
  /** Removes the network by the engine's id. Succeeds if it does not exist. */
  remove(engineId: string, signal: AbortSignal): Promise<'removed' | 'in-use'>;
}

/**
 * The port to whatever makes a network's bridge: the container engine, or `kernel/bridges.ts` on a node without one.
 *
 * Invariants: only networks that carry the label `swarmd.network` are listed or removed; every call is idempotent
 * as far as the engine allows.
 */

/** A bridge network as swarmd wants it. Addresses are IPv4 text; sizes are bytes. */
export interface EngineNetworkSpec {
  /** Name on the engine, unique there. */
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
  /** Absent: a bridge that swarmd joins to an overlay. Others have no bridge here; '' leaves an address to the engine. */
  readonly driver?: string;
  readonly options?: Readonly<Record<string, string>>;
}

/** A bridge network as the engine has it. */
export interface EngineNetwork extends EngineNetworkSpec {
  /** The engine's own id. */
  readonly engineId: string;
}

/** How a container resolves names. */
export interface ContainerDns {
  /** The engine's file on the host. */
  readonly resolvConfPath: string;
  /** Those that it was created with. */
  readonly nameservers: readonly string[];
  /** The option that swarmd withheld from the engine. */
  readonly ndots: number | null;
  /** 0 while it is not running. */
  readonly pid: number;
}

/** Networks of one container engine. Errors are SwarmdErrors: UNAVAILABLE when it cannot be reached, else RUNTIME. */
export interface EngineNetworks {
  /** Makes the network. Rejects with RUNTIME when its name, subnet or bridge is taken. */
  create(spec: EngineNetworkSpec, signal: AbortSignal): Promise<void>;
  /** Every network with the label `swarmd.network`. */
  list(signal: AbortSignal): Promise<EngineNetwork[]>;
  /** Puts a container on the network of that name; one that is on it already stays. `gone`: there is no such container. */
  connect(
    network: string,
    endpoint: { readonly container: string; readonly address: string; readonly mac: string },
    signal: AbortSignal,
  ): Promise<'connected' | 'gone'>;
  /** Null: there is no such container. Absent without an engine. */
  containerDns?(container: string, signal: AbortSignal): Promise<ContainerDns | null>;
  /** Takes a container off; one that is gone or not on it counts as taken off. */
  disconnect(network: string, container: string, signal: AbortSignal): Promise<void>;
  /** Removes the network by the engine's id; one that is gone counts as removed. */
  remove(engineId: string, signal: AbortSignal): Promise<'removed' | 'in-use'>;
}

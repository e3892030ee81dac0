/**
 * The read-only interface to the kernel's network state. `netlink/view.ts` and `iproute/view.ts` implement it with the
 * same results; both skip malformed entries.
 */
import type { RoutingEntry } from '../plan/operations.ts';
import type { ObservedDevice, ObservedRoute } from '../plan/types.ts';

export interface KernelLinks {
  /** All VXLAN devices. */
  readonly devices: readonly ObservedDevice[];
  /** MAC addresses by bridge name; '' for a bridge that is down. */
  readonly bridges: ReadonlyMap<string, string>;
}

/** A device attached to a bridge. */
export interface BridgePort {
  readonly name: string;
  readonly bridge: string;
  /** Whether a frame may leave through the port on which it arrived. */
  readonly hairpin: boolean;
}

export interface KernelView {
  links(signal: AbortSignal): Promise<KernelLinks>;
  ports(signal: AbortSignal): Promise<readonly BridgePort[]>;
  /** The IPv4 routes of the main table. */
  routes(signal: AbortSignal): Promise<readonly ObservedRoute[]>;
  /** swarmd's routes, policy rules and neighbours, by key. */
  ownRouting(signal: AbortSignal): Promise<ReadonlyMap<string, RoutingEntry>>;
  /** The lines of a command that lists firewall rules; null if it is not installed or fails. */
  ruleListing(argv: readonly string[], signal: AbortSignal): Promise<readonly string[] | null>;
  /** Whether the kernel reports changes of iptables rules as they happen. It does not for legacy iptables. */
  reportsRuleChanges(): Promise<boolean>;
  /** The values of those sysctls that exist, by key. */
  settings(keys: readonly string[], signal: AbortSignal): Promise<ReadonlyMap<string, string>>;
  /** The nftables generation, which every transaction of any program increments; null if it cannot be read. */
  generation(): number | null;
}

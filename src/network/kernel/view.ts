/**
 * What the kernel's network shows, as the plans need it.
 *
 * Invariants: looking changes nothing; what makes no sense is left out; the two ways to look (`iproute/view.ts`,
 * `netlink/view.ts`) show the same.
 */
import type { RoutingEntry } from '../plan/operations.ts';
import type { ObservedDevice, ObservedRoute } from '../plan/types.ts';

export interface KernelLinks {
  /** All VXLAN devices. */
  readonly devices: readonly ObservedDevice[];
  /** Hardware address by name, '' for one that is down. */
  readonly bridges: ReadonlyMap<string, string>;
}

/** A device on a bridge. */
export interface BridgePort {
  readonly name: string;
  readonly bridge: string;
  /** Whether packets may go back out of it. */
  readonly hairpin: boolean;
}

export interface KernelView {
  links(signal: AbortSignal): Promise<KernelLinks>;
  ports(signal: AbortSignal): Promise<readonly BridgePort[]>;
  /** The host's routes in IPv4. */
  routes(signal: AbortSignal): Promise<readonly ObservedRoute[]>;
  /** Routes, policy rules and neighbours of ours, by key. */
  ownRouting(signal: AbortSignal): Promise<ReadonlyMap<string, RoutingEntry>>;
  /** The lines of a command that lists firewall rules; null if it is not installed or fails. */
  ruleListing(argv: readonly string[], signal: AbortSignal): Promise<readonly string[] | null>;
  /** Whether the kernel reports changes of iptables rules as they happen. It does not for legacy iptables. */
  reportsRuleChanges(): Promise<boolean>;
  /** Values of sysctls, by their key; those that exist. */
  settings(keys: readonly string[], signal: AbortSignal): Promise<ReadonlyMap<string, string>>;
  /** A number that is one more after each transaction of anybody in nftables; null when that cannot be seen. */
  generation(): number | null;
}

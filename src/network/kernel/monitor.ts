/**
 * The interface for kernel change notifications; `netlink/monitor.ts` and `iproute/monitor.ts` implement it. Events only
 * speed up repair: the periodic check finds the same drift later.
 */
import type { KernelEntry } from '../plan/operations.ts';

export type KernelEvent =
  /** One of swarmd's devices, policy rules or nftables objects was removed or disabled, or events were dropped. */
  | { readonly kind: 'drift' }
  /** A table that the engine, ufw or firewalld writes to has changed. */
  | { readonly kind: 'firewall' }
  /** A route, neighbour or FDB entry was deleted, possibly by swarmd itself. */
  | { readonly kind: 'deleted'; readonly entry: KernelEntry }
  /** A task's device was attached to one of swarmd's bridges. */
  | { readonly kind: 'port'; readonly device: string; readonly bridge: string };

/** Delivers events to its listener until closed. */
export interface KernelMonitor {
  close(): Promise<void>;
}

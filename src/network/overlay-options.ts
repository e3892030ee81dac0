/** The options and dependencies of the node's task networks (driver.ts). */
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/log.ts';
import type { CommandRunner } from './kernel/commands.ts';
import type { KernelExecutor } from './kernel/executor.ts';
import type { EngineNetworks } from '../model/network/engine-networks.ts';
import type { KernelView } from './kernel/view.ts';
import type { KernelEvent, KernelMonitor } from './kernel/monitor.ts';
import type { NftSession } from './kernel/nft/session.ts';
import type { NetworkCapabilities } from './capabilities.ts';
import type { Wireguard } from './wireguard.ts';

export interface OverlayOptions {
  readonly nodeId: string;
  /** This node's data-path address. */
  readonly address: string;
  readonly capabilities: NetworkCapabilities;
  /** Default `DATA_PATH_PORT`. */
  readonly vxlanPort?: number;
  /** Interval between periodic full checks. Default 10,000. */
  readonly checkMs?: number;
  /**
   * A network prepared for a task is kept at least this long, even if it is not in the routing state. Default 60,000.
   */
  readonly preparedKeepMs?: number;
  /** Whether tasks use the DNS server on their gateway. Default: true in overlay mode. */
  readonly gatewayDns?: boolean;
  /** Whether `kernel/iproute/bridges.ts` creates the bridges instead of an engine. Default false. */
  readonly ownBridges?: boolean;
  /** Whether queries to the gateways are redirected to the DNS server's bridge ports. Default false. */
  readonly redirectsDns?: boolean;
  /** Whether pods get their interface on the ingress network from `pod-links.ts`. Default false. */
  readonly linksPods?: boolean;
}

export interface OverlayDependencies {
  /** Null if the node creates no networks. */
  readonly engine: EngineNetworks | null;
  readonly commands: CommandRunner;
  readonly executor: KernelExecutor;
  readonly view: KernelView;
  /** Null if WireGuard is unavailable; encrypted networks then fail. */
  readonly wireguard: Wireguard | null;
  /** Null disables service rules, whatever the capabilities. */
  readonly nft: NftSession | null;
  /** Starts a kernel monitor. If null, only the periodic check detects drift. */
  readonly monitor: ((listener: (event: KernelEvent) => void) => KernelMonitor) | null;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Published ports, such as `tcp/80`, that another program has bound. Call `refresh` when they change. */
  readonly foreignPorts?: () => ReadonlySet<string>;
  /** The ports on which the HTTP router listens. */
  readonly routerPorts?: () => readonly number[];
  /** Called after a pass that may have changed the node's addresses or whether virtual IPs work. */
  readonly onChange?: () => void;
}

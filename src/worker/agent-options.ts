/** The options and dependencies of the worker agent (agent.ts). */
import type { LogDeletion } from '../model/logs/retention.ts';
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import type { NodeDescription } from '../model/objects.ts';
import type { ManagerPeer } from '../model/session/messages.ts';
import type { Queueing, RpcConnection, RpcHandlers, KeepaliveConnection } from '../rpc/types.ts';
import type { ManagerLink } from './connection/manager-link.ts';
import type { DiskPressure } from './disk-relief.ts';
import type { LogKeeper } from './logs/keeper.ts';
import type { FailureOutputs } from './tasks/failure-outputs.ts';
import type { TaskSockets } from './tasks/listening-sockets.ts';
import type { ReadBindings } from './tasks/port-faults.ts';
import type { SamplerDependencies } from './tasks/sampler.ts';
import type { TaskStreamDependencies } from './tasks/streams.ts';
import type { RoutingState, Runtime, TaskNetworkProvider } from './types.ts';
import type { WorkerStore } from './store.ts';
import type { RequestDrain } from './tasks/draining.ts';
import type { Watchdog } from './fence/types.ts';

export interface AgentOptions {
  readonly nodeId: string;
  readonly dataDir: string;
  /** Address at which other nodes reach this one, without a port. If empty, the manager uses the source address. */
  readonly nodeAddress: string;
  /** `host:port` of this node's RPC server. Without it the node cannot be promoted to manager. */
  readonly rpcAddress?: string;
  readonly hostname: string;
  /** `host:port` of managers to try in addition to the stored ones. On a manager, includes its own address. */
  readonly initialManagers: readonly string[];
}

export interface AgentDependencies {
  readonly runtimes: readonly Runtime[];
  readonly networks: TaskNetworkProvider;
  connect(
    address: string,
    handlers: RpcHandlers,
    signal: AbortSignal,
    queueing?: Queueing,
  ): Promise<RpcConnection>;
  /** Opens a keepalive connection to a manager. If omitted, only RPC heartbeats are used. */
  openKeepalive?(address: string, token: string, signal: AbortSignal): Promise<KeepaliveConnection>;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** The node's current description. Polled every `DESCRIBE_INTERVAL_MS`; it must not hang. */
  describe(): Promise<NodeDescription>;
  /**
   * Called after each change of networks, services, endpoints or routes; the last state stays in force while disconnected.
   * Resolves once no new connection is routed by an older state. Must not reject.
   * @param isCurrent false for a state that comes from the disk, and so lacks the routes.
   */
  onRouting(state: RoutingState, isCurrent: boolean): Promise<void>;
  /** The router's counters; none for services that it does not serve. */
  readonly traffic?: TaskStreamDependencies['traffic'];
  readonly engine?: TaskStreamDependencies['engine'];
  readonly hostUsage?: TaskStreamDependencies['hostUsage'];
  readonly routeCounters?: SamplerDependencies['routeCounters'];
  /** The routing state on the disk, before the node first describes itself. */
  onRestored?(routing: RoutingState): void;
  /** A task has arrived, changed its state or gone. */
  onTasks?(): void;
  onManagers(peers: readonly ManagerPeer[]): void;
  /** The address from which the leader sees this node. */
  onObserved?(address: string): void;
  /** The node's desired role. Called for each new session and on every change. */
  onRole?(role: 'manager' | 'worker', raftId: number): void;
  /** The trusted roots, and the root that should have issued this node's certificate, in PEM. */
  onTrust?(rootsPem: string, signingRootPem: string): void;
  /** What `down -v` has recently deleted. */
  onDeletions?(deletions: readonly LogDeletion[]): void;
  /** Detects when tasks listen on their ports. If omitted, a task is ready as soon as it has started. */
  readonly sockets?: TaskSockets;
  /** If omitted, a task's status never says why routers cannot reach it. */
  readonly readBindings?: ReadBindings;
  /** If omitted, a routed task is stopped without waiting for its requests. */
  readonly drain?: RequestDrain;
  /** If omitted, a failure is reported without the task's output. */
  readonly outputs?: FailureOutputs;
  /** If omitted, a task's logs are removed with it. */
  readonly logKeeper?: LogKeeper;
  /** If omitted, a low disk has no images removed. */
  readonly diskPressure?: DiskPressure;
  /** If omitted, only the agent itself stops fenced tasks. */
  readonly watchdog?: Watchdog;
  /** Streams that are served only on the connection of the session with the leader. */
  readonly sessionStreams?: RpcHandlers['streams'] | undefined;
  /** Defaults to a store in the data directory; the simulator injects its own. */
  readonly store?: WorkerStore;
  /** Lets the simulator inject the link of an earlier release. */
  readonly Link?: typeof ManagerLink;
}

/**
 * swarmd's own API: every method with its parameters and answer. Served over HTTP under /swarmd/v1 and
 * forwarded between managers over RPC; the CLI uses it through src/http/client.ts.
 *
 * Invariants: objects are addressed by id, id prefix or name (`ref`); a change carries the version it was based
 * on where the caller read one; errors are SwarmdErrors.
 */
import type { Cluster, ClusterNode, Config, Network, Secret, Service } from './objects.ts';
import type { ScalingCondition, ServiceConditions, TaskView } from './conditions.ts';
import type { ClusterExamination, NodeExamination } from './doctor.ts';
import type { Forecast, ServiceExplanation, TaskPlacementExplanation } from './forecast.ts';
import type { ChannelPurpose, LogBatch, LogSelection, TaskChannel, TaskStats } from './task-io.ts';
import type {
  ClusterSpec,
  ConfigSpec,
  Labels,
  NetworkSpec,
  NodeSpec,
  SecretSpec,
  ServiceSpec,
} from './spec.ts';

/** A node as listed: the object, and what only the asked manager knows. */
export interface NodeView extends ClusterNode {
  /** Managers only. */
  readonly managerStatus?: {
    readonly leader: boolean;
    readonly reachable: boolean;
    readonly address: string;
  };
}

/** How a service that scales itself stands, by its leader's last look at what the tasks use. */
export interface AutoscaleView {
  /** Tasks that the figures ask for, whatever the bounds. */
  readonly needed: number;
  /** Tasks whose figures are known, and what one of them uses on average: billionths of a core, and bytes. */
  readonly measured: number;
  readonly nanoCpus?: number;
  readonly memoryBytes?: number;
  /** What keeps the service from having the tasks it needs, in words; empty: nothing does. */
  readonly held: string;
  /** Absent if there are none, and in responses of 0.1.0. */
  readonly conditions?: readonly ScalingCondition[];
}

/** A service as listed: the object and counts of its tasks. */
export interface ServiceView extends Service {
  readonly taskCounts: { readonly running: number; readonly desired: number; readonly completed: number };
  /** Absent in responses of 0.1.0: read it with `serviceConditionsOf`. */
  readonly conditions?: ServiceConditions;
}

export interface ClusterView {
  readonly id: Cluster['id'];
  readonly meta: Cluster['meta'];
  readonly spec: Cluster['spec'];
  readonly nodes: number;
  readonly managers: number;
  /** The cluster's feature level. Absent: the answering manager is of 0.1.0, and the level is 1. */
  readonly featureLevel?: number;
  /** What nodes of the cluster trust. */
  readonly rootCertificatePem: string;
  /** Set while the root is being rotated: host names of nodes that have not renewed yet. */
  readonly rootRotation?: { readonly waitingFor: readonly string[] };
}

/** A copy of the whole state: it holds every secret of the cluster. */
export interface ClusterSnapshot {
  readonly clusterId: string;
  readonly index: number;
  readonly term: number;
  readonly members: readonly {
    readonly id: number;
    readonly nodeId: string;
    readonly address: string;
    readonly voter: boolean;
  }[];
  /** base64 */
  readonly state: string;
}

/** A snapshot on its way out: the state in pieces, each made when it is asked for. */
export interface SnapshotInPieces extends Omit<ClusterSnapshot, 'state'> {
  readonly state: Iterable<Uint8Array>;
}

/** Counts of what came from other nodes and was refused. */
export interface RefusedView {
  /** Clients that were not let in: certificate, handshake, too many. */
  readonly connections: number;
  /** Connections that were closed because the peer broke the protocol. */
  readonly violations: number;
  /** Consensus frames that could not be decoded, or came from a member that was left behind. */
  readonly frames: number;
}

export interface InfoView {
  /** '' in no cluster, as the cluster's id and the address. */
  readonly nodeId: string;
  /** `none`: the daemon is in no cluster. */
  readonly role: 'manager' | 'worker' | 'none';
  /** Set while the daemon waits for the key to go on as the manager that it is. */
  readonly isLocked?: true;
  readonly clusterId: string;
  readonly version: string;
  readonly dataDir: string;
  readonly advertiseAddress: string;
  /** Managers only. */
  readonly raft?: {
    readonly role: string;
    readonly term: number;
    readonly leaderNodeId: string | null;
    readonly commitIndex: number;
    readonly appliedIndex: number;
    readonly members: number;
  };
  /** The highest feature level that this swarmd supports and, on a manager, the cluster's. Absent in no cluster. */
  readonly featureLevel?: { readonly supported: number; readonly cluster?: number };
  /** What was refused since the daemon started: a sign of another cluster or version, or of an attack. */
  readonly refused: RefusedView;
  readonly managers: readonly { readonly nodeId: string; readonly address: string }[];
  readonly dnsAddress: string;
  /** host:port on which this daemon serves clients with a certificate. Absent: on none. */
  readonly apiAddress?: string;
  /** host:port on which this daemon serves its metrics. Absent: on its socket alone. */
  readonly metricsAddress?: string;
}

/** Which task something is about, and where it runs. */
export interface TaskOrigin {
  readonly taskId: string;
  readonly serviceId: string;
  readonly serviceName: string;
  readonly slot: number;
  readonly nodeId: string;
  readonly hostname: string;
}

/** Lines of one task, or a notice about what cannot be read: a node (`taskId` empty) or one task. */
export type ServiceLogBatch =
  | ({ readonly kind: 'lines' } & TaskOrigin & LogBatch)
  | {
      readonly kind: 'notice';
      readonly taskId: string;
      readonly nodeId: string;
      readonly hostname: string;
      readonly message: string;
    };

/** What tasks use, and which nodes could not say. */
export interface TaskStatsView {
  readonly tasks: readonly (TaskOrigin & Omit<TaskStats, 'taskId'>)[];
  readonly missing: readonly {
    readonly nodeId: string;
    readonly hostname: string;
    readonly reason: string;
  }[];
}

/** What the cluster gave up with a node. `node.remove` returns null where the node had no data. */
export interface RemovedNode {
  /** Local volumes that stay on its machine, each with the services that used it there. */
  readonly volumes: readonly { readonly name: string; readonly services: readonly string[] }[];
}

/** A change of the cluster that users see. */
export interface ClusterEvent {
  readonly kind: 'node' | 'service' | 'network' | 'secret' | 'config';
  readonly action: 'create' | 'update' | 'remove';
  readonly id: string;
  readonly name: string;
  /** What an update changed, as `replicas.old` and `replicas.new`. */
  readonly attributes: Labels;
  /** Wall-clock milliseconds. */
  readonly atMs: number;
}

/** Parameters of every call that changes something. */
export interface Keyed {
  /**
   * A key of the caller's choice, one a change: 16 to 64 characters of 0-9, A-Z, a-z, _ and -. A call made again
   * with the same key within an hour applies at most once, and answers as the first one did.
   */
  readonly once?: string;
}

/** What the nodes of a service pull its image with. Kept by the cluster, never part of an answer. */
export interface WithRegistryAuth {
  /** As engines take it in `X-Registry-Auth`; absent: what was given before for the image's registry stays. */
  readonly registryAuth?: string;
}

/** One service of a deployment. */
export interface DeployedService extends WithRegistryAuth {
  readonly spec: ServiceSpec;
  /** The `specVersion` that the service of this name is known to have; null: it is to be made. */
  readonly specVersion: number | null;
}

/** Where a node is from now on; null: as the daemon was started with. */
export interface EnterParams {
  /** host:port where other nodes connect. */
  readonly listen: string | null;
  /** host:port, host or interface by which they reach it. */
  readonly advertise: string | null;
  /** Address for traffic between tasks. */
  readonly dataPath: string | null;
  /** `active`, `pause` or `drain`. */
  readonly availability: string | null;
}

export interface ApiMethods {
  /** Answered by the asked daemon itself, manager or worker. */
  info: { params: Record<never, never>; result: InfoView };
  /** Makes a cluster with the asked daemon as its first manager. It must be in none, or be forced to go on alone. */
  'node.init': { params: EnterParams & { force: boolean; spec: ClusterSpec | null }; result: InfoView };
  /** Lets the asked daemon, which must be in no cluster, enter one: `remotes` are managers, tried in order. */
  'node.join': { params: EnterParams & { token: string; remotes: readonly string[] }; result: InfoView };
  /** Gives a manager that was started again the key to its keys. */
  'node.unlock': { params: { key: string }; result: InfoView };
  /** Asks the daemon to leave its cluster and stop, or to `stay` without one. `force` on a manager. */
  'node.leave': { params: { force: boolean; stay?: boolean }; result: null };
  /** The asked daemon checks its host, and what it reaches of its cluster. It need not be in one. */
  'node.doctor': { params: Record<never, never>; result: NodeExamination };
  /** The nodes (refs; none: all, up to a limit) check their hosts and probe one another. */
  'cluster.doctor': { params: { nodes: readonly string[] }; result: ClusterExamination };

  /** The state as the asked manager has it, at least as new as every acknowledged change; `state` is base64. */
  'cluster.snapshot': { params: Record<never, never>; result: ClusterSnapshot };

  'cluster.inspect': { params: Record<never, never>; result: ClusterView };
  /** Everything but the address pool may be changed. */
  'cluster.update': { params: { version: number; spec: ClusterSpec } & Keyed; result: ClusterView };
  'cluster.tokens': {
    params: { rotate: 'worker' | 'manager' | null };
    result: { worker: string; manager: string };
  };

  /** What locked managers are unlocked with, after making another one where asked; null: they are not locked. */
  'cluster.unlock-key': { params: { rotate: boolean }; result: { unlockKey: string | null } };

  /** Replaces the cluster's root certificate, by the given one (PEM, with its key) or a new one. */
  'cluster.rotate-root': {
    params: { certificatePem?: string; keyPem?: string } & Keyed;
    result: ClusterView;
  };
  /**
   * A certificate for the API over TCP, with its key: of a client, or of the daemon reached at `hosts`. Whoever holds a
   * client's may do all that this API can.
   */
  'cluster.certificate': {
    params: { name: string; hosts: readonly string[] | null };
    result: { certificatePem: string; privateKeyPem: string; rootCertificatePem: string };
  };

  'node.list': { params: Record<never, never>; result: NodeView[] };
  'node.inspect': { params: { ref: string }; result: NodeView };
  'node.update': { params: { ref: string; version: number; spec: NodeSpec } & Keyed; result: NodeView };
  'node.remove': { params: { ref: string; force: boolean } & Keyed; result: RemovedNode | null };

  /** What losing (as if down) and draining the nodes would do; refs. Nothing is changed. */
  'node.forecast': {
    params: { lose: readonly string[]; drain: readonly string[] };
    result: Forecast;
  };

  'service.create': { params: { spec: ServiceSpec } & WithRegistryAuth & Keyed; result: ServiceView };
  'service.list': { params: { stack: string | null }; result: ServiceView[] };
  'service.inspect': { params: { ref: string }; result: ServiceView };
  'service.update': {
    params: { ref: string; version: number; spec: ServiceSpec } & WithRegistryAuth & Keyed;
    result: ServiceView;
  };
  'service.rollback': { params: { ref: string; version: number } & Keyed; result: ServiceView };
  /** Begins a run of a job now. `replace`: also while the last one goes on, which is ended. */
  'service.run': { params: { ref: string; replace: boolean } & Keyed; result: ServiceView };
  'service.remove': { params: { ref: string } & Keyed; result: null };
  /** Removes, creates and updates services in one change: all of it is made, or nothing. */
  'service.deploy': {
    params: { services: readonly DeployedService[]; remove: readonly string[] } & Keyed;
    result: null;
  };

  /** How services stand that scale themselves, by id; without those that the leader has not looked at yet. */
  'service.autoscaling': {
    params: Record<never, never>;
    result: Readonly<Record<string, AutoscaleView>>;
  };
  /** Why its tasks are where they are, and how each node stands to one more. */
  'service.explain': { params: { ref: string }; result: ServiceExplanation };
  /** What updating `service` to the spec would do, or creating it (null). Nothing is changed. */
  'service.forecast': { params: { service: string | null; spec: ServiceSpec }; result: Forecast };

  /** `service` and `node` are refs; null: any. `desiredState` filters. */
  'task.list': {
    params: { service: string | null; node: string | null; stack: string | null };
    result: TaskView[];
  };
  'task.inspect': { params: { ref: string }; result: TaskView };
  'task.explain': { params: { ref: string }; result: TaskPlacementExplanation };
  /** Of the running tasks of a service, of one task, or of all (null). */
  'task.stats': { params: { service: string | null }; result: TaskStatsView };

  'network.create': { params: { spec: NetworkSpec } & Keyed; result: Network };
  'network.list': { params: { stack: string | null }; result: Network[] };
  'network.inspect': { params: { ref: string }; result: Network };
  'network.remove': { params: { ref: string } & Keyed; result: null };
  /** Puts a container (an id) of `node` (a ref) that is no task on an attachable network, or takes it off. */
  'network.connect': {
    params: {
      ref: string;
      node: string;
      container: string;
      address: string | null;
      names?: readonly string[];
      nameservers?: readonly string[];
    };
    result: null;
  };
  'network.disconnect': { params: { ref: string; node: string; container: string }; result: null };

  'secret.create': { params: { spec: SecretSpec } & Keyed; result: Secret };
  'secret.list': { params: { stack: string | null }; result: Secret[] };
  'secret.inspect': { params: { ref: string }; result: Secret };
  /** Only labels change: what uses a secret was given its payload. Refuses `data` (base64) that is another. */
  'secret.update': {
    params: { ref: string; version: number; labels: Labels; data: string | null } & Keyed;
    result: Secret;
  };
  'secret.remove': { params: { ref: string } & Keyed; result: null };

  'config.create': { params: { spec: ConfigSpec } & Keyed; result: Config };
  /** All payloads together can be hundreds of megabytes: without `data` they are left out. */
  'config.list': { params: { stack: string | null; data?: boolean }; result: Config[] };
  'config.inspect': { params: { ref: string }; result: Config };
  /** Only labels change: what uses a config was given its payload. Refuses `data` (base64) that is another. */
  'config.update': {
    params: { ref: string; version: number; labels: Labels; data: string | null } & Keyed;
    result: Config;
  };
  'config.remove': { params: { ref: string } & Keyed; result: null };
}

export type ApiMethod = keyof ApiMethods;
export type ApiParams<M extends ApiMethod> = ApiMethods[M]['params'];
export type ApiResult<M extends ApiMethod> = ApiMethods[M]['result'];

/** Parameters of the log stream of a service or one task. */
export interface ServiceLogsParams extends LogSelection {
  /** Service name or id, or a task. */
  readonly ref: string;
  /** Positions by task id, from batches read before: reading goes on behind them. */
  readonly after?: Readonly<Record<string, string>>;
}

/** Parameters of a channel to a running task. */
export interface TaskChannelParams {
  /** A task (id, id prefix, `web.1`), or a service with one running task. */
  readonly ref: string;
  readonly purpose: ChannelPurpose;
}

/** What the CLI and other programs call. */
export interface ApiClient {
  call<M extends ApiMethod>(
    method: M,
    params: ApiParams<M>,
    options: { readonly signal: AbortSignal },
  ): Promise<ApiResult<M>>;
  /** With `follow` it outlives a change of leader and the loss of nodes, without losing or repeating a line. */
  serviceLogs(
    params: ServiceLogsParams,
    options: { readonly signal: AbortSignal },
  ): AsyncIterable<ServiceLogBatch>;
  /** What refuses the channel surfaces in its iteration. */
  openChannel(params: TaskChannelParams, options: { readonly signal: AbortSignal }): TaskChannel;
}

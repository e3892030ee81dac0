/**
 * swarmd's own API: every method with its parameters and result. It is served over HTTP under /swarmd/v1 and forwarded
 * between managers over RPC; the CLI calls it through src/http/client.ts.
 *
 * Objects are addressed by `ref`: an id, an id prefix or a name. An update carries the version it is based on. Errors
 * are SwarmdErrors.
 */
import type { OidcMethods } from './access/oidc.ts';
import type { JoinTokenMethods } from './access/join-token.ts';
import type { IdentityMethods, IdentityTerms, IdentityView } from './access/identity.ts';
import type { Cluster, ClusterNode, Config, Network, Secret, Service } from './objects.ts';
import type { ScalingCondition, ServiceConditions, TaskView } from './status/conditions.ts';
import type { ClusterExamination, NodeExamination } from './doctor.ts';
import type { FrameworkMethods } from './frameworks/api.ts';
import type { GrantMethods } from './access/grant.ts';
import type { AtTime } from './history/at-time.ts';
import type { PastMethods } from './history/past.ts';
import type { ImageMethods } from './images/objects.ts';
import type { Forecast, ServiceExplanation, TaskPlacementExplanation } from './forecast.ts';
import type { EventMethods } from './history/event-api.ts';
import type { QuotaMethods } from './access/quota.ts';
import type { WebhookMethods } from './history/webhook.ts';
import type { CertificateMethods } from './routes/certificate.ts';
import type { SourceMethods } from './follow/api.ts';
import type { StackMethods } from './stack/api.ts';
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
import type { AuditMethods } from './audit/api.ts';
import type { ResourceMethods } from './resource-api.ts';
import type { RouteMethods } from './routes/api.ts';
import type { SampleMethods } from './samples/api.ts';
import type { SummaryMethods, SummarySelection, WatchMessage } from './summary/api.ts';
import type { LogFilter } from './log-filter.ts';
import type { SelectionStatus } from './network/selector.ts';

/** A node with its Raft status, as seen by the responding manager. */
export interface NodeView extends ClusterNode {
  /** Managers only. */
  readonly managerStatus?: {
    readonly leader: boolean;
    readonly reachable: boolean;
    readonly address: string;
  };
}

/** The leader's last measurement of an autoscaled service. */
export interface AutoscaleView {
  /** The replicas that the measured load needs, ignoring the minimum and maximum. */
  readonly needed: number;
  /** The number of tasks that were measured. `nanoCpus` and `memoryBytes` are their average usage. */
  readonly measured: number;
  readonly nanoCpus?: number;
  readonly memoryBytes?: number;
  /** The service's requests a second and open requests, divided by its replicas. */
  readonly rps?: number;
  readonly concurrency?: number;
  /** What prevents scaling to `needed`; empty if nothing does. */
  readonly held: string;
  /** Absent if there are none, and in responses of 0.1.0. */
  readonly conditions?: readonly ScalingCondition[];
}

/** A service with its task counts and conditions. */
export interface ServiceView extends Service {
  readonly taskCounts: { readonly running: number; readonly desired: number; readonly completed: number };
  /** Another service waits for it to complete, so its tasks run once per change. Absent for jobs. */
  readonly runsOnce?: true;
  /** Set for a selector service, whose own `taskCounts` are 0. */
  readonly selection?: SelectionStatus;
  /** Absent in responses of 0.1.0: read it with `serviceConditionsOf`. */
  readonly conditions?: ServiceConditions;
}

export interface Warned {
  /** About the tasks that the change stops or puts at risk. */
  readonly warnings?: readonly string[];
}

/** A service with the leader's autoscaling measurement, if there is one. */
export interface ScaledView extends ServiceView {
  readonly autoscaling?: AutoscaleView;
}

export interface ClusterView {
  readonly id: Cluster['id'];
  readonly meta: Cluster['meta'];
  readonly spec: Cluster['spec'];
  readonly nodes: number;
  readonly managers: number;
  /** The cluster's feature level. Absent in responses of 0.1.0, where it is 1. */
  readonly featureLevel?: number;
  /** The root certificate that nodes trust. */
  readonly rootCertificatePem: string;
  /** Set while the root is being rotated: host names of nodes that have not renewed yet. */
  readonly rootRotation?: { readonly waitingFor: readonly string[] };
}

/** A copy of the whole state, including every secret of the cluster. */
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

/** A snapshot for streaming: the chunks of its state are produced lazily. */
export interface SnapshotInPieces extends Omit<ClusterSnapshot, 'state'> {
  readonly state: Iterable<Uint8Array>;
}

/** Counts of rejected traffic from other nodes. */
export interface RefusedView {
  /** Connections rejected for their certificate, a failed handshake or the connection limit. */
  readonly connections: number;
  /** Connections closed for a protocol violation. */
  readonly violations: number;
  /** Raft frames that could not be decoded, or came from a force-removed member. */
  readonly frames: number;
}

export interface InfoView {
  /** Empty outside a cluster, as are `clusterId` and `advertiseAddress`. */
  readonly nodeId: string;
  /** `none`: the daemon is in no cluster. */
  readonly role: 'manager' | 'worker' | 'none';
  /** Set while a manager is waiting for its unlock key. */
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
  /** Traffic rejected since the daemon started: a sign of another cluster, another version or an attack. */
  readonly refused: RefusedView;
  readonly managers: readonly { readonly nodeId: string; readonly address: string }[];
  readonly dnsAddress: string;
  /** The host:port of the API over TLS; absent if it is disabled. */
  readonly apiAddress?: string;
  /** The host:port of the metrics listener; absent if metrics are served only on the socket. */
  readonly metricsAddress?: string;
  /** Absent without `--dashboard-addr`. */
  readonly dashboard?: DashboardView;
}

export interface DashboardView {
  /** The host:port of its listener. */
  readonly address: string;
  /** Where people open it. */
  readonly url: string;
  readonly isServed: boolean;
  /** Why it is not served, or its certificate is not renewed; may be empty. */
  readonly problem: string;
}

/** Identifies a task and its node. */
export interface TaskOrigin {
  readonly taskId: string;
  readonly serviceId: string;
  readonly serviceName: string;
  readonly slot: number;
  readonly nodeId: string;
  readonly hostname: string;
}

/** Log lines of one task, or a notice that a task or a whole node (`taskId` empty) cannot be read. */
export type ServiceLogBatch =
  | ({ readonly kind: 'lines' } & TaskOrigin & LogBatch)
  | {
      readonly kind: 'notice';
      readonly taskId: string;
      readonly nodeId: string;
      readonly hostname: string;
      readonly message: string;
    };

/** The resource usage of tasks, and the nodes that did not report any. */
export interface TaskStatsView {
  readonly tasks: readonly (TaskOrigin & Omit<TaskStats, 'taskId'>)[];
  readonly missing: readonly {
    readonly nodeId: string;
    readonly hostname: string;
    readonly reason: string;
  }[];
}

/** What leaves with a node. `node.remove` returns null if there is nothing to report. */
export interface RemovedNode {
  /** Local volumes that stay on its machine, each with the services that used it there. */
  readonly volumes: readonly {
    readonly name: string;
    readonly services: readonly string[];
    /** Its tasks wait until the machine joins again or the volume is abandoned. */
    readonly required?: true;
  }[];
  /** About exclusive tasks that the machine may still run. */
  readonly warnings?: readonly string[];
}

/** A user-visible change in the cluster. */
export interface ClusterEvent {
  readonly kind: 'node' | 'service' | 'network' | 'secret' | 'config';
  readonly action: 'create' | 'update' | 'remove';
  readonly id: string;
  readonly name: string;
  /** Absent for an object outside stacks. */
  readonly stack?: string;
  /** What an update changed, as `replicas.old` and `replicas.new`. */
  readonly attributes: Labels;
  /** Wall-clock milliseconds. */
  readonly atMs: number;
}

/** Parameters of every mutating method. */
export interface Keyed {
  /**
   * An idempotency key, unique to this change: 16 to 64 characters of 0-9, A-Z, a-z, _ and -. Calls with the same key
   * within an hour apply at most once, and all succeed if the first did.
   */
  readonly once?: string;
}

/** Registry credentials for a service's image. The cluster stores them and never returns them. */
export interface WithRegistryAuth {
  /** In the format of `X-Registry-Auth`. If absent, the stored credentials for the image's registry are kept. */
  readonly registryAuth?: string;
}

/** One service of a deployment. */
export interface DeployedService extends WithRegistryAuth {
  readonly spec: ServiceSpec;
  /** The expected `specVersion` of the service with this name; null to create it. */
  readonly specVersion: number | null;
}

/** The settings with which a node creates or joins a cluster. Null keeps the daemon's startup value. */
export interface EnterParams {
  /** The host:port to listen on for other nodes. */
  readonly listen: string | null;
  /** The host:port, host or interface at which other nodes reach it. */
  readonly advertise: string | null;
  /** Address for traffic between tasks. */
  readonly dataPath: string | null;
  /** `active`, `pause` or `drain`. */
  readonly availability: string | null;
}

export interface ApiMethods
  extends AuditMethods,
    PastMethods,
    JoinTokenMethods,
    OidcMethods,
    IdentityMethods,
    EventMethods,
    ImageMethods,
    GrantMethods,
    FrameworkMethods,
    StackMethods,
    QuotaMethods,
    ResourceMethods,
    RouteMethods,
    SampleMethods,
    SummaryMethods,
    WebhookMethods,
    CertificateMethods,
    SourceMethods {
  /** Served by the daemon itself, manager or worker. */
  info: { params: Record<never, never>; result: InfoView };
  /**
   * Creates a cluster with this daemon as its first manager. If it is in a cluster, `force` makes it the only manager.
   */
  'node.init': { params: EnterParams & { force: boolean; spec: ClusterSpec | null }; result: InfoView };
  /** Joins this daemon, which must not be in a cluster, to one. `remotes` are managers, tried in order. */
  'node.join': { params: EnterParams & { token: string; remotes: readonly string[] }; result: InfoView };
  /** Unlocks a restarted manager with the cluster's unlock key. */
  'node.unlock': { params: { key: string }; result: InfoView };
  /** Leaves the cluster and stops the daemon, unless `stay` is set. A manager needs `force`. */
  'node.leave': { params: { force: boolean; stay?: boolean }; result: null };
  /** Checks this daemon's host and, if it is in a cluster, its connectivity. */
  'node.doctor': { params: Record<never, never>; result: NodeExamination };
  /** Has the given nodes (if none, all up to a limit) check their hosts and probe one another. */
  'cluster.doctor': { params: { nodes: readonly string[] }; result: ClusterExamination };

  /** This manager's state, including at least every acknowledged change. `state` is base64. */
  'cluster.snapshot': { params: Record<never, never>; result: ClusterSnapshot };

  'cluster.inspect': { params: AtTime; result: ClusterView };
  /** Everything but the address pool may be changed. */
  'cluster.update': { params: { version: number; spec: ClusterSpec } & Keyed; result: ClusterView };
  'cluster.tokens': {
    params: { rotate: 'worker' | 'manager' | null };
    result: { worker: string; manager: string };
  };

  /** Returns the managers' unlock key, after rotating it if requested; null if autolock is off. */
  'cluster.unlock-key': { params: { rotate: boolean }; result: { unlockKey: string | null } };

  /** Rotates the root certificate to the given one (PEM, with its key) or a generated one. */
  'cluster.rotate-root': {
    params: { certificatePem?: string; keyPem?: string } & Keyed;
    result: ClusterView;
  };
  /**
   * Issues a certificate and key for the API over TCP: for a client, or for a daemon reached at `hosts`. A client
   * certificate is an identity, with a role.
   */
  'cluster.certificate': {
    params: { name: string; hosts: readonly string[] | null } & Partial<IdentityTerms>;
    /** `identity` is absent for a daemon's certificate, and below feature level 4. */
    result: {
      certificatePem: string;
      privateKeyPem: string;
      rootCertificatePem: string;
      identity?: IdentityView;
    };
  };

  'node.list': { params: AtTime; result: NodeView[] };
  'node.inspect': { params: { ref: string } & AtTime; result: NodeView };
  'node.update': {
    params: { ref: string; version: number; spec: NodeSpec } & Keyed;
    result: NodeView & Warned;
  };
  'node.remove': { params: { ref: string; force: boolean } & Keyed; result: RemovedNode | null };

  /** A dry run of losing and draining nodes, given by ref. */
  'node.forecast': {
    params: { lose: readonly string[]; drain: readonly string[] };
    result: Forecast;
  };

  'service.create': {
    params: { spec: ServiceSpec } & WithRegistryAuth & Keyed;
    result: ServiceView & Warned;
  };
  'service.list': { params: { stack: string | null } & AtTime; result: ServiceView[] };
  'service.inspect': { params: { ref: string } & AtTime; result: ServiceView };
  'service.update': {
    params: { ref: string; version: number; spec: ServiceSpec } & WithRegistryAuth & Keyed;
    result: ServiceView & Warned;
  };
  'service.rollback': { params: { ref: string; version: number } & Keyed; result: ServiceView & Warned };
  'service.promote': { params: { ref: string; version: number } & Keyed; result: ServiceView };
  /** Starts a run of a job now. `replace` stops a run that is still in progress. */
  'service.run': { params: { ref: string; replace: boolean } & Keyed; result: ServiceView };
  'service.remove': { params: { ref: string } & Keyed; result: null };
  /** Removes, creates and updates services atomically. */
  'service.deploy': {
    params: { services: readonly DeployedService[]; remove: readonly string[] } & Keyed;
    result: null;
  };

  /** The measurements of autoscaled services, by id. Services that the leader has not measured yet are omitted. */
  'service.autoscaling': {
    params: Record<never, never>;
    result: Readonly<Record<string, AutoscaleView>>;
  };
  /** Explains the placement of a service's tasks, and evaluates each node for one more. */
  'service.explain': { params: { ref: string }; result: ServiceExplanation };
  /** A dry run of updating `service` to the spec, or of creating it if `service` is null. */
  'service.forecast': { params: { service: string | null; spec: ServiceSpec }; result: Forecast };

  /** `service` and `node` are refs. Null matches all. */
  'task.list': {
    params: { service: string | null; node: string | null; stack: string | null } & AtTime;
    result: TaskView[];
  };
  'task.inspect': { params: { ref: string } & AtTime; result: TaskView };
  'task.explain': { params: { ref: string }; result: TaskPlacementExplanation };
  /** The resource usage of a service's running tasks, of one task, or of all tasks (null). */
  'task.stats': { params: { service: string | null }; result: TaskStatsView };

  'network.create': { params: { spec: NetworkSpec } & Keyed; result: Network };
  'network.list': { params: { stack: string | null } & AtTime; result: Network[] };
  'network.inspect': { params: { ref: string } & AtTime; result: Network };
  'network.remove': { params: { ref: string } & Keyed; result: null };
  /** Attaches a standalone container (by id) on `node` (a ref) to an attachable network. */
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
  /** Updates the labels. The payload is immutable: `data` (base64), if given, must equal it. */
  'secret.update': {
    params: { ref: string; version: number; labels: Labels; data: string | null } & Keyed;
    result: Secret;
  };
  'secret.remove': { params: { ref: string } & Keyed; result: null };

  'config.create': { params: { spec: ConfigSpec } & Keyed; result: Config };
  /** `data: false` omits the payloads, which can total hundreds of megabytes. */
  'config.list': { params: { stack: string | null; data?: boolean }; result: Config[] };
  'config.inspect': { params: { ref: string }; result: Config };
  /** Updates the labels. The payload is immutable: `data` (base64), if given, must equal it. */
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
export interface ServiceLogsParams extends LogSelection, LogFilter {
  /** Service name or id, or a task. */
  readonly ref: string;
  /** More services or tasks for the same stream. Of several, one that does not exist gives a notice and no error. */
  readonly moreRefs?: readonly string[];
  /** Positions from earlier batches, by task id. Reading resumes after them. */
  readonly after?: Readonly<Record<string, string>>;
}

/** Parameters of a channel to a running task. */
export interface TaskChannelParams {
  /** A task (id, id prefix, `web.1`), or a service with one running task. */
  readonly ref: string;
  readonly purpose: ChannelPurpose;
}

/** The client interface of the API. */
export interface ApiClient {
  call<M extends ApiMethod>(
    method: M,
    params: ApiParams<M>,
    options: { readonly signal: AbortSignal },
  ): Promise<ApiResult<M>>;
  /** With `follow`, the stream survives leader changes and node failures without losing or repeating a line. */
  serviceLogs(
    params: ServiceLogsParams,
    options: { readonly signal: AbortSignal },
  ): AsyncIterable<ServiceLogBatch>;
  /** If the channel cannot be opened, iterating it throws. */
  openChannel(params: TaskChannelParams, options: { readonly signal: AbortSignal }): TaskChannel;
  /** Optional, so that implementations written for 0.1.0 still fit. */
  watch?: WatchingClient['watch'];
}

export interface WatchingClient extends ApiClient {
  /** The selected summaries, and then their changes until `signal` aborts. */
  watch(params: SummarySelection, options: { readonly signal: AbortSignal }): AsyncIterable<WatchMessage>;
}

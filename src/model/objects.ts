/**
 * The replicated objects. A store table holds one kind each.
 *
 * Invariants: `meta.version` is the log index of the entry that last changed the object; ids and times are
 * stamped once, by the leader; objects are replaced, never mutated.
 */
import type { Authority } from './access/caller.ts';
import type { Identity } from './access/identity.ts';
import type { OidcProvider } from './access/oidc.ts';
import type { TrustRule } from './access/trust.ts';
import type { MemberStatus } from './pod.ts';
import type { KubernetesObject } from './kubernetes/objects.ts';
import type { StackGrant, VolumeOrigin } from './access/grant.ts';
import type { Quota } from './access/quota.ts';
import type { NamedJoinToken } from './access/join-token.ts';
import type { StoredAuditRecord } from './audit/record.ts';
import type { BackupTarget, ManagedVolume, VolumeBackup, VolumeOperation } from './volumes/objects.ts';
import type { Webhook } from './history/webhook.ts';
import type { FollowedSource } from './follow/source.ts';
import type { Framework, RoleWeight, ServiceLaunch } from './frameworks/objects.ts';
import type { ClusterId, ConfigId, NetworkId, NodeId, SecretId, ServiceId, TaskId, VolumeId } from './ids.ts';
import type { ClusterImage } from './images/objects.ts';
import type { Readmission } from './session/readmission.ts';
import type { Meta } from './meta.ts';
import type { AcmeAccount, HostCertificate } from './routes/certificate.ts';
import type { AcmeSecrets } from './routes/settings.ts';
import type {
  Annotations,
  ClusterSpec,
  ConfigSpec,
  NetworkSpec,
  NodeSpec,
  PortConfig,
  PortProtocol,
  RuntimeKind,
  SecretSpec,
  ServiceSpec,
  TaskSpec,
} from './spec.ts';
import type { RevisionPart, Stack, StagedChunk, StoredRevision } from './stack/objects.ts';
import type { DependencyStatus } from './status/dependency-status.ts';
import type { NodeState, NodeStatus } from './status/node-status.ts';
import type {
  AutoscaleStatus,
  AutoUpdateStatus,
  JobRecord,
  RolloutStatus,
  ScheduleStatus,
  UpdateStatus,
} from './status/service-status.ts';
import type { TaskOrigin } from './status/task-origin.ts';
import type { DesiredState, TaskState } from './task-state.ts';
import type { PortFault } from './routes/port-faults.ts';
import type { TaskEndpointSpec } from './routes/task-ports.ts';
import type { CanaryStatus } from './canary/status.ts';
import type { Preemptor } from './placement/priority.ts';
import type { NodeCondition } from './status/node-conditions.ts';
import type { OverlayReport } from './network/overlay-report.ts';

export type * from './status/service-status.ts';
export type { Meta, NodeState, NodeStatus };

/** The cluster itself: one object, written at init. */
export interface Cluster {
  readonly id: ClusterId;
  readonly meta: Meta;
  readonly spec: ClusterSpec;
  /** Root certificate and key (PEM). The key is replicated so that any manager can sign. */
  readonly rootCertificatePem: string;
  readonly rootKeyPem: string;
  /**
   * Set during a root rotation: the new root and its key, the new root cross-signed by the current one, and its digest
   * (`authority`), which nodes report once they have renewed.
   */
  readonly rootRotation?: {
    readonly certificatePem: string;
    readonly keyPem: string;
    readonly crossSignedPem: string;
    readonly authority: string;
  };
  /** The key with which managers encrypt their own keys. Absent if `autolock` is off. */
  readonly unlockKey?: string;
  readonly acmeSecrets?: AcmeSecrets;
  /** A longer heartbeat period that applied before, and the wall time until which leases may be based on it. */
  readonly formerHeartbeat?: { readonly heartbeatMs: number; readonly until: number };
  /** Set while exclusive tasks may have to wait after a restore or a forced new cluster. */
  readonly recovery?: {
    /** When its first leader began. */
    readonly since?: number;
    /** Set once the former leases have ended: the nodes that may still run unknown tasks. */
    readonly absent?: readonly NodeId[];
  };
  /** The secret part of each join token. */
  readonly joinSecrets: { readonly manager: string; readonly worker: string };
  /** Removed nodes, whose certificates are rejected at least until they would have expired. */
  readonly blockedNodes: readonly { readonly id: NodeId; readonly until: number }[];
  /** The `formerHostnames` of removed services, for later ones of the same names. */
  readonly leftHostnames?: readonly {
    readonly service: string;
    readonly names: NonNullable<Service['formerHostnames']>;
  }[];
  /** Restricts writes to what every manager can apply. It never decreases. Absent: the base level. */
  readonly featureLevel?: number;
  /** The feature level at which it was created. Absent below 9. */
  readonly firstLevel?: number;
}

export interface Platform {
  readonly os: string;
  /** Docker's name: x86_64, aarch64. Compared through `normalArchitecture`. */
  readonly architecture: string;
}

/** The named volumes of a node's engine. Each list has the newest 256 at most. */
export interface NodeVolumes {
  /** Identifies the engine across memberships of its machine. */
  readonly engineId: string;
  /** Volumes whose data is on the node. */
  readonly local: readonly string[];
  /** Volumes of other drivers, network file systems and tmpfs. */
  readonly other: readonly string[];
  /**
   * The names in `local` that the leader has kept from the last list of an engine that does not respond now.
   */
  readonly stale?: readonly string[];
}

/** What a node reports about itself when it connects. */
export interface NodeDescription {
  readonly hostname: string;
  readonly platform: Platform;
  readonly resources: {
    readonly nanoCpus: number;
    readonly memoryBytes: number;
    readonly generic: Readonly<Record<string, number>>;
    /** The names of those generic resources whose units are distinguishable, such as GPUs. */
    readonly genericNames?: Readonly<Record<string, readonly string[]>>;
  };
  readonly runtimes: readonly RuntimeKind[];
  /** Empty if no engine is reachable. */
  readonly engineVersion: string;
  /** The engine's OCI runtimes. Absent if no engine is reachable, and on nodes of 0.1.0. */
  readonly engineRuntimes?: readonly string[];
  readonly engineLabels: Readonly<Record<string, string>>;
  readonly plugins: readonly { readonly type: string; readonly name: string }[];
  /** Absent if no engine is reachable, and on nodes of 0.1.0. */
  readonly volumes?: NodeVolumes;
  readonly swarmdVersion: string;
  /** The highest cluster feature level that its swarmd supports. Absent: the base level. */
  readonly featureLevel?: number;
  /** The node's network mode: how task networks are built on it. */
  readonly networkRung: 'overlay' | 'host-ports';
  /**
   * The node's load balancing modes.
   * - `direct`: a task sees the client's own address; `translated`: it sees a node's (SNAT).
   * - `none`: there are no virtual IPs, and names resolve to tasks.
   * - `proxy`: published ports go through the user-space proxy.
   * - `missing`: the capabilities whose absence caused a fallback.
   */
  readonly serviceRung?: {
    readonly virtualIps: 'direct' | 'translated' | 'none';
    readonly mesh: 'direct' | 'translated' | 'proxy';
    readonly missing: readonly string[];
  };
  /** Whether its swarmd supports init containers and sidecars. */
  readonly runsPods?: true;
  /** Whether it supports init containers that keep running as sidecars. */
  readonly runsEarlySidecars?: true;
  /** The runtimes whose fenced tasks it ends even without its daemon and its engine. Absent before 0.3.0. */
  readonly fencedRuntimes?: readonly RuntimeKind[];
  /** The services and volumes of the tasks that it still stops without an assignment, and their longest stop time. */
  readonly forgottenTasks?: { readonly names: readonly string[]; readonly stopMs: number };
  /** The architectures for which its kernel has an emulator that works in containers. */
  readonly emulates?: readonly string[];
  /** Whether it mounts the subpaths of plain local volumes for an engine that cannot. */
  readonly mountsSubpaths?: true;
  /** The fixed TCP ports of its daemon. Absent before 0.3.0. */
  readonly listenerPorts?: readonly number[];
  /** Whether it links pods to the ingress network itself, also while they run. */
  readonly linksPods?: true;
  /** Which files of live directories it can change in a running container. Absent: none. */
  readonly rewritesFiles?: 'all' | 'not-executable';
  /** Whether it dials all managers at once. Absent: it dials one at a time, and a new leader waits longer for it. */
  readonly dialsConcurrently?: true;
  /** Whether it has a DNS listener for its host, which needs the names of the whole cluster. */
  readonly servesHostDns?: true;
  /**
   * The daemon has just started, and its engine has neither responded nor failed yet. The leader keeps the previous
   * engine details.
   */
  readonly isEnginePending?: true;
  /** Its engine is missing, but not for longer than a restart may take. */
  readonly isEngineAwaited?: true;
  /** The IPv4 networks of the machine's own interfaces, in CIDR form. Absent before 0.3.0. */
  readonly hostNetworks?: readonly string[];
  /** Public key of the node's WireGuard, base64. Absent: it cannot encrypt. */
  readonly wireguardKey?: string;
  /** Absent if it has nothing to report, and before 0.3.0. */
  readonly overlay?: OverlayReport;
  /** The node's current problems, such as a published port that is in use or a network that cannot be created. */
  readonly warnings?: readonly string[];
  /** Absent if there are none, and before 0.3.0. */
  readonly conditions?: readonly NodeCondition[];
  /** Absent before feature level 9. */
  readonly slowness?: readonly Slowness[];
  /** Ids of attached containers that no longer exist; the managers detach them. */
  readonly goneContainers?: readonly string[];
  /** Digest of the root that signed the node's certificate, as in join tokens. */
  readonly certificateAuthority?: string;
}

export interface NetworkAttachment {
  readonly networkId: NetworkId;
  /** Address with prefix length: `10.0.1.5/24`. */
  readonly address: string;
  /** The same on a dual-stack network: `fd00::5/64`. */
  readonly address6?: string;
}

/** A task's address that its service retains (ADR 141). */
export interface LastingAddress extends NetworkAttachment {
  /** Not the current task's. Callers may remember it, so it forwards to the ready tasks. */
  readonly isSpare?: true;
}

/** An address of a removed service, which the next service of that name gets if it is still free. */
export interface FormerAddress extends LastingAddress {
  readonly service: string;
  readonly serviceId: ServiceId;
  readonly isVirtual?: true;
}

/** A standalone container that is attached to an attachable network. */
export interface AttachedContainer extends NetworkAttachment {
  /** Id on the node's engine. */
  readonly container: string;
  /** The requested IPv4 address. */
  readonly asked?: string;
  /** DNS names on the network: the container's name, then its host name and aliases. */
  readonly names?: readonly string[];
  /** Its own name servers (`--dns`). */
  readonly nameservers?: readonly string[];
}

export interface ClusterNode {
  readonly id: NodeId;
  readonly meta: Meta;
  readonly spec: NodeSpec;
  readonly description: NodeDescription;
  readonly status: NodeStatus;
  /** The log's next index when it joined, and when it entered its state. Absent before feature level 8. */
  readonly joinIndex?: number;
  readonly stateIndex?: number;
  /** When it last came back from a silence, unless it has stayed down since. Absent before feature level 9. */
  readonly returnedAt?: number;
  /** Its last return from a silence that began within 30 s of the return before. */
  readonly flappedAt?: number;
  /** Absent before feature level 9. */
  readonly election?: Election;
  /** The host:port of the node's RPC server, as reported by the node. */
  readonly rpcAddress?: string;
  /** Set while a node with an expired certificate asks to return, or may. Absent before feature level 8. */
  readonly readmission?: Readmission;
  /** Set on managers: their Raft member id and the address peers reach. */
  readonly manager?: { readonly raftId: number; readonly address: string };
  /** The node's own address (gateway) on each network it takes part in. */
  readonly attachments: readonly NetworkAttachment[];
  /** Their address is empty until it is allocated. */
  readonly containers?: readonly AttachedContainer[];
}

export interface ServiceEndpoint {
  /** Published ports with their allocated numbers, in the order of the spec. */
  readonly ports: readonly PortConfig[];
  /** In VIP mode one address for each network of the service, the ingress network included. */
  readonly virtualIps: readonly NetworkAttachment[];
}

export interface Service {
  readonly id: ServiceId;
  readonly meta: Meta;
  readonly spec: ServiceSpec;
  /** Incremented when a user changes the spec, but not by autoscaling. Tasks carry the value they were created from. */
  readonly specVersion: number;
  /** In a project: it was deployed with the keys that 0.3.0 ignored, so a difference in them is an edit. */
  readonly hasAllKeys?: true;
  /** Its spec has got such keys without an update, and the specs of its tasks have yet to follow. */
  readonly adoptsKeys?: true;
  /** Set once it has got such keys: its stack's revision then, and its task's digests without and with them. */
  readonly adoption?: { readonly afterRevision: number; readonly digests: readonly [string, string] };
  readonly previousSpec?: ServiceSpec;
  readonly previousSpecVersion?: number;
  /** The rights of the non-admin who last updated it, within which the leader continues or rolls back that update. */
  readonly updater?: Authority;
  /** Digests of the task specs that a service with canaries has run, oldest first. */
  readonly provenVersions?: readonly string[];
  readonly endpoint: ServiceEndpoint;
  /** Absent if it never had any, and before feature level 9. */
  readonly lastingAddresses?: readonly LastingAddress[];
  /** By slot, or by node in a global service: the host names from before `Task.hostname`, which stay. */
  readonly formerHostnames?: Readonly<Record<string, string>>;
  /** When updates added networks, by their ids. It has been on the others since its creation. */
  readonly joinedAt?: Readonly<Record<string, number>>;
  readonly updateStatus?: UpdateStatus;
  /** Present while the update has canaries. */
  readonly canaryStatus?: CanaryStatus;
  /** Jobs: bumped at every run; its tasks carry it. */
  readonly jobIteration?: number;
  /** Jobs that have, or had, a schedule: their tasks belong to the last run, if there was one. */
  readonly scheduleStatus?: ScheduleStatus;
  /** Jobs with `spec.job`, oldest first. Read them with `jobResults`. */
  readonly jobRuns?: readonly JobRecord[];
  readonly rolloutStatus?: RolloutStatus;
  readonly autoscaleStatus?: AutoscaleStatus;
  readonly dependencyStatus?: DependencyStatus;
  readonly autoUpdateStatus?: AutoUpdateStatus;
  /** Set on the service of a framework's task. */
  readonly launch?: ServiceLaunch;
  /** Set by removal: the reaper deletes the service once its tasks are gone. */
  readonly pendingDelete: boolean;
}

/** The updater's state for a task that it created. Times are the leader's, in wall-clock milliseconds. */
export interface TaskUpdateMark {
  /** `updateStatus.startedAt` of the update that created the task. */
  readonly startedAt: number;
  /** When the task was first seen running and healthy. */
  readonly runningAt?: number;
  /** In a safe update, when the task was first seen late for its health check or its routed ports. */
  readonly lateAt?: number;
  /** When the task was counted as a failure of the update. */
  readonly failedAt?: number;
}

/** Restarts of a slot under one spec version, carried from each task to its replacement. */
export interface RestartHistory {
  readonly count: number;
  /** Times of the newest restarts; kept only where the policy has a window. */
  readonly times: readonly number[];
  /** Restarts in a row without a long run between them; kept only where the delay grows. */
  readonly streak?: number;
}

/** A port of one task as reached on its node. */
export interface PortMapping {
  readonly protocol: PortProtocol;
  readonly targetPort: number;
  /** Port on the node's address. */
  readonly hostPort: number;
}

export interface ContainerPath {
  readonly path: string;
  /** Absent for the main container. */
  readonly sidecar?: string;
}

export interface ContainerStatus {
  readonly containerId: string;
  readonly pid: number;
  readonly exitCode?: number;
  /** In a project, its host name once it has started. Nodes before feature level 9 report none. */
  readonly hostname?: string;
  /** It mounts anonymous volumes that the next task of its slot takes over. */
  readonly hasLastingVolumes?: true;
  /** Each `VOLUME` of its image, or of a sidecar's, at which the spec mounts nothing. */
  readonly imageVolumes?: readonly ContainerPath[];
  /** `task.control` has paused it. The short pause of a backup is not reported. */
  readonly paused?: true;
}

export interface TaskStatus {
  readonly state: TaskState;
  /** Wall-clock milliseconds of the observation (the observer's clock). */
  readonly at: number;
  /** Why the task is in this state. Programs use the task's conditions instead; see status/texts.ts. */
  readonly message: string;
  /** What went wrong; empty when nothing did. */
  readonly error: string;
  readonly container?: ContainerStatus;
  /** Each container of a task whose containers restart in place, init containers included. */
  readonly members?: readonly MemberStatus[];
  /** The task's ports on its node's own address (process runtime, host-mode ports, network mode `host-ports`). */
  readonly ports?: readonly PortMapping[];
  /** When a project's container started, by its node's clock. From feature level 9. */
  readonly startedAt?: number;
  /** The first ports that a project's container or its image exposes, as `80/tcp`. From feature level 9. */
  readonly exposedPorts?: readonly string[];
  /** False while its health check is starting or failing. Absent if it has none, which counts as healthy. */
  readonly healthy?: boolean;
  /** Why routers cannot reach it. It needs no feature level: older managers store a status whole. */
  readonly portFaults?: readonly PortFault[];
  /** Only while pending: the node whose room is kept for the task until others have stopped there. */
  readonly nominatedNodeId?: NodeId;
  /** Only in a node's report, which is then about the task's `prepull`. */
  readonly isPrepull?: true;
}

export interface Task {
  readonly id: TaskId;
  readonly meta: Meta;
  readonly serviceId: ServiceId;
  /** The service's name and labels when the task was created. */
  readonly serviceAnnotations: Annotations;
  /** 1.. for replicated services, 0 for global ones. */
  readonly slot: number;
  /** '' until assigned; preset for global services. */
  readonly nodeId: NodeId | '';
  readonly spec: TaskSpec;
  readonly specVersion: number;
  readonly status: TaskStatus;
  readonly desiredState: DesiredState;
  /** The task's allocated address and its DNS aliases on each network. */
  readonly networks: readonly (NetworkAttachment & { readonly aliases: readonly string[] })[];
  /** The service's published ports when the task was allocated, and its routed ports, which have no published number. */
  readonly endpointPorts: readonly PortConfig[];
  /** Generic resources claimed by the scheduler. */
  readonly genericResources?: Readonly<Record<string, number>>;
  /** The names of the claimed generic resources, if the node names them. */
  readonly genericNames?: Readonly<Record<string, readonly string[]>>;
  /** The tasks that `spec.shares` refers to, set by the scheduler together with the node. */
  readonly providers?: readonly { readonly service: string; readonly taskId: TaskId }[];
  readonly jobIteration?: number;
  /**
   * Set on a replacement task. Its desired state stays `ready` until `notBefore` has passed and `afterTask` has ended
   * (waiting at most 1 minute for that, plus the drain time of its routes).
   */
  readonly delayedStart?: { readonly notBefore: number; readonly afterTask: TaskId };
  /** The service's endpoint spec when the task was created. */
  readonly endpointSpec?: TaskEndpointSpec;
  /** Restarts of this slot so far, where the restart policy limits them or its delay grows. */
  readonly restarts?: RestartHistory;
  /** Set if the task ended and its restart policy does not replace it. It keeps its slot. */
  readonly finished?: boolean;
  /** Set while the task's container waits for the next task of its slot. */
  readonly kept?: boolean;
  /** Set on a task created by rebalancing: the task of its slot that stops once this one is up. */
  readonly movedFrom?: TaskId;
  /** Set on a task created by the updater. */
  readonly update?: TaskUpdateMark;
  /** Set on a replacement whose cause no other field shows. */
  readonly origin?: TaskOrigin;
  /** The host name of its slot, where the spec has none. Absent before feature level 9. */
  readonly hostname?: string;
  /** The host name that the leader has read from its container, on a node that is too old to report it. */
  readonly foundHostname?: string;
  /** The ordinal of slot 1. Absent: 0. */
  readonly firstOrdinal?: number;
  /** The first task of its slot under ordered identity: its desired state stays `ready` until the lower slots are ready. */
  readonly awaitsTurn?: true;
  /** Set on a task that was stopped to make room for one of higher priority. */
  readonly preemptedBy?: Preemptor;
  /** Why its node no longer suits it. Once the task has stopped, the node reports it as rejected with this error. */
  readonly eviction?: string;
  /** When a user removed it, by the leader's clock. Its record stays as history. */
  readonly removedAt?: number;
  /** The ids of the secrets that its live directories had earlier, which its output may still quote. */
  readonly formerSecrets?: readonly string[];
  /** When its `taskDeadlineMs` began, by the leader's clock. */
  readonly activeSince?: number;
  /**
   * What came of the last time that its node was down. `recallable`: it is replaced, but its node is not told
   * so yet. `dormant`: the same, and it gets no traffic in any case. `over`: the node returned in time.
   */
  readonly outage?: 'waiting' | 'recallable' | 'dormant' | 'given-up' | 'over';
  /** Set on a successor that gets its place only once a ready task has stopped: the node that pulls its images first. */
  readonly prepull?: {
    readonly nodeId: NodeId;
    /** The leader's time of the request, or of the last progress. */
    readonly at: number;
    readonly isDone: boolean;
    /** Set if the task itself runs, and this operation moves its volumes to that node. */
    readonly operationId?: string;
    /** Why such a pull failed. */
    readonly error?: string;
  };
}

export interface Network {
  readonly id: NetworkId;
  readonly meta: Meta;
  readonly spec: NetworkSpec;
  /** '' until allocated. */
  readonly subnet: string;
  /** IPv6 subnet of a dual-stack network, once allocated. */
  readonly subnet6?: string;
  /** VXLAN network identifier; 0 until allocated. */
  readonly vni: number;
  /** Oldest first. Absent before feature level 9. */
  readonly formerAddresses?: readonly FormerAddress[];
  /** Its stack was removed: it is deleted once the services have stopped in order. */
  readonly pendingDelete?: true;
}

export interface Secret {
  readonly id: SecretId;
  readonly meta: Meta;
  readonly spec: SecretSpec;
}

export interface Config {
  readonly id: ConfigId;
  readonly meta: Meta;
  readonly spec: ConfigSpec;
}

/**
 * The registry credentials of one service. They have their own table so that no read of a service can expose them; only
 * the dispatcher reads them, for nodes that run the service.
 */
export interface Credential {
  readonly id: ServiceId;
  readonly meta: Meta;
  /** `X-Registry-Auth` values, by registry (`docker.io`, `host:port`). */
  readonly auths: Readonly<Record<string, string>>;
}

/**
 * The location of a local volume's data for one slot of a service. Records of 0.1.0 have none of the optional fields.
 */
export interface VolumeLocation {
  /** `NAME/SERVICE/SLOT`, or the name alone where it contains the slot. Prefixed with `removed/` once its node was removed or its data abandoned. */
  readonly id: VolumeId;
  readonly meta: Meta;
  readonly nodeId: NodeId;
  /** The volume's name. Absent: the id. */
  readonly name?: string;
  /** The task that first used the volume on this node. For anonymous volumes, the last one. */
  readonly user?: {
    readonly taskId: TaskId;
    readonly service: string;
    readonly slot: number;
    readonly createdAt: number;
    readonly constraints: readonly string[];
    /** The generations of the slot's anonymous volumes that have had data, in the order of their last use. */
    readonly generations?: readonly number[];
  };
  /** The project's directory that the volume stands for. */
  readonly directory?: Directory;
  /** No task has started on the volume yet, so it has no data. */
  readonly unused?: true;
  /** The last task that was placed away from its data. */
  readonly displaced?: {
    readonly taskId: TaskId;
    readonly serviceId: ServiceId;
    readonly service: string;
    readonly nodeId: NodeId;
    readonly warning: string;
  };
  /** Whether no task may start without this data. Absent: only if the name contains the slot. */
  readonly required?: boolean;
  /** A version of the service's spec that says `preferred` without a person having chosen that, as after a rollback. */
  readonly keptAtSpecVersion?: number;
  /** Host name of the node, once it was removed from the cluster or the data was abandoned. */
  readonly removedFrom?: string;
  /** Identifies the removed node's machine if it joins again, which it can only after `lostAt`. */
  readonly machine?: { readonly engineId: string; readonly lostAt?: number; readonly lostIndex?: number };
  /** Its service says that it needs no backup. This outlasts the service. */
  readonly isOptedOut?: true;
  /** It only notes what a removed global service has left, until a service of that name mounts it again. */
  readonly isLeftover?: true;
  /** A person gave the data up. */
  readonly abandoned?: true;
  /** It was abandoned by the deletion of its claim, so the next task is meant to start empty. */
  readonly isSetAside?: true;
}

/** Table name to object type. */
export interface Tables {
  readonly cluster: Cluster;
  readonly node: ClusterNode;
  readonly service: Service;
  readonly task: Task;
  readonly network: Network;
  readonly secret: Secret;
  readonly config: Config;
  readonly credential: Credential;
  readonly volume: VolumeLocation;
  readonly image: ClusterImage;
  readonly stack: Stack;
  readonly revision: StoredRevision;
  readonly part: RevisionPart;
  readonly chunk: StagedChunk;
  readonly source: FollowedSource;
  readonly identity: Identity;
  readonly provider: OidcProvider;
  readonly trust: TrustRule;
  readonly grant: StackGrant;
  readonly volumeOrigin: VolumeOrigin;
  readonly quota: Quota;
  readonly joinToken: NamedJoinToken;
  readonly audit: StoredAuditRecord;
  readonly webhook: Webhook;
  readonly certificate: HostCertificate;
  readonly acmeAccount: AcmeAccount;
  readonly framework: Framework;
  readonly roleWeight: RoleWeight;
  readonly backupTarget: BackupTarget;
  readonly managedVolume: ManagedVolume;
  readonly volumeBackup: VolumeBackup;
  readonly volumeOperation: VolumeOperation;
  readonly kubernetesObject: KubernetesObject;
}

export type TableName = keyof Tables;
export const tableNames = [
  'cluster',
  'node',
  'service',
  'task',
  'network',
  'secret',
  'config',
  'credential',
  'volume',
  'image',
  'stack',
  'revision',
  'part',
  'chunk',
  'source',
  'identity',
  'provider',
  'trust',
  'grant',
  'volumeOrigin',
  'quota',
  'joinToken',
  'audit',
  'webhook',
  'certificate',
  'acmeAccount',
  'framework',
  'roleWeight',
  'backupTarget',
  'managedVolume',
  'volumeBackup',
  'volumeOperation',
  'kubernetesObject',
] as const satisfies TableName[];

export { STACK_LABEL } from './meta.ts';
import type { Election, Slowness } from './status/slowness.ts';
import type { Directory } from './volumes/home.ts';

/** Whether the node may be running tasks: its daemon is connected or restarting. */
export function isNodeUp({ status }: Pick<ClusterNode, 'status'>): boolean {
  return status.state === 'ready' || status.state === 'disconnected';
}

/** When the node entered its state. */
export function stateSince({ status, meta }: ClusterNode): number {
  return status.since ?? meta.updatedAt;
}

/** Whether the update, in progress or over, is a rollback. */
export function isRollback(status: UpdateStatus | undefined): boolean {
  return status?.state.startsWith('rollback') === true;
}

/** Service label with the image as written in the file, before it is pinned to a digest. */
export const STACK_IMAGE_LABEL = 'com.docker.stack.image';

/**
 * The replicated objects. A store table holds one kind each.
 *
 * Invariants: `meta.version` is the log index of the entry that last changed the object; ids and times are
 * stamped once, by the leader; objects are replaced, never mutated.
 */
import type { Authority } from './access/caller.ts';
import type { StackGrant, VolumeOrigin } from './access/grant.ts';
import type { Identity } from './access/identity.ts';
import type { NamedJoinToken } from './access/join-token.ts';
import type { OidcProvider } from './access/oidc.ts';
import type { Quota } from './access/quota.ts';
import type { TrustRule } from './access/trust.ts';
import type { StoredAuditRecord } from './audit/record.ts';
import type { CanaryStatus } from './canary/status.ts';
import type { StoredAttempt } from './follow/attempt.ts';
import type { FollowedSource } from './follow/source.ts';
import type { Framework, RoleWeight, ServiceLaunch } from './frameworks/objects.ts';
import type { Webhook } from './history/webhook.ts';
import type { ClusterId, ConfigId, NetworkId, NodeId, SecretId, ServiceId, TaskId, VolumeId } from './ids.ts';
import type { ClusterImage } from './images/objects.ts';
import type { KubernetesObject } from './kubernetes/objects.ts';
import type { LogDeletion } from './logs/retention.ts';
import type { Meta } from './meta.ts';
import type {
  NetworkAttachment,
  LastingAddress,
  FormerAddress,
  AttachedContainer,
} from './network/attachments.ts';
import type { AcmeAccount, HostCertificate } from './routes/certificate.ts';
import type { AcmeSecrets } from './routes/settings.ts';
import type { Readmission } from './session/readmission.ts';
import type {
  ClusterSpec,
  ConfigSpec,
  NetworkSpec,
  NodeSpec,
  PortConfig,
  SecretSpec,
  ServiceSpec,
} from './spec.ts';
import type {
  DataUse,
  FormerOrigin,
  RevisionPart,
  Stack,
  StagedChunk,
  StoredRevision,
} from './stack/objects.ts';
import type { DependencyStatus } from './status/dependency-status.ts';
import type { NodeDescription } from './status/node-description.ts';
import type { NodeState, NodeStatus } from './status/node-status.ts';
import type {
  AutoscaleStatus,
  AutoUpdateStatus,
  JobRecord,
  RolloutStatus,
  ScheduleStatus,
  UpdateStatus,
} from './status/service-status.ts';
import type { Election } from './status/slowness.ts';
import type { Task } from './task.ts';
import type { Directory } from './volumes/home.ts';
import type { BackupTarget, ManagedVolume, VolumeBackup, VolumeOperation } from './volumes/objects.ts';
import type { ProblemRecord } from './problems/record.ts';

export type * from './status/node-description.ts';
export type * from './network/attachments.ts';
export type * from './task.ts';
export type * from './status/service-status.ts';
export type { Meta, NodeState, NodeStatus };

/** The cluster itself: one object, written at init. */
export interface Cluster {
  readonly id: ClusterId;
  readonly meta: Meta;
  readonly spec: ClusterSpec;
  /** The ingress network with which the cluster began was removed. */
  readonly mayLackIngress?: true;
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
  /**
   * The heartbeat period for its number of nodes, which replaces the spec's default. Absent below feature
   * level 9.
   */
  readonly sizedHeartbeatMs?: number;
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
  /** The recent deletions of kept logs, for nodes that are away. From feature level 10. */
  readonly logDeletions?: readonly LogDeletion[];
  /** Restricts writes to what every manager can apply. It never decreases. Absent: the base level. */
  readonly featureLevel?: number;
  /** The feature level at which it was created. Absent below 9. */
  readonly firstLevel?: number;
}

export interface ClusterNode {
  readonly id: NodeId;
  readonly meta: Meta;
  readonly spec: NodeSpec;
  /** When it got each `no-execute` taint, by `taintText`. Absent if all came before feature level 9. */
  readonly taintedAt?: Readonly<Record<string, number>>;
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
  /** The services whose data it takes over, and that no deployment has had together with it. Since feature level 10. */
  readonly takesOverFrom?: readonly ServiceId[];
  readonly previousSpec?: ServiceSpec;
  readonly previousSpecVersion?: number;
  /** Its program has failed an update, whose pause a retry, a stop or scaling has ended. Since feature level 10. */
  readonly hasFailedUpdate?: true;
  /** The last update that left the spec as it was. Each has a later time, in wall-clock milliseconds. */
  readonly repeatedUpdate?: { readonly specVersion: number; readonly at: number };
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
  /** When its Kubernetes workload was deleted, if that is to stay visible until the tasks have stopped. */
  readonly foregroundDeletedAt?: number;
  /** Set by removal: the reaper deletes the service once its tasks are gone. */
  readonly pendingDelete: boolean;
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
  /** The removed stack whose data this is, with its `checkouts` and its origin. Since feature level 10. */
  readonly leftBy?: {
    readonly stack: string;
    readonly checkouts: readonly string[];
    readonly origin?: FormerOrigin;
  };
  /** How `user.service` had the data when it was removed. Since feature level 10. */
  readonly formerUse?: DataUse & { readonly stack: string };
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
  readonly attempt: StoredAttempt;
  readonly problem: ProblemRecord;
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
  'attempt',
  'problem',
] as const satisfies TableName[];

export { STACK_LABEL } from './meta.ts';

/** Whether the node may be running tasks: its daemon is connected or restarting. */
export function isNodeUp({ status }: Pick<ClusterNode, 'status'>): boolean {
  return status.state === 'ready' || status.state === 'disconnected';
}

/** Whether the node's daemon is connected, so that it can be given work. */
export function isNodeReady({ status }: Pick<ClusterNode, 'status'>): boolean {
  return status.state === 'ready';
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

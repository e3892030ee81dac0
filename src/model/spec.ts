/**
 * What users ask for: specs of services, nodes, networks, secrets, configs and the cluster.
 *
 * Invariants: plain JSON data, readonly; absent optional members are left out, never `undefined`-valued in
 * storage; durations are milliseconds (fractions allowed), memory is bytes, CPU is billionths of a core.
 */
import type { ConfigId, NetworkId, SecretId } from './ids.ts';

export type Labels = Readonly<Record<string, string>>;

/** Name and labels, common to all specs. */
export interface Annotations {
  readonly name: string;
  readonly labels: Labels;
}

/** Part of the specs that clients of Docker's API write and compare with what they read back. */
export interface DockerEcho {
  /** JSON text: settings that such a client sent and the rest of the spec does not show. Only that API reads it. */
  readonly dockerEcho?: string;
}

/** How a task runs: a container of an engine, or a process of its own session. */
export type RuntimeKind = 'docker' | 'process';

export interface Mount {
  readonly type: 'bind' | 'volume' | 'tmpfs' | 'image';
  /** Host path (bind), volume name (volume; absent: anonymous), image reference (image), absent for tmpfs. */
  readonly source?: string;
  /** Absolute path inside the task. */
  readonly target: string;
  readonly readOnly: boolean;
  readonly bindPropagation?: 'private' | 'rprivate' | 'shared' | 'rshared' | 'slave' | 'rslave';
  /** Only for type bind. */
  readonly bind?: {
    /** Make the host path when it is missing. */
    readonly createMountpoint?: boolean;
    readonly nonRecursive?: boolean;
    readonly readOnlyNonRecursive?: boolean;
    readonly readOnlyForceRecursive?: boolean;
  };
  readonly consistency?: string;
  readonly volume?: {
    readonly noCopy?: boolean;
    readonly labels?: Labels;
    readonly driver?: string;
    readonly driverOptions?: Labels;
    /** Folder inside the volume (engines from 26 on). */
    readonly subpath?: string;
  };
  readonly tmpfs?: { readonly sizeBytes?: number; readonly mode?: number };
}

export interface HealthCheck {
  /** `['NONE']`, `['CMD', ...argv]` or `['CMD-SHELL', command]`; empty: the image's own. */
  readonly test: readonly string[];
  readonly intervalMs?: number;
  readonly timeoutMs?: number;
  readonly startPeriodMs?: number;
  /** Interval while starting (engines from 25 on). */
  readonly startIntervalMs?: number;
  readonly retries?: number;
}

/** What a worker itself looks at, besides the engine's health check. */
export type ProbeAction =
  | {
      readonly kind: 'http';
      readonly port: number;
      /** Default `/`. */
      readonly path?: string;
      readonly scheme?: 'http' | 'https';
      readonly headers?: Labels;
      /** Status codes that mean success, ends included. Default 200..399. */
      readonly statusMin?: number;
      readonly statusMax?: number;
    }
  | { readonly kind: 'tcp'; readonly port: number }
  | { readonly kind: 'exec'; readonly command: readonly string[] };

/** Defaults are Kubernetes': every 10 s, 1 s to answer, 3 failures, 1 success. */
export interface Probe {
  readonly action: ProbeAction;
  readonly initialDelayMs?: number;
  readonly intervalMs?: number;
  readonly timeoutMs?: number;
  readonly failureThreshold?: number;
  readonly successThreshold?: number;
}

/** Startup holds back the other two; readiness gates routes and updates; liveness restarts the task. */
export interface Probes {
  readonly startup?: Probe;
  readonly readiness?: Probe;
  readonly liveness?: Probe;
}

/** Security settings of a container. Absent members: the engine's defaults. */
export interface Privileges {
  readonly noNewPrivileges?: boolean;
  /** `custom` carries the profile's JSON text. */
  readonly seccomp?: { readonly mode: 'default' | 'unconfined' | 'custom'; readonly profile?: string };
  readonly appArmor?: 'default' | 'disabled';
  readonly seLinux?: {
    readonly disable?: boolean;
    readonly user?: string;
    readonly role?: string;
    readonly type?: string;
    readonly level?: string;
  };
  /** Windows only: one of a config's id, a file or a registry value. */
  readonly credentialSpec?: { readonly config?: string; readonly file?: string; readonly registry?: string };
}

/** A device of the node given to the container. */
export interface DeviceMapping {
  readonly source: string;
  readonly target: string;
  /** Of `r`, `w`, `m`. Default `rwm`. */
  readonly permissions: string;
}

/** A request to an engine's device driver, such as for GPUs. */
export interface DeviceRequest {
  readonly driver: string;
  /** -1: all. Ignored where ids are given. */
  readonly count: number;
  readonly deviceIds: readonly string[];
  /** Any of the lists, all of its words. */
  readonly capabilities: readonly (readonly string[])[];
  readonly options: Labels;
}

/** A file or folder fetched for a task of the process runtime and unpacked into its working folder. */
export interface Artifact {
  /** `file:///path` or a path on the node, `http(s)://` address, or `config:NAME`. */
  readonly source: string;
  /** Path in the task's folder; default: its root. */
  readonly target?: string;
  /** Hex digest the file must have. */
  readonly sha256?: string;
  /** Tar archives (also gz) are unpacked unless this is false. */
  readonly unpack?: boolean;
}

/** A secret or config delivered to a task as a file. */
export interface FileReference<Id extends SecretId | ConfigId> {
  readonly id: Id;
  readonly name: string;
  readonly file: { readonly name: string; readonly uid: string; readonly gid: string; readonly mode: number };
}

export interface ContainerSpec {
  /** Image reference. Empty for the process runtime. */
  readonly image: string;
  /** Replaces the image's entrypoint. */
  readonly command?: readonly string[];
  /** Arguments (compose `command`). The process runtime runs `command ++ args`. */
  readonly args?: readonly string[];
  /** `NAME=value` entries; `NAME` alone unsets. */
  readonly env: readonly string[];
  readonly labels: Labels;
  readonly hostname?: string;
  readonly user?: string;
  readonly groups?: readonly string[];
  readonly dir?: string;
  readonly tty?: boolean;
  readonly openStdin?: boolean;
  readonly readOnly?: boolean;
  readonly init?: boolean;
  readonly stopSignal?: string;
  /** Time from the stop signal to SIGKILL. Default 10,000. */
  readonly stopGraceMs: number;
  readonly healthCheck?: HealthCheck;
  /** `IP host [alias...]` lines. */
  readonly hosts?: readonly string[];
  readonly dns?: {
    readonly nameservers: readonly string[];
    readonly search: readonly string[];
    readonly options: readonly string[];
  };
  readonly mounts: readonly Mount[];
  readonly secrets: readonly FileReference<SecretId>[];
  readonly configs: readonly FileReference<ConfigId>[];
  readonly capabilityAdd?: readonly string[];
  readonly capabilityDrop?: readonly string[];
  readonly sysctls?: Labels;
  readonly ulimits?: readonly { readonly name: string; readonly soft: number; readonly hard: number }[];
  readonly privileges?: Privileges;
  readonly isolation?: 'default' | 'process' | 'hyperv';
  /** -1000 .. 1000 */
  readonly oomScoreAdj?: number;
  /** Size of /dev/shm. */
  readonly shmSizeBytes?: number;
  readonly devices?: readonly DeviceMapping[];
  readonly deviceRequests?: readonly DeviceRequest[];
  readonly ipc?: 'none' | 'private' | 'shareable' | 'host';
  readonly pid?: 'host';
  readonly probes?: Probes;
  /** Process runtime only. */
  readonly artifacts?: readonly Artifact[];
}

export interface ResourceAmount {
  /** Billionths of a core. */
  readonly nanoCpus?: number;
  readonly memoryBytes?: number;
  /** Limits only. */
  readonly pids?: number;
  /** Limits only: swap besides the memory; -1: unlimited, 0: none. Absent: the engine's default. */
  readonly swapBytes?: number;
  /** Limits only: 0 .. 100. */
  readonly swappiness?: number;
  /** Reservations only: counts by kind (`gpu` -> 1). */
  readonly generic?: Readonly<Record<string, number>>;
}

export interface ResourceRequirements {
  readonly limits?: ResourceAmount;
  readonly reservations?: ResourceAmount;
}

export interface RestartPolicy {
  readonly condition: 'none' | 'on-failure' | 'any';
  readonly delayMs: number;
  /** 0: unlimited. */
  readonly maxAttempts: number;
  /** Time in which attempts are counted; 0: all time. */
  readonly windowMs: number;
}

export interface Placement {
  /** Expressions such as `node.role==manager`. All must hold. */
  readonly constraints: readonly string[];
  /** Nested spread keys such as `node.labels.zone`. */
  readonly preferences: readonly { readonly spread: string }[];
  /** 0: no limit. */
  readonly maxReplicasPerNode: number;
  /** Empty: any. */
  readonly platforms: readonly { readonly os: string; readonly architecture: string }[];
  readonly affinities?: readonly AffinityTerm[];
  /** How nodes that fit are ordered. Absent: the cluster's default, then spread. */
  readonly strategy?: PlacementStrategy;
  /** Preferred, not required, constraint expressions: the more hold, the better. */
  readonly preferredConstraints?: readonly string[];
  /**
   * How long a task waits for the node that has the data of its local volumes: 5 minutes, or without limit.
   * Absent: `preferred`, but `required` for a volume whose name contains the slot.
   */
  readonly volumeAffinity?: 'preferred' | 'required';
}

/**
 * Fewest tasks of the service first; the fullest node that fits; the emptiest one. How full a node is: the share of its
 * processors and memory that is reserved.
 */
export type PlacementStrategy = 'spread' | 'binpack' | 'least-used';

export interface NetworkAttachmentConfig {
  readonly target: NetworkId;
  readonly aliases: readonly string[];
  readonly driverOptions?: Labels;
  /** Addresses asked for by a service of one replica. */
  readonly ipv4Address?: string;
  readonly ipv6Address?: string;
}

/**
 * Which tasks a service wants near (`affinity`) or not beside (`antiAffinity`) its own.
 *
 * A term holds for a place (the node, or all nodes with the same value of `topology`) where a task of `service`, or of a
 * service with the label, is placed.
 */
export interface AffinityTerm {
  readonly kind: 'affinity' | 'anti-affinity';
  /** Name of a service, or `label` as `key` or `key=value`; exactly one. */
  readonly service?: string;
  readonly label?: string;
  /** A spread key such as `node.labels.zone`; absent: the node. */
  readonly topology?: string;
  /** False: preferred only. */
  readonly required: boolean;
}

/** A container of a task besides its main one. A task that has some is a pod. */
export interface PodContainer {
  /** Its own among the init containers and sidecars of the task. */
  readonly name: string;
  readonly container: ContainerSpec;
  /** Of this container alone. What is reserved, the task reserves for all of them. */
  readonly limits?: ResourceAmount;
  /** Of an init container: it stays as a sidecar, and what follows it starts once it is up. */
  readonly sidecar?: boolean;
}

/** Everything that makes a task; two tasks of equal TaskSpec are interchangeable. */
export interface TaskSpec {
  readonly runtime: RuntimeKind;
  readonly container: ContainerSpec;
  /** Run one after the other before `container`, on the task's networks; each must succeed, or be up where it stays. */
  readonly initContainers?: readonly PodContainer[];
  /** Run beside `container` in its network namespace, for as long as it does; one that ends fails the task. */
  readonly sidecars?: readonly PodContainer[];
  readonly resources: ResourceRequirements;
  readonly restart: RestartPolicy;
  readonly placement: Placement;
  readonly networks: readonly NetworkAttachmentConfig[];
  readonly logDriver?: { readonly name: string; readonly options: Labels };
  /** Bumped to force an update with an unchanged spec. */
  readonly forceUpdate: number;
  /**
   * What a worker that lost all managers does with the task: `keep` (default) runs it on; `stop` ends it before the
   * managers replace it elsewhere, so that it never runs twice.
   */
  readonly whenCutOff?: 'keep' | 'stop';
  /** Process runtime only: the task gets a socket of its node's API, with full rights. */
  readonly apiAccess?: boolean;
}

export interface UpdateConfig {
  /** Slots at a time; 0: all at once. */
  readonly parallelism: number;
  readonly delayMs: number;
  readonly failureAction: 'pause' | 'continue' | 'rollback';
  /** Time after RUNNING in which a death counts as a failure of the update. */
  readonly monitorMs: number;
  /** 0 .. 1. */
  readonly maxFailureRatio: number;
  readonly order: 'stop-first' | 'start-first';
}

export type PortProtocol = 'tcp' | 'udp' | 'sctp';

export interface PortConfig {
  readonly name?: string;
  readonly protocol: PortProtocol;
  readonly targetPort: number;
  /** 0: allocated by the managers from 30000-32767 (ingress), or by the node (host). */
  readonly publishedPort: number;
  readonly publishMode: 'ingress' | 'host';
  /** The only addresses of a node on which the port answers, such as `127.0.0.1`. Absent: all of them. */
  readonly hostIps?: readonly string[];
  /** The task is told the client's address by a PROXY protocol header, through the user-space proxy. */
  readonly proxyProtocol?: 'v1' | 'v2';
}

export interface EndpointSpec {
  readonly mode: 'vip' | 'dnsrr';
  readonly ports: readonly PortConfig[];
  /** `client-ip`: connections of one client address go to the same task while it runs. Default none. */
  readonly sessionAffinity?: 'none' | 'client-ip';
}

export type ServiceMode =
  | { readonly kind: 'replicated'; readonly replicas: number }
  | { readonly kind: 'global' }
  | { readonly kind: 'replicated-job'; readonly maxConcurrent: number; readonly totalCompletions: number }
  | { readonly kind: 'global-job' };

/** Moves of running tasks to nodes that came back or joined. Replicated services only. */
export interface RebalanceConfig {
  /** Moves under way at once; 1 or more. */
  readonly maxMoves: number;
  /** Tasks of the service by which one place must be above another; 2 or more. */
  readonly margin: number;
  /** Time a node must be unchanged before it is given tasks, and to wait after a move that failed. */
  readonly cooldownMs: number;
}

/** When a job runs, again and again. */
export interface ScheduleConfig {
  /** Minute, hour, day of month, month, day of week; or a word such as `@daily` (cron.ts). */
  readonly cron: string;
  /** IANA name of the zone whose clocks are meant. */
  readonly timeZone: string;
  /** What becomes of a run that is due while the one before goes on: it is left out, or ends that one. */
  readonly whenRunning: 'forbid' | 'replace';
  /** How late a run may begin, milliseconds; absent: as late as it must. */
  readonly startDeadlineMs?: number;
  /** Nothing is due while true. */
  readonly suspended: boolean;
}

/** What a task is to use on average. Exactly one member is there. */
export interface UseTarget {
  /** Of what each task reserves; of its limit where it reserves nothing. */
  readonly percent?: number;
  /** Billionths of a core, or bytes. */
  readonly amount?: number;
}

/** How many tasks a service has by what they use; `mode.replicas` is the number that was found last. */
export interface AutoscaleConfig {
  /** 1 or more: with no task there is nothing to measure. */
  readonly min: number;
  readonly max: number;
  /** One of the two, or both: then the one that asks for more tasks counts. */
  readonly cpu?: UseTarget;
  readonly memory?: UseTarget;
  /** Tasks added in a minute at most. Absent: as many as there are, or 4. */
  readonly growMax?: number;
  /** Tasks taken away in a minute at most. Absent: half of them. */
  readonly shrinkMax?: number;
  /** How long fewer tasks must do before any is taken away. */
  readonly shrinkAfterMs: number;
}

export interface ServiceSpec extends Annotations, DockerEcho {
  readonly task: TaskSpec;
  readonly mode: ServiceMode;
  readonly update: UpdateConfig;
  readonly rollback: UpdateConfig;
  readonly endpoint: EndpointSpec;
  /** Absent: tasks stay where they are. */
  readonly rebalance?: RebalanceConfig;
  /** Jobs only. Absent: they run when they are made and at every update. */
  readonly schedule?: ScheduleConfig;
  /** Replicated services only. Absent: users alone change the number of tasks. */
  readonly autoscale?: AutoscaleConfig;
}

export type NodeRole = 'manager' | 'worker';
export type NodeAvailability = 'active' | 'pause' | 'drain';

export interface NodeSpec extends DockerEcho {
  readonly labels: Labels;
  readonly role: NodeRole;
  readonly availability: NodeAvailability;
}

export type NetworkDriver = 'overlay' | 'host' | 'bridge' | 'macvlan' | 'ipvlan' | 'null';

export interface NetworkSpec extends Annotations, DockerEcho {
  readonly driver: NetworkDriver;
  readonly internal: boolean;
  readonly attachable: boolean;
  readonly ingress: boolean;
  readonly driverOptions: Labels;
  /** CIDR text (IPv4); absent: allocated from the pool. */
  readonly subnet?: string;
  /** Gateway and address range of the IPv4 subnet, where the user gave them. */
  readonly gateway?: string;
  readonly ipRange?: string;
  /** Dual stack: tasks get an IPv6 address, too. */
  readonly ipv6?: boolean;
  /** CIDR text; absent on a dual-stack network: a unique local /64. */
  readonly subnet6?: string;
  /** Traffic between nodes is encrypted. */
  readonly encrypted?: boolean;
}

/** Payloads are base64 in the state. */
export interface SecretSpec extends Annotations {
  readonly data: string;
  /** `golang`: the payload is a template, filled in for each task. */
  readonly templating?: 'golang';
}
export interface ConfigSpec extends Annotations {
  readonly data: string;
  readonly templating?: 'golang';
}

export interface ClusterSpec extends DockerEcho {
  readonly labels: Labels;
  /** Old tasks kept per slot, the live one included. */
  readonly taskHistoryLimit: number;
  readonly heartbeatMs: number;
  /** Time a node may stay DOWN before its tasks are orphaned. */
  readonly orphanAfterMs: number;
  readonly defaultAddressPool: readonly string[];
  /** Prefix length of the subnets cut from the pool. */
  readonly subnetSize: number;
  /** For services that name none. */
  readonly placementStrategy?: PlacementStrategy;
  /** For services that name none. */
  readonly logDriver?: TaskSpec['logDriver'];
  /** `user[:group]` of process tasks whose service names none. Absent: the user of the node's daemon. */
  readonly defaultProcessUser?: string;
  /** Life of node certificates; default 90 days. */
  readonly certificateLifeMs?: number;
  /** Managers keep their keys locked on disk, and need the cluster's unlock key after each start. */
  readonly autolock?: boolean;
}

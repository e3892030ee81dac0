/** The spec of one container or process of a task. It follows the conventions of spec.ts, which exports it too. */
import type { ConfigId, SecretId } from './ids.ts';
import type { Labels } from './meta.ts';

export interface Mount {
  readonly type: 'bind' | 'volume' | 'tmpfs' | 'image';
  /** Host path (bind), volume name (volume; absent: anonymous), image reference (image), absent for tmpfs. */
  readonly source?: string;
  /** Absolute path inside the task. For a process, a relative one is in its working directory. */
  readonly target: string;
  readonly readOnly: boolean;
  readonly bindPropagation?: 'private' | 'rprivate' | 'shared' | 'rshared' | 'slave' | 'rslave';
  /** Only for type bind. */
  readonly bind?: {
    /** Create the host path if it is missing. */
    readonly createMountpoint?: boolean;
    readonly nonRecursive?: boolean;
    readonly readOnlyNonRecursive?: boolean;
    readonly readOnlyForceRecursive?: boolean;
    /** Relabels the source for all containers (`z`) or for this one (`Z`). A missing source is created. */
    readonly selinux?: 'z' | 'Z';
  };
  readonly consistency?: string;
  /**
   * Before the task's first container starts, everything in the volume or directory gets this group, which may read and
   * write it. `root-mismatch`: only if its own directory lacks that.
   */
  readonly group?: { readonly gid: number; readonly when: 'always' | 'root-mismatch' };
  readonly volume?: {
    readonly noCopy?: boolean;
    readonly labels?: Labels;
    readonly driver?: string;
    readonly driverOptions?: Labels;
    /** A directory or file inside the volume. A missing one is created as a directory. */
    readonly subpath?: string;
    /** `task`: the volume `source` starts empty, is shared by the task's containers, and is removed with the task. */
    readonly scope?: 'task';
    /** Task volumes only: keeps the data in memory. */
    readonly memory?: { readonly sizeBytes?: number };
    /** The owner and permissions of the volume's directory, set before a container starts. */
    readonly uid?: number;
    readonly gid?: number;
    readonly mode?: number;
  };
  readonly tmpfs?: {
    readonly sizeBytes?: number;
    readonly mode?: number;
    /** Further mount options, such as `exec` and `uid=1000`. */
    readonly options?: readonly string[];
  };
}

export interface HealthCheck {
  /** `['NONE']`, `['CMD', ...argv]` or `['CMD-SHELL', command]`; empty: the image's own. */
  readonly test: readonly string[];
  readonly intervalMs?: number;
  readonly timeoutMs?: number;
  readonly startPeriodMs?: number;
  /** The interval during the start period. Needs engine 25 or later. */
  readonly startIntervalMs?: number;
  readonly retries?: number;
}

/** A check that the worker runs itself, independently of the engine's health check. */
export type ProbeAction =
  | {
      readonly kind: 'http';
      readonly port: number;
      /** Default `/`. */
      readonly path?: string;
      readonly scheme?: 'http' | 'https';
      readonly headers?: Labels;
      /** The inclusive range of status codes that mean success. Default 200 to 399. */
      readonly statusMin?: number;
      readonly statusMax?: number;
    }
  | { readonly kind: 'tcp'; readonly port: number }
  /** The gRPC health checking protocol, without TLS. Absent `service`: the server as a whole. */
  | { readonly kind: 'grpc'; readonly port: number; readonly service?: string }
  | { readonly kind: 'exec'; readonly command: readonly string[] };

/** A periodic check. The defaults are those of Kubernetes: 10 s interval, 1 s timeout, 3 failures, 1 success. */
export interface Probe {
  readonly action: ProbeAction;
  readonly initialDelayMs?: number;
  readonly intervalMs?: number;
  readonly timeoutMs?: number;
  readonly failureThreshold?: number;
  readonly successThreshold?: number;
  /** Replaces the container's grace period when this probe stops it to restart in place. */
  readonly stopGraceMs?: number;
}

/**
 * The startup probe delays the other two; readiness gates routing and updates; a failed liveness probe restarts the
 * task.
 */
export interface Probes {
  readonly startup?: Probe;
  readonly readiness?: Probe;
  readonly liveness?: Probe;
}

/** One entry of Compose's `post_start` or `pre_stop`. Absent members: those of the container. */
export interface HookCommand {
  readonly command: readonly string[];
  readonly user?: string;
  readonly dir?: string;
  /** `NAME=value` entries, in addition to the container's. */
  readonly env?: readonly string[];
}

/** What a hook does. */
export type HookAction =
  | Exclude<ProbeAction, { readonly kind: 'grpc' }>
  /** They run in order until one fails. As under Compose, a failure leaves the container running. */
  | { readonly kind: 'commands'; readonly commands: readonly HookCommand[] }
  | { readonly kind: 'sleep'; readonly durationMs: number };

export interface Hooks {
  /** Runs once the container has started. The task is not ready before it ends, and fails if it fails. */
  readonly postStart?: HookAction;
  /** Runs before the stop signal, and counts against the stop grace period. */
  readonly preStop?: HookAction;
  /** Runs before a backup captures the task's volumes. The backup fails if it fails. */
  readonly preBackup?: HookAction;
  /** Runs after that capture, also if it failed. */
  readonly postBackup?: HookAction;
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
  /** A combination of `r`, `w` and `m`. Default `rwm`. */
  readonly permissions: string;
}

/** A request to an engine's device driver, such as for GPUs. */
export interface DeviceRequest {
  readonly driver: string;
  /** -1 for all devices. Ignored if `deviceIds` is set. */
  readonly count: number;
  readonly deviceIds: readonly string[];
  /** An OR of ANDs: the driver must have all capabilities of at least one list. */
  readonly capabilities: readonly (readonly string[])[];
  readonly options: Labels;
}

/** A file or directory that is fetched for a process task and unpacked into its working directory. */
export interface Artifact {
  /** `file:///path` or a path on the node, `http(s)://` address, or `config:NAME`. */
  readonly source: string;
  /** A path in the task's directory; its root by default. */
  readonly target?: string;
  /** Hex digest the file must have. */
  readonly sha256?: string;
  /** Tar and gzip are unpacked unless this is false; files named .zip, .bz2 and .xz only if it is true. */
  readonly unpack?: boolean;
  /** Makes the file executable, and leaves it packed. */
  readonly executable?: boolean;
}

/** A secret or config delivered to a task as a file. */
export interface FileReference<Id extends SecretId | ConfigId> {
  readonly id: Id;
  readonly name: string;
  readonly file: { readonly name: string; readonly uid: string; readonly gid: string; readonly mode: number };
  /** The content becomes the environment variable `file.name`, and no file is written. Only the node resolves it. */
  readonly variable?: boolean;
  /** `file.name` is relative to this directory, which holds only such files and hides what the image has there. */
  readonly directory?: string;
  /**
   * What another version does to a task. `keep` needs `keptSources`: only later tasks get it. Absent: `replace`, except
   * in one of `liveDirectories`.
   */
  readonly onChange?: 'replace' | 'keep';
}

export interface ContainerSpec {
  /** Image reference. Empty for the process runtime. */
  readonly image: string;
  /** Replaces the image's entrypoint; an empty list clears it. */
  readonly command?: readonly string[];
  /** Arguments (compose `command`). The process runtime runs `command ++ args`. */
  readonly args?: readonly string[];
  /** Without `args`, the image's entrypoint gets no arguments, instead of the image's default ones. */
  readonly clearArgs?: boolean;
  /** The container is not created unless its user, or else its image's, is a number other than 0. */
  readonly nonRoot?: boolean;
  /** When a node pulls the image: `always`, `missing`, `never`, `daily`, `weekly` or `every_12h` (pull-policy.ts). */
  readonly pullPolicy?: string;
  /** `NAME=value` entries; `NAME` alone unsets. */
  readonly env: readonly string[];
  readonly labels: Labels;
  readonly hostname?: string;
  /** Completes the host name in the task's /etc/hosts, and so in `hostname -f`. */
  readonly domainname?: string;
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
  /**
   * The directories of secrets and configs whose files change in a running container, each with a text that stands for
   * their source. Another text replaces the task.
   */
  readonly liveDirectories?: Labels;
  /** The same for the secrets and configs that a task keeps: by the path of a file or directory, or `env` for variables. */
  readonly keptSources?: Labels;
  readonly capabilityAdd?: readonly string[];
  readonly capabilityDrop?: readonly string[];
  readonly sysctls?: Labels;
  readonly ulimits?: readonly { readonly name: string; readonly soft: number; readonly hard: number }[];
  readonly privileged?: boolean;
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
  /** Further sets, each run like `probes` and beside it. The worst result counts. */
  readonly moreProbes?: readonly Probes[];
  readonly artifacts?: readonly Artifact[];
  /** Containers only: the target of the task volume that receives the artifacts. */
  readonly artifactsDirectory?: string;
  /**
   * The node replaces `$(NAME)` in the command and arguments with that variable, and in `env` with one from a secret, a
   * config or an earlier entry. Unknown names stay as they are, and `$$` is `$`.
   */
  readonly expandVariables?: boolean;
  readonly hooks?: Hooks;
}

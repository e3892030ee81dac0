/** What a node reports of its machine and its runtimes. */
import type { OverlayReport } from '../network/overlay-report.ts';
import type { RuntimeKind } from '../spec.ts';
import type { LostData } from '../volumes/whereabouts.ts';
import type { NodeWarningCode, Stored } from './codes.ts';
import type { NodeCondition } from './node-conditions.ts';
import type { Slowness } from './slowness.ts';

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
  /** The bound directories whose data the node's tasks do not find. Since feature level 10. */
  readonly lost?: readonly LostData[];
}

/** A running container of the service has a deleted directory or data file at `target`. */
export interface DeletedMount {
  readonly serviceId: string;
  readonly target: string;
  readonly isFile?: true;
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
  /** Its manager has stopped until its disk has room, while its worker goes on. From feature level 10. */
  readonly isWaitingForRoom?: true;
  /** The IPv4 networks of the machine's own interfaces, in CIDR form. Absent before 0.3.0. */
  readonly hostNetworks?: readonly string[];
  /** Public key of the node's WireGuard, base64. Absent: it cannot encrypt. */
  readonly wireguardKey?: string;
  /** Absent if it has nothing to report, and before 0.3.0. */
  readonly overlay?: OverlayReport;
  /** The node's current problems, such as a published port that is in use or a network that cannot be created. */
  readonly warnings?: readonly string[];
  /** What the warnings mean. From feature level 10. Read them with `nodeWarningsOf`. */
  readonly warningCodes?: readonly Stored<NodeWarningCode>[];
  /** Absent if there are none, and before 0.3.0. */
  readonly conditions?: readonly NodeCondition[];
  /** Absent before feature level 9. */
  readonly slowness?: readonly Slowness[];
  /** Without those of tasks that have lost their data. Since feature level 10. */
  readonly deletedMounts?: readonly DeletedMount[];
  /** Ids of attached containers that no longer exist; the managers detach them. */
  readonly goneContainers?: readonly string[];
  /** Digest of the root that signed the node's certificate, as in join tokens. */
  readonly certificateAuthority?: string;
}

/**
 * The contract between the CLI and the daemon: start options and the handle of a running node.
 * Invariant: a data directory belongs to one node of one cluster, and to one process at a time.
 */
import type { GenericResources } from '../model/placement/generic-resources.ts';
import type { LogLevel } from '../base/log.ts';
import type { ClusterSpec, RuntimeKind } from '../model/spec.ts';
import type { BackupSource } from '../model/volumes/target.ts';

/** Resolved options of one daemon. Addresses are host names or IPs; ports 0 .. 65535. */
export interface NodeOptions {
  /** Absolute path. Holds identity, log, state and task files. */
  readonly dataDir: string;
  /** Where node-to-node traffic is accepted. Default 0.0.0.0:2377. Port 0: any free one. */
  readonly listen: { readonly host: string; readonly port: number };
  /** How other nodes reach this one. An empty host is detected from the interfaces; port 0 means the listen port. */
  readonly advertise: { readonly host: string; readonly port: number };
  /** Address of the data plane (VXLAN, process ports); '' means the advertised address. */
  readonly dataPathAddress: string;
  /** Unix socket of the HTTP API. Default: swarmd.sock in the data directory. */
  readonly socketPath: string;
  /** An additional TLS listener for the API. */
  readonly api?: ApiAddress;
  /** The TLS listener for Kubernetes' API. */
  readonly kubeApi?: ApiAddress;
  /** An unauthenticated listener for metrics. Without it they are served only on the API. */
  readonly metrics?: MetricsAddress;
  /** Where the dashboard is served while the node is a manager. */
  readonly dashboard?: DashboardAddress;
  /** Where to serve DNS in addition to the networks' gateways; null for nowhere else. */
  readonly dns: { readonly host: string; readonly port: number } | null;
  /** Engine socket, such as unix:///var/run/docker.sock; null: no Docker runtime. */
  readonly engineHost: string | null;
  /** Runtimes to offer. An engine that does not respond is omitted, with a warning. */
  readonly runtimes: readonly RuntimeKind[];
  /** Labels for the node's spec (init only). */
  readonly labels: Readonly<Record<string, string>>;
  readonly availability: 'active' | 'pause' | 'drain';
  /** Resources offered in addition to those that the engine reports. */
  readonly genericResources?: GenericResources;
  /** Settings of the new cluster that differ from the defaults (init only). */
  readonly clusterSpec?: Partial<ClusterSpec>;
  /** New addresses for a node that is already a member (resume, force-new-cluster). */
  readonly move?: AddressChange;
  /**
   * Retention of unused images that were pulled for tasks (default: a week), and of the named volumes of removed
   * services (default: forever). Null means forever.
   */
  readonly keep?: { readonly imageMs?: number | null; readonly volumeMs?: number | null };
  /** How often a manager samples for charts, in the syntax of `--sample-interval`. */
  readonly sampleInterval?: string;
  /** The daemon runs as a systemd service that delegates its cgroup to it. */
  readonly hasDelegatedCgroup?: boolean;
  readonly logLevel: LogLevel;
  readonly logFormat: 'json' | 'text';
}

/** Where the API is served over TCP. */
export interface ApiAddress {
  readonly host: string;
  /** 0: any free one. */
  readonly port: number;
  /** Paths of the PEM certificate, key and client CA. If absent, the cluster issues them. */
  readonly files?: { readonly cert: string; readonly key: string; readonly ca: string };
}

/** Where metrics are served over plain HTTP. */
export interface MetricsAddress {
  readonly host: string;
  /** 1 .. 65535. */
  readonly port: number;
  /** Whether the daemon has used this address before, in which case a failure to bind does not prevent its start. */
  readonly isKnown: boolean;
}

/** Where a manager serves the dashboard. */
export interface DashboardAddress {
  readonly host: string;
  /** 1 .. 65535. */
  readonly port: number;
  /** Plain HTTP, for a proxy at `url`. */
  readonly isPlain: boolean;
  /** The directory of cert.pem and key.pem. If absent, the cluster issues them. */
  readonly certificates?: string;
  /** The https origin at which people open it. If absent, any name of this node. */
  readonly url?: string;
  /** Whether the daemon has used these settings before, in which case their failure does not prevent its start. */
  readonly isKnown: boolean;
}

/** New addresses for a member. An absent field or port 0 keeps the current value. */
export interface AddressChange {
  readonly listen?: NodeOptions['listen'];
  readonly advertise?: NodeOptions['advertise'];
  readonly dataPathAddress?: string;
  /** host:port of managers, to try beside those that the node knows. */
  readonly managers?: readonly string[];
}

/** How the daemon starts. */
export type StartMode =
  | { readonly kind: 'init' }
  /** Creates the cluster from a backup target. `signal` ends the download. */
  | { readonly kind: 'from-backup'; readonly source: BackupSource; readonly signal: AbortSignal }
  | {
      readonly kind: 'join';
      readonly token: string;
      readonly remote: { readonly host: string; readonly port: number };
    }
  /** Uses the stored identity. Without one, the daemon runs in no cluster until an init or join request. */
  | { readonly kind: 'resume' }
  /** Uses a manager's identity and makes it the only manager, after the others were lost for good. */
  | { readonly kind: 'force-new-cluster' };

/** A running daemon. Its cluster-related fields change when it joins or leaves a cluster. */
export interface RunningNode {
  /** Empty outside a cluster, as are `clusterId` and `advertised`. */
  readonly nodeId: string;
  readonly clusterId: string;
  readonly role: 'manager' | 'worker' | 'none';
  readonly socketPath: string;
  /** The advertised host:port. */
  readonly advertised: string;
  /** Resolves with the exit code once the daemon has stopped. */
  readonly ended: Promise<number>;
  /** Stops the daemon gracefully. Tasks keep running unless `options` say otherwise. */
  stop(options?: StopOptions): Promise<void>;
}

export interface StopOptions {
  /** Stop the tasks too. They return at the daemon's next start. */
  readonly stopTasks?: boolean;
  /** The daemon will restart at once, so its tasks must not be replaced elsewhere (ADR 27). */
  readonly restarts?: boolean;
}

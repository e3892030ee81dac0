/**
 * How a daemon is started: the contract between the CLI and the composition root.
 *
 * Invariant: a data folder belongs to one node of one cluster and one process at a time.
 */
import type { GenericResources } from '../model/placement/generic-resources.ts';
import type { LogLevel } from '../base/log.ts';
import type { ClusterSpec, RuntimeKind } from '../model/spec.ts';

/** Resolved options of one daemon. Addresses are host names or IPs; ports 0 .. 65535. */
export interface NodeOptions {
  /** Absolute path. Holds identity, log, state and task files. */
  readonly dataDir: string;
  /** Where node-to-node traffic is accepted. Default 0.0.0.0:2377. Port 0: any free one. */
  readonly listen: { readonly host: string; readonly port: number };
  /** How other nodes reach this one; '' : found from the interfaces. `port` 0: the listen port. */
  readonly advertise: { readonly host: string; readonly port: number };
  /** Address of the data plane (VXLAN, process ports); '' : the advertised one. */
  readonly dataPathAddress: string;
  /** Unix socket of the HTTP API. Default: swarmd.sock in the data folder. */
  readonly socketPath: string;
  /** Where the API is served on TCP with TLS, too; absent: nowhere. */
  readonly api?: ApiAddress;
  /** Where metrics are served to whoever asks; absent: on the socket alone. */
  readonly metrics?: MetricsAddress;
  /** host:port to answer DNS on besides the networks' gateways; null: none. */
  readonly dns: { readonly host: string; readonly port: number } | null;
  /** Engine socket, such as unix:///var/run/docker.sock; null: no Docker runtime. */
  readonly engineHost: string | null;
  /** Runtimes to offer; an engine that does not answer is left out with a warning. */
  readonly runtimes: readonly RuntimeKind[];
  /** Labels for the node's spec when it is made (init). */
  readonly labels: Readonly<Record<string, string>>;
  readonly availability: 'active' | 'pause' | 'drain';
  /** Offered besides what the engine says. */
  readonly genericResources?: GenericResources;
  /** Settings of the new cluster that differ from the defaults (init only). */
  readonly clusterSpec?: Partial<ClusterSpec>;
  /** Addresses given to a node that is a member already (resume, force-new-cluster): it takes these from now on. */
  readonly move?: AddressChange;
  /**
   * How long images that were pulled for tasks, and named volumes of services that are gone, are kept once nothing needs
   * them; null: for ever. Absent: a week, and for ever.
   */
  readonly keep?: { readonly imageMs?: number | null; readonly volumeMs?: number | null };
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
  /** Certificate, key and the authority of clients, as PEM files; absent: the cluster's own. */
  readonly files?: { readonly cert: string; readonly key: string; readonly ca: string };
}

/** Where metrics are served over plain HTTP. */
export interface MetricsAddress {
  readonly host: string;
  /** 1 .. 65535. */
  readonly port: number;
  /** The daemon was started with it before: it may begin without. */
  readonly isKnown: boolean;
}

/** Other addresses for a member; what is absent stays, as does a port that is 0. */
export interface AddressChange {
  readonly listen?: NodeOptions['listen'];
  readonly advertise?: NodeOptions['advertise'];
  readonly dataPathAddress?: string;
}

/** What to start from. */
export type StartMode =
  | { readonly kind: 'init' }
  | {
      readonly kind: 'join';
      readonly token: string;
      readonly remote: { readonly host: string; readonly port: number };
    }
  /** From the identity in the data folder; without one the daemon runs in no cluster until it is told to make or enter one. */
  | { readonly kind: 'resume' }
  /** From the identity of a manager, which goes on as the only one: the others are lost for good. */
  | { readonly kind: 'force-new-cluster' };

/** A started daemon. What its cluster gives it changes when it leaves that, or enters one. */
export interface RunningNode {
  /** '' in no cluster, as the others. */
  readonly nodeId: string;
  readonly clusterId: string;
  readonly role: 'manager' | 'worker' | 'none';
  readonly socketPath: string;
  /** host:port other nodes reach. */
  readonly advertised: string;
  /** Resolves when the daemon has ended, with its exit code. */
  readonly ended: Promise<number>;
  /** Ends the daemon in order; tasks keep running unless the options say otherwise. */
  stop(options?: StopOptions): Promise<void>;
}

export interface StopOptions {
  /** Tasks end with the daemon, and come back at its next start. */
  readonly stopTasks?: boolean;
  /** The daemon will be back at once: its tasks are not to be replaced elsewhere (ADR 27). */
  readonly restarts?: boolean;
}

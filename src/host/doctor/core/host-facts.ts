/** Observations of a host, as plain data. A failed `Result` holds the reason why one could not be made. */
import type { Result } from '../../../base/result.ts';
import type { RuleSet } from './rule-set.ts';

/** What a running member of a cluster knows about itself. */
export interface MemberFacts {
  readonly role: 'manager' | 'worker';
  /** Whether other nodes need to reach it. */
  readonly hasPeers: boolean;
  /** On a manager, the cluster's nodes and tasks. On a worker, the nodes with which it shares networks. */
  readonly size?: { readonly nodes: number; readonly tasks: number };
  /** The mode chosen when the daemon started. */
  readonly networkMode: 'overlay' | 'host-ports';
  /** Description of the features that were missing when the daemon started; empty if none. */
  readonly lackedAtStart: string;
  /** Whether DNS queries of tasks go to a listener of the host, as on a node without nftables, and so pass its INPUT chain. */
  readonly servesDnsOnHost: boolean;
  readonly usesWireguard: boolean;
  /** Whether it dials out, and so needs no open port, and whether it or one of its peers does. */
  readonly dialsOut?: boolean;
  readonly isTunnelled?: boolean;
  /** The ports on which the HTTP router listens. */
  readonly routerPorts?: readonly number[];
  /** The dashboard's port, if this node serves it to other hosts. */
  readonly dashboardPort?: number | undefined;
  /** Whether the engine has responded since the daemon started. */
  readonly hadEngine: boolean;
  /** The device with the data path address and its subnet; empty if unknown. */
  readonly device: string;
  readonly subnet: string;
  /** Whether the data path address is an IPv6 address. */
  readonly isIpv6?: boolean;
  /** One message for each address of the node that the machine has lost. */
  readonly lostAddresses?: readonly string[];
}

export type EngineFacts =
  | { readonly kind: 'disabled' }
  | { readonly kind: 'running'; readonly host: string; readonly version: string; readonly rootDir: string }
  | { readonly kind: 'absent' | 'denied' | 'failed'; readonly host: string; readonly error: string };

export type KernelFeature = 'vxlan' | 'bridge' | 'nftables' | 'br_netfilter' | 'policy-routing';

export interface KernelFacts {
  readonly release: string;
  readonly missing: readonly KernelFeature[];
}

export interface DiskFacts {
  readonly path: string;
  readonly freeBytes: number;
  /** Null: the file system has no fixed number of inodes. */
  readonly freeInodes: number | null;
  readonly isReadOnly: boolean;
}

export interface CertificateFacts {
  readonly kind: 'node' | 'root' | 'API' | 'dashboard';
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** What a large cluster may exhaust. Infinity where it cannot be read. */
export interface LimitFacts {
  readonly listenBacklog: number;
  readonly neighbours: number;
  readonly openFiles: number;
  readonly memoryBytes: number;
}

export interface HostFacts {
  readonly nowMs: number;
  /** Null: no daemon runs, or it is in no cluster. */
  readonly member: MemberFacts | null;
  readonly clusterPort: number;
  /** Null on a worker. */
  readonly consensusPort: number | null;
  readonly engine: EngineFacts;
  readonly kernel: Result<KernelFacts>;
  /** Names of the needed commands that are not installed. */
  readonly missingTools: readonly string[];
  readonly cgroups: Result<{ readonly version: 1 | 2; readonly controllers: readonly string[] }>;
  readonly firewall: Result<readonly RuleSet[]>;
  readonly disks: Result<readonly DiskFacts[]>;
  readonly limits: LimitFacts;
  readonly isClockSynchronized: Result<boolean>;
  /** A failure has status `fault` if a file is damaged, and `skipped` if reading it is not permitted. */
  readonly certificates: Result<
    readonly CertificateFacts[],
    { readonly status: 'fault' | 'skipped'; readonly message: string }
  >;
}

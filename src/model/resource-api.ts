/** The API methods that tell what uses a network, secret, config or volume, and that give up a volume's data. */
import type { ManagedVolumeView, Unprotected } from './volumes/views.ts';

/** How long a node may count the sizes of its volumes. */
export const MEASURE_MS = 2_000;
/** The most volumes in one result. */
export const LISTED_VOLUMES_MAX = 5_000;
/** The most nodes that a list gives for each volume. */
export const LISTED_HOLDERS_MAX = 5;

export type ReferenceKind = 'network' | 'secret' | 'config';

/** What uses one network, secret or config, and so keeps it from being removed. */
export interface References {
  readonly id: string;
  readonly serviceIds: readonly string[];
  /** Standalone containers use it, or services that the caller may not see. Set only for the caller's own objects. */
  readonly hasOthers?: true;
}

/** A named volume. Nodes keep their own, so one name may stand for different data on each. */
export interface VolumeView {
  readonly name: string;
  /** Whether its data is on the nodes, unlike that of other drivers and network file systems. */
  readonly isLocal: boolean;
  /** Empty unless a service that mounts it names one. */
  readonly driver: string;
  readonly serviceIds: readonly string[];
  /** The nodes that have it: all if it was asked for by name or with `allNodes`, otherwise the first few. */
  readonly nodeIds: readonly string[];
  readonly nodes: number;
  /** How many replicas have required data in it, whatever their affinity is now. Absent if none. */
  readonly requiredReplicas?: number;
  /** For each node on which it has a policy or had an operation, also if only backups are left. */
  readonly managed?: readonly ManagedVolumeView[];
  /** Of a host path, or of a project's directory on its home machine. */
  readonly path?: string;
  /** The nodes that have the directory as a plain volume, and so not at `path`. */
  readonly awayNodes?: readonly string[];
  /** It is no directory of a project: it never moves, and is backed up only on request. */
  readonly isHostPath?: true;
  /** For each node on which nothing protects a service's data. */
  readonly unprotected?: readonly Unprotected[];
  /** For an anonymous volume: the nodes that its task has left. */
  readonly formerNodes?: readonly string[];
  /** It holds data of that volume, which a move, a restore or a failover set aside. */
  readonly keptFrom?: string;
  /** The volumes that hold such data of this one. */
  readonly keptAs?: readonly string[];
}

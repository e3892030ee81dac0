/** What the leader needs from its daemon to keep the cluster's own backups at a target. */
import type { SnapshotInPieces } from '../../../model/api.ts';
import type { BackupTarget } from '../../../model/volumes/objects.ts';
import { type Catalogue } from './catalogue.ts';

export interface ClusterArchive {
  /** Opens the cluster's repository, or creates it. True if it existed. */
  open(target: BackupTarget, signal: AbortSignal): Promise<boolean>;
  /** The snapshots of the repository at this path below the target; null if there is none. */
  snapshots(target: BackupTarget, path: string, signal: AbortSignal): Promise<readonly string[] | null>;
  /** For a target that takes no state. It replaces the catalogue that this cluster wrote before. */
  writeCatalogue(target: BackupTarget, catalogue: Catalogue, signal: AbortSignal): Promise<void>;
  /** From the last state or catalogue of each of the latest writers, newest first. */
  readCatalogues(target: BackupTarget, signal: AbortSignal): Promise<PromiseSettledResult<Catalogue>[]>;
  /** It checks the result, and repairs damage. Images that no node provides are left out, and their digests returned. */
  save(
    target: BackupTarget,
    content: { readonly state: SnapshotInPieces; readonly at: number; readonly images: readonly string[] },
    signal: AbortSignal,
  ): Promise<{
    readonly snapshot: string;
    readonly missing: readonly string[];
    readonly isRepaired?: boolean;
  }>;
  /**
   * Reads all data. It rejects if it cannot, and with CORRUPT for damage, which the next save repairs.
   * `endsRepair` follows that save: earlier states first give up the data that it has not brought back.
   */
  verify(target: BackupTarget, signal: AbortSignal, endsRepair?: boolean): Promise<void>;
  /** Applies the target's retention to the backups that this cluster wrote. */
  prune(target: BackupTarget, signal: AbortSignal): Promise<void>;
}

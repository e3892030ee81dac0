/** What the leader needs from its daemon to keep the cluster's own backups at a target. */
import type { SnapshotInPieces } from '../../../model/api.ts';
import type { BackupTarget } from '../../../model/volumes/objects.ts';

export interface ClusterArchive {
  /** Opens the cluster's repository, or creates it. True if it existed. */
  open(target: BackupTarget, signal: AbortSignal): Promise<boolean>;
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
  /** Reads all data. It rejects if it cannot, and with CORRUPT for damage, which the next save repairs. */
  verify(target: BackupTarget, signal: AbortSignal): Promise<void>;
  /** Applies the target's retention to the backups that this cluster wrote. */
  prune(target: BackupTarget, signal: AbortSignal): Promise<void>;
}

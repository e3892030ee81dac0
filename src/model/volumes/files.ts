/** Reading the files of a backup over a channel. Its `ref` is the volume's name. */

/**
 * The first line of the channel's data is the path's own {@link BackupEntry}, as JSON. With `backup-list`, a
 * line follows for each entry below it. With `backup-out`, a file's bytes follow, or a tar archive of a
 * directory's contents.
 */
export type BackupPurpose =
  | ({ readonly kind: 'backup-list'; readonly recursive?: boolean } & BackupPath)
  | ({ readonly kind: 'backup-out' } & BackupPath);

/** The backup is chosen as in `volume.restore`. */
export interface BackupPath {
  readonly path: string;
  readonly node?: string;
  readonly backup?: string;
  readonly until?: number;
  readonly target?: string;
}

export interface BackupEntry {
  /** From the top of the volume, which is ''. */
  readonly path: string;
  /** `file`, `dir`, `symlink`, or another of restic's types. */
  readonly type: string;
  readonly sizeBytes: number;
  /** Its permissions, with the setuid, setgid and sticky bits. */
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly modifiedAt: number;
  /** With `backup-out`: the first of the pipes and devices below it, which the archive lacks, and their number. */
  readonly special?: { readonly entries: readonly BackupEntry[]; readonly count: number };
}

export function readsBackup(purpose: { readonly kind: string }): purpose is BackupPurpose {
  return purpose.kind === 'backup-list' || purpose.kind === 'backup-out';
}

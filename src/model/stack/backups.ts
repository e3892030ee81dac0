/** Backups and restores of a whole stack (ADR 148). */
import type { Caller } from '../access/caller.ts';
import type { Directory } from '../volumes/home.ts';

/** Data that exists, and that the stack's next deployment will mount. */
export interface UpcomingData {
  readonly name: string;
  /** Absent for a host path. */
  readonly nodeId?: string;
  readonly directory?: Directory;
  /** The backup target that its policy will have. */
  readonly target?: string;
  /** The paths that its policy will exclude. */
  readonly exclude?: readonly string[];
}

/** Data for which the stack's next deployment has `x-backup: false`. */
export interface OptOut {
  /** A volume's name, or the source of its policy. */
  readonly source: string;
  /** Of a directory. */
  readonly nodeId?: string;
  readonly path?: string;
}

/** What the revision of a backup knows beside the specs. */
export interface SavedStack {
  /** That of the operation which took it. */
  readonly id: string;
  /** The ids of its volumes' backups. Empty until all of them are made, and always for the backup of single volumes. */
  readonly backupIds: readonly string[];
  readonly services: readonly SavedService[];
}

export interface SavedService {
  readonly name: string;
  /** The id and the slots are in the names of its volumes. */
  readonly id: string;
  readonly slots: readonly number[];
  /** It had run to its end, like a migration, and the backup has all volumes that it wrote. */
  readonly isComplete?: true;
  /** The spec version whose update had failed. The revision has the previous spec instead. Since feature level 10. */
  readonly failedVersion?: number;
  /** The replicas that it had before someone scaled it to 0. Since feature level 10. */
  readonly formerReplicas?: number;
}

/** What the operation of a whole stack adds to those of its volumes. */
export interface StackWork {
  /** The ids of the volumes' operations. */
  readonly parts: readonly string[];
  /** For a backup: how often its parts were started again, because one had missed the common moment. */
  readonly repeats?: number;
  /** For a restore: the id of the revision that comes back with the data. */
  readonly revisionId?: string;
  /** For a restore: the command that repeats it. */
  readonly command?: string;
  /** The non-admin who asked for the restore, and whose rights its deployment has. */
  readonly by?: Caller;
  /** The restore has failed after it had replaced data, so the stack stays stopped. */
  readonly isMixed?: true;
}

export interface StackBackupView {
  /** '' for the newest backups of single volumes, which a restore puts together. */
  readonly id: string;
  readonly at: number;
  /** The number that its revision had; 0 for none. */
  readonly revision: number;
  readonly volumes: readonly string[];
  readonly targets: readonly string[];
  readonly sizeBytes: number;
  readonly isDamaged: boolean;
}

export interface StackRestoreChoice {
  readonly stack: string;
  /** A prefix of a backup's id. */
  readonly backup?: string;
  /** Takes the newest data up to this time. */
  readonly until?: number;
  /** The stack that gets the data, without the revision. It may be the same stack. */
  readonly into?: string;
}

export function stackRestoreCommand(stack: string, backupId: string): string {
  return `swarmd stack restore ${stack} --backup ${backupId.slice(0, 12)}`;
}

export function mixtureText(stack: string, { command }: StackWork): string {
  return `stack ${stack} stays stopped, because it is only partly restored; run "${command}" again or, to start it as it is, "swarmd stack cancel ${stack}"`;
}

/** The checks of a volume's backups (ADR 147). */
import { SwarmdError, toSwarmdError } from '../../base/errors.ts';

/** The last scheduled check or `volume verify`. */
export interface BackupCheck {
  readonly at: number;
  /** `failed`: a target could not be read. */
  readonly outcome: 'intact' | 'damaged' | 'failed';
  /** Of the round that reads all data, `part` of `parts` have been read. */
  readonly part: number;
  readonly parts: number;
}

/** An operation with this note raises an alert. */
export const INDEX_REBUILT_NOTE =
  'the index of the backups was damaged, and has been rebuilt; find out why the target loses files';

export const REPAIRED_TEXT =
  "the cluster's repository was damaged, and has been repaired; the newest state is whole, but earlier ones may not be";

/** The path of the repository at a target whose damage made a backup fail, if that is the reason. */
export function damagedPath(error: unknown): string | undefined {
  const path = toSwarmdError(error).details['damagedPath'];
  return typeof path === 'string' ? path : undefined;
}

/** The volume's own files are missing, which says nothing about its backups. */
export function sourceMissing(message: string): SwarmdError {
  return new SwarmdError('NOT_FOUND', message, { details: { isSourceMissing: true } });
}

export function isSourceMissing(error: unknown): boolean {
  return toSwarmdError(error).details['isSourceMissing'] === true;
}

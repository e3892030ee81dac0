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

/** A capture finds that the volume's own files are gone, which says nothing about its backups. */
export function volumeDeleted(name: string, message: string): SwarmdError {
  return new SwarmdError('NOT_FOUND', message, { details: { deletedVolume: name } });
}

export function deletedVolume(error: unknown): string | undefined {
  const name = toSwarmdError(error).details['deletedVolume'];
  return typeof name === 'string' ? name : undefined;
}

/** Notices a backup that may lack a volume's earlier data, because the volume was emptied or created again before it. */
import { failedPrecondition } from '../../../../base/errors.ts';
import {
  hasBackupsAfterLoss,
  type ManagedVolume,
  REFILL_ROUTINE_DAYS,
  type VolumeBackup,
} from '../../../../model/volumes/objects.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import { backupsOf, lastGoodBackup, predecessorsOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { volumeArgument } from '../../../state/volume-commands.ts';

const DAY_MS = 86_400_000;
const RECENT_MS = REFILL_ROUTINE_DAYS * DAY_MS;

export interface Doubt {
  readonly text: string;
  /** The last backup from before the change, if there is one. */
  readonly earlier: VolumeBackup | undefined;
  /** The backup is the only one or from the first day after the change, or the volume has still not recovered from it. */
  readonly isStrong: boolean;
}

/** A refilled volume's backups go on, and a restore ends its condition whichever it takes. */
export function refillDoubt(view: StateView, volume: ManagedVolume, backup: VolumeBackup): Doubt | undefined {
  const earlier = view.get('volumeBackup', volume.keptBackup ?? '');
  // Under the default policy it counts as no loss, because the volume may be a cache.
  const sinceMs = backup.at - (volume.refill?.alertedAt ?? -Infinity);
  const isLost = hasBackupsAfterLoss(volume) || (earlier !== undefined && backup.sizeBytes === 0);
  if (!(isLost || (earlier && sinceMs < RECENT_MS)) || (earlier && backup.at <= earlier.at)) return undefined;
  const text = `volume ${volume.name} was found with none of its earlier files, and the chosen backup may lack them too`;
  return { text, earlier, isStrong: isLost || sinceMs < DAY_MS };
}

/** A volume that was deleted by mistake and created again soon has backups of its own. */
function recreationDoubt(view: StateView, volume: ManagedVolume, backup: VolumeBackup): Doubt | undefined {
  const { createdAt } = volume.meta;
  // One that was backed up later was another replica's.
  const earlier = predecessorsOf(view, volume)
    .flatMap(({ id }) => lastGoodBackup(view, id) ?? [])
    .find(({ at }) => at <= createdAt);
  const sinceMs = backup.at - createdAt;
  if (earlier === undefined || backup.volumeId !== volume.id || sinceMs >= RECENT_MS) return undefined;
  const { backupId = '', index = Infinity } = volume.restoredFrom ?? {};
  // It has got the earlier data back since.
  if (view.get('volumeBackup', backupId)?.volumeId === earlier.volumeId && (backup.index ?? 0) > index)
    return undefined;
  // The managers do not know whether the files have moved with their checkout.
  const isElsewhere = view.get('managedVolume', earlier.volumeId)?.directory?.path !== volume.directory?.path;
  const change = isElsewhere ? 'in another directory' : 'created again';
  return {
    text: `volume ${volume.name} was ${change} before the chosen backup`,
    earlier,
    isStrong: sinceMs < DAY_MS || backupsOf(view, volume.id).length === 1,
  };
}

export function doubtsOf(view: StateView, volume: ManagedVolume, backup: VolumeBackup): Doubt[] {
  return [refillDoubt, recreationDoubt].flatMap((find) => find(view, volume, backup) ?? []);
}

export function doubtNote(view: StateView, volume: ManagedVolume, { text, earlier }: Doubt): string {
  if (earlier === undefined) return text;
  return `${text}; to get the earlier data back and lose newer writes, run "swarmd volume restore ${volumeArgument(view, volume)} --backup ${earlier.id}"`;
}

/**
 * Throws if swarmd would choose a backup that nobody has asked for, and that probably lacks the data.
 * @param insist how to restore it anyway.
 */
export function requireLikelyBackup(
  view: StateView,
  volume: ManagedVolume,
  backup: VolumeBackup,
  insist: string,
): void {
  // Earlier releases do not mark the backups that a person has asked for.
  if (backup.isManual || !clusterSupports(view, 'backupOptions') || backup.volumeId !== volume.id) return;
  const doubt = doubtsOf(view, volume, backup).find(({ earlier, isStrong }) => earlier && isStrong);
  if (doubt !== undefined)
    throw failedPrecondition(`${doubtNote(view, volume, doubt)}. For the newest backup, ${insist}`);
}

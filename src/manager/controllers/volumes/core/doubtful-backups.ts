/** Notices a backup that may lack a volume's earlier data, because the volume was emptied or created again before it. */
import { failedPrecondition } from '../../../../base/errors.ts';
import {
  hasBackupsAfterLoss,
  type ManagedVolume,
  REFILL_ROUTINE_DAYS,
  type VolumeBackup,
} from '../../../../model/volumes/objects.ts';
import { backupsOf, lastGoodBackup, predecessorsOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { volumeArgument } from '../../../state/volume-commands.ts';

const RECENT_MS = REFILL_ROUTINE_DAYS * 86_400_000;

export interface Doubt {
  readonly text: string;
  /** The last backup from before the change, if there is one. */
  readonly earlier: VolumeBackup | undefined;
}

/** A refilled volume's backups go on, and a restore ends its condition whichever it takes. */
export function refillDoubt(view: StateView, volume: ManagedVolume, backup: VolumeBackup): Doubt | undefined {
  const earlier = view.get('volumeBackup', volume.keptBackup ?? '');
  // Under the default policy it counts as no loss, because the volume may be a cache.
  const isRecent = volume.refill && backup.at - volume.refill.alertedAt < RECENT_MS;
  const isDoubtful = hasBackupsAfterLoss(volume) || (earlier && (backup.sizeBytes === 0 || isRecent));
  if (!isDoubtful || (earlier && backup.at <= earlier.at)) return undefined;
  const text = `volume ${volume.name} was found with none of its earlier files, and the chosen backup may lack them too`;
  return { text, earlier };
}

/** A volume that was deleted by mistake and created again soon has backups of its own. */
function recreationDoubt(view: StateView, volume: ManagedVolume, backup: VolumeBackup): Doubt | undefined {
  const [earlier] = predecessorsOf(view, volume).flatMap(({ id }) => lastGoodBackup(view, id) ?? []);
  const isRecent = backup.at - volume.meta.createdAt < RECENT_MS;
  if (earlier === undefined || backup.volumeId !== volume.id || !isRecent || earlier.at > backup.at)
    return undefined;
  const { backupId = '', index = Infinity } = volume.restoredFrom ?? {};
  // It has got the earlier data back since.
  if (view.get('volumeBackup', backupId)?.volumeId === earlier.volumeId && (backup.index ?? 0) > index)
    return undefined;
  // The managers do not know whether the files have moved with their checkout.
  const isElsewhere = view.get('managedVolume', earlier.volumeId)?.directory?.path !== volume.directory?.path;
  const change = isElsewhere ? 'in another directory' : 'created again';
  return { text: `volume ${volume.name} was ${change} before the chosen backup`, earlier };
}

export function doubtsOf(view: StateView, volume: ManagedVolume, backup: VolumeBackup): Doubt[] {
  return [refillDoubt, recreationDoubt].flatMap((find) => find(view, volume, backup) ?? []);
}

export function doubtNote(view: StateView, volume: ManagedVolume, { text, earlier }: Doubt): string {
  if (earlier === undefined) return text;
  return `${text}; to get the earlier data back and lose newer writes, run "swarmd volume restore ${volumeArgument(view, volume)} --backup ${earlier.id}"`;
}

/**
 * Throws if swarmd would choose a backup that nobody has asked for, and that is the volume's first or no larger than the one from before.
 * @param insist how to restore it anyway.
 */
export function requireLikelyBackup(
  view: StateView,
  volume: ManagedVolume,
  backup: VolumeBackup,
  insist: string,
): void {
  if (backup.isManual) return;
  const isFirst = backupsOf(view, volume.id).length === 1;
  const doubt = doubtsOf(view, volume, backup).find(
    ({ earlier }) => earlier && (isFirst || backup.sizeBytes <= earlier.sizeBytes),
  );
  if (doubt !== undefined)
    throw failedPrecondition(`${doubtNote(view, volume, doubt)}. For the newest backup, ${insist}`);
}

/** Records which backup a restore chose, so that a recovery does not bring back the data that it replaced. */
import type { ManagedVolume, VolumeBackup, VolumeOperation } from '../../../../model/volumes/objects.ts';
import type { Action } from '../../../state/actions.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import { backupsOf, lastGoodBackup, predecessorsOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { put, volumesOf } from './records.ts';

/** The backup that the volume gets, unless it is another volume's. */
function ownSource(
  view: StateView,
  { volumes }: VolumeOperation,
  volume: ManagedVolume,
): VolumeBackup | undefined {
  const source = view.get('volumeBackup', volumes.find(({ id }) => id === volume.id)?.backupId ?? '');
  const isOwn = [volume, ...predecessorsOf(view, volume)].some(({ id }) => id === source?.volumeId);
  return isOwn ? source : undefined;
}

/** The volume's `imported` after the operation. */
export function imported(
  view: StateView,
  operation: VolumeOperation,
  volume: ManagedVolume,
  nowMs: number,
): ManagedVolume['imported'] {
  if (operation.kind !== 'restore' || !clusterSupports(view, 'backupOptions')) return volume.imported;
  if (ownSource(view, operation, volume) !== undefined) return undefined;
  return { at: nowMs, index: backupsOf(view, volume.id)[0]?.index ?? 0 };
}

/** When the volume got another's data, unless a backup at the target has followed. */
export function unsavedImportAt(view: StateView, volume: ManagedVolume, target?: string): number | undefined {
  if (volume.imported === undefined) return undefined;
  const { at, index } = volume.imported;
  return (lastGoodBackup(view, volume.id, target)?.index ?? 0) > index ? undefined : at;
}

/** The volume's `restoredFrom` after the operation. */
export function restoredFrom(
  view: StateView,
  operation: VolumeOperation,
  volume: ManagedVolume,
): ManagedVolume['restoredFrom'] {
  if (operation.kind !== 'restore' || !clusterSupports(view, 'backupOptions')) return volume.restoredFrom;
  const source = ownSource(view, operation, volume);
  const [newest] = backupsOf(view, volume.id);
  return source && source !== newest ? { backupId: source.id, index: newest?.index ?? 0 } : undefined;
}

/** The cluster is saved after each write of a backup's record, so this gets a changed choice to the targets. */
export function planSavingChoice(view: StateView, operation: VolumeOperation): Action[] {
  const changed = volumesOf(view, operation).find(
    (one) => restoredFrom(view, operation, one) !== one.restoredFrom,
  );
  const { backupId = '' } = operation.volumes.find(({ id }) => id === changed?.id) ?? {};
  const source = view.get('volumeBackup', backupId);
  return source === undefined ? [] : [put('volumeBackup', source)];
}

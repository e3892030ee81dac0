/** Records which backup a restore chose, so that a recovery does not bring back the data that it replaced. */
import { LEVEL_0_4 } from '../../../../base/feature-level.ts';
import type { ManagedVolume, VolumeOperation } from '../../../../model/volumes/objects.ts';
import type { Action } from '../../../state/actions.ts';
import { clusterLevel } from '../../../state/feature-levels.ts';
import { backupsOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { predecessorsOf } from './lookup.ts';
import { put, volumesOf } from './records.ts';

/** The volume's `restoredFrom` after the operation. */
export function restoredFrom(
  view: StateView,
  { kind, volumes }: VolumeOperation,
  volume: ManagedVolume,
): ManagedVolume['restoredFrom'] {
  if (kind !== 'restore' || clusterLevel(view) < LEVEL_0_4) return volume.restoredFrom;
  const source = view.get('volumeBackup', volumes.find(({ id }) => id === volume.id)?.backupId ?? '');
  const [newest] = backupsOf(view, volume.id);
  const isOwn = [volume, ...predecessorsOf(view, volume)].some(({ id }) => id === source?.volumeId);
  return source && isOwn && source !== newest
    ? { backupId: source.id, index: newest?.index ?? 0 }
    : undefined;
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

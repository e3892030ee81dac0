/** The commands that messages name for a volume, with the flags without which they would be refused. */
import {
  type ManagedVolume,
  type VolumeBackup,
  hasBackupsAfterLoss,
  type VolumeOperation,
} from '../../model/volumes/objects.ts';
import { backupsOf, managedVolumesNamed } from './managed-volumes.ts';
import type { StateView } from './view.ts';
import { volumeIndex } from './volume-index.ts';

type Place = Pick<ManagedVolume, 'name' | 'nodeId'>;

/** ` --node ID` if other nodes have data of that name too, as replicas do; otherwise ''. */
export function nodeFlag(view: StateView, { name, nodeId }: Place): string {
  const records = view.derived(volumeIndex).records(name);
  const holders = [
    ...managedVolumesNamed(view, name).filter(({ removed }) => !removed),
    ...records.filter(({ abandoned }) => !abandoned),
  ];
  return new Set(holders.map((one) => one.nodeId)).size > 1 ? ` --node ${nodeId}` : '';
}

export function volumeArgument(view: StateView, place: Place): string {
  return place.name + nodeFlag(view, place);
}

/** A restore takes the newest backup, and gives up a standby copy only for a backup that is named. */
export function isImplied(view: StateView, volume: ManagedVolume, backup: VolumeBackup): boolean {
  return (
    backup.id === backupsOf(view, volume.id)[0]?.id &&
    !hasBackupsAfterLoss(volume) &&
    volume.copies.every(({ at }) => at <= backup.at)
  );
}

export function failoverCommand(view: StateView, place: Place): string {
  return `swarmd volume failover ${volumeArgument(view, place)}`;
}

export function restoreCommand(view: StateView, volume: ManagedVolume, backup: VolumeBackup): string {
  // A host path goes to no other node.
  const isAway = volume.isHostPath && view.get('node', volume.nodeId)?.status.state !== 'ready';
  return [
    `swarmd volume restore ${volumeArgument(view, volume)}`,
    ...(isImplied(view, volume, backup) ? [] : [`--backup ${backup.id}`]),
    ...(isAway ? [`--as ${volume.name.replace('_host.', '_restored.')}`] : []),
  ].join(' ');
}

/** The alternative to waiting for an operation, unless it is past cancelling. */
export function cancelAdvice(view: StateView, { phase }: VolumeOperation, place: Place): string {
  return phase === 'switching' ? '' : `, or run "swarmd volume cancel ${volumeArgument(view, place)}"`;
}

/** Finds the volume and the backup that a request means. These throw what requests.ts returns as a refusal. */
import { failedPrecondition, SwarmdError } from '../../../../base/errors.ts';
import type { Random } from '../../../../base/random.ts';
import type { ManagedVolume, VolumeBackup } from '../../../../model/volumes/objects.ts';
import {
  backupsOf,
  backupsOfCapture,
  lastGoodBackup,
  managedVolume,
  managedVolumesNamed,
  predecessorsOf,
  restoredBackup,
} from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { accountsFor, newVolume, nodesWith, presentVolume } from './adoption.ts';
import { savedRevisions } from '../../../state/stack-operations.ts';
import { namePatterns } from '../../../planning/volumes/group.ts';
import { recordsAt } from '../../../state/volume-locations.ts';

export interface VolumeChoice {
  readonly name: string;
  /** The id or host name of its node. */
  readonly node?: string | undefined;
}

/** Of several volumes of one name, the one that tasks use. One that is not managed yet has version 0. */
export function findVolume(
  view: StateView,
  { name, node }: VolumeChoice,
  nowMs: number,
  random: Random,
): ManagedVolume {
  const managed = managedVolumesNamed(view, name).filter(
    (one) => managedVolume(view, name, one.nodeId) === one,
  );
  const unmanaged = nodesWith(view, name).filter(
    (holder) =>
      presentVolume(view, { name, nodeId: holder.id }) === undefined &&
      !managed.some((one) => accountsFor(view, one, holder, nowMs)),
  );
  let found = [...managed, ...unmanaged.map((one) => newVolume(view, name, one, nowMs, random))].filter(
    (one) => [undefined, one.nodeId, one.hostname].includes(node),
  );
  const preferences: ((one: ManagedVolume) => boolean)[] = [
    (one) => one.removed !== true,
    (one) => recordsAt(view, one).length > 0,
  ];
  for (const isPreferred of preferences) if (found.some(isPreferred)) found = found.filter(isPreferred);
  const [volume, other] = found;
  if (volume === undefined)
    throw new SwarmdError(
      'NOT_FOUND',
      `there is no local volume ${name}${node === undefined ? '' : ` on node ${node}`}`,
    );
  if (other === undefined) return volume;
  const nodes = found.map(({ hostname, nodeId }) => `${hostname} (${nodeId})`).sort();
  throw new SwarmdError(
    'AMBIGUOUS',
    `volume ${name} is on ${nodes.length} nodes; choose one with --node: ${nodes.slice(0, 10).join(', ')}`,
  );
}

export interface BackupChoice {
  /** The newest backup that is not later. */
  readonly at?: number | undefined;
  /** A prefix of a backup's id, of its snapshot's, or of that of the stack's backup to which it belongs. */
  readonly backupId?: string | undefined;
  readonly target?: string | undefined;
}

/** A volume that is named after its node may have had another name before the cluster's recovery. */
function forebearsOf(view: StateView, { name, nodeId, stack }: ManagedVolume): ManagedVolume[] {
  const node = view.get('node', nodeId);
  const pattern = node && namePatterns(view, node).get(name);
  if (pattern === undefined) return [];
  return [...view.all('managedVolume')].filter(
    (one) => one.recovered?.pattern === pattern && one.name !== name && one.stack === stack,
  );
}

/** Times are shown in seconds, so `--at` takes every backup before this. */
export function endOfSecond(atMs: number): number {
  return (Math.floor(atMs / 1_000) + 1) * 1_000;
}

/** The volume's own backups come before those of its predecessors. */
export function findBackup(view: StateView, volume: ManagedVolume, choice: BackupChoice): VolumeBackup {
  const { at = Infinity, backupId = '', target } = choice;
  const forebears = backupId === '' ? [] : forebearsOf(view, volume);
  const all = [volume, ...predecessorsOf(view, volume), ...forebears].flatMap(({ id }) =>
    backupsOf(view, id),
  );
  const ofStack = savedRevisions(view, volume.stack).flatMap((one) =>
    one.backup?.id.startsWith(backupId) ? one.backup.backupIds : [],
  );
  const [backup, other] = all.filter(
    (one) =>
      one.at < endOfSecond(at) &&
      one.target === (target ?? one.target) &&
      (one.id.startsWith(backupId) || one.snapshot.startsWith(backupId) || ofStack.includes(one.id)),
  );
  const advice = `see "swarmd volume backups ${volume.name}"`;
  if (backup === undefined)
    throw new SwarmdError(
      'NOT_FOUND',
      `volume ${volume.name} has no ${all.length === 0 ? 'backup; "swarmd volume ls" shows whether it has a standby copy or kept data' : `such backup; ${advice}`}`,
    );
  if (backupId !== '' && other !== undefined)
    throw new SwarmdError('AMBIGUOUS', `several backups start with ${backupId}; ${advice}`);
  if (view.get('backupTarget', backup.target) === undefined)
    throw failedPrecondition(`backup target ${backup.target}, which has that backup, was removed`);
  return backup;
}

/** The volume's newest backup of a capture that is intact for it and for all `others`. */
export function commonBackup(
  view: StateView,
  volume: ManagedVolume,
  others: readonly ManagedVolume[],
): VolumeBackup | undefined {
  const intact = ({ id }: ManagedVolume): VolumeBackup[] =>
    backupsOf(view, id).filter(({ verified }) => !verified?.error);
  const captures = others.map((one) => new Set(intact(one).map(({ operationId }) => operationId)));
  return intact(volume).find(({ operationId }) => captures.every((ids) => ids.has(operationId)));
}

/** Damage takes the volumes of a capture back together. One whose backups ended earlier takes no other back. */
export function recoveryBackup(view: StateView, volume: ManagedVolume): VolumeBackup | undefined {
  const restored = restoredBackup(view, volume);
  if (restored !== undefined) return restored;
  const newest = lastGoodBackup(view, volume.id);
  const partners = backupsOfCapture(view, newest?.operationId ?? '')
    .flatMap(({ volumeId }) => view.get('managedVolume', volumeId) ?? [])
    .filter(({ removed }) => removed !== true);
  return commonBackup(view, volume, partners) ?? newest;
}

/**
 * The list of a target's backups, which the target itself keeps for whoever adds it again (ADR 149).
 * Invariant: taking a list over starts no restore, and lets this cluster delete nothing that another wrote.
 */
import { type Random, randomBase36 } from '../../../base/random.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { ManagedVolume, VolumeBackup } from '../../../model/volumes/objects.ts';
import { volumePath } from '../../../model/volumes/target.ts';
import { compact } from '../../../base/compact.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { KEY_LENGTH, nextEpoch } from '../volumes/core/adoption.ts';
import { put } from '../volumes/core/records.ts';

/** The records that fit in one write. */
const BATCH_MAX = 200;

type ListedVolume = Pick<
  ManagedVolume,
  | 'id'
  | 'name'
  | 'stack'
  | 'nodeId'
  | 'hostname'
  | 'runtime'
  | 'labels'
  | 'directory'
  | 'isHostPath'
  | 'epoch'
  | 'backupEpoch'
>;

export interface Catalogue {
  readonly clusterId: string;
  readonly volumes: readonly ListedVolume[];
  readonly backups: readonly VolumeBackup[];
}

function listedVolume(volume: ManagedVolume): ListedVolume {
  const { id, name, stack, nodeId, hostname, runtime, labels, epoch, backupEpoch } = volume;
  const place = compact({ directory: volume.directory, isHostPath: volume.isHostPath });
  return { id, name, stack, nodeId, hostname, runtime, labels, epoch, backupEpoch, ...place };
}

export function catalogueOf(view: StateView, target: string): Catalogue {
  const [cluster] = view.all('cluster');
  const backups = [...view.all('volumeBackup')].filter((one) => one.target === target);
  const volumes = [...new Set(backups.map(({ volumeId }) => volumeId))]
    .flatMap((id) => view.get('managedVolume', id) ?? [])
    .map(listedVolume);
  return { clusterId: cluster?.id ?? '', volumes, backups };
}

/** It counts as removed, so no task waits for it, and a volume of its name can be restored from it. */
function absentVolume(listed: ListedVolume, nowMs: number, random: Random): ManagedVolume {
  const key = randomBase36(random, KEY_LENGTH);
  const volume = { ...listed, meta: NEW_META, key, copies: [], formerNodes: [], failures: {} };
  const epoch = nextEpoch([volume], nowMs);
  return { ...volume, epoch, backupEpoch: epoch, removed: true };
}

/** Lists under the target those of the backups that the cluster does not know. */
export function planListing(
  view: StateView,
  target: string,
  { clusterId, volumes, backups }: Catalogue,
  nowMs: number,
  random: Random,
): Action[] {
  if (view.get('backupTarget', target) === undefined) return [];
  const isExpired = ({ volumeId, snapshot }: VolumeBackup): boolean =>
    view.get('managedVolume', volumeId)?.expired?.some((one) => one.snapshot === snapshot) === true;
  const unlisted = backups.filter((one) => view.get('volumeBackup', one.id) === undefined && !isExpired(one));
  const byVolume = Map.groupBy(unlisted, ({ volumeId }) => volumeId);
  return volumes.flatMap((listed) => {
    const known = view.get('managedVolume', listed.id);
    const records = (byVolume.get(listed.id) ?? []).map(({ index = Infinity, ...backup }) =>
      put('volumeBackup', {
        ...backup,
        meta: NEW_META,
        target,
        // An index of another log would outrank this cluster's later backups.
        ...(view.get('cluster', clusterId) && index <= view.index && { index }),
        ...((known === undefined || volumePath(known) !== backup.path) && { isInherited: true }),
      }),
    );
    return records.length === 0
      ? []
      : [put('managedVolume', known ?? absentVolume(listed, nowMs, random)), ...records];
  });
}

export function inBatches(catalogue: Catalogue): Catalogue[] {
  return Array.from({ length: Math.ceil(catalogue.backups.length / BATCH_MAX) }, (_, index) => ({
    ...catalogue,
    backups: catalogue.backups.slice(index * BATCH_MAX, (index + 1) * BATCH_MAX),
  }));
}

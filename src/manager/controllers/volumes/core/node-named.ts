/** Keeps the records of volumes that a recovery renames after their new nodes (ADR 149). */
import type { Random } from '../../../../base/random.ts';
import { newId } from '../../../../model/ids.ts';
import { NEW_META } from '../../../../model/meta.ts';
import type { ManagedVolume } from '../../../../model/volumes/objects.ts';
import { hasRun } from '../../../../model/task-state.ts';
import { inheritedName } from '../../../planning/volumes/group.ts';
import type { Action } from '../../../state/actions.ts';
import { liveVolumesOn } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { reportsVolume } from '../../../state/volume-index.ts';
import { newVolume } from './adoption.ts';
import { put } from './records.ts';

/** The volume as its restore on this node needs it. */
export function renamedFor(
  view: StateView,
  volume: ManagedVolume,
  nodeId: string,
  backupId: string,
): ManagedVolume {
  const node = view.get('node', nodeId);
  const name = node && volume.awaitsRecovery && inheritedName(view, volume, node);
  if (!name || volume.recovered === undefined) return volume;
  const { owed: _earlier, ...recovered } = volume.recovered;
  const { hostname } = volume;
  const isOwed = hostname !== node.description.hostname && recovered.users?.some(({ slot }) => slot === 0);
  return { ...volume, name, recovered: { ...recovered, ...(isOwed && { owed: { hostname, backupId } }) } };
}

/** Releases the replicas that have run on the volume, and serves a machine that returns after it was given away. */
export function planNodeNamed(
  view: StateView,
  volume: ManagedVolume,
  nowMs: number,
  random: Random,
): Action[] {
  if (volume.recovered?.users === undefined || volume.awaitsRecovery || volume.removed) return [];
  const tasks = [...view.tasksOfNode(volume.nodeId)].filter(hasRun);
  const users = volume.recovered.users.filter(
    ({ serviceId, slot }) =>
      slot === 0 || !tasks.some((one) => one.serviceId === serviceId && one.slot === slot),
  );
  if (users.length < volume.recovered.users.length)
    return [put('managedVolume', { ...volume, recovered: { ...volume.recovered, users } })];

  const { owed, ...recovered } = volume.recovered;
  const node = owed && [...view.all('node')].find((one) => one.description.hostname === owed.hostname);
  if (owed === undefined || node === undefined) return [];
  const settled = put('managedVolume', { ...volume, recovered });
  const [name, backup] = [inheritedName(view, volume, node), view.get('volumeBackup', owed.backupId)];
  if (!name || !backup || reportsVolume(node, name) || liveVolumesOn(view, name, node.id).length > 0)
    return [settled];
  const { stack, runtime, labels } = volume;
  const twin: ManagedVolume = {
    ...newVolume(view, name, node, nowMs, random),
    stack,
    runtime,
    labels,
    nodeId: recovered.from,
    awaitsRecovery: true,
    recovered: { ...recovered, isTwin: true },
  };
  // Retention deletes no files of the former cluster, so two records can share a snapshot.
  const shared = { ...backup, id: newId(random), meta: NEW_META, volumeId: twin.id };
  return [settled, put('managedVolume', twin), put('volumeBackup', shared)];
}

/**
 * Frees the name of a volume whose claim was deleted. Each node that has the data becomes a former owner: it
 * keeps the data under another name as soon as it can, and mounts nothing of that name until then.
 */
import type { Random } from '../../../../base/random.ts';
import { removedId, volumeName } from '../../../../model/placement/local-volumes.ts';
import type { ManagedVolume } from '../../../../model/volumes/objects.ts';
import { retireRecord } from '../../../planning/volumes/records.ts';
import type { Action } from '../../../state/actions.ts';
import { hostnameOf } from '../../../state/hostname.ts';
import { managedVolumesNamed, openOperationOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { holderOf, namedRecords } from '../../../state/volume-locations.ts';
import { newVolume, nextEpoch, nodesWith } from './adoption.ts';
import { asRemoved, put, withNodes } from './records.ts';
import type { VolumeLocation, ClusterNode } from '../../../../model/objects.ts';

/** Null while an operation has the volume. No task may be using it. */
export function planSettingAside(
  view: StateView,
  name: string,
  nowMs: number,
  random: Random,
): Action[] | null {
  const known = managedVolumesNamed(view, name);
  if (known.some(({ id }) => openOperationOf(view, id) !== undefined)) return null;
  const records = namedRecords(view).filter((one) => volumeName(one) === name);
  const live = known.filter(({ removed }) => removed !== true);
  const covered = new Set([...live.map(({ nodeId }) => nodeId), ...known.flatMap((one) => one.formerNodes)]);
  // A node that is down may have started a task without reporting it.
  const holders = new Set([...nodesWith(view, name), ...records.flatMap((one) => holderOf(view, one) ?? [])]);
  const others = [...holders].filter(({ id }) => !covered.has(id));
  const lost = records.filter(
    (one) => one.machine && !one.isSetAside && !covered.has(one.nodeId) && holderOf(view, one) === undefined,
  );
  const volumes = [
    ...live,
    ...others.map((node) => newVolume(view, name, node, nowMs, random)),
    ...new Map(lost.map((record) => [record.nodeId, onRemovedNode(view, record, nowMs, random)])).values(),
  ];
  const superseded = new Set(records.map(({ id }) => removedId(id)));
  return [
    ...volumes.map((one) => put('managedVolume', givenUp(one, nextEpoch(known, nowMs)))),
    ...others.map((node) => put('node', node)),
    // Without a record, the ended tasks in the history would be taken for a sign of data.
    ...records
      .filter(({ id, isSetAside }) => !superseded.has(id) && isSetAside !== true)
      .flatMap((record) => {
        const removedFrom = record.removedFrom ?? hostnameOf(view, record.nodeId);
        return retireRecord(view, record, { removedFrom, abandoned: true, isSetAside: true });
      }),
  ];
}

/** The node's machine may join again, with the data. */
function onRemovedNode(
  view: StateView,
  record: VolumeLocation,
  nowMs: number,
  random: Random,
): ManagedVolume {
  const { nodeId, removedFrom: hostname = '', machine, meta } = record;
  // Nothing of this node remains in the result.
  const [member] = view.all('node');
  return {
    ...newVolume(view, volumeName(record), member as ClusterNode, nowMs, random),
    nodeId,
    hostname,
    formerMachines: { [nodeId]: { hostname, engineId: '', lostAt: meta.createdAt, ...machine } },
  };
}

function givenUp(volume: ManagedVolume, epoch: number): ManagedVolume {
  const { awaitsRecovery: _awaited, isUnconfirmed: _doubted, ...rest } = asRemoved(volume);
  return { ...rest, epoch, formerNodes: withNodes(volume.formerNodes, volume.nodeId) };
}

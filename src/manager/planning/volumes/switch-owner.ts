/**
 * The one write that ends a move, a restore or a failover. The pins of a project follow in the next plan.
 * Invariant: the records count as newer than every task that had a node before, so none of those moves them back.
 */
import type { VolumeId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { VolumeLocation } from '../../../model/objects.ts';
import { isPerNodeRecord, perNodeId, removedId, volumeName } from '../../../model/placement/local-volumes.ts';
import type { ManagedVolume, VolumeOperation } from '../../../model/volumes/objects.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { mountKey, mountKeys } from '../../state/volume-holds.ts';
import { hasSlotLeft, isSlotPlaced } from '../../state/anonymous-volumes.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import { locatesData, ownerOf } from '../../state/volume-locations.ts';
import { isOfOtherGeneration, parseAnonymous } from '../../../model/stack/project.ts';
import { anonymousRecord } from '../../state/anonymous-records.ts';
import { backupsOf, liveVolumes } from '../../state/managed-volumes.ts';
import { nodesOfMachine } from '../../state/volume-index.ts';
import { recordAnonymous } from './anonymous-records.ts';
import { deleteRecord, writeRecord } from './records.ts';
import { recordsOn } from './group.ts';

/** Former owners that a volume remembers, for the specs that a rollback may bring back. */
const LEFT_NODES_MAX = 32;

export function switchOwner(view: StateView, operation: VolumeOperation): Action[] {
  const { fromNode, toNode } = operation;
  const names = operation.volumes.map(({ name }) => name);
  const keys = new Set(names.map(mountKey));
  let lastTaskAt = 0;
  for (const task of view.all('task'))
    if (
      task.nodeId !== '' &&
      task.meta.createdAt > lastTaskAt &&
      mountKeys(task).some((key) => keys.has(key))
    )
      lastTaskAt = task.meta.createdAt;
  const actions = operation.volumes
    .flatMap(({ id }) => view.get('managedVolume', id) ?? [])
    .map((volume): Action => {
      // A restore gives a stopped slot its data. A slot that runs on other data keeps that, also after a
      // restart.
      const isStale =
        hasSlotLeft(view, volume) && (operation.kind === 'move' || isSlotPlaced(view, volume.name));
      const object = switched(view, operation, volume, isStale ? (volume.left?.lastTaskAt ?? 0) : lastTaskAt);
      return { kind: 'update', table: 'managedVolume', object, expect: volume.meta.version };
    });
  const records = recordsOn(view, fromNode);
  const moved = records.filter((record) => names.includes(volumeName(record)));
  for (const [id, ofSlot] of Map.groupBy(moved, (record) => currentId(record, toNode))) {
    const current = view.get('volume', id);
    // The slot has gone on with other data, which it keeps.
    if (current !== undefined && !ofSlot.includes(current) && locatesData(view, current)) continue;
    const record = ofSlot.find((one) => one === current) ?? (ofSlot[0] as VolumeLocation);
    const { user } = record;
    const isPreferred = ownerOf(view, record)?.spec.task.placement.volumeAffinity === 'preferred';
    actions.push(
      ...ofSlot.filter((one) => one !== current).map(deleteRecord),
      writeRecord(current, {
        id,
        meta: NEW_META,
        nodeId: toNode,
        name: volumeName(record),
        ...(record.directory && { directory: record.directory }),
        required: !isPreferred || record.required === true,
        ...(record.keptAtSpecVersion !== undefined && { keptAtSpecVersion: record.keptAtSpecVersion }),
        ...(user && { user: { ...user, createdAt: Math.max(user.createdAt, lastTaskAt) } }),
      }),
    );
  }
  return [...actions, ...switchAnonymous(view, operation, lastTaskAt)];
}

/** A slot follows its current anonymous volumes. A stopped one also follows a restore of any other copy. */
function switchAnonymous(
  view: StateView,
  { kind, fromNode, toNode, volumes }: VolumeOperation,
  lastTaskAt: number,
): Action[] {
  const byPrefix = new Map(volumes.map(({ name }) => [parseAnonymous(name)?.prefix ?? '', name]));
  return [...byPrefix].flatMap(([prefix, name]) => {
    const record = anonymousRecord(view, prefix, fromNode);
    if (record?.user === undefined) return [];
    const isCurrent = record.abandoned !== true && nodesOfMachine(view, record).includes(fromNode);
    if (!isCurrent && (kind === 'move' || isSlotPlaced(view, name))) return [];
    const saved = liveVolumes(view, prefix).filter(
      ({ id }) => volumes.some((one) => one.id === id) || backupsOf(view, id).length > 0,
    );
    const spec = ownerOf(view, record)?.spec.task;
    // Only data from before `up -V` is left, and the command has said that the current volumes start empty.
    const isGivenUp =
      kind !== 'move' &&
      fromNode !== toNode &&
      spec &&
      saved.every((one) => isOfOtherGeneration(one.name, spec));
    const { generations: known = [0] } = record.user;
    const generations = isGivenUp ? known.filter((one) => one !== (spec.volumeGeneration ?? 0)) : known;
    return recordAnonymous(view, prefix, toNode, { ...record.user, createdAt: lastTaskAt, generations });
  });
}

/** The id that the record has while its data is on a node of the cluster. */
function currentId(record: VolumeLocation, nodeId: string): VolumeId {
  if (isPerNodeRecord(record)) return perNodeId(volumeName(record), record.user?.service ?? '', nodeId);
  if (record.removedFrom === undefined) return record.id;
  return record.id.slice(removedId('' as VolumeId).length) as VolumeId;
}

function switched(
  view: StateView,
  { kind, fromNode, toNode, epoch: next }: VolumeOperation,
  volume: ManagedVolume,
  lastTaskAt: number,
): ManagedVolume {
  const epoch = next ?? volume.epoch + 1;
  const withSource = (ids: ManagedVolume['formerNodes'] = []): ManagedVolume['formerNodes'] =>
    [...new Set([...ids, fromNode])].filter((id) => id !== toNode);
  const mayStillWrite = toNode !== fromNode && (kind !== 'move' || isLost(view.get('node', fromNode)));
  return {
    ...volume,
    nodeId: toNode,
    hostname: view.get('node', toNode)?.description.hostname ?? volume.hostname,
    epoch,
    backupEpoch: mayStillWrite ? epoch : volume.backupEpoch,
    // A failover to a copy from before a restore would undo it.
    copies: kind === 'restore' ? [] : volume.copies.filter(({ nodeId }) => nodeId !== toNode),
    formerNodes: withSource(volume.formerNodes),
    left: { nodeIds: withSource(volume.left?.nodeIds).slice(-LEFT_NODES_MAX), lastTaskAt },
  };
}

/** Keeps an idle volume's record true, and finds what is left to tidy on nodes. */
import type { NodeId, VolumeId } from '../../../../model/ids.ts';
import type { ClusterNode } from '../../../../model/objects.ts';
import {
  type FormerMachine,
  type ManagedVolume,
  awaitsSettingAside,
} from '../../../../model/volumes/objects.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { isUnusedGeneration } from '../../../state/anonymous-volumes.ts';
import { isDeleted, ownerOf, recordsAt } from '../../../state/volume-locations.ts';
import { volumeGroup } from '../../../planning/volumes/group.ts';
import type { Action } from '../../../state/actions.ts';
import { backupsOf, managedVolumesNamed, openOperationOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { parseAnonymous } from '../../../../model/stack/project.ts';
import { currentHolder, volumeIndex } from '../../../state/volume-index.ts';
import {
  isLeftBehind,
  isProtected,
  isSuperseded,
  presentVolume,
  rejoinedOwner,
  runningUser,
  directoryOn,
} from './adoption.ts';
import { copiesWanted } from './copies.ts';
import { needsRecovery } from './due.ts';
import { atEpoch, withNotes } from './outcomes.ts';
import { changeVolume, put, nodeRefusal, remove, withNodes } from './records.ts';
import { confirmed, doubtOf } from '../../../state/volume-doubts.ts';
import { hostnameOf } from '../../../state/hostname.ts';
import { policyOf } from '../../../state/volume-policy.ts';
import { accepted } from './content.ts';
import { type Directory, isBindName, isHome, pathOn } from '../../../../model/volumes/directories.ts';
import { hasMoved } from '../../../state/directories.ts';
import { hostPathsNamed } from '../../../state/data-list.ts';
import { withFinalBackup } from './final-backup.ts';
import { deepEqual } from '../../../../base/deep-equal.ts';
import { isRejoinedFormer } from '../../../state/volume-holds.ts';

/** Removed nodes whose machines are still expected back. */
const REMOVED_NODES_MAX = 8;

export function planUpkeep(view: StateView, volume: ManagedVolume, nowMs: number): Action[] {
  if (openOperationOf(view, volume.id) !== undefined) return [];
  const { awaitsRecovery, ...settled } = volume;
  if (awaitsRecovery && !needsRecovery(view, volume)) return [put('managedVolume', settled)];
  const { awaitsService, ...claimed } = volume;
  if (awaitsService && view.get('service', parseAnonymous(volume.name)?.serviceId ?? ''))
    return [put('managedVolume', claimed)];
  if (volume.isUnconfirmed && doubtOf(view, volume) === null)
    return [put('managedVolume', confirmed(volume))];
  const owner = rejoinedOwner(view, volume);
  if (owner !== undefined)
    return changeVolume(volume, { nodeId: owner.id, hostname: owner.description.hostname });
  const node = volume.removed ? undefined : view.get('node', volume.nodeId);
  const { directory } = node === undefined ? volume : directoryOn(view, volume.name, node);
  // A volume with `o: bind` may have had backups before `up` recorded its directory.
  if (
    directory !== undefined &&
    volume.directory === undefined &&
    !isBindName(volume.name) &&
    !hostPathsNamed(view, volume.name)[0]
  )
    return changeVolume(volume, { directory });
  if (
    volume.removed !== true &&
    (hasOtherPath(view, volume, directory) ||
      isSuperseded(view, volume) ||
      isLeftBehind(view, volume) ||
      isPruned(view, volume, nowMs))
  )
    return changeVolume(volume, {
      removed: true,
      failures: {},
      scratchNodes: withNodes(volume.scratchNodes, volume.nodeId),
    });
  const next = withFinalBackup(view, volume, nowMs);
  if (!deepEqual(next.finalBackup, volume.finalBackup)) return [put('managedVolume', next)];
  if (hasIdleRepository(view, volume))
    return [
      put('managedVolume', {
        ...accepted(volume),
        scratchNodes: withNodes(volume.scratchNodes, volume.nodeId),
      }),
    ];

  const isMember = (id: NodeId): boolean => view.get('node', id) !== undefined;
  const dropped = wantsNoCopies(view, volume) ? [volume, ...volume.copies].map(({ nodeId }) => nodeId) : [];
  const copies = volume.copies.filter(({ nodeId }) => isMember(nodeId) && !dropped.includes(nodeId));
  const former = withNodes(volume.formerNodes.map((id) => successorOf(view, volume, id)?.id ?? id)).filter(
    (nodeId) => presentVolume(view, { ...volume, nodeId }) === undefined,
  );
  const awaited = former
    .filter((id) => !isMember(id) && volume.formerMachines?.[id])
    .slice(-REMOVED_NODES_MAX);
  const formerNodes = former.filter((id) => isMember(id) || awaited.includes(id));
  const scratchNodes = withNodes(volume.scratchNodes, ...dropped, ...formerNodes).filter(isMember);
  if (
    volume.removed === true &&
    !awaitsSettingAside({ ...volume, formerNodes }) &&
    copies.length + scratchNodes.length + backupsOf(view, volume.id).length === 0
  )
    return [remove('managedVolume', volume)];
  const { cleanup: _past, ...failures } = volume.failures;
  // The machine may leave and join once more before its data is set aside.
  const machines = Object.entries(volume.formerMachines ?? {})
    .filter(([id]) => id !== volume.nodeId)
    .map(([id, machine]) => [successorOf(view, volume, id as NodeId)?.id ?? id, machine] as const)
    .filter(([id]) => formerNodes.includes(id as NodeId));
  const own = isMember(volume.nodeId) ? undefined : volume.formerMachines?.[volume.nodeId];
  if (own !== undefined) machines.push([volume.nodeId, own]);
  return changeVolume(volume, {
    copies,
    ...(scratchNodes.length === 0 && { failures }),
    formerNodes,
    ...((volume.scratchNodes ?? scratchNodes[0]) && { scratchNodes }),
    ...(volume.formerMachines && { formerMachines: Object.fromEntries<FormerMachine>(machines) }),
  });
}

/** Opting out frees the room that captures have taken on the node. Forgetting them makes this happen once. */
function hasIdleRepository(view: StateView, volume: ManagedVolume): boolean {
  const { name, nodeId, content, failures, copies } = volume;
  if ((content ?? failures.backup) === undefined || content?.loss || copies.length > 0) return false;
  return (
    policyOf(view, volume)?.noBackup === true &&
    copiesWanted(view, volumeGroup(view, [name], nodeId).names) === 0
  );
}

/** Whether its name has come to mean other files, as after an `up` in another checkout. */
function hasOtherPath(view: StateView, volume: ManagedVolume, used: Directory | undefined): boolean {
  const node = view.get('node', volume.nodeId);
  const own = pathOn(volume.directory, node);
  if (own === undefined && hasMoved(volume)) return false;
  if (used === undefined && !isBindName(volume.name)) return false;
  if (own !== pathOn(used, node)) return true;
  const records = own === undefined ? [] : view.derived(volumeIndex).records(volume.name);
  return (
    records.length > 0 &&
    records.every((one) => one.directory && !isHome(one.directory.home, node) && !one.unused)
  );
}

/** A prune deletes the volumes from before `up -V`. The backups and moves of their group must go on. */
function isPruned(view: StateView, { name, meta, nodeId, failures }: ManagedVolume, nowMs: number): boolean {
  const node = view.get('node', nodeId);
  if (node === undefined || isLost(node) || !isUnusedGeneration(view, name)) return false;
  // Each failed attempt would renew the time that the node has for its report.
  const hasFailed = Object.keys(failures).length > 0;
  return isDeleted({ id: name as VolumeId, meta, nodeId }, node, hasFailed ? Infinity : nowMs);
}

/** Copies outlive a service. They go only while it runs on the data without asking for any. */
function wantsNoCopies(view: StateView, volume: ManagedVolume): boolean {
  if (volume.copies.length === 0 || volume.removed === true || copiesWanted(view, [volume.name]) > 0)
    return false;
  const { names } = volumeGroup(view, [volume.name], volume.nodeId);
  return (
    runningUser(view, volume) !== undefined &&
    recordsAt(view, volume).every((one) => ownerOf(view, one) !== undefined) &&
    copiesWanted(view, names) === 0 &&
    // They may be all that is left of an emptied volume.
    !names.some((name) => presentVolume(view, { ...volume, name })?.content?.loss)
  );
}

/** The node as which a former owner's machine has joined again. The one that reports its volume comes first. */
function successorOf(view: StateView, volume: ManagedVolume, id: NodeId): ClusterNode | undefined {
  const former = view.get('node', id);
  if (!isLost(former)) return undefined;
  return [
    ...(former === undefined ? [] : [currentHolder(view, former, volume.name)]),
    ...view.all('node'),
  ].find((node) => isRejoinedFormer(view, volume, id, node));
}

export interface Chore {
  readonly nodeId: NodeId;
  readonly setsAside: boolean;
  readonly keepsRepository: boolean;
}

export function choresOf(view: StateView, volume: ManagedVolume): Chore[] {
  return withNodes(volume.scratchNodes, ...volume.formerNodes).flatMap((nodeId) => {
    if (nodeRefusal(view, nodeId) !== null) return [];
    // A volume of the same name may be arriving there.
    if (
      managedVolumesNamed(view, volume.name).some(
        ({ id }) => id !== volume.id && openOperationOf(view, id)?.toNode === nodeId,
      )
    )
      return [];
    const isSource =
      nodeId === volume.nodeId &&
      volume.removed !== true &&
      (isProtected(view, volume) || volume.copies.length > 0);
    return {
      nodeId,
      setsAside:
        volume.formerNodes.includes(nodeId) && presentVolume(view, { ...volume, nodeId }) === undefined,
      keepsRepository: isSource || volume.copies.some((one) => one.nodeId === nodeId),
    };
  });
}

/**
 * The node has refused the chore, since it knows an epoch that a recovered cluster has forgotten. It keeps what it has
 * while that may be the data that counts. Otherwise the chore is repeated under a later epoch.
 */
export function planRefusedChore(
  view: StateView,
  volume: ManagedVolume,
  chore: Chore,
  nodeEpoch: number,
): Action[] {
  const [cluster] = view.all('cluster');
  const isUnmarked = cluster?.recovery !== undefined && cluster.recovery.since === undefined;
  const isUndecided = isUnmarked || volume.isUnconfirmed || volume.awaitsRecovery || volume.removed;
  if (isUndecided || !volume.formerNodes.includes(chore.nodeId)) return planChoreEnd(view, volume, chore, []);
  if (openOperationOf(view, volume.id) !== undefined) return [];
  return changeVolume(volume, atEpoch(volume, Math.max(volume.epoch, nodeEpoch + 1)));
}

/** The operation that left the data behind tells where it is now. */
export function planChoreEnd(
  view: StateView,
  volume: ManagedVolume,
  { nodeId }: Chore,
  keptAs: readonly string[],
): Action[] {
  const next = openOperationOf(view, volume.id);
  const isNeeded = next?.epoch !== undefined && [next.fromNode, next.toNode].includes(nodeId);
  const { cleanup: _past, ...failures } = volume.failures;
  const actions = changeVolume(volume, {
    failures,
    formerNodes: volume.formerNodes.filter((id) => id !== nodeId),
    scratchNodes: (volume.scratchNodes ?? []).filter((id) => id !== nodeId || isNeeded),
  });
  if (keptAs.length === 0) return actions;
  const [cause] = [...view.all('volumeOperation')]
    .filter(
      (one) => one !== next && one.epoch !== undefined && one.volumes.some(({ id }) => id === volume.id),
    )
    .sort((a, b) => (b.epoch ?? 0) - (a.epoch ?? 0));
  const notes = keptAs.map(
    (name) => `the data on node ${hostnameOf(view, nodeId)} is kept as volume ${name}`,
  );
  return cause === undefined ? actions : [...actions, put('volumeOperation', withNotes(cause, notes))];
}

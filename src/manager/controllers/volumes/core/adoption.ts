/**
 * Which data a managed volume stands for.
 * Invariant: data that merely has its name is another managed volume, with its own backups and copies.
 */
import { type Random, randomBase36 } from '../../../../base/random.ts';
import { newId } from '../../../../model/ids.ts';
import { NEW_META, STACK_LABEL } from '../../../../model/meta.ts';
import { type ClusterNode, stateSince, type Task, type VolumeLocation } from '../../../../model/objects.ts';
import { volumeName } from '../../../../model/placement/local-volumes.ts';
import type { ManagedVolume } from '../../../../model/volumes/objects.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import {
  holderOf,
  locatesData,
  ownerOf,
  namedRecords,
  isDeleted,
  placedAt,
  recordsAt,
} from '../../../state/volume-locations.ts';
import type { Action } from '../../../state/actions.ts';
import { joinedSince } from '../../../state/join-order.ts';
import {
  managedVolume,
  managedVolumesNamed,
  openOperationOf,
  hasStatedPolicies,
} from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { mountKeysOn } from '../../../state/volume-holds.ts';
import { currentHolder, hasLeftFor, reportsVolume, volumeIndex } from '../../../state/volume-index.ts';
import { put } from './records.ts';
import { isRecovering, seemsMoved, isContested } from '../../../state/volume-doubts.ts';
import { policyOf, defaultTarget, hasOwnProtection } from '../../../state/volume-policy.ts';
import { homeAt, stackOfBind } from '../../../../model/volumes/directories.ts';
import { hostPathsNamed, type DataItem, listData } from '../../../state/data-list.ts';
import { compact } from '../../../../base/compact.ts';
import { parseAnonymous } from '../../../../model/stack/project.ts';
import { claimOfVolume } from '../../../state/volume-claims.ts';
import { withFinalBackup } from './final-backup.ts';
import { inheritedName } from '../../../planning/volumes/group.ts';

/** 256 bits. */
export const KEY_LENGTH = 50;
/** Adoptions in one batch. */
const ADOPTIONS_MAX = 200;
/** A node that is still up this long after its machine seemed to rejoin is another daemon at the same address. */
const REJOIN_NOTICE_MS = 120_000;

type Place = Pick<ManagedVolume, 'name' | 'nodeId'>;

export function runningUser(view: StateView, { name, nodeId }: Place): Task | undefined {
  if (isLost(view.get('node', nodeId))) return undefined;
  return [...view.tasksOfNode(nodeId)].find(
    (task) => task.status.state === 'running' && mountKeysOn(view, task, nodeId).includes(name),
  );
}

/** The nodes that have a volume of this name, by their reports or by the records. */
export function nodesWith(view: StateView, name: string): ClusterNode[] {
  const index = view.derived(volumeIndex);
  const recorded = index.records(name).flatMap((one) => (one.unused ? [] : (holderOf(view, one) ?? [])));
  const reporting = index.reporters.get(name).filter((node) => reportsVolume(node, name));
  const hosts = hostPathsNamed(view, name).flatMap(({ nodeId }) => view.get('node', nodeId) ?? []);
  return [...new Set([...recorded, ...hosts, ...reporting.map((node) => currentHolder(view, node, name))])];
}

/** The path that the name stands for on the node, as its latest user has it. */
export function directoryOn(
  view: StateView,
  name: string,
  node: ClusterNode,
): Pick<ManagedVolume, 'directory' | 'isHostPath'> {
  const place = { name, nodeId: node.id };
  const path = hostPathsNamed(view, name).find(({ nodeId }) => nodeId === node.id)?.path;
  if (path !== undefined) return { directory: { name, path, home: homeAt(node) }, isHostPath: true };
  const records = recordsAt(view, place).sort((a, b) => placedAt(b) - placedAt(a));
  const used = records.filter((one) => ownerOf(view, one) !== undefined);
  const latest = used.find((one) => one.directory) ?? used[0] ?? records[0] ?? presentVolume(view, place);
  return compact({ directory: latest?.directory });
}

export function displacedTasks(view: StateView, places: readonly Place[]): string[] {
  return places
    .flatMap((place) => recordsAt(view, place))
    .flatMap(({ displaced }) => displaced?.taskId ?? []);
}

/** Whether its tasks were placed on its node without its data, which was deleted or given up. */
export function isSuperseded(view: StateView, volume: ManagedVolume): boolean {
  const records = recordsAt(view, volume);
  const isFresh = ({ displaced }: VolumeLocation): boolean =>
    displaced?.nodeId === volume.nodeId && volume.displacedTasks?.includes(displaced.taskId) !== true;
  return records.some(isFresh) && records.every((one) => isFresh(one) || one.unused === true);
}

/** The managed volume of the data that the node has under this name now. */
export function presentVolume(view: StateView, { name, nodeId }: Place): ManagedVolume | undefined {
  const volume = managedVolume(view, name, nodeId);
  return volume?.removed === true ? undefined : volume;
}

export function isProtected(view: StateView, volume: Pick<ManagedVolume, 'name'>): boolean {
  const policy = policyOf(view, volume);
  return (policy?.backup ?? policy?.copies) !== undefined;
}

/** Whether a volume under the default policy was deleted, as by a prune. The backups of its group go on. */
export function hasVanished(view: StateView, volume: ManagedVolume, nowMs: number): boolean {
  const node = view.get('node', volume.nodeId);
  if (node === undefined || policyOf(view, volume)?.backup?.isDefault !== true) return false;
  return recordsAt(view, volume).some((one) => isDeleted(one, node, nowMs)) && !runningUser(view, volume);
}

export function nextEpoch(volumes: readonly ManagedVolume[], nowMs: number): number {
  return Math.max(
    Math.floor(nowMs / 1_000),
    ...volumes.map(({ epoch, backupEpoch }) => Math.max(epoch, backupEpoch) + 1),
  );
}

/** Write it together with its node, so that of two adoptions at once only one applies. */
export function newVolume(
  view: StateView,
  name: string,
  node: ClusterNode,
  nowMs: number,
  random: Random,
): ManagedVolume {
  const place = { name, nodeId: node.id };
  const userId =
    runningUser(view, place)?.serviceId ??
    parseAnonymous(name)?.serviceId ??
    hostPathsNamed(view, name)[0]?.serviceIds[0];
  const found = directoryOn(view, name, node);
  const [service = view.get('service', userId ?? '')] = recordsAt(view, place)
    .sort((a, b) => a.meta.createdAt - b.meta.createdAt)
    .flatMap((one) => ownerOf(view, one) ?? []);
  const epoch = nextEpoch([], nowMs);
  const { runtimes, volumes } = node.description;
  const isOfEngine =
    volumes?.stale?.includes(name) ?? (runtimes.includes('docker') && reportsVolume(node, name));
  return {
    id: newId(random),
    meta: NEW_META,
    ...place,
    ...found,
    stack:
      claimOfVolume(view, name)?.stack ??
      service?.spec.labels[STACK_LABEL] ??
      (found.directory && stackOfBind(name)) ??
      '',
    hostname: node.description.hostname,
    runtime: service?.spec.task.runtime ?? (isOfEngine || claimOfVolume(view, name) ? 'docker' : 'process'),
    // The first capture reads them.
    labels: {},
    epoch,
    backupEpoch: epoch,
    key: randomBase36(random, KEY_LENGTH),
    copies: [],
    formerNodes: [],
    displacedTasks: displacedTasks(view, [place]),
    failures: {},
  };
}

/** A volume is incidental as long as only the default policy has worked on it. */
export function withCause(volume: ManagedVolume, isByDefault: boolean): ManagedVolume {
  const { isIncidental = volume.meta.version === 0, ...rest } = volume;
  return isIncidental && isByDefault ? { ...rest, isIncidental } : rest;
}

/** An engine's volume may have been deleted since its record was written. */
function exists(view: StateView, data: DataItem, node: ClusterNode): boolean {
  if (data.kind === 'host' || data.kind === 'directory' || reportsVolume(node, data.name)) return true;
  const isOfProcess = data.serviceIds.some((id) => view.get('service', id)?.spec.task.runtime === 'process');
  return isOfProcess || runningUser(view, data) !== undefined;
}

/** Manages the volumes that have a policy and data, or that may have moved before a recovery. */
export function planAdoptions(view: StateView, nowMs: number, random: Random): Action[] {
  const actions = new Map<string, Action>();
  for (const record of isRecovering(view) ? namedRecords(view) : []) {
    const node = view.get('node', record.nodeId);
    if (node === undefined || actions.size >= ADOPTIONS_MAX || !seemsMoved(view, record)) continue;
    const name = volumeName(record);
    const volume =
      presentVolume(view, { name, nodeId: node.id }) ??
      presentVolume(view, { name, nodeId: currentHolder(view, node, name).id }) ??
      newVolume(view, name, node, nowMs, random);
    actions.set(`${name} ${volume.nodeId}`, put('managedVolume', { ...volume, isUnconfirmed: true }));
    actions.set(node.id, put('node', node));
  }
  if (actions.size > 0) return [...actions.values()];
  const hasPolicies = defaultTarget(view) !== undefined || hasStatedPolicies(view);
  for (const data of hasPolicies ? listData(view) : []) {
    const { name, nodeId } = data;
    const node = view.get('node', nodeId);
    if (node === undefined || actions.size >= ADOPTIONS_MAX) continue;
    if (presentVolume(view, data) !== undefined || !isProtected(view, data)) continue;
    if (managedVolumesNamed(view, name).some((one) => accountsFor(view, one, node, nowMs))) continue;
    if (!exists(view, data, node) || isContested(view, data)) continue;
    const volume = withCause(newVolume(view, name, node, nowMs, random), !hasOwnProtection(view, data));
    actions.set(`${name} ${node.id}`, put('managedVolume', withFinalBackup(view, volume, nowMs)));
    actions.set(node.id, put('node', node));
  }
  return [...actions.values()];
}

/** Whether what another node has under the volume's name is its former or future data, and so no volume of its own. */
export function accountsFor(
  view: StateView,
  volume: ManagedVolume,
  node: ClusterNode,
  nowMs: number,
): boolean {
  if (volume.formerNodes.includes(node.id) || openOperationOf(view, volume.id)?.toNode === node.id)
    return true;
  return followsMachine(view, volume, node, nowMs);
}

/** Whether the owner's machine has rejoined as `node`, which is about to become the owner. */
export function followsMachine(
  view: StateView,
  volume: ManagedVolume,
  node: ClusterNode,
  nowMs: number,
): boolean {
  if (rejoinedOwner(view, volume)?.id === node.id) return true;
  const owner = volume.removed === true ? undefined : view.get('node', volume.nodeId);
  return owner !== undefined && hasLeftFor(owner, node) && nowMs - stateSince(node) < REJOIN_NOTICE_MS;
}

/** The later nodes of a removed owner's machine, for a volume to which no location record leads. */
function unrecordedHolders(view: StateView, volume: ManagedVolume): ClusterNode[] {
  const [index, machine] = [view.derived(volumeIndex), volume.formerMachines?.[volume.nodeId]];
  if (machine === undefined || index.records(volume.name).some(({ nodeId }) => nodeId === volume.nodeId))
    return [];
  return index.reporters.get(volume.name).filter((node) => {
    const { hostname, volumes } = node.description;
    return (
      hostname === machine.hostname && volumes?.engineId === machine.engineId && joinedSince(node, machine)
    );
  });
}

/** The node as which the owner's machine has joined again with the volume. */
export function rejoinedOwner(view: StateView, volume: ManagedVolume): ClusterNode | undefined {
  if (volume.removed === true) return undefined;
  const owner = view.get('node', volume.nodeId);
  // Removing a node hands its records to its machine's new node.
  const holders = owner
    ? [currentHolder(view, owner, volume.name)]
    : view
        .derived(volumeIndex)
        .records(volume.name)
        .filter(
          ({ nodeId }) =>
            nodeId === volume.nodeId || view.get('node', nodeId)?.description.hostname === volume.hostname,
        )
        .flatMap((one) => holderOf(view, one) ?? []);
  if (owner === undefined) holders.push(...unrecordedHolders(view, volume));
  // A machine returns with a new node id, so its tasks would not mount a volume with the former one in its name.
  const keepsName = (node: ClusterNode): boolean =>
    !volume.awaitsRecovery || (inheritedName(view, volume, node) ?? volume.name) === volume.name;
  // What a failed restore has left on a node of the same name is not the owner's data.
  return holders
    .filter((node) => node !== owner && !volume.formerNodes.includes(node.id))
    .find((node) => keepsName(node) && presentVolume(view, { ...volume, nodeId: node.id }) === undefined);
}

/** Whether its tasks have gone on with other data, on other nodes. */
export function isLeftBehind(view: StateView, volume: ManagedVolume): boolean {
  if (recordsAt(view, volume).length > 0 || runningUser(view, volume) !== undefined) return false;
  return view
    .derived(volumeIndex)
    .records(volume.name)
    .some((one) => one.displaced !== undefined && one.unused !== true && locatesData(view, one));
}

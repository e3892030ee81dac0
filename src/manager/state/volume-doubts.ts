/**
 * A recovered cluster has forgotten the moves, failovers and restores after its state, so it compares its records with
 * the volumes that nodes report. A name does not tell which data is newer: where they disagree, a person chooses.
 */
import type { ClusterNode, Task, VolumeLocation } from '../../model/objects.ts';
import { volumeName, isPerNodeRecord, localVolumes } from '../../model/placement/local-volumes.ts';
import { keptFrom } from '../../model/volumes/kept.ts';
import type { ManagedVolume } from '../../model/volumes/objects.ts';
import { clusterSupports } from './feature-levels.ts';
import { liveVolumes } from './managed-volumes.ts';
import type { StateView } from './view.ts';
import {
  currentHolder,
  latestHolder,
  nodesOfMachine,
  offersVolume,
  rejoinedHolder,
  reportsVolume,
  volumeIndex,
} from './volume-index.ts';
import { holdsPlace, isDesired } from '../../model/task-state.ts';
import { isGlobal } from '../../model/workload/service-mode.ts';
import { parseAnonymous } from '../../model/stack/project.ts';

type Place = Pick<ManagedVolume, 'name' | 'nodeId'>;

export interface Doubt {
  /** `Pending` passes without a person. */
  readonly reason: 'Pending' | 'Unconfirmed' | 'Moved';
  readonly message: string;
  readonly hint: string;
  /** A person may end this `Pending` early. */
  readonly mayAccept?: true;
}

export function isRecovering(view: StateView): boolean {
  const [cluster] = view.all('cluster');
  return cluster?.recovery !== undefined && clusterSupports(view, 'joinOrder');
}

function holderAt(view: StateView, { name, nodeId }: Place): ClusterNode | undefined {
  const node = view.get('node', nodeId);
  return node && currentHolder(view, node, name);
}

/** The nodes with a volume of this name that no record explains. */
export function rivalsOf(view: StateView, name: string): ClusterNode[] {
  return unexplained(view, name, view.derived(volumeIndex).reporters.get(name));
}

/** The rivals, and the nodes that may yet turn out to be some. */
export function possibleRivals(view: StateView, { name, runtime, copies }: ManagedVolume): ClusterNode[] {
  const machines = view
    .derived(volumeIndex)
    .records(name)
    .flatMap((one) => nodesOfMachine(view, one));
  // An absent node has no task that would explain its own volume.
  const isOnEachNode = [...view.all('service')].some(
    (one) => isGlobal(one) && [...view.tasksOfService(one.id)].some((task) => mounts(task, name)),
  );
  const nodes = [...view.all('node')].filter((node) => {
    const { id, status, description } = node;
    if (machines.includes(id) || description.volumes?.other.includes(name)) return false;
    if (isOnEachNode) return status.state === 'ready' && reportsVolume(node, name);
    if (reportsVolume(node, name)) return true;
    return description.runtimes.includes(runtime)
      ? isRecovering(view)
      : copies.some(({ nodeId }) => nodeId === id);
  });
  return unexplained(view, name, nodes);
}

function mounts(task: Task, name: string): boolean {
  return localVolumes(task).some((one) => one.name === name);
}

function unexplained(view: StateView, name: string, nodes: readonly ClusterNode[]): ClusterNode[] {
  const index = view.derived(volumeIndex);
  // A machine that has rejoined has several nodes, and the leader may still take an earlier one for up.
  const latest = (node?: ClusterNode): string | undefined => node && latestHolder(view, node, name).id;
  const known = [...index.records(name), ...liveVolumes(view, name)].flatMap(({ nodeId }) => [
    nodeId,
    latest(view.get('node', nodeId)),
  ]);
  for (const record of index.records(name))
    if (view.get('node', record.nodeId) === undefined) known.push(rejoinedHolder(view, record)?.id);
  // A global service that is newer than the volume has not made the copies on the nodes where it waits.
  const isNewcomer = (task: Task): boolean => {
    const createdAt = view.get('service', task.serviceId)?.meta.createdAt ?? 0;
    return (
      !holdsPlace(task) &&
      liveVolumes(view, name).some((one) => one.isUnconfirmed && one.meta.createdAt < createdAt)
    );
  };
  // Global services may have no records.
  const isUsedOn = (id: ClusterNode['id']): boolean =>
    [...view.tasksOfNode(id)].some((task) => isDesired(task) && mounts(task, name) && !isNewcomer(task));
  return nodes
    .filter((node) => !known.includes(node.id) && !isUsedOn(node.id) && latest(node) === node.id)
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Whether a person has yet to say if what the node has is another node's volume. */
export function isContested(view: StateView, { name, nodeId }: Place): boolean {
  return (
    liveVolumes(view, name).some((one) => one.isUnconfirmed) &&
    rivalsOf(view, name).some(({ id }) => id === nodeId)
  );
}

export function isSetAside(view: StateView, place: Place): boolean {
  const names = holderAt(view, place)?.description.volumes?.local ?? [];
  return !names.includes(place.name) && names.some((one) => keptFrom(one) === place.name);
}

/**
 * Whether a recovery doubts the volume without any sign of a move. A backup may have been restored on an
 * absent node, but the default policy must not hold up a task that could as well start without its data.
 */
export function needsConfirmation(view: StateView, { isIncidental, name, nodeId }: ManagedVolume): boolean {
  if (!isIncidental) return true;
  const service = view.get('service', parseAnonymous(name)?.serviceId ?? '');
  if (service !== undefined) return service.spec.task.placement.volumeAffinity !== 'preferred';
  return view.derived(volumeIndex).requiredOn(name, nodeId).length > 0;
}

/** Whether an unmanaged or incidental volume shows signs of a forgotten move. */
export function seemsMoved(view: StateView, record: VolumeLocation): boolean {
  if (!isRecovering(view) || record.abandoned === true || isPerNodeRecord(record)) return false;
  const [name, { nodeId }] = [volumeName(record), record];
  const holder = holderAt(view, { name, nodeId });
  const tracked = liveVolumes(view, name).filter((one) => one.isUnconfirmed ?? !one.isIncidental);
  if (holder === undefined || tracked.some((one) => [nodeId, holder.id].includes(one.nodeId))) return false;
  if (isSetAside(view, { name, nodeId })) return true;
  const isGone = holder.status.state === 'down' || !offersVolume(holder, name);
  return isGone && record.unused !== true && rivalsOf(view, name).length > 0;
}

export function pendingDoubt(name: string): Doubt {
  const message = `the recovered cluster is finding out which node has volume ${name}`;
  const hint =
    'its tasks start by themselves, once the nodes have reported and no earlier task can still run';
  return { reason: 'Pending', message, hint };
}

/** Why no task may start on the volume yet; null if one may. */
export function doubtOf(view: StateView, volume: ManagedVolume): Doubt | null {
  if (volume.isUnconfirmed !== true || volume.removed === true) return null;
  const { name, hostname, formerNodes, copies, runtime } = volume;
  const accept = `"swarmd volume accept ${name} --node`;
  const rivals = rivalsOf(view, name);
  const hosts = rivals.flatMap(({ id, description }) =>
    formerNodes.includes(id) ? [] : description.hostname,
  );
  if (hosts.length > 0 || isSetAside(view, volume))
    return {
      reason: 'Moved',
      message: `volume ${name} may have moved from ${hostname} to ${hosts.slice(0, 3).join(' or ') || 'a node that is not back'} before the cluster's recovery`,
      hint: `check which node has the newest data; to use that node and lose writes made on the others, run ${accept} NODE"`,
    };
  const [cluster] = view.all('cluster');
  const nodes = (ids: readonly string[] = []): ClusterNode[] =>
    ids.flatMap((id) => view.get('node', id) ?? []);
  const silent =
    nodes(cluster?.recovery?.absent).find(({ status }) => status.state !== 'ready') ??
    nodes(copies.map(({ nodeId }) => nodeId)).find(
      ({ description }) => !description.runtimes.includes(runtime),
    );
  if (silent === undefined) {
    if (isRecovering(view)) return pendingDoubt(name);
    if (rivals[0] === undefined) return null;
    const hint = `its tasks start once ${rivals[0].description.hostname} has set its data aside; to start now and lose any newer data there, run ${accept} ${hostname}"`;
    return { ...pendingDoubt(name), hint, mayAccept: true };
  }
  return {
    reason: 'Unconfirmed',
    message: `no task starts on volume ${name}: ${silent.description.hostname} has not reported its volumes since the cluster's recovery, and may have newer data`,
    hint: `to keep all the data, bring ${silent.description.hostname} back online; to start now and lose any newer data, run ${accept} ${hostname}"; if the machine and its data are lost, run "swarmd node rm ${silent.id}"`,
  };
}

export function doubtText({ message, hint }: Pick<Doubt, 'message' | 'hint'>): string {
  return `${message}; ${hint}`;
}

export function confirmed({ isUnconfirmed: _settled, ...volume }: ManagedVolume): ManagedVolume {
  return volume;
}

/** What volume operations mean for tasks: where a volume may not be mounted, and who stays on a drained node. */
import { assertNever } from '../../base/assert.ts';
import type { NodeId } from '../../model/ids.ts';
import type { ClusterNode, Service, Task } from '../../model/objects.ts';
import {
  localVolumes,
  localVolumeSources,
  nodeBoundVolumes,
  volumeName,
} from '../../model/placement/local-volumes.ts';
import { anonymousPrefix, parseAnonymous } from '../../model/stack/project.ts';
import { isTemplate } from '../../model/task-template.ts';
import {
  type ManagedVolume,
  type VolumeOperation,
  awaitsSettingAside,
  isRecoveryRestore,
} from '../../model/volumes/objects.ts';
import { isGlobal } from '../../model/workload/service-mode.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { lastNodeOf } from './anonymous-volumes.ts';
import { STACK_LABEL } from '../../model/meta.ts';
import { mixtureText } from '../../model/stack/backups.ts';
import { unsettledOperations } from './stack-operations.ts';
import { liveVolumes, openOperationOf, volumesByKey } from './managed-volumes.ts';
import { sharerIndex } from './sharer-index.ts';
import type { StateView } from './view.ts';
import { currentHolder, reportsVolume, volumeIndex, isKnownAs } from './volume-index.ts';
import { isInForce, recordsAt } from './volume-locations.ts';
import { doubtOf, doubtText, pendingDoubt, seemsMoved } from './volume-doubts.ts';
import { hostnameOf } from './hostname.ts';
import { dataOf, homeOf, recordedPlace, type TaskData } from './task-data.ts';
import { hostData } from '../../model/placement/host-paths.ts';
import { claimHold } from './volume-claims.ts';
import { volumeArgument } from './volume-commands.ts';
import { nodeNamedHold } from './node-named.ts';
import { startsOnPausedNodes } from '../../model/placement/closed-nodes.ts';
import { compareJoins, joinedSince } from './join-order.ts';

/** The names of the task's local volumes. Its anonymous ones go by their common prefix. */
export function mountKeys(task: Task): string[] {
  const names = localVolumes(task).map(({ name }) => name);
  return traitsOf(task.serviceAnnotations).keepsAnonymousVolumes ? [...names, anonymousPrefix(task)] : names;
}

/** {@link mountKeys} on a given node, which adds its host paths and the volumes that are named after it. */
export function mountKeysOn(view: StateView, task: Task, nodeId: string): string[] {
  const node = view.get('node', nodeId);
  if (node === undefined) return mountKeys(task);
  const paths = hostData(task.serviceAnnotations, task.spec).map(({ name }) => name);
  return [...mountKeys(task), ...nodeBoundVolumes(task, node), ...paths];
}

export function mountKey(name: string): string {
  return parseAnonymous(name)?.prefix ?? name;
}

/** The managed volumes, on any node, with the names that the task mounts. */
export function managedFor(view: StateView, task: Task): ManagedVolume[] {
  return view.count('managedVolume') === 0 ? [] : mountKeys(task).flatMap((key) => liveVolumes(view, key));
}

/** Whether the planners have asked the operation's tasks to stop, and place none. */
export function isHoldInForce({ phase, phaseSince, heldSince }: VolumeOperation): boolean {
  return phase === 'switching' || (phase === 'holding' && heldSince === phaseSince);
}

/** Whether what the node has under the volume's name is not, or not yet, its data. */
export function isOutdatedOn(view: StateView, volume: ManagedVolume, nodeId: string): boolean {
  const node = view.get('node', nodeId);
  return volume.formerNodes.some((id) => {
    const former = view.get('node', id);
    if (id === nodeId || (former !== undefined && currentHolder(view, former, volume.name).id === nodeId))
      return true;
    // A global service's task is placed as soon as the machine has rejoined, before the record follows.
    return node !== undefined && isRejoinedFormer(view, volume, id, node);
  });
}

/** Whether a former owner's machine has joined again as `node`, where tasks have no volume of the name of their own. */
export function isRejoinedFormer(
  view: StateView,
  volume: ManagedVolume,
  id: NodeId,
  node: ClusterNode,
): boolean {
  const [former, machine] = [view.get('node', id), volume.formerMachines?.[id]];
  if (node.id === id || (former !== undefined && former.status.state !== 'down')) return false;
  const isKnown =
    machine !== undefined &&
    (former === undefined || compareJoins(node, former) > 0) &&
    joinedSince(node, machine) &&
    isKnownAs(node, machine.hostname, reportsVolume(node, volume.name) ? machine.engineId : '');
  return (
    (isKnown || (former !== undefined && currentHolder(view, former, volume.name).id === node.id)) &&
    recordsAt(view, { ...volume, nodeId: node.id }).length === 0
  );
}

/** Whether the node has an anonymous volume of this name that may be its slot's current data. */
export function mayHaveCurrentCopy(view: StateView, node: ClusterNode, name: string): boolean {
  if (parseAnonymous(name) === null || !reportsVolume(node, name)) return false;
  if (liveVolumes(view, name).some((one) => isOutdatedOn(view, one, node.id))) return false;
  return (lastNodeOf(view, name) ?? node).id === node.id;
}

/** Whether it is from before a recovery of the cluster, so that the nodes may be anywhere beyond it. */
export function isStale(view: StateView, operation: VolumeOperation): boolean {
  if (operation.isStale) return true;
  const [cluster] = view.all('cluster');
  if (cluster?.recovery === undefined || isRecoveryRestore(operation)) return false;
  return operation.meta.createdAt < (cluster.recovery.since ?? Infinity);
}

/** Whether tasks may have written on its destination, without the cluster knowing. */
export function isInDoubt(view: StateView, operation: VolumeOperation): boolean {
  return operation.toNode !== operation.fromNode && isStale(view, operation);
}

/** What the task must wait for before it is assigned to the node; null if nothing. */
export function volumeHold(view: StateView, task: Task, nodeId: NodeId): string | null {
  return (
    restoreHold(view, task) ??
    claimHold(view, task, nodeId) ??
    dataHold(view, task, nodeId) ??
    sharerHold(view, task)
  );
}

function restoreHold(view: StateView, task: Task): string | null {
  if (view.count('volumeOperation') === 0) return null;
  for (const one of unsettledOperations(view, task.serviceAnnotations.labels[STACK_LABEL] ?? '')) {
    if (one.whole?.isMixed) return mixtureText(one.stack, one.whole);
    if (isHoldInForce(one)) return `the restore of stack ${one.stack} is in progress`;
  }
  return null;
}

function dataHold(view: StateView, task: Task, nodeId: NodeId): string | null {
  const hasManaged = view.count('managedVolume') > 0;
  if (!hasManaged && localVolumes(task).length === 0) return null;
  const ofFormerNode = nodeNamedHold(view, task, nodeId);
  const keys = hasManaged ? mountKeysOn(view, task, nodeId) : [];
  for (const volume of keys.flatMap((key) => liveVolumes(view, key))) {
    const operation = openOperationOf(view, volume.id);
    // On every node, since the owner's machine may have a new id.
    if (operation !== undefined && isInDoubt(view, operation))
      return `node ${hostnameOf(view, operation.toNode)} may have newer data of ${volume.name}, from a ${operation.kind} before the cluster's recovery; to keep all the data, wait for that node or bring it back; to start now and lose any newer data, run "swarmd volume cancel ${volumeArgument(view, volume)}"`;
    if (operation !== undefined && closes(operation, volume, nodeId))
      return `the ${operation.kind} of ${volume.name} is in progress`;
    const doubt = doubtOf(view, volume);
    if (doubt !== null) return doubtText(doubt);

    // No record keeps a global service from starting empty on the node that its data is going to.
    const isAwaited = volume.awaitsRecovery === true && view.get('node', volume.nodeId) === undefined;
    if (
      isAwaited &&
      ofFormerNode === null &&
      task.nodeId !== '' &&
      !liveVolumes(view, volume.name).some((one) => one.nodeId === nodeId)
    )
      return `${volume.name} has yet to be restored`;
  }
  if (ofFormerNode !== null) return ofFormerNode;
  for (const { id, name } of localVolumes(task)) {
    const record = view.get('volume', id);
    if (record !== undefined && seemsMoved(view, record)) return doubtText(pendingDoubt(name));
  }
  // Also that of a removed volume, which would be set aside later, with what the task wrote.
  const named = keys.flatMap((key) => volumesByKey(view, key));
  const outdated = named.find(
    (one) => (one.nodeId !== nodeId || awaitsSettingAside(one)) && isOutdatedOn(view, one, nodeId),
  );
  if (outdated !== undefined) {
    const { name, failures } = outdated;
    return `the outdated ${name} on its node ${failures.cleanup ? `could not be set aside; see "swarmd volume inspect ${name}"` : 'is being set aside'}`;
  }
  return null;
}

/** A task that an operation has replaced may only share with a task that mounts the volume. */
function sharerHold(view: StateView, task: Task): string | null {
  const cause = task.origin?.kind === 'volume' ? view.get('volumeOperation', task.origin.operationId) : null;
  return cause && isHoldInForce(cause) ? `a ${cause.kind} is in progress` : null;
}

function closes(operation: VolumeOperation, { removed }: ManagedVolume, nodeId: NodeId): boolean {
  const { kind, fromNode, toNode, isNew } = operation;
  if (nodeId !== fromNode) return nodeId === toNode;
  return isHoldInForce(operation) || (kind === 'restore' && (isNew ?? removed) === true);
}

/** Whether a drain leaves the task on the node until its data, or that of a service that it shares with, has moved. */
export function awaitsMove(view: StateView, task: Task, node: ClusterNode | undefined): boolean {
  if (node?.spec.moveVolumes !== true) return false;
  const service = view.get('service', task.serviceId);
  if (service === undefined || isGlobal(service) || service.launch !== undefined) return false;
  if (dataOf(view, task).some((data) => isOrWouldBeOn(view, data, node))) return true;
  const linked = view.derived(sharerIndex).linkedWith(service);
  return linked.some((other) => other !== service && !isGlobal(other) && hasDataOn(view, other, node));
}

function isOrWouldBeOn(view: StateView, data: TaskData, node: ClusterNode): boolean {
  const { name, record, isUnused } = data;
  // A task need not start on an unused volume only to be stopped for its move.
  if (isUnused || node.description.volumes?.other.includes(name) === true) return false;
  const place = recordedPlace(data.place);
  switch (place.kind) {
    case 'at':
    case 'lost':
      return (record?.nodeId ?? homeOf(data)?.id) === node.id;
    case 'none':
      // A slot without data of its own would start on the copy that another slot has there.
      return view
        .derived(volumeIndex)
        .records(name)
        .some((one) => one.nodeId === node.id && isInForce(view, one));
    default:
      return assertNever(place);
  }
}

function hasDataOn(view: StateView, { id, spec }: Service, node: ClusterNode): boolean {
  if (node.description.volumes?.local.some((name) => parseAnonymous(name)?.serviceId === id)) return true;
  const sources = localVolumeSources(spec.task);
  return view
    .derived(volumeIndex)
    .ofService.get(spec.name)
    .filter((record) => record.nodeId === node.id && isInForce(view, record))
    .some((record) => sources.some((source) => isTemplate(source) || source === volumeName(record)));
}

/**
 * Whether a node that takes no new tasks takes this one: a DaemonSet's pod, or a task that would still run
 * there but for its volumes' move.
 */
export function mayReturnTo(view: StateView, task: Task, node: ClusterNode): boolean {
  if (node.status.state !== 'ready') return false;
  if (node.spec.availability === 'drain') return awaitsMove(view, task, node);
  const service = view.get('service', task.serviceId);
  if (service !== undefined && startsOnPausedNodes(service)) return true;
  return task.origin?.kind === 'volume' && task.origin.nodeId === node.id;
}

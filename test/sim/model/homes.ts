/**
 * Where the data of a task's local volumes is, and how long the task waits for it (docs/concepts/volumes.md).
 */
import type { ClusterNode, Service, Task, VolumeLocation } from '../../../src/model/objects.ts';
import { linkedServices } from './groups.ts';
import { holds, meetsConstraints } from './rules.ts';
import {
  isGlobal,
  isJob,
  isLost,
  isPlaced,
  isWanted,
  nodeOf,
  serviceNamed,
  serviceOf,
  slotMates,
  type State,
} from './state.ts';

const PREFERRED_WAIT_MS = 5 * 60_000;

export interface Mounted {
  readonly name: string;
  readonly isLocal: boolean;
  readonly isPerSlot: boolean;
  readonly isWritten: boolean;
}

/** A place that has, or may have, data for a task. */
export interface Home {
  readonly volume: string;
  /** Undefined if the machine is no longer in the cluster. */
  readonly node: ClusterNode | undefined;
  /** The task's slot has used this copy. Otherwise it is one of several that the task may choose. */
  readonly isOwn: boolean;
  /** A task has certainly started on it. */
  readonly hasData: boolean;
  readonly isRequired: boolean;
  /** The task does not go elsewhere yet, even if the node cannot take it. */
  readonly isAwaited: boolean;
}

/** The named volumes of all containers of the task. */
export function mountsOf({ spec, slot, nodeId, firstOrdinal = 0 }: Task): Mounted[] {
  const members = [spec, ...(spec.initContainers ?? []), ...(spec.sidecars ?? [])];
  return members
    .flatMap(({ container }) => container.mounts)
    .filter(({ type, source, volume }) => type === 'volume' && source && volume?.scope !== 'task')
    .map(({ source = '', volume, readOnly }) => ({
      name: source
        .replace('{{.Task.Slot}}', slot === 0 ? nodeId : String(slot))
        .replace('{{.Task.Ordinal}}', String(Math.max(0, slot - 1 + firstOrdinal))),
      isLocal: (volume?.driver || 'local') === 'local' && volume?.driverOptions?.['type'] !== 'nfs',
      isPerSlot: source.includes('{{'),
      isWritten: readOnly !== true,
    }));
}

export function hasVolume({ description }: ClusterNode, name: string): boolean {
  return (
    description.volumes?.local.some(
      (one) => one === name || (one.startsWith(`${name}-`) && isAnonymous(name)),
    ) === true
  );
}

function isAnonymous(name: string): boolean {
  return name.startsWith('swarmd-anonymous-');
}

/** The node, or the one as which its machine has joined again with the volume. */
function holderOf(
  state: State,
  nodeId: string,
  volume: string,
  removed?: VolumeLocation['machine'],
): ClusterNode | undefined {
  const node = nodeOf(state, { nodeId });
  if (!isLost(node)) return node;
  const engine = removed?.engineId ?? node?.description.volumes?.engineId;
  // The machine may also have left an earlier node behind. That one is no rejoin.
  const isEarlier = (one: ClusterNode): boolean =>
    isLost(one) && (one.joinIndex ?? 0) < (removed?.lostIndex ?? 0);
  const same = state.nodes.filter(
    (one) => one.description.volumes?.engineId === engine && hasVolume(one, volume) && !isEarlier(one),
  );
  return same.toSorted((a, b) => (a.joinIndex ?? 0) - (b.joinIndex ?? 0)).at(-1) ?? node;
}

/** Whether required data was on a removed node, and a machine of the same name has joined as this one. */
export function isAwaitedOn(record: VolumeLocation, { description }: ClusterNode): boolean {
  return record.removedFrom === description.hostname && record.required === true && !record.abandoned;
}

export function homesOf(state: State, task: Task): Home[] {
  if (isGlobal(serviceOf(state, task))) return [];
  const local = mountsOf(task).filter(({ isLocal }) => isLocal);
  return [...local.flatMap((volume) => namedHomes(state, task, volume)), ...anonymousHomes(state, task)];
}

/**
 * Whether the node's drain moves data of the task, or of a service that it shares with. Until then, the task
 * runs there.
 */
export function awaitsMove(state: State, task: Task, node: ClusterNode): boolean {
  if (!node.spec.moveVolumes || isGlobal(serviceOf(state, task))) return false;
  const hasData = ({ id, spec }: Service): boolean =>
    hasVolume(node, `swarmd-anonymous-${id}`) ||
    state.records.some(
      (one) =>
        one.nodeId === node.id && one.user?.service === spec.name && mayHaveData(state, one, one.name ?? ''),
    );
  return (
    homesOf(state, task).some((home) => home.node === node) ||
    linkedServices(state, task).some((one) => !isGlobal(one) && hasData(one))
  );
}

/** A record of a volume on which nothing has started counts while a task may be starting on it, or has made room for that. */
function mayHaveData(state: State, record: VolumeLocation, name: string): boolean {
  if (record.abandoned || !record.unused) return !record.abandoned;
  const user = state.tasks.find(({ id }) => id === record.user?.taskId);
  const uses = (one: Task): boolean =>
    (isPlaced(one) ? one.nodeId : isWanted(one) && one.status.nominatedNodeId) === record.nodeId &&
    mountsOf(one).some((mount) => mount.name === name);
  return user === undefined || user.status.state === 'orphaned' || state.tasks.some(uses);
}

/** Whether the task still waits for a node whose data it only prefers. */
function isEarly({ nowMs, steadySinceMs = -Infinity }: State, { meta }: Task): boolean {
  return nowMs - Math.max(meta.createdAt, steadySinceMs) < PREFERRED_WAIT_MS;
}

/** Further replicas of a project use the volumes of the first, unless the service asks for several nodes. */
function staysTogether(service: Service | undefined): boolean {
  if (service?.spec.labels['swarmd.project'] !== 'true' || service.spec.mode.kind !== 'replicated')
    return false;
  const { volumeAffinity, maxReplicasPerNode, preferences, spreadLimits, replicaLimits, affinities } =
    service.spec.task.placement;
  const spreads =
    maxReplicasPerNode > 0 || [preferences, spreadLimits, replicaLimits].some((one) => one?.length);
  return volumeAffinity !== 'preferred' && !spreads && !affinities?.some(({ required }) => required);
}

function namedHomes(state: State, task: Task, { name, isPerSlot }: Mounted): Home[] {
  const service = serviceOf(state, task);
  const affinity = service?.spec.task.placement.volumeAffinity;
  const home = (
    node: ClusterNode | undefined,
    facts: Pick<Home, 'isOwn' | 'hasData' | 'isRequired'>,
  ): Home => {
    const isAwaited =
      facts.isRequired || (node !== undefined && (isEarly(state, task) || node.spec.moveVolumes === true));
    return { volume: name, node, isAwaited, ...facts };
  };
  const records = state.records.filter((one) => one.name === name && mayHaveData(state, one, name));
  const isOwnRecord = ({ id }: VolumeLocation): boolean =>
    !id.includes('/@') && (isPerSlot || id.endsWith(`/${task.serviceAnnotations.name}/${task.slot}`));
  const recorded = records.flatMap((record) => {
    const { nodeId, machine, user, required, unused } = record;
    const node = holderOf(state, nodeId, name, machine);
    const isOwn = isOwnRecord(record);
    const isRequired = affinity === 'required' || required === true || (isPerSlot && affinity === undefined);
    // A new constraint that excludes the node is a request to move.
    const added = task.spec.placement.constraints.filter((one) => !user?.constraints.includes(one));
    if (isOwn && !isRequired && node !== undefined && !added.every((one) => holds(one, node))) return [];
    // A slot that has used a copy which another service requires waits for it too.
    const isShared =
      required === true &&
      affinity !== 'preferred' &&
      records.some((one) => isOwnRecord(one) && one.nodeId === nodeId);
    // Further replicas get copies of their own, unless they take over the slots of a removed service.
    const mayFollow =
      isShared || task.slot <= 1 || isPerSlot || isJob(service) || !serviceNamed(state, user?.service ?? '');
    const found = home(node, { isOwn, hasData: !unused, isRequired });
    // After `node rm` a slot has no claim to preferred data, even if the machine has rejoined with it.
    if (isOwn)
      return record.removedFrom === undefined || isRequired
        ? found
        : { ...found, isAwaited: false, hasData: false };
    const isOfOtherSlot = user?.service === task.serviceAnnotations.name;
    if (isRequired && record.id.endsWith(`/${task.serviceAnnotations.name}/1`) && staysTogether(service))
      return found;
    return { ...found, isAwaited: found.isAwaited && mayFollow && !isOfOtherSlot };
  });
  const unrecorded = state.nodes
    .filter((node) => hasVolume(node, name) && meetsConstraints(task.spec, node))
    .map((node) => home(node, { isOwn: false, hasData: false, isRequired: affinity === 'required' }))
    .map((one) => ({ ...one, isAwaited: one.isAwaited && (task.slot <= 1 || isPerSlot) }));
  const managed = state.volumes
    .filter((one) => one.name === name && !one.removed)
    .map((one) =>
      home(nodeOf(state, one), { isOwn: false, hasData: false, isRequired: records.length === 0 }),
    );
  const own = recorded.filter(({ isOwn }) => isOwn);
  const others = [...recorded.filter(({ isOwn }) => !isOwn), ...unrecorded, ...managed];
  // A slot that has its own copy waits for no other. A job follows the data of the service that it works on.
  const hasCopy = ({ node, hasData }: Home): boolean =>
    hasData || node === undefined || hasVolume(node, name);
  const isBound =
    own.some((one) => one.isAwaited && (hasCopy(one) || !staysTogether(service))) && !isJob(service);
  return [...own, ...others.map((one) => (isBound ? { ...one, isAwaited: false } : one))];
}

/**
 * The anonymous volumes of a project's slot are required, unless a new constraint excludes their node.
 */
function anonymousHomes(state: State, task: Task): Home[] {
  if (task.serviceAnnotations.labels['swarmd.project'] !== 'true') return [];
  const volume = `swarmd-anonymous-${task.serviceId}-${task.slot}`;
  const isRequired = serviceOf(state, task)?.spec.task.placement.volumeAffinity !== 'preferred';
  const isAwaited = isRequired || isEarly(state, task);
  // A node reports a volume only some time after its container has created it.
  const mayHaveCreated = (old: Task): boolean =>
    old.status.container?.hasLastingVolumes === true ||
    old.spec.container.mounts.some(({ type, source }) => type === 'volume' && !source);
  const own = task.status.container === undefined ? [] : [task];
  const users = [...own, ...slotMates(state, task)].filter(mayHaveCreated);
  const managed = state.volumes.filter(({ name, removed }) => name.startsWith(`${volume}-`) && !removed);
  const recorded = state.records
    .filter(({ name, abandoned }) => name === volume && !abandoned)
    .flatMap(({ nodeId, machine, user }) => {
      const node = holderOf(state, nodeId, volume, machine);
      if (node === undefined) return isRequired ? [node] : [];
      const added = task.spec.placement.constraints.filter((one) => !user?.constraints.includes(one));
      return added.every((one) => holds(one, node)) ? [node] : [];
    });
  const copies = state.nodes
    .filter(
      (node) => hasVolume(node, volume) || [...users, ...managed].some(({ nodeId }) => nodeId === node.id),
    )
    .map((node) => holderOf(state, node.id, volume) ?? node)
    .filter((node) => meetsConstraints(task.spec, node));
  return [...recorded, ...copies].map((node) => ({
    volume,
    node,
    isOwn: false,
    hasData: false,
    isRequired,
    isAwaited,
  }));
}

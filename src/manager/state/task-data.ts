/**
 * The one view of a task's data: for each volume that the next task of its slot would look for, where the
 * data is and whether a task may start without it.
 *
 * It is derived from the location records, the managed volumes with their operations, and the nodes' reports.
 * It is never stored. Volumes that are on no particular node, or are named after their node or task, have no
 * entry, except between a recovery and the slot's first start.
 */
import { assertNever } from '../../base/assert.ts';
import { type ClusterNode, isNodeUp, type Task, type VolumeLocation } from '../../model/objects.ts';
import { constraintsHold } from '../../model/placement/constraint.ts';
import {
  isRequiredData,
  type LocalVolume,
  localVolumes,
  removedId,
  volumeName,
} from '../../model/placement/local-volumes.ts';
import { requiredOf } from '../../model/placement/requirements.ts';
import { lacksRuntime } from '../../model/slots/slot-state.ts';
import { anonymousPrefix } from '../../model/stack/project.ts';
import { holdsTasks, type ManagedVolume, type OperationKind } from '../../model/volumes/objects.ts';
import { isGlobal } from '../../model/workload/service-mode.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { bindingRecord, hasGeneration } from './anonymous-records.ts';
import { anonymousHolders, mayHaveStartedAnew } from './anonymous-volumes.ts';
import { liveVolumes, liveVolumesOn, openOperationOf } from './managed-volumes.ts';
import type { StateView } from './view.ts';
import { type Doubt, doubtOf } from './volume-doubts.ts';
import { isRejoined, volumeIndex } from './volume-index.ts';
import {
  dataRecord,
  holderOf,
  isDeleted,
  recordedVolumes,
  requiredCopies,
  requiresAnonymous,
} from './volume-locations.ts';
import { unclaimedBy } from './node-named.ts';

/** Where the records and reports put the data. */
export type RecordedPlace =
  /** The slot has no data yet, or a person has abandoned it. */
  | { readonly kind: 'none' }
  /** The node may be down. Its data is not lost while it is a member of the cluster. */
  | { readonly kind: 'at'; readonly node: ClusterNode }
  | { readonly kind: 'lost'; readonly cause: 'node-removed' }
  /**
   * The node is up and does not report the volume: it was deleted there, or the machine has rejoined without
   * it.
   */
  | { readonly kind: 'lost'; readonly cause: 'deleted' | 'rejoined-without'; readonly node: ClusterNode };

/** No task may start on the volume for now. */
interface Held {
  readonly volume: ManagedVolume;
  /** Where its data is meanwhile. */
  readonly recorded: RecordedPlace;
}

export type DataPlace =
  | RecordedPlace
  /** An operation moves or replaces the data, or has stopped the tasks to capture it. */
  | (Held & { readonly kind: 'moving'; readonly operation: OperationKind })
  /** The cluster was recovered, and another node may have newer data. */
  | (Held & { readonly kind: 'unconfirmed'; readonly doubt: Doubt });

/** One copy of a volume. A volume has several entries if the slot has to do with copies on several nodes. */
export interface TaskData {
  readonly kind: 'named' | 'anonymous';
  /** A slot's anonymous volumes stay together, and go by their common prefix. */
  readonly name: string;
  readonly place: DataPlace;
  /** Whether a task waits for this data without limit. */
  readonly isRequired: boolean;
  /** The record that locates the data. A required one may be another service's. */
  readonly record?: VolumeLocation;
  /** No task has used the volume yet, as after a restore under a new name, so it has no record. */
  readonly isUnused?: true;
}

const NO_DATA: readonly TaskData[] = [];
const NOWHERE: RecordedPlace = { kind: 'none' };

/**
 * The data of the task's slot, named volumes first. The task need not be stored.
 * @param nowMs a node takes time to report a new volume, so without the time no volume counts as deleted.
 */
export function dataOf(view: StateView, task: Task, nowMs = -Infinity): readonly TaskData[] {
  const volumes = localVolumes(task);
  const { keepsAnonymousVolumes } = traitsOf(task.serviceAnnotations);
  const unclaimed = unclaimedBy(view, task);
  if (volumes.length + unclaimed.length === 0 && !keepsAnonymousVolumes) return NO_DATA;
  const service = view.get('service', task.serviceId);
  const isPerNode = service !== undefined && isGlobal(service);
  const named = isPerNode
    ? recordedVolumes(view, task).map((volume) => dataOnOwnNode(view, task, volume, nowMs))
    : volumes.flatMap((volume) => namedData(view, task, volume, nowMs));
  for (const { name, node } of unclaimed)
    named.push({ kind: 'named', name, place: { kind: 'at', node }, isRequired: true, isUnused: true });
  if (!keepsAnonymousVolumes) return named;
  return [...named, ...anonymousData(view, task, requiresAnonymous(view, task), isPerNode, nowMs)];
}

/** The place without any operation or doubt. */
export function recordedPlace(place: DataPlace): RecordedPlace {
  switch (place.kind) {
    case 'moving':
    case 'unconfirmed':
      return place.recorded;
    case 'none':
    case 'at':
    case 'lost':
      return place;
    default:
      return assertNever(place);
  }
}

/**
 * The node to which the data ties its task. A deleted volume still does, because it may be restored there.
 */
export function homeOf(data: TaskData): ClusterNode | undefined {
  const place = recordedPlace(data.place);
  switch (place.kind) {
    case 'none':
      return undefined;
    case 'at':
      return place.node;
    case 'lost':
      return place.cause === 'deleted' ? place.node : undefined;
    default:
      return assertNever(place);
  }
}

function locate(view: StateView, task: Task, record: VolumeLocation, nowMs: number): RecordedPlace {
  const node = holderOf(view, record);
  if (node === undefined) {
    const rejoined = [...view.all('node')].find((one) => isRejoined(record, one));
    return rejoined === undefined
      ? { kind: 'lost', cause: 'node-removed' }
      : { kind: 'lost', cause: 'rejoined-without', node: rejoined };
  }
  return isReporting(node, task) && isDeleted(record, node, nowMs)
    ? { kind: 'lost', cause: 'deleted', node }
    : { kind: 'at', node };
}

/** The last report of a node or an engine that is down may be older than the task's volumes. */
export function isReporting(node: ClusterNode, task: Task): boolean {
  return isNodeUp(node) && !lacksRuntime(node, task);
}

/** A global task's data is on its own node. It has a record only if it is required. */
function dataOnOwnNode(view: StateView, task: Task, { id, name }: LocalVolume, nowMs: number): TaskData {
  const record = dataRecord(view, id);
  const node = view.get('node', task.nodeId);
  const isLocal = node !== undefined && node.description.volumes?.other.includes(name) !== true;
  const unrecorded: RecordedPlace = isLocal ? { kind: 'at', node } : NOWHERE;
  const recorded = record === undefined ? unrecorded : locate(view, task, record, nowMs);
  const own = liveVolumesOn(view, name, task.nodeId);
  const isRequired = record !== undefined && isRequiredData(record);
  return { kind: 'named', name, place: withHold(view, recorded, own), isRequired, ...(record && { record }) };
}

/** The copies that the task requires, and its slot's own copy if that is not among them. */
function namedData(view: StateView, task: Task, volume: LocalVolume, nowMs: number): TaskData[] {
  const { id, name } = volume;
  const required = requiredCopies(view, task, volume);
  const own = dataRecord(view, id);
  const records = own === undefined || required.includes(own) ? required : [...required, own];
  const last = view.get('volume', id) ?? view.get('volume', removedId(id));
  const all = liveVolumes(view, name);
  // Further replicas that share a name are expected to get their own copies.
  const mayAdopt = task.slot <= 1 || volume.isPerSlot;
  const managed =
    last === undefined
      ? all.filter((one) => mayAdopt && mayRunOn(view, task, one))
      : liveVolumesOn(view, name, last.nodeId);
  const isAbandoned = last?.abandoned === true;
  if (records.length > 0)
    return records.map((record) => {
      const isRequired = required.includes(record);
      const behind = isRequired ? managed.filter(({ nodeId }) => nodeId === record.nodeId) : managed;
      const place = withHold(view, locate(view, task, record, nowMs), behind, isAbandoned);
      return { kind: 'named', name: volumeName(record), place, isRequired, record };
    });
  const isUnused =
    all.length === 1 &&
    managed.length === 1 &&
    !managed[0]?.isIncidental &&
    view.derived(volumeIndex).records(name).length === 0;
  const node = isUnused ? view.get('node', managed[0]?.nodeId ?? '') : undefined;
  const place = withHold(view, node === undefined ? NOWHERE : { kind: 'at', node }, managed, isAbandoned);
  return [{ kind: 'named', name, place, isRequired: isUnused, ...(isUnused && { isUnused }) }];
}

/** An image may declare anonymous volumes, so a slot has an entry even if its spec has none. */
function anonymousData(
  view: StateView,
  task: Task,
  isRequired: boolean,
  isPerNode: boolean,
  nowMs: number,
): TaskData[] {
  const name = anonymousPrefix(task);
  // The tasks of a global service all have slot 0, and so the same prefix.
  const isOwn = (nodeId: string): boolean => !isPerNode || task.nodeId === '' || nodeId === task.nodeId;
  const managed = liveVolumes(view, name).filter((one) => isOwn(one.nodeId) && mayRunOn(view, task, one));
  const record = bindingRecord(view, task);
  const isAbandoned = record?.abandoned === true;
  if (record !== undefined && !isAbandoned) {
    // A new generation does not miss the earlier ones.
    const recorded = locate(view, task, record, hasGeneration(record, task) ? nowMs : -Infinity);
    const place = withHold(view, recorded, managed);
    return [{ kind: 'anonymous', name, place, isRequired, record }];
  }
  const places = anonymousHolders(view, task)
    .filter(({ id }) => isOwn(id) && (!isAbandoned || mayHaveStartedAnew(view, task, record, id)))
    .map((node): RecordedPlace => ({ kind: 'at', node }));
  return (places.length > 0 ? places : [NOWHERE]).map((recorded) => ({
    kind: 'anonymous',
    name,
    place: withHold(view, recorded, managed, isAbandoned),
    isRequired,
  }));
}

/** Whether the task's constraints allow the volume's node. A node that was removed cannot be checked. */
function mayRunOn(view: StateView, task: Task, { nodeId }: ManagedVolume): boolean {
  const node = view.get('node', nodeId);
  return node === undefined || constraintsHold(requiredOf(task), node);
}

/** The recorded place, unless one of the managed volumes behind it keeps tasks from starting. */
function withHold(
  view: StateView,
  recorded: RecordedPlace,
  managed: readonly ManagedVolume[],
  isAbandoned = false,
): DataPlace {
  for (const volume of managed) {
    const operation = openOperationOf(view, volume.id);
    // An operation that gives the volume a new epoch decides where the data is, and so settles any doubt.
    const changesData = operation?.epoch !== undefined;
    const doubt = changesData ? null : doubtOf(view, volume);
    if (doubt !== null) return { kind: 'unconfirmed', volume, doubt, recorded };
    const awaitsRestore =
      volume.awaitsRecovery === true && view.get('node', volume.nodeId) === undefined && !isAbandoned;
    if (changesData || awaitsRestore || (operation !== undefined && holdsTasks(operation)))
      return { kind: 'moving', volume, operation: operation?.kind ?? 'restore', recorded };
  }
  return recorded;
}

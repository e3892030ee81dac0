/**
 * Reads the volume records: where a volume's data is, and which data a task must not start without.
 *
 * - `required` is a property of the data, kept in its record. It outlives the setting, the service and the node.
 * - It ends when a person abandons the volume, or changes its service to `preferred`. A rollback is no such change.
 */
import type { VolumeId } from '../../model/ids.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { asksForNodes } from '../../model/placement/spreading.ts';
import { constraintsHold } from '../../model/placement/constraint.ts';
import {
  abandonAdvice,
  isAnonymousRecord,
  isPerNodeRecord,
  isPerSlotRecord,
  isRequiredData,
  type LocalVolume,
  localVolumes,
  locationId,
  perNodeId,
  REPORTED_VOLUMES_MAX,
  removedId,
  volumeName,
  writtenVolumes,
} from '../../model/placement/local-volumes.ts';
import {
  type ClusterNode,
  isNodeUp,
  isRollback,
  type Service,
  STACK_LABEL,
  type Task,
  type VolumeLocation,
} from '../../model/objects.ts';
import { requiredOf } from '../../model/placement/requirements.ts';
import { anonymousPrefix } from '../../model/stack/project.ts';
import { isGlobal } from '../../model/workload/service-mode.ts';
import { holdsPlace, isTerminalState } from '../../model/task-state.ts';
import type { StateView } from './view.ts';
import { waitingTasks } from './waiting-tasks.ts';
import { currentHolder, rejoinedHolder, reportsVolume, volumeIndex } from './volume-index.ts';
import { isHome } from '../../model/volumes/directories.ts';
import { isOfOtherCheckout } from './directories.ts';
import { type ManagedVolume } from '../../model/volumes/objects.ts';

/** After this long, a node has certainly reported a volume that a task created. */
export const REPORTED_MS = 30_000;

/** All records but those of anonymous volumes. */
export function namedRecords(view: StateView): VolumeLocation[] {
  return [...view.all('volume')].filter((record) => !isAnonymousRecord(record) && !record.isLeftover);
}

/** The task's local volumes with the ids of their records, which a global service has for each node. */
export function recordedVolumes(view: StateView, task: Task): readonly LocalVolume[] {
  const volumes = localVolumes(task);
  const service = volumes.length === 0 ? undefined : view.get('service', task.serviceId);
  if (service === undefined || !isGlobal(service)) return volumes;
  return volumes.map((volume) => ({
    ...volume,
    id: perNodeId(volume.name, service.spec.name, task.nodeId),
    isPerSlot: false,
  }));
}

/** Whether a record points to data, or to a task that may be creating it. */
export function isInForce(view: StateView, record: VolumeLocation): boolean {
  if (record.abandoned === true) return false;
  if (record.unused !== true) return true;
  const state = view.get('task', record.user?.taskId ?? '')?.status.state ?? 'orphaned';
  if (!isTerminalState(state)) return true;
  // A successor may have been placed before that task ended.
  for (const task of view.tasksOfNode(record.nodeId))
    if (holdsPlace(task) && recordedVolumes(view, task).some(({ id }) => id === record.id)) return true;
  // A task that followed the record here may have preempted its user, and would otherwise turn to the next node.
  for (const task of view.derived(waitingTasks).nominated.values())
    if (
      task.status.nominatedNodeId === record.nodeId &&
      localVolumes(task).some(({ name }) => name === record.name)
    )
      return true;
  if (state !== 'orphaned') return false;
  // The task may have run on a node that could no longer report it.
  const node = view.get('node', record.nodeId);
  if (node === undefined || !isRequiredData(record)) return false;
  const isReportCurrent = isNodeUp(node) && node.description.runtimes.includes('docker');
  return !isReportCurrent || reportsVolume(node, volumeName(record));
}

/** {@link isInForce}, unless the volume turned out not to be local. */
export function locatesData(view: StateView, record: VolumeLocation): boolean {
  const others = view.get('node', record.nodeId)?.description.volumes?.other;
  return isInForce(view, record) && others?.includes(volumeName(record)) !== true;
}

/** The node that has a record's data now; undefined if there is no data, or its machine is not in the cluster. */
export function holderOf(view: StateView, record: VolumeLocation): ClusterNode | undefined {
  if (!locatesData(view, record)) return undefined;
  const node = view.get('node', record.nodeId);
  return node === undefined ? rejoinedHolder(view, record) : currentHolder(view, node, volumeName(record));
}

/** The id of {@link holderOf}, or else that of the recorded node, which may have been removed. */
export function holderIdOf(view: StateView, record: VolumeLocation): ClusterNode['id'] {
  return holderOf(view, record)?.id ?? record.nodeId;
}

/** The location records that lead tasks to the volume on this node. */
export function recordsAt(
  view: StateView,
  { name, nodeId }: Pick<ManagedVolume, 'name' | 'nodeId'>,
): VolumeLocation[] {
  const index = view.derived(volumeIndex);
  return [...new Set([...index.records(name), ...index.requiredOn(name, nodeId)])].filter(
    (one) => locatesData(view, one) && (one.nodeId === nodeId || holderOf(view, one)?.id === nodeId),
  );
}

/** When the volume's data came onto the recorded node. */
export function placedAt(record: VolumeLocation): number {
  return record.user?.createdAt ?? record.meta.createdAt;
}

/** Whether the node's report shows that the record's volume was deleted there. */
export function isDeleted(record: VolumeLocation, node: ClusterNode, nowMs: number): boolean {
  if (record.unused === true || reportsVolume(node, volumeName(record))) return false;
  // As under Compose, a user may delete a directory to start empty.
  if (isHome(record.directory?.home, node)) return false;
  const isReportWhole = (node.description.volumes?.local.length ?? Infinity) < REPORTED_VOLUMES_MAX;
  return isReportWhole && nowMs - record.meta.updatedAt > REPORTED_MS;
}

/** The volumes that the task would mount on the node, and whose required data the node has lost. */
export function lostData(view: StateView, task: Task, node: ClusterNode, nowMs: number): string[] {
  return localVolumes(task)
    .map(({ name }) => name)
    .filter((name) =>
      view
        .derived(volumeIndex)
        .requiredOn(name, node.id)
        .some((record) => isDeleted(record, node, nowMs)),
    );
}

/** The service that a record names, while one of that name exists. */
export function ownerOf(view: StateView, { user }: VolumeLocation): Service | undefined {
  return view.byName('service', user?.service ?? '');
}

/** Whether the record's data is required, given the current spec of a service that mounts it. */
export function isRequiredBy(view: StateView, service: Service, record: VolumeLocation): boolean {
  const affinity = service.spec.task.placement.volumeAffinity;
  if (affinity === 'required' || record.directory !== undefined) return true;
  if (affinity === undefined) return isRequiredData(record) || isPerSlotRecord(record);
  if (record.required !== true) return false;
  return (
    (ownerOf(view, record) ?? service).id !== service.id ||
    record.keptAtSpecVersion === service.specVersion ||
    !choseAffinity(view, service)
  );
}

/** Whether the service's last change set its affinity, other than by going back to an earlier spec. */
function choseAffinity(view: StateView, { spec, previousSpec, updateStatus }: Service): boolean {
  if (previousSpec?.task.placement.volumeAffinity === spec.task.placement.volumeAffinity) return false;
  if (isRollback(updateStatus)) return false;
  const stack = view.get('stack', spec.labels[STACK_LABEL] ?? '');
  const revision = stack && view.get('revision', `${stack.id}/${stack.revision}`);
  return revision?.cause !== 'rollback';
}

/** The record of this id that locates data, on a node of the cluster or on a removed one. */
export function dataRecord(view: StateView, id: VolumeLocation['id']): VolumeLocation | undefined {
  return [view.get('volume', id), view.get('volume', removedId(id))].find(
    (record) => record !== undefined && locatesData(view, record),
  );
}

/** Whether the data of one of a slot's volumes was abandoned, or has left the cluster with its node. */
export function hasRetiredRecord(view: StateView, volumes: readonly LocalVolume[]): boolean {
  return volumes.some(({ id }) => view.get('volume', removedId(id)) !== undefined);
}

export function hasAbandonedRecord(view: StateView, volumes: readonly LocalVolume[]): boolean {
  return volumes.some(({ id }) => view.get('volume', removedId(id))?.abandoned === true);
}

/** Why a framework may not launch the task on the node that it chose: its namesake's required data is elsewhere. */
export function launchObstacle(view: StateView, task: Task): string | null {
  const affinity = task.spec.placement.volumeAffinity;
  if (affinity === 'preferred') return null;
  for (const { id, name, isPerSlot } of localVolumes(task)) {
    const record = dataRecord(view, id);
    // Every launch has slot 1, so a slot in the name implies no affinity.
    if (record === undefined || (affinity === undefined && (isPerSlot || !isRequiredData(record)))) continue;
    const holder = holderOf(view, record);
    if (holder?.id === task.nodeId) continue;
    return `volume ${name} has its data on node ${holder?.description.hostname ?? record.removedFrom}: launch the task there or, ${abandonAdvice([name])}`;
  }
  return null;
}

/** The record of the data that the task must find in this volume; undefined if it may start on an empty one. */
export function requiredData(view: StateView, task: Task, volume: LocalVolume): VolumeLocation | undefined {
  const record = requiredRecord(view, task, volume);
  return record && isOfOtherCheckout(view, record, volume) ? undefined : record;
}

function requiredRecord(view: StateView, task: Task, volume: LocalVolume): VolumeLocation | undefined {
  const service = view.get('service', task.serviceId);
  if (service === undefined) return undefined;
  const own = dataRecord(view, volume.id);
  const required = own !== undefined && isRequiredBy(view, service, own) ? own : undefined;
  if (volume.isPerSlot || service.spec.task.placement.volumeAffinity === 'preferred') return required;
  if (own === undefined)
    return dataOfOthers(view, service, task, volume.name) ?? dataOfFirstReplica(view, service, task, volume);
  if (service.spec.mode.kind === 'replicated-job') {
    // A job, such as a backup, follows the data of the service it works on.
    const followed = dataOfOthers(view, service, task, volume.name);
    const mayFollow = required === undefined || (isServiceCopy(view, followed) && !writes(task, volume));
    if (followed !== undefined && ownerOf(view, followed) !== undefined && mayFollow) return followed;
  }
  return (
    required ??
    view
      .derived(volumeIndex)
      .requiredOn(volume.name, own.nodeId)
      .find((one) => locatesData(view, one))
  );
}

/**
 * The record that a further replica follows; undefined if the service's replicas each get a copy. `up` keeps
 * replicas together with a constraint, but `service scale` adds none.
 */
export function firstReplicaId(view: StateView, task: Task, name: string): VolumeId | undefined {
  const spec = view.get('service', task.serviceId)?.spec;
  if (task.slot <= 1 || spec?.mode.kind !== 'replicated') return undefined;
  return traitsOf(spec).sharesVolumes && !asksForNodes(spec) ? locationId(name, spec.name, 1) : undefined;
}

function dataOfFirstReplica(
  view: StateView,
  service: Service,
  task: Task,
  { name }: LocalVolume,
): VolumeLocation | undefined {
  const id = firstReplicaId(view, task, name);
  const first = id && dataRecord(view, id);
  if (first === undefined || !isRequiredBy(view, service, first)) return undefined;
  // A replica that has anonymous volumes elsewhere stays with them, and gets a copy of its own.
  const own = dataRecord(view, anonymousPrefix(task) as VolumeId);
  if (own === undefined || holderIdOf(view, own) === holderIdOf(view, first)) return first;
  return requiresAnonymous(view, task) && !isSentAway(view, task, own) ? undefined : first;
}

/** Whether the task waits for its anonymous volumes without limit. Abandoning a named volume gives them up too. */
export function requiresAnonymous(view: StateView, task: Task): boolean {
  const { volumeAffinity } = (view.get('service', task.serviceId)?.spec.task ?? task.spec).placement;
  return volumeAffinity !== 'preferred' && !hasAbandonedRecord(view, recordedVolumes(view, task));
}

/** Whether a new constraint excludes the record's node. A node that has lost a label is no request to move. */
export function isSentAway(view: StateView, task: Task, record: VolumeLocation): boolean {
  if (isPerNodeRecord(record)) return false;
  const home = holderOf(view, record);
  const added = requiredOf(task).filter(({ text }) => !record.user?.constraints.includes(text));
  return home !== undefined && !constraintsHold(added, home);
}

function writes(task: Task, volume: LocalVolume): boolean {
  return writtenVolumes(task).some(({ name }) => name === volume.name);
}

function isServiceCopy(view: StateView, record: VolumeLocation | undefined): boolean {
  return (
    record !== undefined && record.unused !== true && ownerOf(view, record)?.spec.mode.kind === 'replicated'
  );
}

/**
 * The {@link requiredData}, and for a job that wrote it also the copy of the service that it works on, if only another node
 * has one. Either could be the wrong one, so the job waits until a person abandons one.
 */
export function requiredCopies(view: StateView, task: Task, volume: LocalVolume): VolumeLocation[] {
  const [own, service] = [requiredData(view, task, volume), view.get('service', task.serviceId)];
  if (own === undefined) return [];
  if (service?.spec.mode.kind !== 'replicated-job' || volume.isPerSlot) return [own];
  const isShared = view
    .derived(volumeIndex)
    .records(volume.name)
    .some((one) => isServiceCopy(view, one) && holderOf(view, one) === holderOf(view, own));
  const followed = isShared ? undefined : dataOfOthers(view, service, task, volume.name);
  return followed !== undefined && isServiceCopy(view, followed) ? [own, followed] : [own];
}

/**
 * Required data that another service has under this volume name. If that service is gone, the task's may be the same
 * one renamed, and takes over its slots. Beside one that exists, constraints and further replicas ask for other copies.
 */
function dataOfOthers(
  view: StateView,
  service: Service,
  task: Task,
  name: string,
): VolumeLocation | undefined {
  const isFirst = task.slot <= 1 || service.spec.mode.kind === 'replicated-job';
  const records = view.derived(volumeIndex).records(name);
  const found = records.flatMap((any) => {
    if (any.user === undefined || any.user.service === service.spec.name) return [];
    const sameSlot = dataRecord(view, locationId(name, any.user.service, Math.max(1, task.slot)));
    const owner = ownerOf(view, any);
    const suits = (record: VolumeLocation | undefined): boolean => {
      if (record === undefined || !locatesData(view, record) || !isRequiredBy(view, service, record))
        return false;
      if (owner === undefined) return isFirst || record === sameSlot;
      const holder = holderOf(view, record);
      return isFirst && (holder === undefined || constraintsHold(requiredOf(task), holder));
    };
    const record = [sameSlot, any].find(suits);
    const rank = (owner?.spec.mode.kind === 'replicated' ? 0 : 2) + (record === sameSlot ? 0 : 1);
    return record === undefined ? [] : [{ record, rank }];
  });
  found.sort(
    (a, b) =>
      a.rank - b.rank || placedAt(b.record) - placedAt(a.record) || (a.record.id < b.record.id ? -1 : 1),
  );
  return found[0]?.record;
}

/**
 * Maintains the records of where local volumes are.
 *
 * - A record moves to another node only after a task has started there, so a failed attempt loses no location.
 * - Only a task newer than the recorded one moves it.
 * - A task that is placed away from its data is recorded together with that placement.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { NodeId, ServiceId, VolumeId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import {
  isPerNodeRecord,
  isRequiredData,
  type LocalVolume,
  localVolumes,
  localVolumeSources,
  locationId,
  removedId,
  volumeName,
  writtenVolumes,
} from '../../../model/placement/local-volumes.ts';
import {
  type ClusterNode,
  isNodeUp,
  type Service,
  STACK_LABEL,
  type Task,
  type VolumeLocation,
} from '../../../model/objects.ts';
import { hasRun, isDesired, isLive } from '../../../model/task-state.ts';
import type { Action } from '../../state/actions.ts';
import { type Plan, type PlanContext, serviceIds } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import {
  holderOf,
  isDeleted,
  isInForce,
  isRequiredBy,
  locatesData,
  ownerOf,
  placedAt,
  recordedVolumes,
  requiredData,
} from '../../state/volume-locations.ts';
import {
  currentHolder,
  existingVolumes,
  isSettled,
  leftAt,
  reportsVolume,
  volumeIndex,
  wasSetAside,
} from '../../state/volume-index.ts';
import { constraintsHold } from '../../../model/placement/constraint.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { type ManagedVolume, awaitsSettingAside } from '../../../model/volumes/objects.ts';
import { liveVolumes, namesVolume, openOperationOf } from '../../state/managed-volumes.ts';
import { possibleRivals } from '../../state/volume-doubts.ts';
import { isInDoubt } from '../../state/volume-holds.ts';
import { waitingTasks } from '../../state/waiting-tasks.ts';
import { requiredOf } from '../../../model/placement/requirements.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { hostnameOf } from '../../state/hostname.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { anonymousPrefix } from '../../../model/stack/project.ts';
import { anonymousRecord, slotRecord } from '../../state/anonymous-records.ts';
import { useOf } from '../../../model/volumes/data-use.ts';
import { isBindName, isHome } from '../../../model/volumes/directories.ts';

export function writeRecord(before: VolumeLocation | undefined, object: VolumeLocation): Action {
  return before === undefined
    ? { kind: 'create', table: 'volume', object }
    : { kind: 'update', table: 'volume', object, expect: before.meta.version };
}

export function deleteRecord({ id, meta }: VolumeLocation): Action {
  return { kind: 'delete', table: 'volume', id, expect: meta.version };
}

export function userOf(task: Task): NonNullable<VolumeLocation['user']> {
  return {
    taskId: task.id,
    service: task.serviceAnnotations.name,
    slot: task.slot,
    createdAt: task.meta.createdAt,
    constraints: task.spec.placement.constraints,
  };
}

/** A record's time never goes back, so that earlier tasks stay earlier even if a leader's clock does. */
function userAfter(task: Task, records: readonly (VolumeLocation | undefined)[]): ReturnType<typeof userOf> {
  const times = records.map((record) => record?.user?.createdAt ?? 0);
  return { ...userOf(task), createdAt: Math.max(task.meta.createdAt, ...times) };
}

function recordOf(view: StateView, volume: LocalVolume, task: Task, nodeId: NodeId): VolumeLocation {
  const { id, name, directory } = volume;
  const user = userAfter(task, [view.get('volume', id), view.get('volume', removedId(id))]);
  const place = { id, meta: NEW_META, nodeId, name, user, ...(directory && { directory }) };
  const service = view.get('service', task.serviceId);
  if (service === undefined) return place;
  const record = { ...place, ...optOutOf(view, service, name) };
  if (isRequiredBy(view, service, record)) return { ...record, required: true };
  // The data stays required if this record takes over from the slot's earlier one, or from a service that is gone.
  const former = requiredData(view, task, volume);
  return {
    ...record,
    required: former !== undefined && (ownerOf(view, former) ?? service).id === service.id,
  };
}

function displacement(task: Task, nodeId: NodeId, warning: string): NonNullable<VolumeLocation['displaced']> {
  return {
    taskId: task.id,
    serviceId: task.serviceId,
    service: task.serviceAnnotations.name,
    nodeId,
    warning,
  };
}

export function emptyStart(record: VolumeLocation, task: Task): NonNullable<VolumeLocation['displaced']> {
  const warning = `starts on an empty volume ${volumeName(record)}; its data was abandoned`;
  return displacement(task, task.nodeId as NodeId, warning);
}

/** Lets a task that is already on the record's node recreate the volume. */
export function recordEmptyStart(record: VolumeLocation, task: Task): Action {
  const displaced = emptyStart(record, task);
  return writeRecord(record, {
    ...record,
    nodeId: displaced.nodeId,
    user: userAfter(task, [record]),
    unused: true,
    displaced,
  });
}

/** The record changes for placing a task on a node. */
export function recordPlacement(view: StateView, task: Task, node: ClusterNode, nowMs: number): Action[] {
  const volumes = localVolumes(task);
  if (volumes.length === 0) return recordOutdatedCopy(view, task, node);
  const named = volumes.flatMap((volume) => {
    const before = view.get('volume', volume.id);
    const isKept = before !== undefined && isInForce(view, before);
    const hasData = before === undefined && surelyHas(view, node, volume.name);
    const record = isKept
      ? before
      : { ...recordOf(view, volume, task, node.id), ...(hasData ? {} : { unused: true as const }) };
    const warning = missingData(view, task, volume, node, nowMs);
    if (warning === null) return isKept ? [] : [writeRecord(before, record)];
    return [writeRecord(before, { ...record, displaced: displacement(task, node.id, warning) })];
  });
  return [...named, ...recordOutdatedCopy(view, task, node)];
}

/** A node's report may still list a volume that it has just set aside. */
function surelyHas(view: StateView, node: ClusterNode, name: string): boolean {
  if (!reportsVolume(node, name) || wasSetAside(view, name)) return false;
  return !liveVolumes(view, name).some(({ left }) => left?.nodeIds.includes(node.id));
}

/** Warns if the slot's anonymous volumes were abandoned, and the node has earlier ones. */
function recordOutdatedCopy(view: StateView, task: Task, node: ClusterNode): Action[] {
  if (!traitsOf(task.serviceAnnotations).keepsAnonymousVolumes) return [];
  const name = anonymousPrefix(task);
  const record = anonymousRecord(view, name);
  if (record?.abandoned !== true || !reportsVolume(node, name)) return [];
  const warning = missingData(view, task, { id: name as VolumeId, name, isPerSlot: true }, node, -Infinity);
  return warning === null
    ? []
    : [writeRecord(record, { ...record, displaced: displacement(task, node.id, warning) })];
}

/** A warning if a task on `node` will not see the volume's existing data; otherwise null. */
function missingData(
  view: StateView,
  task: Task,
  { id, name, directory }: LocalVolume,
  node: ClusterNode,
  nowMs: number,
): string | null {
  if (node.description.volumes?.other.includes(name) === true) return null;
  if (isHome(directory?.home, node) && isBindName(name)) return null;
  const isHere = reportsVolume(node, name);
  const lead = `starts on ${isHere ? 'another copy of' : 'an empty'} volume ${name}`;
  const own = view.get('volume', id);
  if (own !== undefined && own.unused !== true) {
    const holder = holderOf(view, own);
    if (holder === undefined) return null;
    if (holder.id !== node.id)
      return `${lead}; its data is on node ${holder.description.hostname}, to which a constraint can send the task back`;
    const mayCreate = !existingVolumes(view, { ...task, nodeId: node.id }).includes(name);
    return mayCreate && isDeleted(own, node, nowMs) ? `${lead}; the volume was removed from this node` : null;
  }
  const former = view.get('volume', removedId(id));
  if (former === undefined ? wasSetAside(view, name) : former.isSetAside) return null;
  if (former !== undefined) {
    if (isHere && (former.removedFrom === node.description.hostname || holderOf(view, former) === node))
      return null;
    return former.abandoned === true
      ? `${lead}; its data on ${former.removedFrom} was abandoned`
      : `${lead}; its data is on ${former.removedFrom}, which was removed from the cluster`;
  }
  if (isHere) return null;
  const index = view.derived(volumeIndex);
  const used = index.records(name).filter(({ unused }) => unused !== true);
  const holders = used.flatMap((record) => holderOf(view, record) ?? []);
  if (holders.some((holder) => holder.id === node.id)) return null;
  const others = own === undefined ? [...holders, ...index.reporters.get(name)] : holders;
  const [other] = others.map(({ description }) => description.hostname).toSorted();
  return other === undefined ? null : `${lead}; node ${other} has another volume of that name`;
}

/** A warning for each volume whose data the task was placed away from. */
export function volumeWarnings(view: StateView, task: Task): string[] {
  const named = recordedVolumes(view, task).map(({ id }) => view.get('volume', id));
  return [...named, slotRecord(view, task)].flatMap((record) => {
    const displaced = record?.displaced;
    return displaced?.taskId === task.id ? [displaced.warning] : [];
  });
}

/** Records which data is required, and the volumes of tasks that have started, also if an older manager placed them. */
export function planVolumeRecords(view: StateView, context: PlanContext): Plan {
  const actions = new Map<string, Action>();
  const planned = context.scope?.services ?? serviceIds(view);
  for (const serviceId of new Set([...planned, ...awaitedServices(view, context)])) {
    const service = view.get('service', serviceId);
    if (service === undefined) {
      for (const record of usedLate(view, serviceId)) {
        const { unused: _outdated, ...used } = record;
        actions.set(record.id, writeRecord(record, used));
      }
      continue;
    }
    for (const record of mountedRecords(view, service)) {
      if (record.isLeftover) {
        actions.set(record.id, deleteRecord(record));
        continue;
      }
      const required = isRequiredBy(view, service, record);
      const isKept = required && service.spec.task.placement.volumeAffinity === 'preferred';
      const { keptAtSpecVersion: _earlier, isOptedOut: _stated, ...rest } = record;
      const next = {
        ...rest,
        required,
        ...optOutOf(view, service, volumeName(record)),
        ...(isKept && { keptAtSpecVersion: service.specVersion }),
      };
      if (!deepEqual(record, next) && !actions.has(record.id))
        actions.set(record.id, writeRecord(record, next));
    }
    for (const [record, next] of withFormerUses(view, service))
      actions.set(record.id, writeRecord(record, next));
    for (const record of leftovers(view, service)) actions.set(record.id, writeRecord(undefined, record));
    for (const task of lastStarted(view, service)) {
      for (const volume of recordedVolumes(view, task)) {
        const action = recordStart(view, volume, task);
        if (action === null) continue;
        actions.set(volume.id, action);
        const id = removedId(volume.id);
        if (view.get('volume', id) !== undefined)
          actions.set(id, { kind: 'delete', table: 'volume', id, expect: null });
      }
    }
  }
  for (const task of view.derived(waitingTasks).pending.values()) {
    for (const volume of localVolumes(task)) {
      const record = actions.has(volume.id) ? null : awaitedData(view, volume, task);
      if (record !== null) actions.set(volume.id, writeRecord(undefined, record));
    }
  }
  return { actions: [...actions.values()], wakeAt: null, notes: [] };
}

/** The records that still count as unused, although a task that has outlasted its service has started on them. */
function usedLate(view: StateView, serviceId: ServiceId): VolumeLocation[] {
  return view
    .tasksOfService(serviceId)
    .filter(hasRun)
    .flatMap((task) =>
      recordedVolumes(view, task)
        .flatMap(({ id }) => view.get('volume', id) ?? [])
        .filter((one) => one.unused === true && one.nodeId === task.nodeId && isNews(view, task, one, false)),
    );
}

function optOutOf(view: StateView, service: Service, name: string): Pick<VolumeLocation, 'isOptedOut'> {
  const isOptedOut = service.spec.volumePolicies?.some(
    ({ noBackup, source }) => noBackup && namesVolume(view, service, source, name),
  );
  return isOptedOut ? { isOptedOut } : {};
}

function needsRecords({ spec }: Pick<Service, 'spec'>): boolean {
  const { volumeAffinity, directories } = spec.task.placement;
  return !isGlobal({ spec }) || volumeAffinity === 'required' || directories !== undefined;
}

/** The changes of the records of a stack's service that is being removed. Its next version is compared with them. */
function withFormerUses(view: StateView, service: Service): [VolumeLocation, VolumeLocation][] {
  const { spec, meta, pendingDelete } = service;
  const stack = spec.labels[STACK_LABEL];
  if (!pendingDelete || stack === undefined || isOneOff(spec) || !clusterSupports(view, 'formerUses'))
    return [];
  const records = view.derived(volumeIndex).ofService.get(spec.name);
  return records.flatMap((record) => {
    const { formerUse, ...rest } = record;
    // It may be about a later service of this name.
    if (formerUse !== undefined && record.meta.version > meta.version) return [];
    const use = useOf(spec, volumeName(record));
    const next = { ...rest, ...(use && { formerUse: { ...use, stack } }) };
    return deepEqual(record, next) ? [] : [[record, next]];
  });
}

/** New records for a service that is being removed, and of whose data only its tasks tell. */
function leftovers(view: StateView, service: Service): VolumeLocation[] {
  if (!service.pendingDelete || needsRecords(service) || !clusterSupports(view, 'anonymousVolumes'))
    return [];
  if (view.byName('service', service.spec.name)?.pendingDelete === false) return [];
  return [...view.tasksOfService(service.id)].filter(hasRun).flatMap((task) => {
    const node = view.get('node', task.nodeId);
    return recordedVolumes(view, task).flatMap(({ id, name }): VolumeLocation[] => {
      if (node === undefined || !reportsVolume(node, name)) return [];
      if (view.get('volume', id) ?? view.get('volume', removedId(id))) return [];
      if (!writtenVolumes(task).some((one) => one.name === name)) return [];
      const record = { id, meta: NEW_META, nodeId: node.id, name, user: userOf(task), required: false };
      return [{ ...record, isLeftover: true, ...optOutOf(view, service, name) }];
    });
  });
}

/** The deferred services whose tasks may have created data that a pending task mounts. The scheduler does not wait for their turn. */
function awaitedServices(view: StateView, { scope }: PlanContext): Iterable<ServiceId> {
  if (scope === undefined || scope.deferred.size === 0) return [];
  const [ids, names] = [new Set<ServiceId | undefined>(), new Set<string>()];
  for (const task of view.derived(waitingTasks).pending.values()) {
    for (const { id, name } of localVolumes(task)) {
      names.add(name);
      if (view.get('volume', id) === undefined) ids.add(task.serviceId);
    }
  }
  for (const record of [...names].flatMap((name) => view.derived(volumeIndex).records(name))) {
    if (isSettled(record)) continue;
    ids.add(view.get('task', record.user?.taskId ?? '')?.serviceId).add(record.displaced?.serviceId);
  }
  return scope.deferred.intersection(ids);
}

/** A record for required data that is older than its service, while the first task waits for the one node that has it. */
function awaitedData(view: StateView, volume: LocalVolume, task: Task): VolumeLocation | null {
  const index = view.derived(volumeIndex);
  if (task.nodeId !== '' || (task.slot > 1 && !volume.isPerSlot) || index.records(volume.name).length > 0)
    return null;
  const [node, other] = index.reporters
    .get(volume.name)
    .filter((one) => constraintsHold(requiredOf(task), one));
  if (node === undefined || other !== undefined) return null;
  const record = recordOf(view, volume, task, node.id);
  return isRequiredData(record) ? record : null;
}

/** The service's records, of any slot, whose volumes its spec may still mount. */
function mountedRecords(view: StateView, { spec, pendingDelete }: Service): VolumeLocation[] {
  const sources = localVolumeSources(spec.task);
  if (sources.length === 0 || pendingDelete) return [];
  const hasTemplate = sources.some((source) => source.includes('{{'));
  const records = view.derived(volumeIndex).ofService.get(spec.name);
  return records.filter(
    (one) => one.abandoned !== true && (hasTemplate || sources.includes(volumeName(one))),
  );
}

/**
 * The newest task of each slot that has started, after the others that still run: a leader's clock may have gone back.
 * A global service's tasks never move, so only `required` ones count.
 */
function lastStarted(view: StateView, { id, spec }: Service): Iterable<Task> {
  const isPerNode = isGlobal({ spec });
  // A task of an earlier spec may report its start after the service has given up its last volume.
  const awaitsReport = view
    .derived(volumeIndex)
    .ofService.get(spec.name)
    .some(({ unused }) => unused);
  if (!needsRecords({ spec }) || (localVolumeSources(spec.task).length === 0 && !awaitsReport)) return [];
  const slots = new Map<number | string, Task>();
  const running = new Set<Task>();
  for (const task of view.tasksOfService(id)) {
    if (!hasRun(task) || view.get('node', task.nodeId) === undefined) continue;
    if (isDesired(task) && runsNow(view, task)) running.add(task);
    const slot = isPerNode ? task.nodeId : task.slot;
    const known = slots.get(slot);
    const order =
      known === undefined ? 1 : task.meta.createdAt - known.meta.createdAt || (task.id < known.id ? -1 : 1);
    if (order > 0) slots.set(slot, task);
  }
  const newest = new Set(slots.values());
  return [...running.difference(newest), ...newest];
}

function recordStart(view: StateView, volume: LocalVolume, task: Task): Action | null {
  const before = view.get('volume', volume.id);
  const former = view.get('volume', removedId(volume.id));
  const known = before?.isLeftover ? undefined : (before ?? former);
  const hasOtherPath =
    before?.nodeId === task.nodeId &&
    !deepEqual(before.directory, volume.directory) &&
    (placedAt(before) < task.meta.createdAt || before.user?.taskId === task.id);
  if (known !== undefined && !hasOtherPath && !isNews(view, task, known, former !== undefined)) return null;
  const { displaced, leftBy } = before ?? {};
  const record = recordOf(view, volume, task, task.nodeId as NodeId);
  return writeRecord(before, { ...record, ...(displaced && { displaced }), ...(leftBy && { leftBy }) });
}

export function runsNow(view: StateView, task: Task): boolean {
  const node = view.get('node', task.nodeId);
  return isLive(task) && node !== undefined && isNodeUp(node);
}

/** Whether the task runs, or has run since the record was written for one that is no longer wanted. */
function hasTakenOver(view: StateView, task: Task, { user, meta }: VolumeLocation): boolean {
  if (isDesired(task) && runsNow(view, task)) return true;
  const named = view.get('task', user?.taskId ?? '');
  return (
    named !== undefined &&
    !isDesired(named) &&
    task.specVersion >= named.specVersion &&
    task.meta.version > meta.version
  );
}

/** Whether the task writes the record's data and its service requires that, while the record's own service does not. */
function insistsOn(view: StateView, task: Task, record: VolumeLocation): boolean {
  const [service, owner] = [view.get('service', task.serviceId), ownerOf(view, record)];
  if (service?.pendingDelete !== false) return false;
  if (owner === undefined ? record.required !== false : isRequiredBy(view, owner, record)) return false;
  return (
    writtenVolumes(task).some(({ name }) => name === volumeName(record)) &&
    isRequiredBy(view, service, { ...record, required: false })
  );
}

/** Whether the start of the task adds to what `known` says. Old tasks stay in the history, and must not undo it. */
function isNews(view: StateView, task: Task, known: VolumeLocation, hasFormer: boolean): boolean {
  const ageMs = placedAt(known) - task.meta.createdAt;
  // After a leader's clock went back, the task that was placed away from the data looks older than the record.
  const isDisplaced = known.displaced?.taskId === task.id && isDesired(task) && runsNow(view, task);
  if (known.nodeId !== task.nodeId) return ageMs < 0 || isDisplaced;
  if (known.abandoned === true) {
    // A task with a preset node gets no record when it is placed, and may have ended already.
    if (ageMs < 0 && task.meta.createdAt > known.meta.updatedAt) return true;
    return runsNow(view, task);
  }
  if (known.user === undefined) return true;
  // After a leader's clock went back, a successor looks older than the task that the record names.
  if (known.unused === true && hasTakenOver(view, task, known)) return true;
  if (known.unused === true || hasFormer) return ageMs < 0 || known.user.taskId === task.id;
  if (known.user.service === task.serviceAnnotations.name) return false;
  if (insistsOn(view, task, known)) return true;
  // A renamed service takes over the volumes of its slots.
  return ageMs < 0 && ownerOf(view, known) === undefined;
}

/** Moves a record to its {@link removedId}, unless it is there already. */
export function retireRecord(
  view: StateView,
  record: VolumeLocation,
  end: Pick<VolumeLocation, 'removedFrom' | 'machine' | 'abandoned' | 'isSetAside' | 'displaced'>,
): Action[] {
  if (record.removedFrom !== undefined) return [writeRecord(record, { ...record, ...end })];
  const { displaced: _last, unused: _unknown, ...rest } = record;
  const id = removedId(record.id);
  return [
    deleteRecord(record),
    writeRecord(view.get('volume', id), { ...rest, id, name: volumeName(record), ...end }),
  ];
}

/** Notes that a volume without local data was abandoned. The audit log and idempotency keys go by this write. */
export function recordReleasedClaim(view: StateView, name: string, holder: Task): Action {
  const id = removedId(locationId(name, '', 0));
  const nodeId = holder.nodeId as NodeId;
  const removedFrom = hostnameOf(view, nodeId);
  return writeRecord(view.get('volume', id), {
    id,
    meta: NEW_META,
    nodeId,
    name,
    removedFrom,
    abandoned: true,
  });
}

/** The effect of removing a node on its volume records. */
export interface VolumeRemoval {
  readonly actions: readonly Action[];
  /** Records of the data that leaves the cluster with the node. */
  readonly left: readonly VolumeLocation[];
}

/** After a recovery, removing a node that may have newer data chooses the owner's. Its machine must set its own aside. */
function isUnchosen(view: StateView, volume: ManagedVolume, node: ClusterNode): boolean {
  if (!volume.isUnconfirmed || currentHolder(view, node, volume.name).id !== node.id) return false;
  const operation = openOperationOf(view, volume.id);
  if (operation?.toNode === node.id && isInDoubt(view, operation)) return true;
  return possibleRivals(view, volume).some(({ id }) => id === node.id);
}

/** Transfers the node's records to its machine if that has rejoined, and retires the rest. */
export function removeNodeVolumes(view: StateView, node: ClusterNode): VolumeRemoval {
  const actions: Action[] = [];
  const left: VolumeLocation[] = [];
  const { hostname, volumes } = node.description;
  const loss = leftAt(view, node) ?? (clusterSupports(view, 'joinOrder') && { lostIndex: view.index + 1 });
  const machine = { engineId: volumes?.engineId ?? '', ...loss };
  for (const record of view.all('volume')) {
    if (record.nodeId !== node.id || record.removedFrom !== undefined) continue;
    const holder = currentHolder(view, node, volumeName(record));
    if (holder !== node) actions.push(writeRecord(record, { ...record, nodeId: holder.id }));
    // A task that was sent to the node may have started without reporting it. No global task outlives its node.
    else if (
      !isPerNodeRecord(record) &&
      locatesData(view, record) &&
      (record.unused !== true || isRequiredData(record))
    ) {
      left.push(record);
      actions.push(...retireRecord(view, record, { removedFrom: hostname, machine }));
    } else actions.push({ kind: 'delete', table: 'volume', id: record.id, expect: null });
  }
  for (const volume of view.all('managedVolume')) {
    const isRival = isUnchosen(view, volume, node);
    if ((volume.removed && !awaitsSettingAside(volume)) || (volume.nodeId !== node.id && !isRival)) continue;
    const own = { hostname, lostAt: volume.meta.createdAt, ...machine };
    const object = {
      ...volume,
      ...(isRival && { formerNodes: [...new Set([...volume.formerNodes, node.id])] }),
      formerMachines: { ...volume.formerMachines, [node.id]: own },
    };
    actions.push({ kind: 'update', table: 'managedVolume', object, expect: volume.meta.version });
  }
  return { actions, left };
}

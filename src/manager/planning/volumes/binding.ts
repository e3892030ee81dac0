/**
 * Restricts a task to the nodes that hold its local volumes, and decides how long it waits for them (ADR 33).
 *
 * - A node that has the task's data and passes the filters gets the task.
 * - The wait counts from the task's creation, so a new leader continues it.
 * - The affinity is read from the service, so a change also applies to tasks that are already waiting.
 */
import { assertNever } from '../../../base/assert.ts';
import { constraintsHold } from '../../../model/placement/constraint.ts';
import {
  abandonAdvice,
  deletedVolumeText,
  fallbackAdvice,
  isAnonymousRecord,
  lastingSources,
  localVolumes,
  locationId,
  sharesLocalVolume,
  VOLUME_WAIT_MS,
  volumeName,
  writtenVolumes,
} from '../../../model/placement/local-volumes.ts';
import { isNodeUp, type Task, type VolumeLocation } from '../../../model/objects.ts';
import { requiredOf } from '../../../model/placement/requirements.ts';
import { lacksRuntime } from '../../../model/slots/slot-state.ts';
import { isStoppedBySwarmd } from '../../../model/status/task-codes.ts';
import { activateCommand } from '../../../model/summary/node.ts';
import { hasExited, holdsPlace, isDesired, isReleased } from '../../../model/task-state.ts';
import { claimIndex, claimKeys } from '../../state/claim-index.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import type { PlanTime } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { anonymousPrefix, LEAVE_ANONYMOUS_ADVICE, PIN } from '../../../model/stack/project.ts';
import { hasKnownPast, lastUser } from '../../state/anonymous-volumes.ts';
import { constraintsOf } from '../scheduler/filters.ts';
import { keeperFor } from '../../state/kept-containers.ts';
import { preparePipeline } from '../scheduler/pipeline.ts';
import { type NodeInfo, tasksOf } from '../scheduler/node-info.ts';
import type { Clause } from '../scheduler/refusal.ts';
import { clusterUsage } from '../scheduler/usage.ts';
import {
  hasAbandonedRecord,
  hasRetiredRecord,
  holderIdOf,
  holderOf,
  placedAt,
} from '../../state/volume-locations.ts';
import { currentHolder, volumeIndex } from '../../state/volume-index.ts';
import { isOutdatedOn, managedFor, mayReturnTo } from '../../state/volume-holds.ts';
import { liveVolumes, liveVolumesOn, volumesByKey } from '../../state/managed-volumes.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { dataOf, homeOf, recordedPlace, type TaskData } from '../../state/task-data.ts';
import { comebackOf } from '../../state/volume-conditions.ts';
import { doubtText } from '../../state/volume-doubts.ts';
import { awaitsHostsText } from '../../../model/status/texts.ts';
import { nodeFlag } from '../../state/volume-commands.ts';
import { unclaimedBy } from '../../state/node-named.ts';
import { formerWriters } from '../../state/former-writers.ts';

const CHOICE = 'to choose, constrain the service to one of these nodes';

/** The nodes that a task is currently restricted to. */
export interface VolumeBinding {
  /** The volumes that cause the restriction. */
  readonly names: readonly string[];
  /** The nodes that hold their data. */
  readonly holders: readonly NodeInfo[];
  /** The holders that have all the data. Empty if required volumes are on different nodes, or on none. */
  readonly nodes: ReadonlySet<NodeInfo>;
  /** When the task stops waiting; null: never. */
  readonly untilMs: number | null;
  /** The task only prefers these nodes, so its sharing group does not wait for them either. */
  readonly neverWaits?: true;
  /** For required data: what the task waits for, and how to go on. */
  readonly reason?: string;
  /** The nodes whose return `reason` waits for. */
  readonly awaitedIds?: readonly string[];
  /** `reason` names a command on a volume that ends the wait. */
  readonly hasRemedy?: boolean;
}

/** Whether the task would not wait for its nodes any longer, so that its sharing group may go elsewhere. */
export function isWaitOver({ neverWaits, untilMs }: VolumeBinding, nowMs: number): boolean {
  return neverWaits === true || (untilMs ?? Infinity) <= nowMs;
}

/** Data that a location record describes. */
type RecordedData = TaskData & { readonly record: VolumeLocation };

function isRecorded(data: TaskData): data is RecordedData {
  return data.record !== undefined;
}

function recordedNamed(data: readonly TaskData[]): RecordedData[] {
  return data.filter(isRecorded).filter(({ kind }) => kind === 'named');
}

function homeInfo(view: StateView, data: TaskData): NodeInfo | undefined {
  return view.derived(clusterUsage).get(homeOf(data)?.id ?? '');
}

function holderInfo(view: StateView, record: VolumeLocation): NodeInfo | undefined {
  return view.derived(clusterUsage).get(holderOf(view, record)?.id ?? '');
}

/** Whether moving the task would take it away from its data. */
export function hasHome(view: StateView, task: Task): boolean {
  return dataOf(view, task).some((data) => homeOf(data) !== undefined);
}

/** Whether the placement of the task may differ from that of the other tasks of its service. */
export function hasKnownVolumes(view: StateView, task: Task): boolean {
  if (traitsOf(task.serviceAnnotations).keepsAnonymousVolumes || managedFor(view, task).length > 0)
    return true;
  if (unclaimedBy(view, task).length > 0) return true;
  return localVolumes(task).some(({ name, isPerSlot }) => isPerSlot || view.derived(volumeIndex).has(name));
}

/**
 * The task's restriction at this time; null if it may go anywhere. Tasks of global services are never
 * restricted. The first of these decides: a managed volume that is held or unused, required data, the slot's
 * own data, and data of the same name that the slot could take over.
 * @param isWaitOnly leaves out the nodes that the task prefers for their data, but would not wait for.
 */
export function volumeBinding(
  view: StateView,
  task: Task,
  time: PlanTime,
  isWaitOnly = false,
): VolumeBinding | null {
  if (!hasKnownVolumes(view, task)) return null;
  const { mode, task: spec = task.spec } = view.get('service', task.serviceId)?.spec ?? {};
  if (mode?.kind === 'global' || mode?.kind === 'global-job') return null;
  const search = { view, task, time, isWaitOnly, isRequired: spec.placement.volumeAffinity === 'required' };
  return preferKeptContainer(search, bindToData(search, mode?.kind === 'replicated-job'));
}

/** Of the nodes that its volumes allow, a task prefers the node of its slot's container. */
function preferKeptContainer(search: Search, binding: VolumeBinding | null): VolumeBinding | null {
  const { view, task } = search;
  const info = view.derived(clusterUsage).get(keeperFor(view, task)?.nodeId ?? '');
  if (info === undefined || binding?.nodes.has(info) === false || !canTake(search, [info])) return binding;
  const wait = binding ?? { names: [], untilMs: null, neverWaits: true };
  return { ...wait, holders: [info], nodes: new Set([info]) };
}

function bindToData(search: Search, isJob: boolean): VolumeBinding | null {
  const { view, task, time } = search;
  const data = dataOf(view, task, time.nowMs);
  const required = recordedNamed(data).filter(({ isRequired }) => isRequired);
  const managed = bindToManaged(view, data, required);
  if (managed !== null) return managed;
  const volumes = localVolumes(task);
  const anonymous = hasAbandonedRecord(view, volumes) ? null : bindToAnonymous(search, data);
  // They count as required, so another service's volume, once it is mounted too, does not draw the task away.
  if (
    anonymous?.untilMs === null &&
    required.every(({ record }) => record.user?.service !== task.serviceAnnotations.name)
  )
    return required.length === 0
      ? unlessAmbiguous(search, data, anonymous)
      : bindBoth(bindRequired(search, required), anonymous);
  if (required.length > 0) return bindRequired(search, required);
  // A job, such as a backup, follows the data of the service it works on.
  const shared = isJob ? bindToOtherServices(search, () => true) : null;
  // Further replicas that share a volume name are expected to get their own copies.
  const mayWait: MayWait = ({ isPerSlot }) =>
    (task.slot <= 1 || isPerSlot) && !hasRetiredRecord(view, volumes);
  return shared ?? bindToOptional(search, data, mayWait, anonymous);
}

/** Whether the task waits for a copy of this volume that is not its own. */
type MayWait = (volume: { readonly isPerSlot: boolean }) => boolean;

interface Search {
  readonly view: StateView;
  readonly task: Task;
  readonly time: PlanTime;
  readonly isWaitOnly: boolean;
  readonly isRequired: boolean;
}

/**
 * Binds a task that requires no data: to its slot's most recently placed volume, or else to one of the same
 * name.
 */
function bindToOptional(
  search: Search,
  data: readonly TaskData[],
  mayWait: MayWait,
  anonymous: VolumeBinding | null,
): VolumeBinding | null {
  // The machine of a removed node may have rejoined. The slot finds that data through the node's report.
  const homes = recordedNamed(data)
    .filter((one) => one.record.removedFrom === undefined && homeOf(one) !== undefined)
    .sort((a, b) => placedAt(b.record) - placedAt(a.record));
  if (homes.length > 0) return bindPreferred(search, homes) ?? bindToOtherServices(search, () => false);
  return bindToOtherServices(search, mayWait) ?? bindToReporters(search, mayWait) ?? anonymous;
}

/** A managed volume that binds its task whatever the affinity. */
interface ManagedTie {
  readonly name: string;
  readonly nodeId: string;
  /** What the task waits for; absent if it may start. */
  readonly reason?: string;
  readonly hasRemedy?: boolean;
}

function managedTie({ name, place, isUnused }: TaskData): ManagedTie | null {
  switch (place.kind) {
    case 'moving': {
      const { volume, operation } = place;
      const reason = `waiting for the ${operation} of volume ${volume.name} of node ${volume.hostname}`;
      return { name: volume.name, nodeId: volume.nodeId, reason };
    }
    case 'unconfirmed':
      return {
        name: place.volume.name,
        nodeId: place.volume.nodeId,
        reason: doubtText(place.doubt),
        hasRemedy: place.doubt.reason !== 'Pending' || place.doubt.mayAccept === true,
      };
    case 'at':
      return isUnused ? { name, nodeId: place.node.id } : null;
    case 'none':
    case 'lost':
      return null;
    default:
      return assertNever(place);
  }
}

/**
 * Whether the operation may concern anonymous volumes that the slot has left behind, and so must not draw the
 * task to them. A task does wait for a restore or a failover, which are meant to give it data.
 */
function mayHoldOutdatedCopy({ kind, place }: TaskData, data: readonly TaskData[]): boolean {
  if (kind !== 'anonymous' || place.kind !== 'moving') return false;
  if (place.operation === 'restore' || place.operation === 'failover') return false;
  const homes = data.flatMap(
    (one) => (one.kind === 'anonymous' && (homeOf(one)?.id ?? one.record?.nodeId)) || [],
  );
  return homes.some((id) => id !== place.volume.nodeId);
}

function bindToManaged(
  view: StateView,
  data: readonly TaskData[],
  required: readonly RecordedData[],
): VolumeBinding | null {
  for (const one of data) {
    const tie = managedTie(one);
    if (tie === null || mayHoldOutdatedCopy(one, data)) continue;
    // Required data on another node decides instead. Only an unused volume has no record that would show the
    // split.
    const apart = required.filter(({ record }) => record.nodeId !== tie.nodeId);
    if (apart.length > 0 && one.isUnused !== true) continue;
    const infos = [view.derived(clusterUsage).get(tie.nodeId), ...apart.map((it) => homeInfo(view, it))];
    const holders = [...new Set(infos)].flatMap((info) => info ?? []);
    const names = [tie.name, ...apart.map(({ name }) => name)];
    const binding = { names, holders, nodes: new Set(apart.length === 0 ? holders : []), untilMs: null };
    return tie.reason === undefined
      ? binding
      : { ...binding, reason: tie.reason, hasRemedy: tie.hasRemedy === true };
  }
  return null;
}

function bindRequired(search: Search, required: readonly RecordedData[]): VolumeBinding {
  const records = required.map(({ record }) => record);
  const holders = [...new Set(required.flatMap((data) => homeInfo(search.view, data) ?? []))];
  const [loss] = required.flatMap((data) => describeLoss(search.view, data) ?? []);
  const nodes = new Set(holders.length === 1 && loss === undefined ? holders : []);
  const binding = { names: [...new Set(records.map(volumeName))], holders, nodes, untilMs: null };
  // Giving up data is no advice for a node that is merely full.
  if (
    loss === undefined &&
    [...nodes].some(({ takesTasks, node }) => takesTasks || mayReturnTo(search.view, search.task, node))
  )
    return binding;
  // A project's own pin follows its data.
  const pin = requiredOf(search.task).find(
    ({ pinnedTo, text }) => pinnedTo?.length === 1 && !text.startsWith(PIN),
  );
  const isPinned = pin !== undefined && holders.every(({ node }) => pin.holds(node));
  const first = isPinned ? `before you use another node, change the constraint ${pin.text}; ` : '';
  return {
    ...binding,
    ...(loss ?? waitWithAdvice(binding, first + adviceFor(search.view, records))),
    hasRemedy: true,
  };
}

type Wait = Pick<VolumeBinding, 'reason' | 'awaitedIds'>;

function waitWithAdvice(binding: VolumeBinding, advice: string): Wait {
  const reason = [describeWait(binding), ...binding.holders.flatMap(returnAdvice).slice(0, 1), advice].join(
    '; ',
  );
  return { reason, awaitedIds: awaitedIdsOf(binding) };
}

/** How to make a node take tasks again; nothing if it does. */
function returnAdvice({ node }: NodeInfo): string[] {
  const { hostname } = node.description;
  const activate = `run "${activateCommand(hostname)}"`;
  const isActive = node.spec.availability === 'active';
  if (isNodeUp(node)) return isActive ? [] : [`to use ${hostname} again, ${activate}`];
  return [`to keep all the data, bring ${hostname} back online${isActive ? '' : `, and ${activate}`}`];
}

/**
 * The remedies without the data's node. Giving the data up comes last.
 * @param isLost no node has the data, so it cannot move.
 */
function adviceFor(view: StateView, records: readonly VolumeLocation[], isLost = false): string {
  const [better = ''] = records.flatMap((record) => {
    // These commands take the full name of an anonymous volume.
    const name = liveVolumesOn(view, volumeName(record), record.nodeId)[0]?.name ?? volumeName(record);
    const node = holderOf(view, record);
    const comeback = comebackOf(view, name, record.nodeId);
    if (isLost || node === undefined || !isNodeUp(node))
      return comeback === undefined ? [] : `${fallbackAdvice(comeback.from, comeback.command)}; `;
    if (comeback === undefined && isAnonymousRecord(record)) return [];
    return `to move the data to another node, run "swarmd volume move ${name} NODE${nodeFlag(view, { name, nodeId: node.id })}"; `;
  });
  const places = records.map((one) => ({
    name: volumeName(one),
    nodeId: holderIdOf(view, one),
  }));
  const isOneNode = new Set(places.map(({ nodeId }) => nodeId)).size === 1;
  const flag = isOneNode ? places.map((one) => nodeFlag(view, one)).find(Boolean) : '';
  return better + abandonAdvice([...new Set(records.map(volumeName))], flag);
}

function bindBoth(named: VolumeBinding, anonymous: VolumeBinding): VolumeBinding {
  if (named.nodes.isSubsetOf(anonymous.nodes)) return named;
  if (anonymous.holders.length === 0) return anonymous;
  const binding = {
    names: [...named.names, ...anonymous.names],
    holders: [...named.holders, ...anonymous.holders],
    nodes: new Set<NodeInfo>(),
    untilMs: null,
  };
  return {
    ...binding,
    reason: `${describeWait(binding)}; ${CHOICE}`,
  };
}

/** Why no node of the cluster has the data; null if one has. */
function describeLoss(view: StateView, { name, record, place }: RecordedData): Wait | null {
  const loss = recordedPlace(place);
  if (loss.kind !== 'lost') return null;
  switch (loss.cause) {
    case 'deleted':
      return {
        reason: deletedVolumeText(
          name,
          `node ${loss.node.description.hostname}`,
          nodeFlag(view, { name, nodeId: loss.node.id }),
        ),
      };
    case 'rejoined-without': {
      const lead = `waiting for volume ${name}, without which node ${loss.node.description.hostname} has rejoined`;
      return {
        reason: `${lead}; to keep all the data, put the volume back on that node; ${adviceFor(view, [record], true)}`,
      };
    }
    case 'node-removed': {
      const lead = awaitsHostsText([record.removedFrom ?? record.nodeId], [name]);
      const reason = `${lead} and was removed; to keep all the data, join that machine again; ${adviceFor(view, [record])}`;
      return { reason, awaitedIds: [record.nodeId] };
    }
    default:
      return assertNever(loss);
  }
}

/** Binds to the node of the first of `homes`. */
function bindPreferred(search: Search, homes: readonly RecordedData[]): VolumeBinding | null {
  const { view, task, time } = search;
  const [first] = homes;
  const info = first && homeInfo(view, first);
  if (first === undefined || info === undefined) return null;
  const { record } = first;
  const names = homes.filter((home) => homeInfo(view, home) === info).map(({ name }) => name);
  const binding = {
    names,
    holders: [info],
    nodes: new Set([info]),
    untilMs: surelyDueAt(task.meta.createdAt, VOLUME_WAIT_MS, time),
  };
  // A new constraint that excludes the node is a request to move. A node that lost a label is not.
  const added = task.spec.placement.constraints.filter((one) => !record.user?.constraints.includes(one));
  if (!constraintsHold(constraintsOf(added), info.node)) return null;
  if (info.node.spec.moveVolumes === true) return { ...binding, untilMs: null };
  if (time.nowMs < binding.untilMs || canTake(search, binding.holders)) return binding;
  // The node is only busy until the predecessor has stopped, so wait without a deadline.
  return info.takesTasks && stoppingUser(view, task, info) !== undefined
    ? { ...binding, untilMs: null }
    : null;
}

/** Binds to the data of other services that use the same volume name, preferring the same slot. */
function bindToOtherServices(search: Search, mayWait: MayWait): VolumeBinding | null {
  const { view, task } = search;
  const found = localVolumes(task).flatMap(({ name, isPerSlot }) =>
    view
      .derived(volumeIndex)
      .records(name)
      .flatMap((record) => {
        const { user } = record;
        if (user === undefined || user.service === task.serviceAnnotations.name) return [];
        const info = destinationOf(view, record) ?? holderInfo(view, record);
        if (info === undefined || !isCandidate(task, info, isPerSlot)) return [];
        const mode = view.byName('service', user.service)?.spec.mode.kind;
        const sameSlot = view.get('volume', locationId(name, user.service, Math.max(1, task.slot)));
        const rank = (mode === 'replicated' ? 0 : 2) + (sameSlot?.nodeId === record.nodeId ? 0 : 1);
        return [{ name, info, isPerSlot, rank }];
      }),
  );
  const best = found.reduce((lowest, { rank }) => Math.min(lowest, rank), Infinity);
  const copies = found.filter(({ rank }) => rank === best);
  return bindToCopies(search, copies, found.some(mayWait));
}

/** The node on which a record's task is about to start without its data. */
function destinationOf(view: StateView, { displaced }: VolumeLocation): NodeInfo | undefined {
  const task = view.get('task', displaced?.taskId ?? '') ?? null;
  return holdsPlace(task) && isDesired(task) ? view.derived(clusterUsage).get(task.nodeId) : undefined;
}

/**
 * Binds to volumes that nodes report but no record covers: created manually, by another orchestrator, or before a
 * rejoin.
 */
function bindToReporters(search: Search, mayWait: MayWait): VolumeBinding | null {
  const { view, task } = search;
  const usage = view.derived(clusterUsage);
  const found = localVolumes(task).flatMap(({ name, id, isPerSlot }) => {
    // Attempts that never started leave empty volumes behind.
    if (view.get('volume', id)?.unused === true) return [];
    const reporters = view.derived(volumeIndex).reporters.get(name);
    return reporters.flatMap((node) => {
      if (volumesByKey(view, name).some((one) => isOutdatedOn(view, one, node.id))) return [];
      const info = usage.get(node.id);
      return info !== undefined && isCandidate(task, info, isPerSlot) ? [{ name, info, isPerSlot }] : [];
    });
  });
  return bindToCopies(search, found, found.some(mayWait));
}

/** Binds a project's task to the anonymous volumes of its slot, unless a constraint excludes their node. */
function bindToAnonymous(search: Search, data: readonly TaskData[]): VolumeBinding | null {
  const { view, task } = search;
  const copies = data.filter(({ kind }) => kind === 'anonymous');
  const [first] = copies;
  if (first === undefined) return null;
  const { isRequired } = first;
  if (isRequired && isRecorded(first)) return bindRequired(search, [first]);
  const copiesOn = (nodeId: string): { name: string; info: NodeInfo }[] => {
    const info = view.derived(clusterUsage).get(nodeId);
    return info !== undefined && constraintsHold(requiredOf(task), info.node)
      ? [{ name: `${anonymousPrefix(task)}-*`, info }]
      : [];
  };
  const last = lastUser(view, task);
  const ranOn = view.get('node', last?.nodeId ?? '');
  // Its machine may have rejoined since.
  const lastId = ranOn === undefined ? '' : currentHolder(view, ranOn, anonymousPrefix(task)).id;
  const reported = copies.flatMap((one) => copiesOn(homeOf(one)?.id ?? ''));
  if (reported.length > 0) {
    const latest = reported.filter(({ info }) => info.node.id === lastId);
    const binding = bindToCopies({ ...search, isRequired }, latest.length > 0 ? latest : reported, true);
    if (binding === null || !isRequired || !binding.holders.every((info) => isAwayFor(info, task)))
      return binding;
    return {
      ...binding,
      ...waitWithAdvice(binding, LEAVE_ANONYMOUS_ADVICE),
    };
  }
  // A report takes seconds, and omits the volumes of a task from before the project's label or the node's upgrade.
  if (last === undefined) return null;
  const mayHaveData =
    hasExited(last) ||
    isStoppedBySwarmd(last.status) ||
    !traitsOf(last.serviceAnnotations).keepsAnonymousVolumes ||
    last.specVersion !== task.specVersion;
  return mayHaveData ? bindToCopies({ ...search, isRequired: false }, copiesOn(lastId), false) : null;
}

/**
 * A slot that has changed nodes has anonymous volumes on each. Its record or its tasks tell which are
 * current.
 */
function unlessAmbiguous(
  { view, task }: Search,
  data: readonly TaskData[],
  binding: VolumeBinding,
): VolumeBinding {
  if (data.some((one) => one.kind === 'anonymous' && isRecorded(one))) return binding;
  if (task.nodeId !== '' || (binding.holders.length === 1 && hasKnownPast(view, task))) return binding;
  const prefix = anonymousPrefix(task);
  const others = view
    .derived(volumeIndex)
    .reporters.get(prefix)
    .filter(({ id }) => !liveVolumes(view, prefix).some((one) => isOutdatedOn(view, one, id)))
    .flatMap((node) => view.derived(clusterUsage).get(currentHolder(view, node, prefix).id) ?? [])
    .filter((info) => isCandidate(task, info, true));
  const holders = [...new Set([...binding.holders, ...others])];
  if (holders.length === 1) return binding;
  const hosts = holders.map(({ node }) => node.description.hostname).toSorted();
  const reason = `nodes ${hosts.join(' and ')} each have a version of volume ${prefix}-*; ${CHOICE}`;
  return { ...binding, holders, nodes: new Set(), reason };
}

/** Replicas that share a name still spread: each takes a copy that no other one uses. */
function isCandidate(task: Task, info: NodeInfo, isPerSlot: boolean): boolean {
  if (!isPerSlot && tasksOf(info, task.serviceId) > 0 && task.slot > 1) return false;
  return constraintsHold(requiredOf(task), info.node);
}

/**
 * Binds to data that is not the task's own. Unless it is required, the task waits only while all its nodes are
 * unavailable.
 */
function bindToCopies(
  search: Search,
  copies: readonly { readonly name: string; readonly info: NodeInfo }[],
  mayWait: boolean,
): VolumeBinding | null {
  if (copies.length === 0) return null;
  const { task, time, isRequired } = search;
  const nodes = new Set(copies.map(({ info }) => info));
  const holders = [...nodes];
  const untilMs = isRequired ? null : surelyDueAt(task.meta.createdAt, VOLUME_WAIT_MS, time);
  const isAway = holders.every((info) => isAwayFor(info, task));
  const waits = mayWait && (untilMs === null || (isAway && time.nowMs < untilMs));
  if (!waits && !canTake(search, holders)) return null;
  const names = [...new Set(copies.map(({ name }) => name))];
  return { names, holders, nodes, untilMs, ...(!mayWait && { neverWaits: true }) };
}

function isAwayFor({ takesTasks, node }: NodeInfo, task: Task): boolean {
  return !takesTasks || lacksRuntime(node, task);
}

function canTake({ view, task, isWaitOnly }: Search, nodes: readonly NodeInfo[]): boolean {
  if (isWaitOnly) return false;
  const pipeline = preparePipeline(task, view.derived(clusterUsage));
  return nodes.some((info) => pipeline.accepts(info));
}

/** A stopping task, of the slot or with a claim, that may still write to the task's volumes on this node. */
export function stoppingUser(view: StateView, task: Task, info: NodeInfo, except = ''): Task | undefined {
  if (lastingSources(task.spec).length === 0 && !traitsOf(task.serviceAnnotations).keepsAnonymousVolumes)
    return undefined;
  for (const old of view.tasksOfNode(info.node.id)) {
    if (old.slot !== task.slot || old.id === except || isDesired(old) || !holdsPlace(old)) continue;
    // By name: a service may be created again while its former tasks are stopping.
    if (old.serviceAnnotations.name === task.serviceAnnotations.name && sharesLocalVolume(task, old))
      return old;
  }
  // A task that was released while this node was lost has not waited for the claims on it.
  if (!isReleased(task)) return undefined;
  // Only a writer under this node's id will report its stop.
  const former = formerWriters(view, task, info.node.id).find(({ nodeId }) => nodeId === info.node.id);
  if (former !== undefined) return former;
  return writtenVolumes(task)
    .values()
    .flatMap(({ name }) => view.derived(claimIndex).holdersOf(claimKeys.volume(name)))
    .flatMap(([id, holders]) => (id === task.serviceId ? [] : holders.values()))
    .find((old) => old.nodeId === info.node.id && !isDesired(old));
}

/** What a restricted task is waiting for, as the first reason why it has no node. */
export function waitClause(binding: VolumeBinding): Clause {
  const { names: volumes, untilMs, hasRemedy } = binding;
  const nodeIds = awaitedIdsOf(binding);
  const awaited = { nodeIds, volumes, ...(untilMs !== null && { isTimed: true as const }) };
  return { text: describeWait(binding), hasRemedy, awaited: nodeIds.length === 0 ? undefined : awaited };
}

function awaitedIdsOf({ reason, awaitedIds = [], holders, nodes }: VolumeBinding): readonly string[] {
  if (reason !== undefined) return awaitedIds;
  return nodes.size === 0 ? [] : holders.map(({ node }) => node.id).toSorted();
}

/** Describes what a restricted task is waiting for. */
export function describeWait({ names, holders, nodes, untilMs, reason }: VolumeBinding): string {
  if (reason !== undefined) return reason;
  const hosts = holders.map(({ node }) => node.description.hostname).toSorted();
  const volumes = `volume ${names.join(', ')}`;
  if (nodes.size === 0) return `${volumes} must be on one node, but are on ${hosts.join(' and ')}`;
  return awaitsHostsText(hosts.slice(0, 3), names, untilMs === null ? undefined : VOLUME_WAIT_MS);
}

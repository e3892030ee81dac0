/**
 * Restricts a task to the nodes that hold its local volumes, and decides how long it waits for them (ADR 33).
 *
 * - A node that has the task's data and passes the filters gets the task.
 * - The wait counts from the task's creation, so a new leader continues it.
 * - The affinity is read from the service, so a change also applies to tasks that are already waiting.
 */
import { constraintsHold } from '../../model/placement/constraint.ts';
import {
  type LocalVolume,
  localVolumes,
  locationId,
  sharesLocalVolume,
  VOLUME_WAIT_MS,
} from '../../model/placement/local-volumes.ts';
import type { Task, VolumeLocation } from '../../model/objects.ts';
import { isTerminalState } from '../../model/task-state.ts';
import type { PlanContext } from '../state/planner.ts';
import type { StateView } from '../state/view.ts';
import { constraintsOf, requiredOf } from './filters.ts';
import { preparePipeline } from './pipeline.ts';
import { countsAsLoad, type NodeInfo, tasksOf } from './node-info.ts';
import { clusterUsage, holdsPlace } from './usage.ts';
import { currentHolder, volumeIndex } from './volume-index.ts';

type Time = Pick<PlanContext, 'nowMs' | 'steadySinceMs'>;

/** The nodes that a task is currently restricted to. */
export interface VolumeBinding {
  /** The volumes that cause the restriction. */
  readonly names: readonly string[];
  /** The nodes that hold their data. */
  readonly holders: readonly NodeInfo[];
  /** The holders that have all the data. Empty if required volumes are on different nodes. */
  readonly nodes: ReadonlySet<NodeInfo>;
  /** When the task stops waiting; null: never. */
  readonly untilMs: number | null;
}

/** A volume, its location record and the node that holds it now. */
interface Home {
  readonly volume: LocalVolume;
  readonly record: VolumeLocation;
  readonly info: NodeInfo;
}

/** Whether a record points to data, or to a live task that may be creating it. */
export function isInForce(view: StateView, record: VolumeLocation): boolean {
  if (record.unused !== true) return true;
  const user = view.get('task', record.user?.taskId ?? '');
  return user !== undefined && !isTerminalState(user.status.state);
}

/** The node that holds a record's data; undefined if there is none or the volume turned out not to be local. */
export function holderOf(view: StateView, record: VolumeLocation, name: string): NodeInfo | undefined {
  const node = view.get('node', record.nodeId);
  if (node === undefined || !isInForce(view, record)) return undefined;
  if (node.description.volumes?.other.includes(name) === true) return undefined;
  return view.derived(clusterUsage).get(currentHolder(view, node, name).id);
}

/** The task's own recorded volumes, the most recently placed first. */
export function homesOf(view: StateView, task: Task): readonly Home[] {
  const homes = localVolumes(task).flatMap((volume): Home[] => {
    const record = view.get('volume', volume.id);
    const info = record && holderOf(view, record, volume.name);
    return record === undefined || info === undefined ? [] : [{ volume, record, info }];
  });
  return homes.sort((a, b) => placedAt(b.record) - placedAt(a.record));
}

/** When the volume's data came onto the recorded node. */
export function placedAt(record: VolumeLocation): number {
  return record.user?.createdAt ?? record.meta.createdAt;
}

/** Whether the placement of the task may differ from that of the other tasks of its service. */
export function hasKnownVolumes(view: StateView, task: Task): boolean {
  return localVolumes(task).some(({ name, isPerSlot }) => isPerSlot || view.derived(volumeIndex).has(name));
}

/** The task's restriction at this time; null if it may go anywhere. Tasks of global services are never restricted. */
export function volumeBinding(view: StateView, task: Task, time: Time): VolumeBinding | null {
  if (!hasKnownVolumes(view, task)) return null;
  const { mode, task: spec = task.spec } = view.get('service', task.serviceId)?.spec ?? {};
  if (mode?.kind === 'global' || mode?.kind === 'global-job') return null;
  const affinity = spec.placement.volumeAffinity;
  const homes = homesOf(view, task);
  const search = { view, task, time, isRequired: affinity === 'required' };
  const required = homes.filter(({ volume }) =>
    affinity === undefined ? volume.isPerSlot : search.isRequired,
  );
  // A job, such as a backup, follows the data of the service it works on.
  const followed = mode?.kind === 'replicated-job' && !required.some(({ volume }) => volume.isPerSlot);
  const shared = followed ? bindToOtherServices(search, true) : null;
  if (shared !== null) return shared;
  if (required.length > 0) return bindRequired(required);
  const [home] = homes;
  if (home !== undefined) return bindPreferred(search, home, homes) ?? bindToOtherServices(search, false);
  // Further replicas that share a volume name are expected to get their own copies. A removed node is not waited for.
  const volumes = localVolumes(task);
  const isGivenUp = volumes.some(({ id }) => view.get('volume', removedId(id)) !== undefined);
  const mayWait = !isGivenUp && (task.slot <= 1 || volumes.some(({ isPerSlot }) => isPerSlot));
  return bindToOtherServices(search, mayWait) ?? bindToReporters(search, mayWait);
}

/** The id of a record after its node was removed. Managers of 0.1.0 would wait for that node under the former id. */
export function removedId(id: VolumeLocation['id']): VolumeLocation['id'] {
  return `removed/${id}` as VolumeLocation['id'];
}

interface Search {
  readonly view: StateView;
  readonly task: Task;
  readonly time: Time;
  readonly isRequired: boolean;
}

function bindRequired(homes: readonly Home[]): VolumeBinding {
  const holders = [...new Set(homes.map(({ info }) => info))];
  const names = homes.map(({ volume }) => volume.name);
  return { names, holders, nodes: new Set(holders.length === 1 ? holders : []), untilMs: null };
}

function bindPreferred(search: Search, { info, record }: Home, homes: readonly Home[]): VolumeBinding | null {
  const { view, task, time } = search;
  const names = homes.filter((home) => home.info === info).map(({ volume }) => volume.name);
  const binding = { names, holders: [info], nodes: new Set([info]), untilMs: deadline(task, time) };
  // A new constraint that excludes the node is a request to move. A node that lost a label is not.
  const added = task.spec.placement.constraints.filter((one) => !record.user?.constraints.includes(one));
  if (!constraintsHold(constraintsOf(added), info.node)) return null;
  if (time.nowMs < binding.untilMs || canTake(search, binding.holders)) return binding;
  // The node is only busy until the predecessor has stopped, so wait without a deadline.
  return info.takesTasks && stoppingUser(view, task, info) !== undefined
    ? { ...binding, untilMs: null }
    : null;
}

/** Binds to the data of other services that use the same volume name, preferring the same slot. */
function bindToOtherServices(search: Search, mayWait: boolean): VolumeBinding | null {
  const { view, task } = search;
  const found = localVolumes(task).flatMap(({ name }) =>
    view
      .derived(volumeIndex)
      .records(name)
      .flatMap((record) => {
        const { user } = record;
        if (user === undefined || user.service === task.serviceAnnotations.name) return [];
        const info = destinationOf(view, record) ?? holderOf(view, record, name);
        if (info === undefined || !isCandidate(task, info)) return [];
        const mode = view.byName('service', user.service)?.spec.mode.kind;
        const sameSlot = view.get('volume', locationId(name, user.service, Math.max(1, task.slot)));
        const rank = (mode === 'replicated' ? 0 : 2) + (sameSlot?.nodeId === record.nodeId ? 0 : 1);
        return [{ name, info, rank }];
      }),
  );
  const best = found.reduce((lowest, { rank }) => Math.min(lowest, rank), Infinity);
  return bindToCopies(
    search,
    found.filter(({ rank }) => rank === best),
    mayWait,
  );
}

/** The node on which a record's task is about to start without its data. */
function destinationOf(view: StateView, { displaced }: VolumeLocation): NodeInfo | undefined {
  const task = view.get('task', displaced?.taskId ?? '') ?? null;
  return holdsPlace(task) && countsAsLoad(task) ? view.derived(clusterUsage).get(task.nodeId) : undefined;
}

/**
 * Binds to volumes that nodes report but no record covers: created manually, by another orchestrator, or before a
 * rejoin.
 */
function bindToReporters(search: Search, mayWait: boolean): VolumeBinding | null {
  const { view, task } = search;
  const usage = view.derived(clusterUsage);
  const found = localVolumes(task).flatMap(({ name, id }) => {
    // Attempts that never started leave empty volumes behind.
    if (view.get('volume', id)?.unused === true) return [];
    const reporters = view.derived(volumeIndex).reporters.get(name);
    return reporters.flatMap((node) => {
      const info = usage.get(node.id);
      return info !== undefined && isCandidate(task, info) ? [{ name, info }] : [];
    });
  });
  return bindToCopies(search, found, mayWait);
}

/** Replicas that share a name still spread: each takes a copy that no other one uses. */
function isCandidate(task: Task, info: NodeInfo): boolean {
  if (tasksOf(info, task.serviceId) > 0 && task.slot > 1) return false;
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
  const untilMs = isRequired ? null : deadline(task, time);
  const isAway = holders.every(({ takesTasks }) => !takesTasks);
  const waits = mayWait && (untilMs === null || (isAway && time.nowMs < untilMs));
  if (!waits && !canTake(search, holders)) return null;
  return { names: [...new Set(copies.map(({ name }) => name))], holders, nodes, untilMs };
}

function canTake({ view, task }: Search, nodes: readonly NodeInfo[]): boolean {
  const pipeline = preparePipeline(task, view.derived(clusterUsage));
  return nodes.some((info) => pipeline.accepts(info));
}

/** A jump of the leader's clock restarts the wait: ending it early would lose data. */
function deadline({ meta }: Task, { nowMs, steadySinceMs = -Infinity }: Time): number {
  const isAhead = meta.createdAt > nowMs + VOLUME_WAIT_MS && steadySinceMs > -Infinity;
  return VOLUME_WAIT_MS + (isAhead ? steadySinceMs : Math.max(meta.createdAt, steadySinceMs));
}

/** An earlier task of the slot that is stopping and may still write to the task's volumes on this node. */
export function stoppingUser(view: StateView, task: Task, info: NodeInfo, except = ''): Task | undefined {
  if (localVolumes(task).length === 0) return undefined;
  for (const old of view.tasksOfNode(info.node.id)) {
    if (old.slot !== task.slot || old.id === except || countsAsLoad(old) || !holdsPlace(old)) continue;
    // By name: a service may be created again while its former tasks are stopping.
    if (old.serviceAnnotations.name === task.serviceAnnotations.name && sharesLocalVolume(task, old))
      return old;
  }
  return undefined;
}

/** Describes what a restricted task is waiting for. */
export function describeWait({ names, holders, nodes, untilMs }: VolumeBinding): string {
  const hosts = holders.map(({ node }) => node.description.hostname).toSorted();
  const volumes = `volume ${names.join(', ')}`;
  if (nodes.size === 0) return `${volumes} must be on one node, but are on ${hosts.join(' and ')}`;
  const limit = untilMs === null ? '' : ` up to ${VOLUME_WAIT_MS / 60_000} minutes`;
  return `waiting${limit} for node ${hosts.slice(0, 3).join(' or ')}, which has ${volumes}`;
}

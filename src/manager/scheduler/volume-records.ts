/**
 * Maintains the records of where local volumes are.
 *
 * - A record moves to another node only after a task has started there, so a failed attempt loses no location.
 * - Only a task newer than the recorded one moves it.
 * - A task that is placed away from its data is recorded together with that placement.
 */
import type { NodeId } from '../../model/ids.ts';
import { NEW_META } from '../../model/meta.ts';
import {
  type LocalVolume,
  localVolumes,
  localVolumeSources,
  REPORTED_VOLUMES_MAX,
  volumeName,
} from '../../model/placement/local-volumes.ts';
import type { ClusterNode, Service, Task, VolumeLocation } from '../../model/objects.ts';
import type { Action } from '../state/actions.ts';
import { type Plan, type PlanContext, servicesOf } from '../state/planner.ts';
import type { StateView } from '../state/view.ts';
import { holderOf, isInForce, placedAt, removedId } from './volume-affinity.ts';
import { currentHolder, reportsVolume, volumeIndex } from './volume-index.ts';

/** After this long, a node has certainly reported a volume that a task created. */
const REPORTED_MS = 30_000;

function write(before: VolumeLocation | undefined, object: VolumeLocation): Action {
  return before === undefined
    ? { kind: 'create', table: 'volume', object }
    : { kind: 'update', table: 'volume', object, expect: before.meta.version };
}

function recordOf({ id, name }: LocalVolume, task: Task, nodeId: NodeId): VolumeLocation {
  const user = {
    taskId: task.id,
    service: task.serviceAnnotations.name,
    slot: task.slot,
    createdAt: task.meta.createdAt,
    constraints: task.spec.placement.constraints,
  };
  return { id, meta: NEW_META, nodeId, name, user };
}

/** The record changes for placing a task on a node. */
export function recordPlacement(view: StateView, task: Task, node: ClusterNode, nowMs: number): Action[] {
  return localVolumes(task).flatMap((volume) => {
    const before = view.get('volume', volume.id);
    const isKept = before !== undefined && isInForce(view, before);
    const hasData = before === undefined && reportsVolume(node, volume.name);
    const record = isKept
      ? before
      : { ...recordOf(volume, task, node.id), ...(hasData ? {} : { unused: true as const }) };
    const warning = missingData(view, volume, node, nowMs);
    if (warning === null) return isKept ? [] : [write(before, record)];
    const { id: taskId, serviceId, serviceAnnotations } = task;
    const displaced = { taskId, serviceId, service: serviceAnnotations.name, nodeId: node.id, warning };
    return [write(before, { ...record, displaced })];
  });
}

/** A warning if a task on `node` will not see the volume's existing data; otherwise null. */
function missingData(
  view: StateView,
  { id, name }: LocalVolume,
  node: ClusterNode,
  nowMs: number,
): string | null {
  if (node.description.volumes?.other.includes(name) === true) return null;
  const isHere = reportsVolume(node, name);
  const lead = `starts on ${isHere ? 'another copy of' : 'an empty'} volume ${name}`;
  const own = view.get('volume', id);
  if (own !== undefined && own.unused !== true) {
    const holder = holderOf(view, own, name)?.node;
    if (holder === undefined) return null;
    if (holder.id !== node.id) return `${lead}; its data is on node ${holder.description.hostname}`;
    const isReportWhole = (node.description.volumes?.local.length ?? Infinity) < REPORTED_VOLUMES_MAX;
    const isGone = !isHere && isReportWhole && nowMs - own.meta.updatedAt > REPORTED_MS;
    return isGone ? `${lead}; the volume was removed from this node` : null;
  }
  const removedFrom = view.get('volume', removedId(id))?.removedFrom;
  if (removedFrom !== undefined) {
    const isBack = isHere && removedFrom === node.description.hostname;
    return isBack ? null : `${lead}; its data is on ${removedFrom}, which was removed from the cluster`;
  }
  if (isHere) return null;
  const index = view.derived(volumeIndex);
  const used = index.records(name).filter(({ unused }) => unused !== true);
  const holders = used.flatMap((record) => holderOf(view, record, name)?.node ?? []);
  if (holders.some((holder) => holder.id === node.id)) return null;
  const others = own === undefined ? [...holders, ...index.reporters.get(name)] : holders;
  const [other] = others.map(({ description }) => description.hostname).toSorted();
  return other === undefined ? null : `${lead}; node ${other} has another volume of that name`;
}

/** A warning for each volume whose data the task was placed away from. */
export function volumeWarnings(view: StateView, task: Task): string[] {
  return localVolumes(task).flatMap(({ id }) => {
    const displaced = view.get('volume', id)?.displaced;
    return displaced?.taskId === task.id ? [displaced.warning] : [];
  });
}

/** Records the volumes of tasks that have started, including tasks that an older manager placed. */
export function planVolumeRecords(view: StateView, context: PlanContext): Plan {
  const actions = new Map<string, Action>();
  for (const service of servicesOf(view, context)) {
    for (const task of lastStarted(view, service)) {
      for (const volume of localVolumes(task)) {
        const action = recordStart(view, volume, task);
        if (action === null) continue;
        actions.set(volume.id, action);
        const id = removedId(volume.id);
        if (view.get('volume', id) !== undefined)
          actions.set(id, { kind: 'delete', table: 'volume', id, expect: null });
      }
    }
  }
  return { actions: [...actions.values()], wakeAt: null, notes: [] };
}

function hasStarted({ status }: Task): boolean {
  return (
    status.state === 'running' || status.state === 'complete' || status.container?.exitCode !== undefined
  );
}

/** The newest task of each slot that has started. */
function lastStarted(view: StateView, { id, spec }: Service): Iterable<Task> {
  const isGlobal = spec.mode.kind === 'global' || spec.mode.kind === 'global-job';
  if (isGlobal || localVolumeSources(spec.task).length === 0) return [];
  const slots = new Map<number, Task>();
  for (const task of view.tasksOfService(id)) {
    if (!hasStarted(task) || view.get('node', task.nodeId) === undefined) continue;
    const known = slots.get(task.slot);
    const order =
      known === undefined ? 1 : task.meta.createdAt - known.meta.createdAt || (task.id < known.id ? -1 : 1);
    if (order > 0) slots.set(task.slot, task);
  }
  return slots.values();
}

function recordStart(view: StateView, volume: LocalVolume, task: Task): Action | null {
  const before = view.get('volume', volume.id);
  const known = before ?? view.get('volume', removedId(volume.id));
  if (known !== undefined) {
    const isThere = known.nodeId === task.nodeId;
    // An old task may stay in the history longer than the task that moved the volume.
    if (!isThere && task.meta.createdAt <= placedAt(known)) return null;
    if (isThere && known.unused !== true && known.user !== undefined) return null;
  }
  const { displaced } = before ?? {};
  const record = recordOf(volume, task, task.nodeId as NodeId);
  return write(before, displaced === undefined ? record : { ...record, displaced });
}

/** The effect of removing a node on its volume records. */
export interface VolumeRemoval {
  readonly actions: readonly Action[];
  /** Records of the data that the cluster abandons. */
  readonly abandoned: readonly VolumeLocation[];
}

/** Transfers the node's records to its machine if that has rejoined, and abandons the rest. */
export function removeNodeVolumes(view: StateView, node: ClusterNode): VolumeRemoval {
  const actions: Action[] = [];
  const givenUp: VolumeLocation[] = [];
  for (const record of view.all('volume')) {
    if (record.nodeId !== node.id) continue;
    const name = volumeName(record);
    const holder = currentHolder(view, node, name);
    if (holder !== node) {
      actions.push(write(record, { ...record, nodeId: holder.id }));
      continue;
    }
    actions.push({ kind: 'delete', table: 'volume', id: record.id, expect: null });
    if (record.unused === true || node.description.volumes?.other.includes(name) === true) continue;
    givenUp.push(record);
    const id = removedId(record.id);
    const { displaced: _last, ...rest } = record;
    actions.push(
      write(view.get('volume', id), { ...rest, id, name, removedFrom: node.description.hostname }),
    );
  }
  return { actions, abandoned: givenUp };
}

/**
 * An index by volume name of the replicated location records and of the volumes that nodes report.
 *
 * It is maintained incrementally and always equals what would be computed from the view.
 */
import type { NodeId } from '../../model/ids.ts';
import {
  isAnonymousRecord,
  isPerNodeRecord,
  isRequiredData,
  localVolumes,
  volumeName,
} from '../../model/placement/local-volumes.ts';
import { type ClusterNode, isNodeUp, type Task, type VolumeLocation } from '../../model/objects.ts';
import { parseAnonymous, serviceOfPrefix } from '../../model/stack/project.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';
import { compareJoins, joinedSince, type Loss, nodeLoss } from './join-order.ts';
import { compact } from '../../base/compact.ts';
import { isHome } from '../../model/volumes/directories.ts';

/** Values by volume name and key. */
class ByName<K, V> {
  readonly #groups = new Map<string, Map<K, V>>();

  get(name: string): V[] {
    return [...(this.#groups.get(name)?.values() ?? [])];
  }

  find(name: string, key: K): V | undefined {
    return this.#groups.get(name)?.get(key);
  }

  has(name: string): boolean {
    return this.#groups.has(name);
  }

  set(name: string, key: K, value: V): void {
    this.#groups.set(name, (this.#groups.get(name) ?? new Map<K, V>()).set(key, value));
  }

  delete(name: string, key: K): void {
    const group = this.#groups.get(name);
    group?.delete(key);
    if (group?.size === 0) this.#groups.delete(name);
  }
}

/** Get it by `view.derived(volumeIndex)`. */
export class VolumeIndex implements DerivedState<'volume' | 'node'> {
  readonly tables = ['volume', 'node'] as const;
  /** Records by id, grouped so that the records of a group imply the same location. */
  readonly #groups = new ByName<string, Map<string, VolumeLocation>>();
  /** Records of required data by id, under `NAME NODE`. */
  readonly #required = new ByName<string, VolumeLocation>();
  /** Records by id, under the name of their service. */
  readonly ofService = new ByName<string, VolumeLocation>();
  /** Nodes that report a local volume of the name. */
  readonly reporters = new ByName<NodeId, ClusterNode>();

  constructor(view: StateView) {
    for (const record of view.all('volume')) this.#recordChanged(null, record);
    for (const node of view.all('node')) this.#nodeChanged(null, node);
  }

  /** Whether any record or node report mentions this volume name. */
  has(name: string): boolean {
    return this.#groups.has(name) || this.reporters.has(name);
  }

  /** The slots' records of a volume name: one per service and node, however many replicas share it there. */
  records(name: string): VolumeLocation[] {
    return this.#groups.get(name).flatMap((group) => group.values().next().value ?? []);
  }

  /** The records that make the volume on this node a required one. */
  requiredOn(name: string, nodeId: string): VolumeLocation[] {
    return this.#required.get(`${name} ${nodeId}`);
  }

  changed(change: Change<'volume' | 'node'>): void {
    if (change.table === 'volume') this.#recordChanged(change.before, change.after);
    else if (change.table === 'node') this.#nodeChanged(change.before, change.after);
  }

  #recordChanged(before: VolumeLocation | null, after: VolumeLocation | null): void {
    if (before !== null) {
      const group = this.#groups.find(volumeName(before), groupOf(before));
      group?.delete(before.id);
      this.#required.delete(`${volumeName(before)} ${before.nodeId}`, before.id);
      this.ofService.delete(before.user?.service ?? '', before.id);
      if (group?.size === 0) this.#groups.delete(volumeName(before), groupOf(before));
    }
    if (after === null || isAnonymousRecord(after)) return;
    if (isRequiredData(after)) this.#required.set(`${volumeName(after)} ${after.nodeId}`, after.id, after);
    this.ofService.set(after.user?.service ?? '', after.id, after);
    if (isPerNodeRecord(after)) return;
    const group = this.#groups.find(volumeName(after), groupOf(after)) ?? new Map<string, VolumeLocation>();
    this.#groups.set(volumeName(after), groupOf(after), group.set(after.id, after));
  }

  #nodeChanged(before: ClusterNode | null, after: ClusterNode | null): void {
    if (before !== null) for (const name of indexedNames(before)) this.reporters.delete(name, before.id);
    if (after !== null) for (const name of indexedNames(after)) this.reporters.set(name, after.id, after);
  }
}

export function volumeIndex(view: StateView): VolumeIndex {
  return new VolumeIndex(view);
}

/** Whether a claim with this volume was deleted. A node may still report the volume that it sets aside. */
export function wasSetAside(view: StateView, name: string): boolean {
  return view
    .derived(volumeIndex)
    .records(name)
    .some(({ isSetAside }) => isSetAside === true);
}

/** False while the record waits for the start of a task. */
export function isSettled({ nodeId, unused, displaced }: VolumeLocation): boolean {
  return unused !== true && (displaced?.nodeId ?? nodeId) === nodeId;
}

/** A record that is not settled is its own group, because its meaning depends on its task. */
function groupOf(record: VolumeLocation): string {
  const { id, nodeId, user, required, abandoned, isSetAside } = record;
  return isSettled(record) ? `${nodeId} ${user?.service} ${required} ${abandoned} ${isSetAside}` : id;
}

function localNames(node: ClusterNode): readonly string[] {
  return node.description.volumes?.local ?? [];
}

/** The anonymous volumes of a slot are also found by their common prefix. */
function indexedNames(node: ClusterNode): readonly string[] {
  return [...localNames(node), ...localNames(node).flatMap((name) => parseAnonymous(name)?.prefix ?? [])];
}

/** Whether the node last reported a local volume of this name, or anonymous ones of this prefix. */
export function reportsVolume(node: ClusterNode, name: string): boolean {
  if (serviceOfPrefix(name) === null) return localNames(node).includes(name);
  return localNames(node).some((one) => one.startsWith(`${name}-`) && parseAnonymous(one) !== null);
}

/** Like {@link reportsVolume}, but false for a volume whose engine does not respond. */
export function offersVolume(node: ClusterNode, name: string): boolean {
  return reportsVolume(node, name) && node.description.volumes?.stale?.includes(name) !== true;
}

/**
 * The volumes that the task's node must not create. That goes for every task, whatever its affinity: the one that
 * requires the data would take the new volume for it, also on a machine that has rejoined.
 */
export function existingVolumes(view: StateView, task: Task): string[] {
  return localVolumes(task).flatMap(({ name, directory }) => {
    const [index, node] = [view.derived(volumeIndex), view.get('node', task.nodeId)];
    if (isHome(directory?.home, node)) return [];
    const former = index
      .records(name)
      .filter((one) => node !== undefined && isRequiredData(one) && isLaterNode(view, one, node));
    const records = [...index.requiredOn(name, task.nodeId), ...former];
    return records.some((one) => one.unused !== true && (directory ?? !isHome(one.directory?.home, node)))
      ? name
      : [];
  });
}

/** The record's node, and those as which its machine has joined since. */
export function nodesOfMachine(view: StateView, record: VolumeLocation): NodeId[] {
  const own = view.get('node', record.nodeId);
  if (own !== undefined && isNodeUp(own)) return [own.id];
  const later = [...view.all('node')].filter((node) => isLaterNode(view, record, node));
  return [record.nodeId, ...later.map(({ id }) => id)];
}

function isLaterNode(view: StateView, record: VolumeLocation, node: ClusterNode): boolean {
  const former = view.get('node', record.nodeId);
  return former === undefined ? isRejoined(record, node) : !isNodeUp(former) && isSameMachine(former, node);
}

/** The node that now has `node`'s volume: the same machine after it rejoined, or else `node` itself. */
export function currentHolder(view: StateView, node: ClusterNode, name: string): ClusterNode {
  return isNodeUp(node) ? node : latestHolder(view, node, name);
}

/** Like {@link currentHolder}, also before the leader has noticed that `node` left. */
export function latestHolder(view: StateView, node: ClusterNode, name: string): ClusterNode {
  const successors = view
    .derived(volumeIndex)
    .reporters.get(name)
    .filter((other) => isSameMachine(node, other));
  return successors.toSorted((a, b) => compareJoins(b, a))[0] ?? node;
}

/** The machine of a removed node, if it has joined again with the record's volume. */
export function rejoinedHolder(view: StateView, record: VolumeLocation): ClusterNode | undefined {
  return view
    .derived(volumeIndex)
    .reporters.get(volumeName(record))
    .filter((node) => isRejoined(record, node))
    .toSorted((a, b) => compareJoins(b, a))[0];
}

/** The node that has the engine of node `id`, whose machine has rejoined. A removed one is known only by its volumes. */
export function engineSuccessor(view: StateView, id: string): ClusterNode | undefined {
  const former = view.get('node', id);
  if (former !== undefined && isNodeUp(former)) return undefined;
  const record = former
    ? undefined
    : [...view.all('volume')].find(({ nodeId, machine }) => nodeId === id && machine !== undefined);
  const engineId = (former?.description.volumes ?? record?.machine)?.engineId ?? '';
  if (engineId === '') return undefined;
  // Machines from one disk image share an engine id, and none of the data.
  const hostname = former?.description.hostname ?? record?.removedFrom;
  return [...view.all('node')]
    .filter((node) => isNodeUp(node) && node.description.volumes?.engineId === engineId)
    .filter(({ description }) => description.hostname === hostname)
    .find((node) =>
      former ? isSameMachine(former, node) : record !== undefined && isRejoined(record, node),
    );
}

/** Whether the node's machine seems to have rejoined as `later`, even if the node still counts as up. */
export function hasLeftFor(node: ClusterNode, later: ClusterNode): boolean {
  return later.status.address === node.status.address && isSameMachine(node, later);
}

/** When the node's machine left it; undefined if it has not. It may have rejoined before the leader noticed. */
export function leftAt(view: StateView, node: ClusterNode): Loss | undefined {
  const [first] = [...view.all('node')].filter((other) => hasLeftFor(node, other)).sort(compareJoins);
  const loss = isNodeUp(node) ? undefined : nodeLoss(node);
  if (first === undefined || (loss !== undefined && joinedSince(first, loss))) return loss;
  return { lostAt: first.meta.createdAt, ...compact({ lostIndex: first.joinIndex }) };
}

/** Whether the node is the machine of the record's removed node. */
export function isRejoined(record: VolumeLocation, node: ClusterNode): boolean {
  const { engineId = '', lostAt = record.meta.createdAt } = record.machine ?? {};
  return joinedSince(node, { ...record.machine, lostAt }) && isKnownAs(node, record.removedFrom, engineId);
}

export function isKnownAs(
  { description }: ClusterNode,
  hostname: string | undefined,
  engineId = '',
): boolean {
  return description.hostname === hostname || (engineId !== '' && engineId === description.volumes?.engineId);
}

/**
 * Whether `later` is the machine of `former` after a rejoin. Clones share a host name or engine id and may have a
 * volume of the same name, so the two must also not have been members at the same time.
 */
export function isSameMachine(former: ClusterNode, later: ClusterNode): boolean {
  if (compareJoins(later, former) <= 0) return false;
  if (!isKnownAs(later, former.description.hostname, former.description.volumes?.engineId)) return false;
  if (joinedSince(later, nodeLoss(former))) return true;
  // A machine can join again before the leader notices that it left. Behind NAT, several may have one address.
  return (
    later.status.address === former.status.address &&
    [former, later].every(({ description }) => description.overlay?.isBehindNat !== true)
  );
}

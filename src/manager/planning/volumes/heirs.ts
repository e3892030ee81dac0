/**
 * After `init --from-backup`, gives the data of each former machine to one node, its heir (ADR 149).
 *
 * Nobody knows how many machines will join, or when. So former machines share a node while there are too few,
 * and part again later. If A had `db-1` and `shop`, and B had `db-2` and `blog`, all four are restored on the
 * first node. When a second node joins, `db-2` moves there, and `blog` follows.
 *
 * Invariants:
 * - One group moves at a time, and never to a node that it has left, so the moves end.
 * - Data that a person, a drain or a failover has placed stays there.
 */
import type { NodeId } from '../../../model/ids.ts';
import { isNodeReady } from '../../../model/objects.ts';
import type { ManagedVolume } from '../../../model/volumes/objects.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { hostnameOf } from '../../state/hostname.ts';
import { openOperationOf, openOperations } from '../../state/managed-volumes.ts';
import { newMemo } from '../../state/memo.ts';
import type { StateView } from '../../state/view.ts';
import { isRecovering } from '../../state/volume-doubts.ts';
import { destinationRefusal } from './destination.ts';
import { namedAfter, type VolumeGroup, volumeGroup } from './group.ts';
import { mayInherit } from './node-named.ts';
import { patternsOn } from '../../state/node-named.ts';

/** Once data has been on a node for this long, it moves only to part replicas. */
const SETTLED_MS = 86_400_000;
/** After this many failures, a restore tries other nodes first, and a move is given up. */
const FAILURES_MAX = 3;
const MOVE_RETRY_MS = 60_000;

/** Volumes of one former machine that tasks use together. */
interface Part {
  readonly group: VolumeGroup;
  readonly volumes: readonly ManagedVolume[];
  /** The node that has them or is getting them; undefined while they wait for one. */
  readonly place: NodeId | undefined;
  readonly arrivedAt: number;
  /** Two machines with data of the same service had replicas of it. */
  readonly services: ReadonlySet<string>;
}

interface Machine {
  readonly id: string;
  readonly anchor: NodeId | undefined;
  /** The last to arrive is first. */
  readonly parts: readonly Part[];
}

/** Sorts by the first key that differs, lowest first. */
function ranked<T>(items: Iterable<T>, keysOf: (item: T) => readonly (number | boolean)[]): T[] {
  return Array.from(items, (item) => ({ item, keys: keysOf(item).map(Number) }))
    .sort((a, b) => a.keys.map((key, index) => key - (b.keys[index] ?? 0)).find(Boolean) ?? 0)
    .map(({ item }) => item);
}

function* partsOf(view: StateView, all: readonly ManagedVolume[]): Generator<Part> {
  const left = new Set(all);
  for (const { name, nodeId } of left) {
    const group = volumeGroup(view, [name], nodeId);
    const volumes = all.filter((one) => one.nodeId === nodeId && group.names.includes(one.name));
    for (const one of volumes) left.delete(one);
    const [operation] = volumes.flatMap(({ id }) => openOperationOf(view, id) ?? []);
    yield {
      group,
      volumes,
      place: view.get('node', operation?.toNode ?? nodeId)?.id,
      arrivedAt: Math.max(...volumes.map(({ recovered }) => recovered?.at ?? 0)),
      services: new Set(group.users.flatMap(({ service }) => (isGlobal(service) ? [] : service.id))),
    };
  }
}

const knownMachines = newMemo<readonly Machine[]>();

/** Those with first replicas come first: an ordered service starts with them, also on a single node. */
function formerMachines(view: StateView): readonly Machine[] {
  return knownMachines(view, '', () => {
    const volumes = [...view.all('managedVolume')]
      .filter((one) => one.recovered && !one.removed && (one.awaitsRecovery ?? view.get('node', one.nodeId)))
      .sort((a, b) => (a.id < b.id ? -1 : 1));
    const machines = Array.from(
      Map.groupBy(volumes, ({ recovered }) => recovered?.from ?? ''),
      ([id, own]) => ({
        id,
        anchor: own[0]?.recovered?.anchor,
        parts: ranked(partsOf(view, own), ({ arrivedAt }) => [-arrivedAt]),
      }),
    );
    return ranked(machines, ({ anchor, parts }) => [
      anchor === undefined,
      Math.max(1, ...parts.flatMap(({ group }) => group.users.map(({ task }) => task.slot))),
    ]);
  });
}

function isOn({ anchor, parts }: Machine, nodeId: NodeId): boolean {
  return anchor === nodeId || parts.some(({ place }) => place === nodeId);
}

function othersOn(view: StateView, machine: Machine, nodeId: NodeId): Machine[] {
  return formerMachines(view).filter((one) => one.id !== machine.id && isOn(one, nodeId));
}

/** How many replicas from other machines these parts would have beside them on the node. */
function rivalsOn(view: StateView, machine: Machine, parts: readonly Part[], nodeId: NodeId): number {
  return othersOn(view, machine, nodeId)
    .flatMap((other) => other.parts.filter(({ place }) => place === nodeId))
    .filter(({ services }) => parts.some((own) => !own.services.isDisjointFrom(services))).length;
}

function suits(view: StateView, { group, place }: Part, nodeId: NodeId): boolean {
  return place === nodeId || destinationRefusal(view, group, nodeId) === null;
}

const knownOrders = newMemo<readonly NodeId[]>();

/** All nodes, the best heir first. */
function candidates(view: StateView, machine: Machine): readonly NodeId[] {
  const { parts } = machine;
  return knownOrders(view, machine.id, () =>
    ranked(Array.from(view.all('node'), ({ id }) => id).sort(), (id) => [
      !isOn(machine, id),
      rivalsOn(view, machine, parts, id),
      parts.filter((part) => !suits(view, part, id)).length,
      othersOn(view, machine, id).length,
      hostnameOf(view, id) !== parts[0]?.volumes[0]?.hostname,
      // `up` runs on a manager.
      view.get('node', id)?.manager === undefined,
    ]),
  );
}

function machineOf(view: StateView, { awaitsRecovery, recovered }: ManagedVolume): Machine | undefined {
  return awaitsRecovery && formerMachines(view).find(({ id }) => id === recovered?.from);
}

/** The nodes for the volume's restore, best first; undefined unless it awaits its recovery. */
export function heirsOf(view: StateView, volume: ManagedVolume): NodeId[] | undefined {
  const machine = machineOf(view, volume);
  if (machine === undefined) return undefined;
  const failed = [...view.all('volumeOperation')].filter(
    ({ phase, volumes }) => phase === 'failed' && volumes.some(({ id }) => id === volume.id),
  );
  const namesakes = [...view.all('node')].filter((node) => namedAfter(view, node).has(volume.name));
  const group = volumeGroup(view, [volume.name], volume.nodeId);
  const allowed = candidates(view, machine).filter((id) => mayInherit(view, group, id));
  return ranked(allowed, (id) => [
    failed.filter(({ toNode }) => toNode === id).length >= FAILURES_MAX,
    !namesakes.some((node) => node.id === id),
  ]);
}

/**
 * Whether the restore leaves time for a better node to join. A node takes a further machine only after the
 * former leases, which many tasks wait for anyway, and after the restores that it has begun.
 */
export function awaitsHeir(view: StateView, volume: ManagedVolume): boolean {
  const machine = machineOf(view, volume);
  if (machine === undefined) return false;
  const group = volumeGroup(view, [volume.name], volume.nodeId);
  const heirs = heirsOf(view, volume) ?? [];
  const heir = heirs.find((id) => destinationRefusal(view, group, id) === null);
  const [cluster] = view.all('cluster');
  const isEarly = cluster?.recovery !== undefined && cluster.recovery.absent === undefined;
  if (heir === undefined) return isEarly || heirs.length === 0;
  if (isOn(machine, heir)) return false;
  const isUntried = ({ volumes }: Part): boolean =>
    volumes.every(({ awaitsRecovery, failures }) => awaitsRecovery && failures.restore === undefined);
  const others = othersOn(view, machine, heir).flatMap(({ parts }) => parts);
  if (!isEarly) return others.some((part) => part.place === heir && isUntried(part));
  const next = formerMachines(view).find(
    ({ parts }) =>
      parts.every(({ place }) => place === undefined) && parts.some((part) => suits(view, part, heir)),
  );
  return others.length > 0 || (next ?? machine).id !== machine.id;
}

function mayMove(view: StateView, { group, volumes }: Part, to: NodeId, nowMs: number): boolean {
  const isFree = ({ left, failures: { move } }: ManagedVolume): boolean =>
    left?.nodeIds.includes(to) !== true &&
    (move === undefined || ((move.count ?? 1) < FAILURES_MAX && Math.abs(nowMs - move.at) >= MOVE_RETRY_MS));
  const isBusy = openOperations(view).some(
    (one) => one.fromNode === group.nodeId && one.volumes.some(({ name }) => group.names.includes(name)),
  );
  // Tasks may have come to use the data of two former machines together.
  const sharers = formerMachines(view)
    .flatMap(({ parts }) => parts)
    .filter((one) => one.place === group.nodeId && one.group.names[0] === group.names[0]);
  const source = view.get('node', group.nodeId);
  return (
    source !== undefined &&
    isNodeReady(source) &&
    // The task would leave such a volume behind, and start on an empty one.
    !group.users.some(({ task }) => patternsOn(task, source).some(([name, pattern]) => name !== pattern)) &&
    !isBusy &&
    sharers.length === 1 &&
    volumes.every(isFree) &&
    destinationRefusal(view, group, to) === null
  );
}

/** Parts that should go to a node, if all of them can. The most important come first. */
function* wishes(view: StateView, nowMs: number): Generator<readonly [readonly Part[], NodeId]> {
  const machines = formerMachines(view).toReversed();
  const nodes = Array.from(view.all('node'), ({ id }) => id).sort();
  const gain = (machine: Machine, part: Part, to: NodeId): number =>
    rivalsOn(view, machine, [part], part.group.nodeId) - rivalsOn(view, machine, [part], to);
  const movable = ({ parts }: Machine): Part[] =>
    parts.filter(({ place, group }) => place && !group.users.some(({ service }) => isGlobal(service)));
  const unsettled = machines.flatMap((machine) => {
    const [last] = machine.parts;
    const isRecent = last?.place !== undefined && Math.abs(nowMs - last.arrivedAt) < SETTLED_MS;
    return isRecent && machine.anchor === undefined ? { machine, home: last.place } : [];
  });
  // The rest of a machine follows the part that arrived last.
  for (const { machine, home } of unsettled)
    for (const part of movable(machine))
      if (part.place !== home && gain(machine, part, home) >= 0) yield [[part], home];
  // Replicas part.
  for (const machine of machines)
    for (const part of movable(machine))
      if (rivalsOn(view, machine, [part], part.group.nodeId) > 0)
        for (const to of candidates(view, machine)) if (gain(machine, part, to) > 0) yield [[part], to];
  // A machine that shares its node gets a free one.
  for (const { machine, home } of unsettled)
    if (othersOn(view, machine, home).length > 0)
      for (const to of nodes) if (!machines.some((one) => isOn(one, to))) yield [movable(machine), to];
}

/** The move to begin now, if any. */
export function recoveryMove(
  view: StateView,
  nowMs: number,
): { name: string; node: NodeId; to: NodeId } | undefined {
  if (formerMachines(view).length === 0 || isRecovering(view)) return undefined;
  if (openOperations(view).some(({ cause }) => cause === 'recovery')) return undefined;
  for (const [parts, to] of wishes(view, nowMs)) {
    const volume = parts[0]?.volumes[0];
    if (volume !== undefined && parts.every((part) => mayMove(view, part, to, nowMs)))
      return { name: volume.name, node: volume.nodeId, to };
  }
  return undefined;
}

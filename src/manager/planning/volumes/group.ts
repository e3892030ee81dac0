/** Finds the volumes of a node that can only go to another one together, and the slots that go with them. */
import type { NodeId } from '../../../model/ids.ts';
import type { ClusterNode, Service, Task, VolumeLocation } from '../../../model/objects.ts';
import { nodeBoundVolumes, volumeName } from '../../../model/placement/local-volumes.ts';
import { allMounts } from '../../../model/pod.ts';
import { isTemplate } from '../../../model/task-template.ts';
import { isPinnedTo, parseAnonymous } from '../../../model/stack/project.ts';
import { holdsPlace, isLive } from '../../../model/task-state.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { liveVolumes, managedVolumesOn } from '../../state/managed-volumes.ts';
import { newMemo } from '../../state/memo.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { isOutdatedOn, mountKey, mountKeys, mountKeysOn } from '../../state/volume-holds.ts';
import { newTask } from '../replacement/task-factory.ts';
import { holderOf, locatesData, ownerOf, namedRecords } from '../../state/volume-locations.ts';
import { Groups } from '../replacement/groups.ts';
import { nodesOfMachine, reportsVolume } from '../../state/volume-index.ts';
import { patternsOn } from '../../state/node-named.ts';
import type { ManagedVolume } from '../../../model/volumes/objects.ts';

/** A slot that has data on the node, or shares with one that has. It may have no task now. */
export interface VolumeUser {
  readonly service: Service;
  /** What its next task would look like. */
  readonly task: Task;
}

export interface VolumeGroup {
  readonly nodeId: NodeId;
  /** Sorted. */
  readonly names: readonly string[];
  readonly users: readonly VolumeUser[];
}

interface LinkedUser extends VolumeUser {
  /** Users that have one in common go together: mount keys, and keys with a space for the other ties. */
  readonly links: Set<string>;
}

/** The location records of the node's machine, with those of abandoned data. */
export function recordsOn(view: StateView, nodeId: NodeId): VolumeLocation[] {
  const node = view.get('node', nodeId);
  const hasIt = (one: VolumeLocation): boolean => node !== undefined && reportsVolume(node, volumeName(one));
  return namedRecords(view).filter(
    (one) =>
      one.nodeId === nodeId ||
      (holderOf(view, one) !== undefined && nodesOfMachine(view, one).includes(nodeId) && hasIt(one)),
  );
}

/** The local volumes that have data on the node, sorted. */
export function volumesOn(view: StateView, nodeId: NodeId): string[] {
  const records = recordsOn(view, nodeId).filter((one) => one.unused !== true && locatesData(view, one));
  const reported = (view.get('node', nodeId)?.description.volumes?.local ?? []).filter(
    (name) => !liveVolumes(view, name).some((volume) => isOutdatedOn(view, volume, nodeId)),
  );
  const managed = managedVolumesOn(view, nodeId).flatMap(({ name, removed }) => (removed ? [] : name));
  return [...new Set([...records.map(volumeName), ...reported, ...managed])].sort();
}

function draftOf(view: StateView, service: Service, slot: number): Task {
  const task = newTask(view, service, { slot, nodeId: '' }, { nowMs: 0, random: { uint32: () => 0 } });
  return { ...task, endpointPorts: task.endpointSpec?.ports ?? [] };
}

function usersOn(view: StateView, nodeId: NodeId, names: readonly string[]): LinkedUser[] {
  const users = new Map<string, LinkedUser>();
  const add = (service: Service | undefined, slot: number, more: readonly string[] = []): void => {
    if (service === undefined || service.pendingDelete) return;
    const key = `${service.spec.name} ${slot}`;
    const { links } = users.getOrInsertComputed(key, () => {
      const task = draftOf(view, service, slot);
      const pin =
        traitsOf(service.spec).pinFollowsData && isPinnedTo(task.spec, nodeId) ? [`${service.id} pin`] : [];
      return { service, task, links: new Set([key, ...pin, ...mountKeys(task)]) };
    });
    for (const link of more) links.add(link);
  };
  for (const task of view.tasksOfNode(nodeId))
    if (holdsPlace(task) && isLive(task))
      add(view.get('service', task.serviceId), task.slot, mountKeys(task));
  for (const record of recordsOn(view, nodeId))
    if (locatesData(view, record)) add(ownerOf(view, record), record.user?.slot ?? 1);
  for (const { serviceId, prefix } of names.flatMap((name) => parseAnonymous(name) ?? []))
    add(view.get('service', serviceId), Number(prefix.split('-').at(-1)));
  for (const { name, awaitsRecovery, recovered } of managedVolumesOn(view, nodeId))
    for (const { serviceId, slot } of (awaitsRecovery && recovered?.users) ?? [])
      add(view.get('service', serviceId), slot, [name]);
  const [groups, sharers] = [new Groups(view), view.derived(sharerIndex)];
  for (const [key, { service, task }] of users) {
    if (isGlobal(service) || !sharers.includes(service)) continue;
    const member = groups.memberOf(task);
    const paired = member === undefined ? [] : groups.groupOf(member);
    for (const other of paired) add(other.service, other.slot, [key]);
    // A service without replicas pairs with nothing now, but will.
    for (const other of sharers.linkedWith(service))
      if (isScaledToZero(other) || (isScaledToZero(service) && other.spec.mode.kind === 'replicated'))
        add(other, Math.max(1, task.slot), [key]);
  }
  return [...users].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, user]) => user);
}

function isScaledToZero({ spec: { mode } }: Service): boolean {
  return mode.kind === 'replicated' && mode.replicas === 0;
}

/** The next task of each slot that has a template in a mount. */
export function templatedDrafts(view: StateView): Task[] {
  return [...view.all('service')].flatMap((service) => {
    const mounts = allMounts(service.spec.task);
    if (!mounts.some(({ source = '' }) => isTemplate(source))) return [];
    const slots = new Set(Array.from(view.tasksOfService(service.id), ({ slot }) => slot));
    return Array.from(slots.add(isGlobal(service) ? 0 : 1), (slot) => draftOf(view, service, slot));
  });
}

const boundNames = newMemo<ReadonlyMap<string, string>>();

/** The volumes that services name after the node, each with a service's name. No task needs to be there now. */
export function namedAfter(view: StateView, node: ClusterNode): ReadonlyMap<string, string> {
  return boundNames(view, node.id, () => {
    return new Map(
      templatedDrafts(view).flatMap((task) =>
        nodeBoundVolumes(task, node).map((name) => [name, task.serviceAnnotations.name] as const),
      ),
    );
  });
}

/** The same volumes, each with its name on any node, as in `logs-HOSTNAME` or `logs-NODE_ID`. */
export function namePatterns(view: StateView, node: ClusterNode): ReadonlyMap<string, string | undefined> {
  return new Map(templatedDrafts(view).flatMap((task) => patternsOn(task, node)));
}

/** The name under which its users would mount a recovered volume on the node, if that depends on the node. */
export function inheritedName(
  view: StateView,
  { recovered }: ManagedVolume,
  node: ClusterNode,
): string | undefined {
  return recovered?.users
    ?.flatMap(({ serviceId, slot }) => {
      const service = view.get('service', serviceId);
      return service?.pendingDelete === false ? patternsOn(draftOf(view, service, slot), node) : [];
    })
    .find(([, pattern]) => pattern === recovered.pattern)?.[0];
}

/** For each slot of a removed service, the volumes that it has left on the node. */
export function formerMounts(view: StateView, nodeId: NodeId): string[][] {
  const records = recordsOn(view, nodeId).filter(
    (one) => one.user !== undefined && locatesData(view, one) && ownerOf(view, one)?.pendingDelete !== false,
  );
  const slots = Map.groupBy(records, ({ user }) => `${user?.service} ${user?.slot}`);
  return Array.from(slots.values(), (ofSlot) => ofSlot.map(volumeName));
}

interface Contents {
  readonly present: readonly string[];
  readonly users: readonly LinkedUser[];
  /** {@link formerMounts}, without the volumes that were deleted or that a service mounts now. */
  readonly idle: readonly (readonly string[])[];
}

const contents = newMemo<Contents>();

function contentsOf(view: StateView, nodeId: NodeId): Contents {
  const present = volumesOn(view, nodeId);
  const users = usersOn(view, nodeId, present);
  const reported = view.get('node', nodeId)?.description.volumes?.local ?? present;
  const isIdle = (name: string): boolean =>
    reported.includes(name) && !users.some(({ links }) => links.has(name));
  return { present, users, idle: formerMounts(view, nodeId).map((names) => names.filter(isIdle)) };
}

/**
 * The group of these volumes of the node, which may have been removed.
 * @param fixed data that never leaves the node, and so joins a group only if it is listed here.
 */
export function volumeGroup(
  view: StateView,
  names: readonly string[],
  nodeId: NodeId,
  fixed: readonly string[] = [],
): VolumeGroup {
  const { present, users: all, idle } = contents(view, nodeId, () => contentsOf(view, nodeId));
  const withFixed = (user: LinkedUser): LinkedUser => {
    const mounted = mountKeysOn(view, user.task, nodeId).filter((key) => fixed.includes(key));
    return { ...user, links: new Set([...user.links, ...mounted]) };
  };
  const users = fixed.length === 0 ? all : all.map(withFixed);
  const links = new Set(names.map(mountKey));
  const shared = view.get('node', nodeId)?.description.volumes?.other ?? [];
  const found = new Set<LinkedUser>();
  for (const link of links) {
    for (const next of idle.filter((one) => one.includes(link)).flat()) links.add(next);
    for (const user of users) {
      if (found.has(user) || !user.links.has(link)) continue;
      found.add(user);
      for (const next of user.links) if (!shared.includes(next)) links.add(next);
    }
  }
  const linked = [...present, ...fixed].filter((name) => links.has(mountKey(name)));
  return { nodeId, names: [...new Set([...names, ...linked])].sort(), users: [...found] };
}

/** The volumes that are named after the node. A backup takes them at one moment with their tasks' other data. */
export function nodeNamedOn(view: StateView, nodeId: NodeId): string[] {
  const node = view.get('node', nodeId);
  return node === undefined ? [] : [...namedAfter(view, node).keys()];
}

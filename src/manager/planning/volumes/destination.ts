/** Decides whether a node can take a group of volumes with all their users, and chooses one that can. */
import { nodeSupports } from '../../../base/feature-level.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';
import type { NodeId } from '../../../model/ids.ts';
import { type ClusterNode, isNodeReady, type Task, type VolumeLocation } from '../../../model/objects.ts';
import { nodeReference } from '../../state/node-reference.ts';
import { immovablePath } from '../../../model/placement/host-paths.ts';
import { nodeBoundVolumes, volumeName } from '../../../model/placement/local-volumes.ts';
import { allMounts } from '../../../model/pod.ts';
import { pinsOf, withPins } from '../../../model/stack/project.ts';
import { holdsPlace, isLive } from '../../../model/task-state.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import {
  liveVolumes,
  liveVolumesOn,
  openOperationOf,
  managedVolumesNamed,
} from '../../state/managed-volumes.ts';
import type { StateView } from '../../state/view.ts';
import { managedFor, mayHaveCurrentCopy, mountKey, mountKeysOn } from '../../state/volume-holds.ts';
import { isRejoined, volumeIndex } from '../../state/volume-index.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import { eligibilityFilters } from '../scheduler/filters.ts';
import { compareIds, type NodeInfo } from '../scheduler/node-info.ts';
import { preparePipeline } from '../scheduler/pipeline.ts';
import { overlayProblem } from '../scheduler/overlay.ts';
import { clusterUsage } from '../scheduler/usage.ts';
import { holderOf, locatesData } from '../../state/volume-locations.ts';
import { missingGlobalProvider, withoutInnerAffinities } from '../sharing/group-fit.ts';
import { Groups } from '../replacement/groups.ts';
import { inheritedName, namedAfter, recordsOn, type VolumeGroup, type VolumeUser } from './group.ts';
import { isHome, isBindName } from '../../../model/volumes/directories.ts';
import { hostPathsNamed } from '../../state/data-list.ts';
import { type ServiceSpec } from '../../../model/spec.ts';
import { stayingBinds } from '../../state/directories.ts';
import { restoredAhead } from '../../state/node-named.ts';

/** The most nodes whose refusals an error quotes. */
const QUOTED_MAX = 3;

/** Such a service waits for `up`, and uses no path of the node on which its volumes were restored. */
function isPinnedToRemoved(view: StateView, spec: ServiceSpec): boolean {
  return traitsOf(spec).pinFollowsData && pinsOf(spec).some((id) => view.get('node', id) === undefined);
}

/** Why the group cannot go to any other node; null if it can. Nothing ties it to a node that was removed. */
function tieOf(view: StateView, { nodeId, users }: VolumeGroup): string | null {
  const source = view.get('node', nodeId);
  if (source === undefined) return null;
  const { hostname } = source.description;
  if (!isLost(source) && !nodeSupports(source, 'managedVolumes')) return tooOld(source);
  for (const { service } of users) {
    const { spec } = service;
    const path = isPinnedToRemoved(view, spec) ? undefined : immovablePath(spec);
    // The engine would create a project's missing directory, empty.
    if (path !== undefined && (!isLost(source) || traitsOf(spec).createsHostPaths))
      return `${spec.name} also uses ${path} of node ${hostname}, which cannot move: remove that from the service first`;
    if (isLost(source)) continue;
    if (isGlobal(service)) return `${spec.name} is a global service, which has its own volumes on each node`;
    if (service.launch !== undefined && service.launch.outcome === undefined)
      return `${spec.name} is a framework's task, which cannot change its node`;
  }
  return null;
}

/** A host path stays. So does a directory that a service sees through a bind which would not follow it. */
function pathTieOf(view: StateView, { nodeId, names }: VolumeGroup): string | null {
  const source = view.get('node', nodeId);
  for (const name of names) {
    const known = [...liveVolumes(view, name), ...view.derived(volumeIndex).records(name)];
    if (isHostPathOn(view, name, nodeId))
      return `${name} is a path of its node, and cannot move; to get its data onto another node, restore a backup with --as`;
    const directory = known.find((one) => one.nodeId === nodeId)?.directory;
    const [other] = isLost(source) ? [] : stayingBinds(view, directory, nodeId);
    if (other !== undefined)
      return `${other.service.spec.name} also uses ${other.path}, and would keep seeing the outdated ${directory?.path}: remove that from the service first`;
  }
  return null;
}

/** At home the data goes into its path, where a mount of its name, as by an older `up`, would not find it. */
function plainMountOf(view: StateView, { names, users }: VolumeGroup, to: ClusterNode): string | null {
  const returning = names.filter(
    (name) =>
      isBindName(name) && liveVolumes(view, name).some(({ directory }) => isHome(directory?.home, to)),
  );
  for (const { spec } of users.map(({ service }) => service)) {
    const mount = allMounts(spec.task).find(({ source = '' }) => returning.includes(source));
    if (mount !== undefined)
      return `${spec.name} mounts ${mount.source} as a volume, which would be empty on node ${to.description.hostname}: first deploy it with a bind, by "swarmd up" of the cluster's version`;
  }
  return null;
}

function isHostPathOn(view: StateView, name: string, nodeId: NodeId): boolean {
  return (
    managedVolumesNamed(view, name).some((one) => one.isHostPath && one.nodeId === nodeId) ||
    hostPathsNamed(view, name).some((one) => one.nodeId === nodeId)
  );
}

/** No task follows a volume that is named after its node or task, and one that returned there would start empty. */
function nameTieOf(view: StateView, { nodeId, names }: VolumeGroup, to: ClusterNode): string | null {
  const source = view.get('node', nodeId);
  if (source === undefined) return null;
  const tasks = [...view.tasksOfNode(nodeId)].filter(isLive);
  for (const name of names) {
    const user =
      namedAfter(view, source).get(name) ??
      tasks.find((task) => nodeBoundVolumes(task, source).includes(name))?.serviceAnnotations.name;
    if (user !== undefined && !namedAfter(view, to).has(name))
      return `${user} names volume ${name} after its node or task, and would not follow it: give the mount a fixed source first, or restore a backup with --as`;
  }
  return null;
}

function tooOld({ description }: ClusterNode): string {
  return `swarmd on node ${description.hostname} is too old to move volumes: upgrade it first`;
}

/** A name of the group that belongs to other data on the node, or is about to. */
function takenName(view: StateView, { names, nodeId }: VolumeGroup, node: ClusterNode): string | undefined {
  // A slot whose machine has rejoined without its volume would take any data of that name for its own.
  const awaited = [...view.all('volume')].filter(
    (one) => isRejoined(one, node) && holderOf(view, one) === undefined,
  );
  const taken = new Set([
    ...[...recordsOn(view, node.id), ...awaited].flatMap((one) =>
      one.nodeId !== nodeId && locatesData(view, one) ? volumeName(one) : [],
    ),
    ...[...view.tasksOfNode(node.id)].filter(holdsPlace).flatMap((task) => mountKeysOn(view, task, node.id)),
    ...(node.description.volumes?.other ?? []),
  ]);
  const namesThere = names.map((name) => {
    const volume = liveVolumesOn(view, name, nodeId).find(({ awaitsRecovery }) => awaitsRecovery);
    return (volume && inheritedName(view, volume, node)) ?? name;
  });
  return namesThere.find(
    (name) =>
      taken.has(mountKey(name)) ||
      liveVolumes(view, name).some(
        (one) =>
          one.nodeId !== nodeId && [one.nodeId, openOperationOf(view, one.id)?.toNode].includes(node.id),
      ),
  );
}

/** Scaling down leaves the copies of the further replicas behind. */
function removalAdvice(view: StateView, name: string, node: ClusterNode): string {
  const isLeft = ({ user }: VolumeLocation): boolean => {
    const mode = view.byName('service', user?.service ?? '')?.spec.mode;
    return mode?.kind === 'replicated' && (user?.slot ?? 0) > Math.max(1, mode.replicas);
  };
  const records = [...recordsOn(view, node.id)].filter((one) => volumeName(one) === name);
  if (records.length === 0 || !records.every(isLeft)) return '';
  return ` (that replica is gone; to delete its data, run "swarmd volume rm ${name} --node ${nodeReference(view, node.id)}")`;
}

/** A stopped slot has no running task that would protect its anonymous volumes. */
function newerCopyOn(view: StateView, { names, nodeId }: VolumeGroup, node: ClusterNode): string | null {
  // The data of a lost node is restored only on request, or by the volume's policy.
  if (isLost(view.get('node', nodeId))) return null;
  const name = names.find((one) => mayHaveCurrentCopy(view, node, one));
  return name === undefined
    ? null
    : `node ${node.description.hostname} may have newer data in its own volume ${name}: check which copy you need, run the service on that node, and then remove the other copy`;
}

/** The volumes of a lost node can be restored one by one, and must meet again. */
function splitOf(view: StateView, { names, users, nodeId }: VolumeGroup, to: NodeId): string | null {
  if (!isLost(view.get('node', nodeId))) return null;
  // A machine that returns after its data went to another node gets a second copy of a part only.
  if (names.some((name) => liveVolumesOn(view, name, nodeId)[0]?.recovered?.isTwin)) return null;
  const ahead = users
    .flatMap(({ task }) => [...managedFor(view, task), ...restoredAhead(view, task, nodeId)])
    .filter(({ name }) => !names.includes(name))
    .filter((one) => one.left?.nodeIds.at(-1) === nodeId && !isLost(view.get('node', one.nodeId)));
  const [first] = ahead;
  return first === undefined || ahead.some((one) => one.nodeId === to)
    ? null
    : `its tasks also use volume ${first.name}, which is on node ${first.hostname}`;
}

function liveTasks(view: StateView, { service, task }: VolumeUser): Task[] {
  if (isGlobal(service)) return [];
  return [...view.tasksOfService(service.id)].filter((one) => one.slot === task.slot && isLive(one));
}

/** Why the users could not all run on the node. One that has no task now needs no room. */
function misfit(view: StateView, { users, nodeId }: VolumeGroup, info: NodeInfo): string | null {
  const usage = view.derived(clusterUsage);
  return usage.attempt(() => {
    for (const old of users.flatMap((user) => liveTasks(view, user)).filter(holdsPlace)) {
      const home = usage.get(old.nodeId);
      if (home !== undefined) usage.displace(home, old);
    }
    for (const user of users) {
      const { spec } = user.service;
      const pinned = withPins(user.task.spec, (id) =>
        (id === nodeId && traitsOf(spec).pinFollowsData) ||
        (isPinnedToRemoved(view, spec) && immovablePath(spec))
          ? info.node.id
          : id,
      );
      const task = withoutInnerAffinities({ ...user.task, spec: pinned }, users);
      const runs = liveTasks(view, user).length > 0;
      const failed = preparePipeline(task, usage, undefined, new Set([info]))
        .failedFilters(info)
        .find((filter) => runs || eligibilityFilters.includes(filter));
      const lead = `${spec.name} cannot run on node ${info.node.description.hostname}`;
      const advice =
        failed?.name === 'constraints' ? '; to move it there anyway, first remove the constraint' : '';
      if (failed !== undefined)
        return `${lead}: ${failed.explain(1, task).replace(/ on 1 node|^1 node /, '')}${advice}`;
      // The filter spares a task that returns to its data, which is not there yet.
      const needs = usage.overlayNeedsOf(task);
      const problem = needs === undefined ? null : overlayProblem(needs, info);
      if (problem !== null) return `${lead}: ${problem}`;
      if (!runs) continue;
      const provider = missingGlobalProvider(view, new Groups(view), task, info);
      if (provider !== undefined) return `${lead}: it has no task of ${provider}`;
      usage.place(info, task);
    }
    return null;
  });
}

/** Why the group cannot go to the node; null if it can. Data that is in place there need not suit its tasks. */
export function destinationRefusal(
  view: StateView,
  group: VolumeGroup,
  nodeId: NodeId,
  isInPlace = false,
): string | null {
  const info = view.derived(clusterUsage).get(nodeId);
  if (info === undefined) return `node ${nodeId} is not in the cluster`;
  const { node } = info;
  const subject = `node ${node.description.hostname}`;
  if (nodeId === group.nodeId) return `it is on ${subject} already`;
  const tie =
    pathTieOf(view, group) ??
    plainMountOf(view, group, node) ??
    tieOf(view, group) ??
    (isInPlace ? null : nameTieOf(view, group, node));
  if (tie !== null) return tie;
  if (!isNodeReady(node)) return `${subject} is ${node.status.state}`;
  if (!info.takesTasks && !isInPlace)
    return `${subject} has the availability ${node.spec.availability}, so it takes no tasks`;
  if (!nodeSupports(node, 'managedVolumes')) return tooOld(node);
  const newer = isInPlace ? null : newerCopyOn(view, group, node);
  if (newer !== null) return newer;
  const taken = takenName(view, group, node);
  if (taken !== undefined)
    return `${subject} has a volume ${taken} of another replica or service${removalAdvice(view, taken, node)}`;
  return splitOf(view, group, nodeId) ?? (isInPlace ? null : misfit(view, group, info));
}

/** The first of `among` that can take the group. By default, holders of copies come first, then the least busy nodes. */
export function chooseDestination(
  view: StateView,
  group: VolumeGroup,
  among: readonly NodeId[] = byPreference(view, group),
): Result<NodeId> {
  const refusals = new Set<string>();
  for (const nodeId of among) {
    const refusal = destinationRefusal(view, group, nodeId);
    if (refusal === null) return ok(nodeId);
    refusals.add(refusal);
  }
  return refuse([...refusals].slice(0, QUOTED_MAX).join('; ') || 'there is no other node');
}

function byPreference(view: StateView, { names, nodeId }: VolumeGroup): NodeId[] {
  const volumes = names.flatMap((name) => liveVolumes(view, name)).filter((one) => one.nodeId === nodeId);
  const holders = new Set(volumes.flatMap(({ copies }) => copies.map((copy) => copy.nodeId)));
  const rank = ({ node, takesTasks }: NodeInfo): number => (takesTasks ? Number(!holders.has(node.id)) : 2);
  return view
    .derived(clusterUsage)
    .nodes.filter(({ node }) => node.id !== nodeId)
    .sort((a, b) => rank(a) - rank(b) || a.activeTasks - b.activeTasks || compareIds(a, b))
    .map(({ node }) => node.id);
}

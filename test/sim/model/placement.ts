/**
 * Judges an assignment, and searches all nodes for a place for a pending task, its sharing group or its gang.
 */
import type { ClusterNode, Task } from '../../../src/model/objects.ts';
import { awaitsMove, hasVolume, type Home, homesOf, isAwaitedOn, mountsOf } from './homes.ts';
import { canProvide, groupOf, linkedServices, providerNames, providerOf, restingSharers } from './groups.ts';
import { brokenRules, isOpen, leavingTasks, selects } from './rules.ts';
import {
  type Healed,
  isGang,
  isGlobal,
  isJob,
  isPlaced,
  isWanted,
  nodeOf,
  placedOn,
  serviceNamed,
  serviceOf,
  type State,
  tasksOf,
  without,
  withTasks,
} from './state.ts';

/** The rules that the node breaks for the task, less those from which a return to its data is exempt. */
function obstacles(state: State, task: Task, node: ClusterNode, isHome: boolean): string[] {
  const { origin } = task;
  // A task that an operation on its volume has stopped starts again on a paused node.
  const isBack = origin?.kind === 'volume' && origin.nodeId === node.id && node.spec.availability === 'pause';
  const mayReturn = node.status.state === 'ready' && (isBack || awaitsMove(state, task, node));
  const waived = [...(isHome ? ['spreadLimit', 'overlay'] : []), ...(mayReturn ? ['availability'] : [])];
  return brokenRules(state, task, node).filter((rule) => !waived.includes(rule));
}

/** The rules that the assignment of the pending task to the node breaks. */
export function judgeAssignment(state: State, task: Task, node: ClusterNode): string[] {
  const homes = homesOf(state, task);
  const isHome = homes.some((home) => home.node === node);
  const group = groupOf(state, task);
  const broken = obstacles(state, withoutInnerAffinities(task, group), node, isHome).filter(
    (rule) =>
      rule !== 'spreadLimit' ||
      brokenRules(without(state, leavingTasks(state, task)), task, node).includes(rule),
  );
  const isSetFree = serviceOf(state, task)?.spec.task.placement.volumeAffinity === 'preferred';
  const isFirm = ({ isOwn, hasData, isAwaited, isRequired }: Home): boolean =>
    isOwn && hasData && isAwaited && !(isRequired && isSetFree);
  if (!isHome && homes.some(isFirm)) broken.push('home');
  const hasProvider = (name: string): boolean =>
    state.tasks.some((one) => one.serviceAnnotations.name === name && one.nodeId === node.id);
  if (!providerNames(task).every(hasProvider)) broken.push('sharing');
  return broken;
}

/** An affinity to another member holds wherever the group goes. */
function withoutInnerAffinities(task: Task, group: readonly Task[]): Task {
  const others = group.filter(({ serviceId }) => serviceId !== task.serviceId);
  const affinities = (task.spec.placement.affinities ?? []).filter(
    (term) => term.kind !== 'affinity' || !others.some((one) => selects(term, one.serviceAnnotations)),
  );
  return { ...task, spec: { ...task.spec, placement: { ...task.spec.placement, affinities } } };
}

/** Whether a home that the task waits for keeps it off the node. */
function isKeptAway(state: Healed, task: Task, node: ClusterNode, homes: readonly Home[]): boolean {
  const awaited = homes.filter(({ isAwaited }) => isAwaited);
  const isOutOfReach = ({ node: home, volume, isRequired }: Home): boolean =>
    home === undefined ||
    (isRequired && state.wasDeleted(home, volume, task)) ||
    obstacles(state, task, home, true).length > 0;
  // Of several copies that are not its own, the task may have chosen any. Those of anonymous volumes are in
  // doubt.
  const hasChoice = (home: Home): boolean =>
    !home.isOwn &&
    !home.volume.startsWith('swarmd-anonymous-') &&
    awaited.every(({ volume }) => volume === home.volume) &&
    awaited.some((one) => one.node === node && !one.isOwn);
  return awaited.some((home) => isOutOfReach(home) || (home.node !== node && !hasChoice(home)));
}

/** Whether the slot has its own copy on another node, or a person has abandoned its copy. */
function hasLeft({ records }: State, { serviceAnnotations, slot }: Task, node: ClusterNode): boolean {
  return records.some(
    ({ id, nodeId, abandoned }) =>
      id.endsWith(`/${serviceAnnotations.name}/${slot}`) && (nodeId !== node.id || abandoned === true),
  );
}

function takes(state: Healed, task: Task, node: ClusterNode): boolean {
  if (task.nodeId !== '' && task.nodeId !== node.id) return false;
  const homes = homesOf(state, task);
  // A slot that has never started there has no claim to the exemptions of a return.
  const isHome = homes.some((home) => home.node === node && home.isOwn && home.hasData);
  // Nor to a drained node that it has left.
  if (node.spec.availability === 'drain' && !isHome && hasLeft(state, task, node)) return false;
  const lacksProvider = (name: string): boolean =>
    isGlobal(serviceNamed(state, name)) && !canProvide(providerOf(state, placedOn(task, node), name), task);
  return (
    obstacles(state, task, node, isHome).length === 0 &&
    !isKeptAway(state, task, node, homes) &&
    !providerNames(task).some(lacksProvider)
  );
}

/** Whether the node takes the whole group, whose members may have to move there. */
function takesGroup(state: Healed, group: readonly Task[], node: ClusterNode): boolean {
  const moving = group.filter((one) => one.nodeId !== '' && one.nodeId !== node.id);
  const mayMove = (one: Task): boolean => {
    const from = nodeOf(state, one);
    const isPinned = mountsOf(one).some(({ isLocal }) => isLocal) || isGang(serviceOf(state, one));
    return from !== undefined && isOpen(from) && !isPinned;
  };
  // Nothing is moved for a job.
  const isForJob = group.every((one) => one.nodeId !== '' || isJob(serviceOf(state, one)));
  if (moving.length > 0 && (isForJob || !moving.every(mayMove))) return false;
  let next = without(state, moving);
  for (const member of [...group.filter((one) => one.nodeId !== node.id), ...restingSharers(state, group)]) {
    if (!takes(next, withoutInnerAffinities({ ...member, nodeId: '' }, group), node)) return false;
    next = withTasks(next, [placedOn({ ...member, desiredState: 'running' }, node)]);
  }
  return true;
}

/** Whether the tasks fit together, in any arrangement. */
function fitsAll(state: Healed, [task, ...rest]: readonly Task[]): boolean {
  if (task === undefined) return true;
  return state.nodes.some(
    (node) => takes(state, task, node) && fitsAll(withTasks(state, [placedOn(task, node)]), rest),
  );
}

function priorityOf(state: State, task: Task): number {
  return Math.max(...groupOf(state, task).map((one) => serviceOf(state, one)?.spec.priority ?? 0));
}

/**
 * The state in which the room is taken that is kept for a preemptor, or for the next attempt of a higher
 * priority.
 */
function withKeptRoom(state: Healed, task: Task): Healed {
  const kept = state.tasks.flatMap((other) => {
    const awaitsRetry = other.desiredState === 'ready' && ['failed', 'rejected'].includes(other.status.state);
    const node = nodeOf(state, { nodeId: other.status.nominatedNodeId ?? (awaitsRetry ? other.nodeId : '') });
    if (node === undefined || other.id === task.id) return [];
    return priorityOf(state, other) >= priorityOf(state, task) + Number(awaitsRetry)
      ? placedOn(other, node)
      : [];
  });
  return withTasks(state, kept);
}

/** The state in which the tasks that certainly have to yield to this one reserve nothing. */
function afterPreemption(state: Healed, task: Task): Healed {
  if (serviceOf(state, task)?.spec.preemption === 'never') return state;
  const isLinked = ({ spec, serviceAnnotations }: Task): boolean =>
    spec.shares !== undefined ||
    state.tasks.some((one) => providerNames(one).includes(serviceAnnotations.name));
  const yields = (other: Task): boolean =>
    isPlaced(other) &&
    priorityOf(state, other) < priorityOf(state, task) &&
    serviceOf(state, other)?.spec.disruptionBudget === undefined &&
    homesOf(state, other).length + mountsOf(other).length === 0 &&
    !isLinked(other) &&
    !isLinked(task) &&
    task.spec.placement.affinities === undefined;
  const victims = state.tasks.filter(yields);
  return withTasks(
    state,
    victims.map((one) => ({ ...one, spec: { ...one.spec, resources: {} } })),
  );
}

/** Whether some node could take the pending task now, with its sharing group or its gang. */
export function hasPlace(healed: Healed, task: Task): boolean {
  const state = withKeptRoom(afterPreemption(healed, task), task);
  if (isGang(serviceOf(state, task))) {
    const members = tasksOf(state, task.serviceId).filter((one) => isWanted(one) && !isPlaced(one));
    // A member that returns to its data is exempt from a spread limit, but counts for the others.
    const returns = (one: Task): number => Number(homesOf(state, one).some(({ isAwaited }) => isAwaited));
    return fitsAll(
      state,
      members.toSorted((a, b) => returns(b) - returns(a)),
    );
  }
  const group = task.nodeId === '' ? groupOf(state, task) : [task];
  if (group.length > 1 || (task.nodeId === '' && restingSharers(state, group).length > 0))
    return state.nodes.some((node) => takesGroup(state, group, node));
  const afterwards = without(state, leavingTasks(state, task));
  return state.nodes.some((node) => takes(state, task, node) && takes(afterwards, task, node));
}

/** Whether a drain could take the task and its volumes to another node. */
export function mayMoveWithData(state: State, task: Task): boolean {
  const names = mountsOf(task).map(({ name }) => name);
  const mounts = (one: Task): boolean => mountsOf(one).some(({ name }) => names.includes(name));
  const isLinked = (one: Task): boolean => linkedServices(state, task).some(({ id }) => id === one.serviceId);
  // A slot that waits for its data on the node moves with that data, so it needs a place too.
  const isHere = (one: Task): boolean =>
    one.nodeId === task.nodeId ||
    (one.nodeId === '' && homesOf(state, one).some(({ node, isOwn }) => isOwn && node?.id === task.nodeId));
  const users = state.tasks.filter((one) => isHere(one) && isWanted(one) && (mounts(one) || isLinked(one)));
  const group = [...new Set([task, ...users].flatMap((one) => groupOf(state, one)))];
  if (group.some((one) => isGlobal(serviceOf(state, one)) || isJob(serviceOf(state, one)))) return false;
  const all = group.flatMap(mountsOf).map(({ name }) => name);
  const prefixes = group.map(({ serviceId, slot }) => `swarmd-anonymous-${serviceId}-${slot}-`);
  // A destination must have no volume of the same name, and no slot may wait for one there.
  const isTaken = (node: ClusterNode): boolean =>
    all.some((name) => hasVolume(node, name)) ||
    state.volumes.some(
      ({ name, nodeId, removed }) =>
        nodeId === node.id && !removed && prefixes.some((one) => name.startsWith(one)),
    ) ||
    state.records.some(
      (one) => all.includes(one.name ?? '') && (one.nodeId === node.id || isAwaitedOn(one, node)),
    );
  // The tasks that start at the destination are new ones, with the current spec.
  const successors = group.map((one) => {
    const service = serviceOf(state, one);
    const spec = service?.dependencyStatus?.hold?.released?.task ?? service?.spec.task ?? one.spec;
    return { ...one, spec };
  });
  return state.nodes.some((node) => {
    let next = without(state, group);
    for (const member of successors) {
      if (obstacles(next, member, node, true).some((rule) => rule !== 'spreadLimit')) return false;
      next = withTasks(next, [placedOn(member, node)]);
    }
    return isOpen(node) && !isTaken(node);
  });
}

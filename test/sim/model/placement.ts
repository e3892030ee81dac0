/** Judges an assignment, and searches all nodes for a place for a pending task, its sharing group or its gang. */
import type { ClusterNode, Service, Task } from '../../../src/model/objects.ts';
import { hasVolume, type Home, homesOf, mountsOf } from './homes.ts';
import { brokenRules, isOpen, leavingTasks } from './rules.ts';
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
  const { availability, moveVolumes } = node.spec;
  // A task runs on a closed node until its volumes have left it, and starts there again after an operation on them.
  const isBack = task.origin?.kind === 'volume' && task.origin.nodeId === node.id && availability === 'pause';
  const hasData = isHome || groupOf(state, task).length > 1;
  const mayReturn = node.status.state === 'ready' && (isBack || (moveVolumes === true && hasData));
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

export function providerNames({ spec }: Pick<Task, 'spec'>): string[] {
  return spec.shares?.map(({ service }) => service) ?? [];
}

/** The newest wanted task of each slot of the service, or the one that has completed. By slot. */
function currentTasks(state: State, service: Service): Task[] {
  const isDone = ({ status, finished, desiredState }: Task): boolean =>
    status.state === 'complete' && (finished === true || desiredState === 'complete');
  const tasks = tasksOf(state, service.id)
    .filter((task) => task.desiredState !== 'remove' && (isWanted(task) || isDone(task)))
    .sort((a, b) => Number(isWanted(a)) - Number(isWanted(b)) || a.meta.createdAt - b.meta.createdAt);
  const newest = new Map(tasks.map((task) => [isGlobal(service) ? task.nodeId : task.slot, task]));
  return [...newest.values()].sort((a, b) => a.slot - b.slot);
}

/** The task of the provider that the sharer pairs with: of the same slot, or else in turn. Global ones pair by node. */
export function providerOf(state: State, sharer: Task, name: string): Task | undefined {
  const provider = serviceNamed(state, name);
  if (provider === undefined) return undefined;
  const tasks = currentTasks(state, provider);
  if (isGlobal(provider) || isGlobal(serviceOf(state, sharer)))
    return tasks.find(({ nodeId }) => nodeId === sharer.nodeId);
  const position = (task: Task): number => task.slot - (isJob(serviceOf(state, task)) ? 0 : 1);
  return tasks.find((one) => position(one) === position(sharer)) ?? tasks[position(sharer) % tasks.length];
}

/** The task, and the current tasks of the other slots that sharing connects it to. */
export function groupOf(state: State, task: Task): Task[] {
  if (state.tasks.every(({ spec }) => spec.shares === undefined)) return [task];
  const isSame = (a: Task, b: Task | undefined): boolean => a.serviceId === b?.serviceId && a.slot === b.slot;
  const uses = (a: Task, b: Task): boolean =>
    isWanted(a) && providerNames(a).some((name) => isSame(b, providerOf(state, a, name)));
  const all = state.services.filter((one) => !isGlobal(one)).flatMap((one) => currentTasks(state, one));
  const group = [task];
  for (const member of group)
    for (const other of all)
      if (!group.some((one) => isSame(one, other)) && (uses(member, other) || uses(other, member)))
        group.push(other);
  return group;
}

/** An affinity to another member holds wherever the group goes. */
function withoutInnerAffinities(task: Task, group: readonly Task[]): Task {
  const others = group.filter(({ serviceId }) => serviceId !== task.serviceId);
  const affinities = (task.spec.placement.affinities ?? []).filter(
    ({ kind, service }) =>
      kind !== 'affinity' || !others.some((one) => one.serviceAnnotations.name === service),
  );
  return { ...task, spec: { ...task.spec, placement: { ...task.spec.placement, affinities } } };
}

/** Whether a home that the task waits for keeps it off the node. */
function isKeptAway(state: Healed, task: Task, node: ClusterNode, homes: readonly Home[]): boolean {
  const awaited = homes.filter(({ isAwaited }) => isAwaited);
  const isOutOfReach = ({ node: home, volume, isRequired }: Home): boolean =>
    home === undefined ||
    (isRequired && state.wasDeleted(home, volume)) ||
    obstacles(state, task, home, true).length > 0;
  // Of several copies that are not its own, the task may have chosen any. Those of anonymous volumes are in doubt.
  const hasChoice = (home: Home): boolean =>
    !home.isOwn &&
    !home.volume.startsWith('swarmd-anonymous-') &&
    awaited.some((one) => one.volume === home.volume && one.node === node && !one.isOwn);
  return awaited.some((home) => isOutOfReach(home) || (home.node !== node && !hasChoice(home)));
}

function takes(state: Healed, task: Task, node: ClusterNode): boolean {
  if (task.nodeId !== '' && task.nodeId !== node.id) return false;
  const homes = homesOf(state, task);
  const isHome = homes.some((home) => home.node === node && home.isOwn);
  const lacksProvider = (name: string): boolean =>
    isGlobal(serviceNamed(state, name)) && providerOf(state, placedOn(task, node), name) === undefined;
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
  for (const member of group.filter((one) => one.nodeId !== node.id)) {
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

/** The state in which the room is taken that is kept for a preemptor, or for the next attempt of a higher priority. */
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
  if (isGang(serviceOf(state, task)))
    return fitsAll(
      state,
      tasksOf(state, task.serviceId).filter((one) => isWanted(one) && !isPlaced(one)),
    );
  const group = task.nodeId === '' ? groupOf(state, task) : [task];
  if (group.length > 1) return state.nodes.some((node) => takesGroup(state, group, node));
  return fitsAll(state, [task]) && fitsAll(without(state, leavingTasks(state, task)), [task]);
}

/** Whether a drain could take the task and its volumes to another node. */
export function mayMoveWithData(state: State, task: Task): boolean {
  const names = mountsOf(task).map(({ name }) => name);
  const mounts = (one: Task): boolean => mountsOf(one).some(({ name }) => names.includes(name));
  const users = state.tasks.filter((one) => one.nodeId === task.nodeId && isWanted(one) && mounts(one));
  const group = [...new Set([task, ...users].flatMap((one) => groupOf(state, one)))];
  if (group.some((one) => isGlobal(serviceOf(state, one)) || isJob(serviceOf(state, one)))) return false;
  const all = group.flatMap(mountsOf).map(({ name }) => name);
  // A destination must have no volume of the same name.
  const isTaken = (node: ClusterNode): boolean =>
    all.some(
      (name) =>
        hasVolume(node, name) || state.records.some((one) => one.name === name && one.nodeId === node.id),
    );
  return state.nodes.some((node) => {
    let next = without(state, group);
    for (const member of group) {
      if (obstacles(next, member, node, true).some((rule) => rule !== 'spreadLimit')) return false;
      next = withTasks(next, [placedOn(member, node)]);
    }
    return isOpen(node) && !isTaken(node);
  });
}

/**
 * Finds what keeps a wanted task from running in the healed cluster. A wait for another task counts only if
 * that one has a blocker too, so two tasks that wait for each other have none.
 */
import type { ClusterNode, Service, Task } from '../../../src/model/objects.ts';
import { homesOf, mountsOf } from './homes.ts';
import { awaitedAttempts, awaitedRuns, canProvide, groupOf, providerNames, providerOf } from './groups.ts';
import { hasPlace } from './placement.ts';
import {
  hasEnded,
  type Healed,
  isExclusive,
  isGang,
  isGlobal,
  isJob,
  isLost,
  isPaused,
  isPlaced,
  isWanted,
  nodeOf,
  serviceNamed,
  serviceOf,
  slotMates,
  type State,
  tasksOf,
  withTasks,
} from './state.ts';
import { graceEnd, graceLimit } from './stops.ts';
import { dependencyBlocker } from './dependencies.ts';

/** The name of a blocker; null if the model finds none. */
export type Blocker = string | null;

/** `path` has the tasks that wait for this one. */
export function blockerOf(state: Healed, task: Task, path: readonly Task[] = []): Blocker {
  if (path.includes(task) || state.serves(task)) return null;
  const isStuck = (other: Task | undefined): boolean =>
    other !== undefined && (other.finished === true || blockerOf(state, other, [...path, task]) !== null);
  if (hasEnded(task)) return task.desiredState === 'ready' ? programBlocker(state, task) : null;
  if (!isWanted(task)) return null;
  if (task.status.state === 'new') return firstBlocker(state, task);
  if (task.status.state === 'pending') return placementBlocker(state, task, isStuck);
  if (graceEnd(state, task) !== null && state.nowMs < graceLimit(state, task)) return 'NodeDown';
  if (awaitsEarlierRun(state, task)) return 'EarlierRun';
  const program = programBlocker(state, task);
  // A task meets its volumes only once it has its image, and a sharer once its provider runs.
  if (program === 'ProviderRestarts' || program === 'Unpullable') return program;
  const node = nodeOf(state, task);
  const volumes = [
    ...mountsOf(task).map(({ name }) => name),
    `swarmd-anonymous-${task.serviceId}-${task.slot}`,
  ];
  if (node !== undefined && volumes.some((name) => state.wasDeleted(node, name, task)))
    return 'VolumeDeleted';
  if (program !== null) return program;
  if (task.providers?.some(({ taskId }) => isStuck(state.tasks.find(({ id }) => id === taskId))))
    return 'AwaitingProvider';
  return task.desiredState === 'ready' ? startBlocker(state, task, isStuck) : null;
}

/** Runs of a fenced job may overlap, but not in one slot. */
function awaitsEarlierRun(state: Healed, task: Task): boolean {
  const isAhead = (one: Task): boolean =>
    (one.jobIteration ?? 0) < (task.jobIteration ?? 0) && isWanted(one) && state.serves(one);
  return task.desiredState === 'ready' && isExclusive(state, task) && slotMates(state, task).some(isAhead);
}

/** Why the task's program never runs for long, by the simulated engines' meaning of its command. */
export function programBlocker(state: State, task: Task): Blocker {
  const { container, restart, pod, sidecars = [] } = task.spec;
  const service = serviceOf(state, task);
  const [program] = container.command ?? [];
  if (program === 'exit') return hasUnpullableProvider(state, task) ? 'ProviderRestarts' : 'Crashing';
  if (program === 'unpullable') return 'Unpullable';
  if (program === 'work' && (pod?.restart === 'always' || (restart.condition === 'any' && !isJob(service))))
    return 'Repeating';
  if (pod?.restart === 'always' && sidecars.some((one) => one.container.command?.[0] === 'work'))
    return 'Repeating';
  const deadlineMs = service?.spec.taskDeadlineMs ?? Infinity;
  if (isJob(service) && deadlineMs < (program === 'work' ? 10_000 : Infinity)) return 'Deadline';
  // A sharer is replaced with each task of its provider.
  const providers = providerNames(task).flatMap((name) =>
    tasksOf(state, serviceNamed(state, name)?.id ?? ''),
  );
  return providers.some((one) => one.desiredState !== 'shutdown' && programBlocker(state, one))
    ? 'ProviderRestarts'
    : null;
}

/** Such a sharer never starts, and so cannot crash. */
function hasUnpullableProvider(state: State, { providers = [] }: Task): boolean {
  return providers
    .flatMap(({ taskId }) => state.tasks.find(({ id }) => id === taskId) ?? [])
    .some((one) => one.spec.container.command?.[0] === 'unpullable' || hasUnpullableProvider(state, one));
}

/** A new task waits for its dependencies, and then for its addresses. */
function firstBlocker(state: Healed, task: Task): Blocker {
  const service = serviceOf(state, task);
  if (service === undefined) return null;
  if (dependencyBlocker(state, service) !== null) return 'AwaitingDependency';
  const isTaken = (address: string | undefined): boolean => {
    const has = (one: { address: string; address6?: string }): boolean =>
      [one.address, one.address6].some((text) => text?.split('/')[0] === address);
    return (
      address !== undefined &&
      (state.tasks.some((other) => !hasEnded(other) && other.networks.some(has)) ||
        state.nodes.some(({ attachments }) => attachments.some(has)) ||
        state.services.some(({ endpoint }) => endpoint.virtualIps.some(has)))
    );
  };
  // The two addresses of a task have the same host number.
  const isMismatch = ({ ipv4Address: v4, ipv6Address: v6 }: Task['spec']['networks'][number]): boolean =>
    v4 !== undefined &&
    v6 !== undefined &&
    Number(v4.split('.').at(-1)) !== Number.parseInt(v6.split(':').at(-1) ?? '', 16);
  if (task.spec.networks.some(isMismatch)) return 'AddressMismatch';
  return task.spec.networks.some((one) => isTaken(one.ipv4Address) || isTaken(one.ipv6Address))
    ? 'AddressTaken'
    : null;
}

/** Whether this global provider awaits its next attempt on the node with the sharer's data, or on every node. */
function isBetweenAttempts(state: State, sharer: Task, name: string): boolean {
  const service = serviceNamed(state, name);
  const tasks = tasksOf(state, service?.id ?? '');
  const rejected = tasks.filter((one) => hasEnded(one) && one.desiredState === 'ready');
  const isAtHome = (one: Task): boolean => homesOf(state, sharer).some(({ node }) => node?.id === one.nodeId);
  const isEverywhere = rejected.length > 0 && !tasks.some(isWanted);
  return isGlobal(service) && (isEverywhere || rejected.some(isAtHome));
}

function placementBlocker(state: Healed, task: Task, isStuck: (other: Task | undefined) => boolean): Blocker {
  const service = serviceOf(state, task);
  // A task lacks an object only as long as its service does.
  if (task.spec.waitsFor !== undefined)
    return service?.spec.task.waitsFor === undefined ? null : 'AwaitingObject';
  // A group takes only the newest task of a slot.
  const newer = slotMates(state, task).filter((one) => isWanted(one) && one.specVersion > task.specVersion);
  if (newer.length > 0 && task.status.error === '') {
    if (isPaused(service)) return 'UpdatePaused';
    if (providerNames(task).length + groupOf(state, task).length > 1 && newer.some(isStuck))
      return 'AwaitingPredecessor';
  }
  // The old task keeps its place until the image is there.
  const isPulling = task.prepull !== undefined && slotMates(state, task).some(isPlaced);
  if (isPulling && programBlocker(state, task) === 'Unpullable') return 'Unpullable';
  if (!hasPlace(state, task)) return 'Unschedulable';
  // The task says that no node takes it, but one does, unless that lacks room for a provider's next run.
  if (task.status.error !== '') {
    const awaits = (one: Task): boolean =>
      providerNames(one).some((name) => isBetweenAttempts(state, one, name));
    if (groupOf(state, task).some(awaits)) return 'ProviderRestarts';
    const awaited = [...awaitedRuns(state, task), ...awaitedAttempts(state, task)];
    return hasPlace(withTasks(state, awaited), task) ? null : 'Unschedulable';
  }
  const cannotProvide = (name: string): boolean => {
    const provider = providerOf(state, task, name);
    // A replica that was stopped keeps its slot, and so its sharer.
    const own = tasksOf(state, serviceNamed(state, name)?.id ?? '').filter(({ slot }) => slot === task.slot);
    const isStopped =
      own.some((one) => one.finished && one.desiredState === 'shutdown' && one.kept) && !own.some(isWanted);
    return isStopped || !canProvide(provider, task) || isStuck(provider);
  };
  if (providerNames(task).some(cannotProvide)) return 'AwaitingProvider';
  const isHeldMember = isGang(service) && task.desiredState === 'ready';
  // Unlike other tasks, a member of a gang has no node during its restart delay.
  if (isHeldMember && state.nowMs < (task.delayedStart?.notBefore ?? 0)) {
    const program = programBlocker(state, task);
    if (program !== null && startBlocker(state, task, isStuck) === null) return program;
  }
  if (groupOf(state, task).some((one) => isGang(serviceOf(state, one)) && isStuck(one)))
    return 'AwaitingGang';
  if (isGang(service) && tasksOf(state, task.serviceId).some(isStuck)) return 'AwaitingGang';
  if (isHeldMember) return startBlocker(state, task, isStuck);
  if (isVolumeClosed(state, task) || awaitsMoreNodes(state, task)) return 'AwaitingVolume';
  // It may wait for the place of the task that it replaces, rather than take a worse one.
  return slotMates(state, task).some(isPlaced) ? startBlocker(state, task, isStuck) : null;
}

/**
 * Whether a recovered cluster cannot get at a volume of the task, or cannot tell where its newest data is.
 */
function isVolumeClosed(state: Healed, task: Task): boolean {
  const names = mountsOf(task).map(({ name }) => name);
  return state.volumes
    .filter(({ name }) => names.includes(name))
    .some((one) =>
      one.awaitsRecovery
        ? nodeOf(state, one) === undefined
        : one.isUnconfirmed && absentNodes(state).length > 0,
    );
}

/** Whether more former nodes had a volume like the one that is named after the task's node than new nodes wait for one. */
function awaitsMoreNodes(state: Healed, task: Task): boolean {
  if (task.nodeId === '') return false;
  const waiting = tasksOf(state, task.serviceId).filter((one) => isWanted(one) && !isPlaced(one));
  return mountsOf(task).some(({ name }) => {
    const former = state.volumes.filter(
      (one) => one.awaitsRecovery && one.name !== name && one.name.replace(one.nodeId, task.nodeId) === name,
    );
    return former.length > waiting.length;
  });
}

/** The nodes that have not come back since a recovery of the cluster. */
function absentNodes({ cluster, nodes }: State): ClusterNode[] {
  return nodes.filter(
    ({ id, status }) => cluster?.recovery?.absent?.includes(id) && status.state !== 'ready',
  );
}

function startBlocker(state: Healed, task: Task, isStuck: (other: Task | undefined) => boolean): Blocker {
  const service = serviceOf(state, task);
  if (service === undefined) return null;
  if (isClaimed(state, task)) return 'Claimed';
  if (service.spec.labels['swarmd.no-start'] === 'true') return 'AwaitingDependency';
  const tasks = tasksOf(state, service.id);
  if (task.awaitsTurn && service.spec.identity?.start === 'ordered')
    if (tasks.some((lower) => lower.slot < task.slot && isStuck(lower))) return 'AwaitingTurn';
  const isOld = (one: Task): boolean => isWanted(one) && one.specVersion !== task.specVersion;
  const waitsForAll = service.spec.rollout?.strategy === 'recreate';
  if (!(waitsForAll ? tasks : slotMates(state, task)).some(isOld)) return null;
  // The old task stays while the update does not go on.
  if (isPaused(service)) return 'UpdatePaused';
  if (service.spec.rollout?.paused) return 'RolloutPaused';
  return tasks.some(isStuck) ? 'AwaitingPredecessor' : null;
}

/** Whether a task that may still run, and that no timer ends, holds a claim that this one needs. */
export function isClaimed(state: Healed, task: Task): boolean {
  const written = (one: Task) => mountsOf(one).filter(({ isWritten }) => isWritten);
  // Any node can reach such a volume, so only the end of its writer proves that it is free.
  const needsProof = (one: Task): boolean =>
    one.spec.whenCutOff === 'stop' ||
    (isExclusive(state, one) &&
      written(one).some(
        ({ isLocal, isPerSlot }) =>
          !isLocal && (isPerSlot || one.spec.placement.volumeAffinity === 'required'),
      ));
  // A node that has not come back may run an unknown rival, unless it has fenced that.
  const mayRunRival = ({ description }: ClusterNode): boolean =>
    !(task.spec.whenCutOff === 'stop' && description.fencedRuntimes?.includes(task.spec.runtime));
  if (needsProof(task) && absentNodes(state).some(mayRunRival)) return true;
  // A rename by separate calls waits until a person removes the old service.
  const formers = state.services.find(({ id }) => id === task.serviceId)?.takesOverFrom ?? [];
  const isFormer = ({ id, pendingDelete }: Service): boolean => formers.includes(id) && !pendingDelete;
  if (task.desiredState === 'ready' && state.services.some(isFormer)) return true;
  return state.tasks.some((other) => {
    // A claim begins with the release, and delays only a task that is not released yet.
    // A placed task is not excused: it may have the room of the other.
    const isAhead =
      task.desiredState === 'ready' &&
      other.serviceId !== task.serviceId &&
      isWanted(other) &&
      ['new', 'pending'].includes(other.status.state) &&
      (task.status.state === 'new' || (task.status.state === 'pending' && !hasPlace(state, task)));
    if (other === task || !(isPlaced(other) || isAhead) || other.desiredState === 'ready') return false;
    // In slot 0 a volume is named after the node, and a task without one may get that of the other.
    const own = written({ ...task, nodeId: task.nodeId || other.nodeId });
    const common = written(other).filter(({ name }) => own.some((one) => one.name === name));
    const isNamesake = other.serviceAnnotations.name === task.serviceAnnotations.name;
    if (!isLost(nodeOf(state, other)) || isWanted(other)) {
      if (!isExclusive(state, other) || !isWanted(other)) return false;
      // A canary would run beside it.
      if (isNamesake)
        return serviceOf(state, task)?.canaryStatus !== undefined || isLost(nodeOf(state, other));
      return isExclusive(state, task) && common.some(({ isPerSlot }) => isPerSlot);
    }
    const isRival = isNamesake || (common.length > 0 && isExclusive(state, other));
    return isRival && other.spec.whenCutOff !== 'stop' && (needsProof(task) || needsProof(other));
  });
}

/** When a task must leave its node, and when it must not (docs/guides/workloads/disruptions.md). */
import type { Service, Task } from '../../../src/model/objects.ts';
import { awaitsMove, hasVolume, mountsOf } from './homes.ts';
import { groupOf, linkedServices, providerNames } from './groups.ts';
import { hasPlatform, meetsConstraints, suits, taintEffects } from './rules.ts';
import {
  hasMetSuccessRule,
  isExclusive,
  isGang,
  isGlobal,
  isJob,
  isLost,
  isPlaced,
  isReady,
  isWanted,
  nodeOf,
  serviceOf,
  slotMates,
  STACK_LABEL,
  type State,
  tasksOf,
} from './state.ts';
import { movesWith, isStackHeld } from './volume-users.ts';

/** The services whose tasks count for this one's budget. */
function budgetMembers(state: State, service: Service): Service[] {
  const groupName = ({ id, spec }: Service): string =>
    spec.disruptionBudget?.group === undefined
      ? id
      : `${spec.labels[STACK_LABEL]} ${spec.disruptionBudget.group}`;
  return state.services.filter((one) => groupName(one) === groupName(service));
}

function replicasOf({ spec: { mode } }: Service): number {
  return mode.kind === 'replicated' ? mode.replicas : 0;
}

/** How many replicas the members of a budget have together, and how many of them must stay ready. */
export function budgetSize(members: readonly Service[]): { total: number; required: number } {
  const total = members.reduce((sum, one) => sum + replicasOf(one), 0);
  const amount = (count: number | string): number =>
    typeof count === 'number' ? count : Math.ceil((Number.parseFloat(count) * total) / 100);
  const required = members.map(({ spec }) => {
    const { minAvailable, maxUnavailable = 0 } = spec.disruptionBudget ?? {};
    return minAvailable === undefined ? total - amount(maxUnavailable) : amount(minAvailable);
  });
  return { total, required: Math.max(...required) };
}

/** How many ready tasks the budgets of the service and of its group can spare; Infinity without a budget. */
function spareTasks(state: State, service: Service | undefined): number {
  if (service?.spec.disruptionBudget === undefined) return Infinity;
  const members = budgetMembers(state, service);
  let ready = 0;
  for (const member of members) {
    const tasks = tasksOf(state, member.id).filter((task) => isReady(state, task));
    ready += Math.min(new Set(tasks.map(({ slot }) => slot)).size, replicasOf(member));
  }
  return ready - budgetSize(members).required;
}

/** The task, its gang, and those that it shares with. They are drained together. */
export function companions(state: State, task: Task): Task[] {
  const uses = (a: Task, b: Task): boolean => a.providers?.some(({ taskId }) => taskId === b.id) === true;
  const isOfGang = (a: Task, b: Task): boolean =>
    a.serviceId === b.serviceId && isPlaced(b) && isGang(serviceOf(state, a));
  const all = [task];
  for (const one of all)
    all.push(
      ...state.tasks.filter(
        (other) =>
          isWanted(other) &&
          !all.includes(other) &&
          (uses(one, other) || uses(other, one) || isOfGang(one, other)),
      ),
    );
  return all;
}

/** Whether a disruption budget forbids a drain to stop the task. */
export function isHeldByBudget(state: State, task: Task): boolean {
  if (nodeOf(state, task)?.spec.forceDrain) return false;
  const leaving = companions(state, task);
  const losses = leaving.filter(
    (one) =>
      isReady(state, one) &&
      !slotMates(state, one).some((mate) => isReady(state, mate) && !leaving.includes(mate)),
  );
  const budgetOf = (one: Task): string =>
    serviceOf(state, one)?.spec.disruptionBudget?.group ?? one.serviceId;
  return losses.some(
    (one) =>
      losses.filter((other) => budgetOf(other) === budgetOf(one)).length >
      spareTasks(state, serviceOf(state, one)),
  );
}

/** Whether the task is wanted on a drained node that is up. */
export function isOnDrainedNode(state: State, task: Task): boolean {
  const node = nodeOf(state, task);
  return node?.spec.availability === 'drain' && !isLost(node) && isWanted(task) && isPlaced(task);
}

/** Whether the task is to be removed, but only after a service that needs it. */
export function awaitsRemoval(state: State, task: Task): boolean {
  const service = serviceOf(state, task);
  return service?.pendingDelete === true && dependantTasks(state, service).some(isPlaced);
}

/** Whether it waits for a removed dependant without placed tasks, which the next plans delete. */
export function followsDependant(state: State, task: Task): boolean {
  const service = serviceOf(state, task);
  return (
    service?.pendingDelete === true &&
    dependantTasks(state, service).some(({ desiredState }) => desiredState === 'remove')
  );
}

function dependantTasks(state: State, { spec: { name } }: Service): Task[] {
  return state.tasks.filter(
    (task) =>
      providerNames(task).includes(name) ||
      serviceOf(state, task)?.spec.dependsOn?.some((one) => one.service === name) === true,
  );
}

/** The ids of the services whose plans decide when the task stops: its own, and those that it waits for. */
export function decidingServices(state: State, task: Task): Task['serviceId'][] {
  const service = serviceOf(state, task);
  if (service === undefined) return [task.serviceId];
  const dependants = service.pendingDelete ? dependantTasks(state, service) : [];
  return [
    ...[...budgetMembers(state, service), ...linkedServices(state, task)].map(({ id }) => id),
    ...dependants.map(({ serviceId }) => serviceId),
  ];
}

/** Whether the task's slot may have a second running task. */
function mayOverlap(state: State, task: Task): boolean {
  const spec = serviceOf(state, task)?.spec;
  if (spec?.mode.kind !== 'replicated' || (spec.identity ?? task.firstOrdinal) !== undefined) return false;
  const hasAddress = spec.task.networks.some((one) => (one.ipv4Address ?? one.ipv6Address) !== undefined);
  return !hasAddress && spec.task.whenCutOff !== 'stop' && task.spec.whenCutOff !== 'stop';
}

/** Whether the service's updates start the new task first. Its drains then do so too. */
export function startsFirst({ spec: { update, rollout } }: Pick<Service, 'spec'>): boolean {
  if (rollout?.strategy === 'recreate') return false;
  const hasLimits = (rollout ?? update.maxSurge ?? update.maxUnavailable) !== undefined;
  return hasLimits ? Number.parseFloat(String(update.maxSurge ?? 0)) > 0 : update.order === 'start-first';
}

/** What keeps the task on its drained node; null if nothing does. */
export function drainBlocker(state: State, task: Task): string | null {
  const node = nodeOf(state, task);
  const isMoving = node !== undefined && awaitsMove(state, task, node);
  if (isHeldByBudget(state, task)) return isMoving ? 'BudgetAndMove' : 'DisruptionBudget';
  if (awaitsRemoval(state, task)) return 'RemovalOrder';
  if (isMoving) return 'VolumeMove';
  // A successor with a new spec may start on the drained node too, if its volumes have yet to move.
  const mayStay = (next: Task): boolean =>
    next.nodeId !== task.nodeId || (node !== undefined && awaitsMove(state, next, node));
  const isStarting = (next: Task): boolean => isWanted(next) && mayStay(next) && !isReady(state, next);
  if (!mayOverlap(state, task) || !slotMates(state, task).some(isStarting)) return null;
  const service = serviceOf(state, task) as Service;
  const group = [...companions(state, task), ...groupOf(state, task)];
  const hasBudget = group.some((one) => serviceOf(state, one)?.spec.disruptionBudget !== undefined);
  if (startsFirst(service) || hasBudget) return 'StartFirst';
  // A budget in its group may have begun the handover, so one that is under way goes on without a budget.
  const shares = [task, ...slotMates(state, task)].some((one) => providerNames(one).length > 0);
  return shares || linkedServices(state, task).length > 0 ? 'SharerHandover' : null;
}

/** Whether the task on a drained node is to serve until its successor is up (docs/concepts/placement.md). */
export function servesThroughDrain(state: State, task: Task): boolean {
  const service = serviceOf(state, task);
  if (service === undefined || !isOnDrainedNode(state, task) || !isReady(state, task)) return false;
  // An earlier version may have left anonymous volumes, and an older node does not tell who mounts them.
  const hasAnonymous =
    task.status.container?.hasLastingVolumes === true ||
    state.nodes.some((node) => hasVolume(node, `swarmd-anonymous-${task.serviceId}-${task.slot}`));
  const hasData = mountsOf(task).length > 0 || hasAnonymous;
  const isReplaced = task.spec.restart.condition !== 'none';
  const isAlone = companions(state, task).length === 1 && providerNames(task).length === 0;
  return startsFirst(service) && mayOverlap(state, task) && isReplaced && isAlone && !hasData;
}

/** The causes for which a plan may stop such a task although no successor is up. */
export function handoverCuts(before: State, after: State, task: Task): Record<string, boolean> {
  const service = serviceOf(after, task);
  const stopped = after.tasks.find(({ id }) => id === task.id);
  const node = nodeOf(before, task);
  const successors = slotMates(before, task).filter(({ desiredState }) =>
    ['ready', 'running'].includes(desiredState),
  );
  const hasFailed = (next: Task): boolean =>
    !isWanted(next) ||
    next.delayedStart !== undefined ||
    next.status.members?.some((one) => one.exitsInRow) === true;
  const lacksNode = (next: Task): boolean => {
    const its = nodeOf(before, next);
    if (its === undefined || isLost(its) || its.spec.availability === 'drain') return true;
    return !suits(next.spec, its) || !its.description.runtimes.includes(next.spec.runtime);
  };
  return {
    removed: stopped?.desiredState === 'remove' || task.removedAt !== undefined,
    serviceStopped: service !== undefined && replicasOf(service) === 0,
    taskDeadline: isPastDeadline(before, task),
    successorFailed: successors.some(hasFailed),
    successorWithoutNode: successors.some(lacksNode),
    successorLate: successors.some(({ meta }) => Math.abs(before.nowMs - meta.createdAt) >= HANDOVER_MS),
    // An update stops tasks within limits of its own.
    updated: isUpdated(service) && task.specVersion !== service?.specVersion,
    // The drain was over, and then a stop-first rollback stopped the successor.
    successorRolledBack:
      serviceOf(before, task)?.updateStatus?.state === 'rollback_started' &&
      service?.spec.rollback.order === 'stop-first' &&
      successors.some((next) => isReady(before, next) && next.specVersion !== service?.specVersion),
    unsuited: node !== undefined && !suits(task.spec, node),
    stackRestore: isStackHeld(after.operations, task),
  };
}

function isPastDeadline(state: State, task: Task): boolean {
  const deadlineMs = serviceOf(state, task)?.spec.taskDeadlineMs ?? Infinity;
  return state.nowMs >= (task.activeSince ?? Infinity) + deadlineMs;
}

function isUpdated(service: Service | undefined): boolean {
  return service?.updateStatus !== undefined && service.updateStatus.completedAt === undefined;
}

const HANDOVER_MS = 600_000;
export const SHORT_OUTAGE_MS = 30_000;

/** Whether a second copy of the task would repeat its work, miss its data or compete for its name. */
export function isUnique(state: State, task: Task): boolean {
  const service = serviceOf(state, task);
  const { container, initContainers = [], sidecars = [], restart, networks } = task.spec;
  const members = [container, ...[...initContainers, ...sidecars].map((one) => one.container)];
  return (
    isJob(service) ||
    state.services.some(
      ({ spec, pendingDelete }) =>
        !pendingDelete &&
        spec.dependsOn?.some((one) => one.service === service?.spec.name && one.condition === 'completed'),
    ) ||
    restart.condition === 'none' ||
    service?.spec.identity !== undefined ||
    networks.some((one) => (one.ipv4Address ?? one.ipv6Address) !== undefined) ||
    task.status.container?.hasLastingVolumes === true ||
    members.some(({ mounts }) =>
      mounts.some(({ type, readOnly }) => ['volume', 'bind'].includes(type) && !readOnly),
    )
  );
}

function graceOf(state: State, task: Task): number | undefined {
  const isCurrent = (state.cluster?.featureLevel ?? 0) >= 9;
  if (task.spec.whenCutOff === 'stop')
    return isCurrent && (isJob(serviceOf(state, task)) || task.spec.restart.condition === 'none')
      ? SHORT_OUTAGE_MS
      : undefined;
  const stated = serviceOf(state, task)?.spec.unreachableGraceMs;
  if (stated !== undefined || !isCurrent) return stated;
  const node = nodeOf(state, task);
  const steadyMs = Math.abs((node?.status.since ?? 0) - (node?.flappedAt ?? -Infinity));
  const waits =
    task.outage === 'waiting' ||
    (task.outage === 'over' && steadyMs < SHORT_OUTAGE_MS) ||
    companions(state, task).some((one) => one.spec.whenCutOff !== 'stop' && isUnique(state, one));
  return waits ? SHORT_OUTAGE_MS : undefined;
}

/**
 * When the task's wait for its lost node ends, counted from when that went down; null if it does not wait.
 */
export function graceEnd(state: State, task: Task): number | null {
  const node = nodeOf(state, task);
  if (node?.status.state !== 'down' || !isWanted(task)) return null;
  const graceMs = graceOf(state, task);
  if (graceMs === undefined) return null;
  const hasStarted =
    task.desiredState === 'complete'
      ? isPlaced(task)
      : task.desiredState !== 'ready' && ['starting', 'running'].includes(task.status.state);
  const isGone = node.status.reason === 'Left' || node.status.reason === 'Restored';
  if (!hasStarted || isGone || node.spec.availability === 'drain') return null;
  return (node.status.since ?? node.meta.updatedAt) + graceMs;
}

/** Like {@link graceEnd}, but counted from when the leader's clock was set, if that is later. */
export function graceLimit(state: State, task: Task): number {
  const graceMs = graceOf(state, task) ?? 0;
  return Math.max(graceEnd(state, task) ?? -Infinity, (state.steadySinceMs ?? -Infinity) + graceMs);
}

function mustLeave(state: State, task: Task): boolean {
  const node = nodeOf(state, task);
  if (!isWanted(task) || task.removedAt !== undefined || node?.spec.availability === 'drain') return true;
  return isLost(node) && (graceEnd(state, task) ?? -Infinity) <= state.nowMs;
}

function isStarting(task: Task): boolean {
  return isWanted(task) && task.desiredState !== 'ready' && task.status.state !== 'running';
}

/** The causes, other than time, for which a plan may end a task's wait for its node. */
export function graceCuts(before: State, after: State, task: Task): Record<string, boolean> {
  const service = serviceOf(after, task);
  if (service === undefined || service.pendingDelete || task.removedAt !== undefined)
    return { removed: true };
  const node = nodeOf(after, task);
  const slots = new Set(
    tasksOf(before, task.serviceId)
      .filter(isWanted)
      .map(({ slot }) => slot),
  );
  const { mode, job } = service.spec;
  // The same plan may have moved its pin to the new node of a machine that has rejoined.
  const { spec } = after.tasks.find(({ id }) => id === task.id) ?? task;
  // The tasks of a removed service stop after their sharers.
  const stays = (id: string): boolean =>
    after.tasks.some((one) => one.id === id && isWanted(one) && !serviceOf(after, one)?.pendingDelete);
  return {
    updated:
      isUpdated(serviceOf(before, task)) || isUpdated(service) || task.jobIteration !== service.jobIteration,
    scaledDown: mode.kind === 'replicated' && (slots.size > mode.replicas || task.slot > mode.replicas),
    surplus: slotMates(before, task).some(isWanted),
    originalRecalled: slotMates(before, task).some(
      (one) => !isWanted(one) && after.tasks.some((next) => next.id === one.id && isWanted(next)),
    ),
    unsuited:
      node !== undefined &&
      (!meetsConstraints(isGlobal(service) ? service.spec.task : spec, node) ||
        !hasPlatform(task.spec, node) ||
        taintEffects(task.spec, node).includes('no-execute')),
    gangBroken:
      isGang(service) &&
      tasksOf(before, task.serviceId).some(
        (one) =>
          one.id !== task.id &&
          ['ready', 'complete'].includes(one.desiredState) &&
          one.status.state !== 'complete' &&
          mustLeave(before, one),
      ),
    taskDeadline: isPastDeadline(after, task),
    runEnded:
      job?.suspended === true ||
      hasMetSuccessRule(service, task.jobIteration ?? 0, before.tasks, () => [service.spec]) ||
      service.jobRuns?.some(
        (run) => run.iteration === (task.jobIteration ?? 0) && run.outcome === 'failed',
      ) === true,
    // The mark is from an earlier entry: `volume abandon` has set it, or a plan that was judged.
    givenUp: task.outage === 'given-up',
    volumeOperation: before.operations.some(
      ({ phase, fromNode, volumes }) =>
        (phase === 'holding' || phase === 'switching') &&
        fromNode === task.nodeId &&
        volumes.some((one) => movesWith(before, task.serviceId, one)),
    ),
    // The first plan of a recovered cluster replaces it, because the lost entries may have started a rival.
    startingAtRecovery:
      before.cluster?.recovery !== undefined &&
      before.cluster.recovery.since === undefined &&
      isExclusive(after, task) &&
      before.tasks.some((one) => one.id === task.id && isStarting(one)),
    stackRestore: isStackHeld(before.operations, task),
    providerGone: task.providers?.some(({ taskId }) => !stays(taskId)) === true,
  };
}

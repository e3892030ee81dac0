/** When a task must leave its node, and when it must not (docs/guides/workloads/disruptions.md). */
import type { Service, Task } from '../../../src/model/objects.ts';
import { awaitsMove } from './homes.ts';
import { groupOf, providerNames } from './groups.ts';
import { hasPlatform, meetsConstraints, taintEffects } from './rules.ts';
import {
  isGlobal,
  isLost,
  isPlaced,
  isReady,
  isWanted,
  nodeOf,
  serviceOf,
  slotMates,
  type State,
  tasksOf,
} from './state.ts';

/** How many ready tasks the budgets of the service and of its group can spare; Infinity without a budget. */
function spareTasks(state: State, service: Service | undefined): number {
  if (service?.spec.disruptionBudget === undefined) return Infinity;
  const groupName = ({ id, spec }: Service): string =>
    spec.disruptionBudget?.group === undefined
      ? id
      : `${spec.labels['com.docker.stack.namespace']} ${spec.disruptionBudget.group}`;
  const members = state.services.filter((one) => groupName(one) === groupName(service));
  let [total, ready] = [0, 0];
  for (const { id, spec } of members) {
    const replicas = spec.mode.kind === 'replicated' ? spec.mode.replicas : 0;
    const slots = new Set(
      tasksOf(state, id)
        .filter((task) => isReady(state, task))
        .map(({ slot }) => slot),
    );
    total += replicas;
    ready += Math.min(slots.size, replicas);
  }
  const amount = (count: number | string): number =>
    typeof count === 'number' ? count : Math.ceil((Number.parseFloat(count) * total) / 100);
  const required = members.map(({ spec }) => {
    const { minAvailable, maxUnavailable = 0 } = spec.disruptionBudget ?? {};
    return minAvailable === undefined ? total - amount(maxUnavailable) : amount(minAvailable);
  });
  return ready - Math.max(...required);
}

/** The task, and those on its node that it shares with. They are drained together. */
function companions(state: State, task: Task): Task[] {
  const uses = (a: Task, b: Task): boolean => a.providers?.some(({ taskId }) => taskId === b.id) === true;
  const all = [task];
  for (const one of all)
    all.push(
      ...state.tasks.filter(
        (other) => isWanted(other) && !all.includes(other) && (uses(one, other) || uses(other, one)),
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
  if (!service?.pendingDelete) return false;
  const { name } = service.spec;
  const needsIt = (other: Task): boolean =>
    providerNames(other).includes(name) ||
    serviceOf(state, other)?.spec.dependsOn?.some((one) => one.service === name) === true;
  return state.tasks.filter(isPlaced).some(needsIt);
}

/** What keeps the task on its drained node; null if nothing does. */
export function drainBlocker(state: State, task: Task): string | null {
  if (isHeldByBudget(state, task)) return 'DisruptionBudget';
  if (awaitsRemoval(state, task)) return 'RemovalOrder';
  const node = nodeOf(state, task);
  if (node !== undefined && awaitsMove(state, task, node)) return 'VolumeMove';
  const group = [...companions(state, task), ...groupOf(state, task)];
  const isStarting = (next: Task): boolean =>
    isWanted(next) && next.nodeId !== task.nodeId && !isReady(state, next);
  return group.some((one) => slotMates(state, one).some(isStarting)) ? 'StartFirst' : null;
}

/**
 * When the task's wait for its lost node ends, counted from when that went down; null if it does not wait.
 */
export function graceEnd(state: State, task: Task): number | null {
  const node = nodeOf(state, task);
  const graceMs = serviceOf(state, task)?.spec.unreachableGraceMs;
  if (node?.status.state !== 'down' || graceMs === undefined || !isWanted(task)) return null;
  const hasStarted = task.desiredState !== 'ready' && ['starting', 'running'].includes(task.status.state);
  const isGone = node.status.reason === 'Left' || node.status.reason === 'Restored';
  if (!hasStarted || isGone || task.spec.whenCutOff === 'stop' || node.spec.availability === 'drain')
    return null;
  return (node.status.since ?? node.meta.updatedAt) + graceMs;
}

/** Like {@link graceEnd}, but counted from when the leader's clock was set, if that is later. */
export function graceLimit(state: State, task: Task): number {
  const graceMs = serviceOf(state, task)?.spec.unreachableGraceMs ?? 0;
  return Math.max(graceEnd(state, task) ?? -Infinity, (state.steadySinceMs ?? -Infinity) + graceMs);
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
  const isUpdated = (one: Service | undefined): boolean =>
    one?.updateStatus !== undefined && one.updateStatus.completedAt === undefined;
  const { mode, job, taskDeadlineMs } = service.spec;
  // The same plan may have moved its pin to the new node of a machine that has rejoined.
  const { spec } = after.tasks.find(({ id }) => id === task.id) ?? task;
  return {
    updated:
      isUpdated(serviceOf(before, task)) || isUpdated(service) || task.jobIteration !== service.jobIteration,
    scaledDown: mode.kind === 'replicated' && (slots.size > mode.replicas || task.slot > mode.replicas),
    surplus: slotMates(before, task).some(isWanted),
    unsuited:
      node !== undefined &&
      (!meetsConstraints(isGlobal(service) ? service.spec.task : spec, node) ||
        !hasPlatform(task.spec, node) ||
        taintEffects(task.spec, node).includes('no-execute')),
    taskDeadline: taskDeadlineMs !== undefined,
    runEnded:
      job?.suspended === true ||
      service.jobRuns?.some(
        (run) => run.iteration === (task.jobIteration ?? 0) && run.outcome === 'failed',
      ) === true,
    // The mark is from an earlier entry: `volume abandon` has set it, or a plan that was judged.
    givenUp: task.outage === 'given-up',
    volumeOperation: before.operations.some(({ fromNode }) => fromNode === task.nodeId),
    providerGone:
      task.providers?.some(({ taskId }) => !after.tasks.some((one) => one.id === taskId && isWanted(one))) ===
      true,
  };
}

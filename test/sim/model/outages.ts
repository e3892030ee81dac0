/** No running container is stopped without need (docs/guides/workloads/disruptions.md#waiting-for-a-node). */
import type { Task } from '../../../src/model/objects.ts';
import {
  hasEnded,
  isGang,
  isJob,
  isLost,
  isPlaced,
  isWanted,
  nodeOf,
  serviceOf,
  slotMates,
  type State,
} from './state.ts';
import { graceCuts, isUnique, SHORT_OUTAGE_MS } from './stops.ts';

/** Whether the task's node is told to keep it. */
export function isKept(task: Task): boolean {
  return (
    isWanted(task) ||
    ((task.outage === 'recallable' || task.outage === 'dormant') &&
      task.desiredState === 'shutdown' &&
      !hasEnded(task))
  );
}

/** Whether the task ran when its node went down, and its fate is still open. */
export function isInOutage(state: State, task: Task): boolean {
  if (
    (state.cluster?.featureLevel ?? 0) < 9 ||
    task.status.state !== 'running' ||
    task.desiredState === 'ready'
  )
    return false;
  return isKept(task) && (isLost(nodeOf(state, task)) || !isWanted(task));
}

/** The reasons for which a plan may give such a task up. The absence of its node is none. */
export function needsToStop(before: State, after: State, task: Task): Record<string, boolean> {
  const [node, service] = [nodeOf(before, task), serviceOf(before, task)];
  if (node === undefined || service === undefined) return { removed: true };
  const { reason, since = node.meta.updatedAt } = node.status;
  const downMs = isLost(node) ? before.nowMs - since : 0;
  const mates = slotMates(before, task).filter((one) => one.desiredState !== 'remove');
  const isEarlier = (one: Task, than = task): boolean =>
    (one.specVersion - than.specVersion || one.meta.createdAt - than.meta.createdAt) <= 0;
  const isUpdated = (old: Task): boolean =>
    slotMates(after, old).some((one) => !isEarlier(one, old) && one.update !== undefined);
  const providers = after.tasks.filter(({ id }) => task.providers?.some(({ taskId }) => taskId === id));
  const hasStandIn = mates.some(
    (one) => !isEarlier(one) && one.desiredState !== 'ready' && (isPlaced(one) || hasEnded(one)),
  );
  const isFenced = task.spec.whenCutOff === 'stop';
  const heartbeatMs = before.cluster?.spec.heartbeatMs ?? Infinity;
  const isGone = (id: string): boolean => !after.tasks.some((one) => one.id === id && isKept(one));
  return {
    ...graceCuts(before, after, task),
    updated:
      // The same plan may begin the job's next run.
      task.jobIteration !== (serviceOf(after, task) ?? service).jobIteration || isUpdated(task),
    providerUpdated: providers.some(isUpdated),
    surplus: mates.some((one) => isEarlier(one) && isKept(one)),
    providerGone: task.providers?.some(({ taskId }) => isGone(taskId)) === true,
    outdated:
      task.specVersion !== service.specVersion &&
      JSON.stringify([task.spec, task.endpointSpec]) !==
        JSON.stringify([service.spec.task, service.spec.endpoint]),
    identityChanged:
      (task.firstOrdinal === undefined) !== (service.spec.identity === undefined) && !isJob(service),
    dependencyRestarted: task.specVersion < (service.dependencyStatus?.restartVersion ?? 0),
    nodeClosed: node.spec.availability === 'drain' || reason === 'Left' || reason === 'Restored',
    engineLost: !node.description.runtimes.includes(task.spec.runtime),
    takenOver: hasStandIn && (isFenced || isUnique(before, task) || downMs >= SHORT_OUTAGE_MS),
    leaseOver: isFenced && downMs >= Math.max(13 * heartbeatMs, heartbeatMs < 1_000 ? 0 : 30_000),
    unhealthy: hasStandIn && !isLost(node) && task.status.healthy === false,
    gang: isGang(service),
    // Only at the end of its wait: a task that was already recallable stays so.
    downTooLong:
      task.outage === 'waiting' &&
      downMs >= (before.cluster?.spec.orphanAfterMs ?? Infinity) &&
      after.tasks.some((one) => one.id === task.id && one.status.state === 'orphaned'),
    completedElsewhere:
      isJob(service) &&
      mates.some((one) => one.jobIteration === task.jobIteration && one.status.state === 'complete'),
    endReported:
      task.finished === true &&
      (service.launch ?? service.spec.job ?? service.spec.unreachableGraceMs) !== undefined,
  };
}

/**
 * Resumes the tasks that a reboot has ended, on a node that finds no leader (ADR 108). A resumed task keeps its id and
 * its addresses, so to the managers it is a task that ran on through a partition.
 *
 * Invariants:
 * - Tasks are resumed only until a manager has accepted or refused this worker process, so it has reported no end of them.
 * - Only a task that may run beside its replacement is resumed, and only if the node has all that it needs.
 * - The managers never see its state move backward.
 */
import { backoffMs } from '../../base/backoff.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { type MapChange, withChanges } from '../../base/map-changes.ts';
import { configIdsOf, secretIdsOf } from '../../model/file-references.ts';
import type { Task, TaskStatus } from '../../model/objects.ts';
import { allMounts } from '../../model/pod.ts';
import type { EndpointRecord } from '../../model/session/messages.ts';
import { isOneOff } from '../../model/stack/one-off.ts';
import { taskName } from '../../model/task-template.ts';
import { attemptsLeft, attemptsOfSlot } from '../../model/workload/restart-budget.ts';
import { isKeptUnhealthy } from '../../model/workload/unhealthy.ts';
import { hasSameTarget } from '../../model/variables/node-ports.ts';
import { hasEnded } from '../../model/task-state.ts';
import { hasStaticAddress, isFenced } from '../../model/workload/exclusivity.ts';
import { DEFAULT_RESTART_LABEL } from '../../model/workload/one-shot.ts';
import type { UnstartedTask } from '../../model/api.ts';
import { isNamedVolume, isTaskVolume } from '../../model/volumes/mounts.ts';
import { isDown, type LocalTask, RETRY_BASE_MS, RETRY_CAP_MS, type WorkerState } from './local-task.ts';

/** Starts of one task by one worker process. A task may fail at first because its peers are not back yet. */
export const RESUMES_MAX = 8;

export const RESUMING_MESSAGE = 'starting again without a leader';

/** Whether a stored task ran when its worker stopped, or had ended without an answer of the managers. */
export function wasUp(task: Task, { state }: TaskStatus): boolean {
  if (state === 'starting' || state === 'running') return true;
  return (state === 'failed' || state === 'complete') && task.desiredState === 'running' && !task.finished;
}

/** Whether the task has lost all its processes, and can start again with the volumes of its containers. */
export function mayBeginAnew(local: LocalTask | undefined): boolean {
  if (isDown(local)) return true;
  return local?.observed !== 'unknown' && local?.observed?.mayBeginAnew === true && !hasEnded(local);
}

/** Whether the task has ended since, other than by finishing its work. */
function isInterrupted(local: LocalTask): local is LocalTask & { readonly task: Task } {
  if (local.wasUp !== true || local.task === null) return false;
  if (!hasEnded(local)) return mayBeginAnew(local);
  const { spec, jobIteration } = local.task;
  return (
    local.status.state !== 'complete' || (spec.restart.condition === 'any' && jobIteration === undefined)
  );
}

/** Why a second copy of the task could do harm; null if it could not. */
function overlapRisk({
  spec,
  jobIteration,
  firstOrdinal,
  serviceAnnotations,
  endpointPorts,
}: Task): string | null {
  if (isFenced(spec)) return 'it must never run twice';
  if (jobIteration !== undefined || isOneOff(serviceAnnotations))
    return 'it is a job, which may have run elsewhere';
  if (firstOrdinal !== undefined) return 'it has a stable identity, which another task may have by now';
  if (spec.networks.some(hasStaticAddress))
    return 'it has a fixed address, which another task may have by now';
  const volume = allMounts(spec).find(isNamedVolume);
  if (volume !== undefined) return `its volume ${volume.source} may be in use on another node by now`;
  const mayBeOneShot =
    serviceAnnotations.labels[DEFAULT_RESTART_LABEL] === 'true' && spec.restart.condition === 'on-failure';
  return mayBeOneShot && endpointPorts.length === 0
    ? 'it may be a one-shot: its file has no "restart:"'
    : null;
}

/** A project's anonymous volumes move with its slot. */
function dataRisk(local: LocalTask): string | null {
  const hasData = isDown(local) && local.status.container?.hasLastingVolumes;
  return hasData ? 'its anonymous volumes may be in use on another node by now' : null;
}

/** What the task needs that only a leader has; null if nothing. The containers of a pod that begins anew keep their variables. */
function missingInput({ spec }: Task, beginsAnew: boolean): string | null {
  if (secretIdsOf(spec).length > 0) return 'its secrets are not stored on this node';
  if (configIdsOf(spec).length > 0) return 'its configs are not stored on this node';
  if (spec.discoveryVariables === true && !beginsAnew)
    return 'its variables need the current list of services';
  return (spec.shares ?? []).length > 0 ? 'it shares namespaces or volumes with another task' : null;
}

/** Whether removing its container would delete a volume: one of the spec or of the image that has no name. */
function hasAnonymousVolume({ observed, status }: LocalTask, { spec }: Task): boolean {
  const mounts = allMounts(spec);
  const scratch = mounts.filter(isTaskVolume).map(({ target }) => target);
  const seen = observed === 'unknown' ? [] : (observed?.mounts ?? []);
  return (
    status.container?.hasLastingVolumes === true ||
    [...mounts, ...seen].some(({ type, target }) => type === 'volume' && !scratch.includes(target))
  );
}

/** Why an interrupted task stays down; null if it is resumed. */
function obstacle(local: LocalTask & { readonly task: Task }): string | null {
  const { task, resumes = 0, status } = local;
  const { restart } = task.spec;
  if (task.desiredState !== 'running' || local.isForgotten) return 'it was being stopped';
  const reason = overlapRisk(task) ?? dataRisk(local) ?? missingInput(task, mayBeginAnew(local));
  if (reason !== null || mayBeginAnew(local)) return reason;
  if (hasAnonymousVolume(local, task)) return 'it has an anonymous volume, which a new container would lose';
  if (restart.condition === 'none') return 'its restart policy is none';
  if (attemptsLeft(restart, attemptsOfSlot(task, status), status.at) <= resumes)
    return 'its restart policy allows no further attempt';
  return resumes < RESUMES_MAX
    ? null
    : `it ended after each of ${resumes} starts: ${status.error || 'exit code 0'}`;
}

export function mayResume(local: LocalTask): boolean {
  return isInterrupted(local) && obstacle(local) === null;
}

/**
 * Whether a task that {@link mayBeginAnew} does so now. After a reboot it may have been replaced, so a new
 * worker asks the managers, and lets them decide about a stand-in first.
 */
export function mayStartAgain(
  local: LocalTask,
  { complete, isLeaderless }: Pick<WorkerState, 'complete' | 'isLeaderless'>,
): boolean {
  if (!complete) return isLeaderless === true && mayResume(local);
  const { task } = local;
  const hasStandIn = task?.outage === 'recallable' || task?.outage === 'dormant';
  return !hasStandIn || !isDown(local) || (overlapRisk(task) ?? dataRisk(local)) === null;
}

/** The record with which a task is created again, once its container is gone. */
export function resumed({ fatal: _fatal, resumes = 0, ...local }: LocalTask, nowMs: number): LocalTask {
  const delayMs = Math.max(
    backoffMs(resumes, RETRY_BASE_MS, RETRY_CAP_MS),
    local.task?.spec.restart.delayMs ?? 0,
  );
  return {
    ...local,
    status: { state: 'starting', at: nowMs, message: RESUMING_MESSAGE, error: '' },
    resumes: resumes + 1,
    verdict: null,
    neverRan: true,
    prepared: false,
    rebuild: 'create',
    listenRounds: 0,
    closedPorts: [],
    attempts: 0,
    retryAt: resumes === 0 ? null : nowMs + Math.min(delayMs, RETRY_CAP_MS),
  };
}

/** The status as the managers get it. They know a resumed task as running, and must not route to it while it starts. */
export function reportedStatus({ resumes, task, status }: LocalTask): TaskStatus {
  const isAhead = resumes !== undefined && task?.status.state === 'running';
  return isAhead && status.state === 'starting' ? { ...status, state: 'running', healthy: false } : status;
}

/** The interrupted tasks that wait for a leader, with the reasons. */
export function unstartedTasks({ tasks, isLeaderless }: WorkerState): UnstartedTask[] {
  if (isLeaderless !== true) return [];
  return [...tasks.values()]
    .filter(isInterrupted)
    .flatMap((local) => {
      const reason = obstacle(local);
      return reason === null ? [] : { taskId: local.id, name: taskName(local.task), reason };
    })
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** The stored endpoints, corrected by what the node knows of its own tasks. */
export function withOwnEndpoints(
  stored: ReadonlyMap<string, EndpointRecord>,
  { tasks }: WorkerState,
): ReadonlyMap<string, EndpointRecord> {
  const changes = [...tasks.values()].flatMap(({ id, status }): MapChange<EndpointRecord>[] => {
    const record = stored.get(id);
    if (record === undefined) return [];
    const isUnready = status.healthy === false && !isKeptUnhealthy({ status });
    if (status.state !== 'running' || isUnready) return [[id, null]];
    const ports = record.ports.map((port) => status.ports?.find((one) => hasSameTarget(one, port)) ?? port);
    return deepEqual(ports, record.ports) ? [] : [[id, { ...record, ports }]];
  });
  return changes.length === 0 ? stored : withChanges(stored, changes);
}

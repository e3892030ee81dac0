/** Compares a service of the healed cluster with its spec, and finds a blocker for each difference. */
import type { Service, Task } from '../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import type { VolumeOperation } from '../../../src/model/volumes/objects.ts';
import { dependencyBlocker } from './dependencies.ts';
import { groupOf } from './groups.ts';
import { mayMoveWithData } from './placement.ts';
import { eligibleNodes, hasPlatform, meetsConstraints, taintEffects } from './rules.ts';
import {
  hasSucceededEarly,
  hasEnded,
  type Healed,
  isGang,
  isGlobal,
  isJob,
  isPaused,
  isPlaced,
  isWanted,
  nameOf,
  nodeOf,
  slotMates,
  tasksOf,
} from './state.ts';
import { drainBlocker, isOnDrainedNode } from './stops.ts';
import { failedMoves, movesWith } from './volume-users.ts';
import { type Blocker, blockerOf, programBlocker } from './waits.ts';

/** How long a drain waits for a successor to come up. */
const HANDOVER_MS = 10 * 60_000;

/** One way in which a service differs from its spec. */
export interface Shortfall {
  readonly what: string;
  readonly blocker: Blocker;
}

/** @param isOutdated whether a task runs an earlier version than its service asks of it. */
export function shortfalls(
  state: Healed,
  service: Service,
  isOutdated: (task: Task) => boolean,
): Shortfall[] {
  if (service.pendingDelete) return [{ what: 'is not removed', blocker: null }];
  const tasks = tasksOf(state, service.id);
  const found = tasks.flatMap((task) => taskShortfall(state, service, task) ?? []);
  const wait = service.dependencyStatus?.wait ?? service.dependencyStatus?.hold;
  if (wait !== undefined) {
    const blocker = dependencyBlocker(state, service) === null ? null : 'AwaitingDependency';
    found.push({ what: 'waits for a dependency', blocker });
  }
  const inherited = found.find(({ blocker }) => blocker !== null)?.blocker ?? null;
  if (isJob(service)) return [...found, ...jobShortfalls(state, service, inherited)];
  const hold = updateBlocker(state, service) ?? inherited;
  const { updateStatus, spec } = service;
  const wanted = tasks.filter(isWanted);
  const slotOf = (task: Task): string | number => (isGlobal(service) ? task.nodeId : task.slot);
  // A task that has failed for good no longer has its slot once a later one was stopped there by `compose stop`.
  const isSuperseded = (task: Task): boolean =>
    tasks.some((one) => one.kept && slotOf(one) === slotOf(task) && one.meta.createdAt > task.meta.createdAt);
  const filled = new Set(
    tasks.filter((task) => isWanted(task) || (keepsSlot(task) && !isSuperseded(task))).map(slotOf),
  );
  if (spec.mode.kind === 'replicated' && filled.size !== spec.mode.replicas)
    found.push({
      what: `has ${filled.size} of ${spec.mode.replicas} slots`,
      blocker:
        filled.size > spec.mode.replicas && service.canaryStatus ? hold : scaleDownBlocker(state, service),
    });
  if (
    isGlobal(service) &&
    !eligibleNodes(state, service.dependencyStatus?.hold?.released?.task ?? spec.task).every(({ id }) =>
      filled.has(id),
    )
  )
    found.push({ what: 'has no task on an eligible node', blocker: null });
  if (new Set(wanted.map(slotOf)).size < wanted.length)
    found.push({ what: 'has two tasks in a slot', blocker: hold });
  if (updateStatus?.state.endsWith('completed') === false)
    found.push({ what: `is ${updateStatus.state} (${updateStatus.message})`, blocker: hold });
  for (const task of wanted.filter(isOutdated)) {
    // A global service updates no node that takes no new task.
    const isClosed =
      isGlobal(service) && !eligibleNodes(state, spec.task).some(({ id }) => id === task.nodeId);
    found.push({
      what: `runs an old version in ${nameOf(task)}`,
      blocker: isClosed ? 'NodeNotUpdated' : hold,
    });
  }
  return found;
}

/** An ordered StatefulSet that has all its slots keeps a surplus one while a lower slot is stuck. */
function scaleDownBlocker(state: Healed, service: Service): Blocker {
  const { mode, identity, task } = service.spec;
  const isOrderedSet = identity?.start === 'ordered' && 'swarmd.namespace' in task.container.labels;
  if (!isOrderedSet || mode.kind !== 'replicated') return null;
  const tasks = tasksOf(state, service.id).filter((one) => isWanted(one) || keepsSlot(one));
  const slots = [...new Set(tasks.map(({ slot }) => slot))];
  if (slots.filter((slot) => slot <= mode.replicas).length < mode.replicas) return null;
  const lower = tasks.filter(({ slot }) => slot < Math.max(...slots));
  return lower.some((one) => taskShortfall(state, service, one)?.blocker) ? 'AwaitingTurn' : null;
}

/** Whether the task has ended, but is not replaced, or only after its restart delay. */
function keepsSlot(task: Task): boolean {
  return (
    hasEnded(task) &&
    task.desiredState !== 'remove' &&
    (task.finished === true || task.desiredState === 'ready')
  );
}

function taskShortfall(state: Healed, service: Service, task: Task): Shortfall | null {
  const { state: observed, error, message } = task.status;
  const states = `${observed} and wanted ${task.desiredState}`;
  const what = `has ${nameOf(task)}, which is ${states} (${error || message})`;
  // A recovered cluster may have forgotten that it released the task. The completion counts all the same.
  if (isJob(service) && observed === 'complete' && task.desiredState === 'ready') return null;
  // An update has given the slot to a later version, whose task is judged instead.
  const takesOver = (next: Task): boolean =>
    next.specVersion > task.specVersion && (isWanted(next) || keepsSlot(next));
  const isSuperseded = task.finished === true && !isJob(service) && slotMates(state, task).some(takesOver);
  // The later version need not be a one-shot.
  const wasOneShot = (spec: ServiceSpec): boolean =>
    restartBlocker(state, { ...service, spec }, task) === 'OneShot';
  if (isSuperseded && [service.spec, ...state.specsOf(task)].some(wasOneShot)) return null;
  if (keepsSlot(task))
    return {
      what,
      blocker: task.finished ? restartBlocker(state, service, task) : programBlocker(state, task),
    };
  if (!isWanted(task)) return null;
  if (isOnDrainedNode(state, task))
    return { what: `${what} on a drained node`, blocker: lastingDrainBlocker(state, task) };
  const node = nodeOf(state, task);
  if (node !== undefined && isPlaced(task) && !isJob(service)) {
    // Only a taint moves a task from a paused node.
    const suits =
      node.spec.availability === 'pause' ||
      (meetsConstraints(task.spec, node) && hasPlatform(task.spec, node));
    if (!suits || taintEffects(task.spec, node).includes('no-execute'))
      return { what: `${what} on a node that does not suit it`, blocker: null };
  }
  return state.serves(task)
    ? null
    : { what, blocker: blockerOf(state, task) ?? overrunBlocker(state, service, task) };
}

/** Whether each run is replaced after a minute, before the tasks of the run before it have stopped. */
export function isOverrun(service: Service | undefined, { spec }: Task): boolean {
  const schedule = service?.spec.schedule;
  return schedule?.whenRunning === 'replace' && !schedule.suspended && spec.container.stopGraceMs > 60_000;
}

/** Such a job's task waits for the one before it, or has only just got its node. */
function overrunBlocker(state: Healed, service: Service, task: Task): Blocker {
  const isStopping = (one: Task): boolean => !isWanted(one) && isPlaced(one);
  const isUnderWay = isPlaced(task)
    ? state.nowMs - task.meta.updatedAt < 10_000
    : tasksOf(state, service.id).some(isStopping);
  return isOverrun(service, task) && isUnderWay ? 'Repeating' : null;
}

/** In the healed cluster, the move or the replacement that a drain waits for needs a blocker of its own. */
function lastingDrainBlocker(state: Healed, task: Task): Blocker {
  const blocker = drainBlocker(state, task);
  if (blocker === 'StartFirst' || blocker === 'SharerHandover') {
    // The drain gives up on a successor that finds no node, or takes too long.
    const isAwaited = (next: Task): boolean =>
      isWanted(next) &&
      (next.nodeId !== '' || next.status.error === '') &&
      state.nowMs - next.meta.createdAt < HANDOVER_MS;
    const successors = groupOf(state, task).flatMap((one) => slotMates(state, one));
    return successors.some((next) => isAwaited(next) && blockerOf(state, next)) ? blocker : null;
  }
  if (blocker !== 'VolumeMove') return blocker;
  if (failedMoves(state, task.nodeId).some((one) => movesWith(state, task.serviceId, one)))
    return 'MoveFailed';
  if (isMoveHeld(state, task)) return 'MoveHeld';
  return mayMoveWithData(state, task) ? null : 'NoDestination';
}

/** Whether the task's move waits for an operation that holds tasks. Another check judges that one. */
function isMoveHeld(state: Healed, task: Task): boolean {
  const holding = state.operations.filter(({ phase }) => phase === 'holding');
  // All drains of the cluster together move one group at a time.
  const goesFirst = ({ cause, fromNode, volumes }: VolumeOperation): boolean =>
    cause === 'drain' ||
    (fromNode === task.nodeId && volumes.some((one) => movesWith(state, task.serviceId, one)));
  // A node works on only a few operations at once.
  const isQueuedBehindHold = ({ phase, fromNode, toNode }: VolumeOperation): boolean =>
    phase === 'queued' &&
    holding.some((one) => [one.fromNode, one.toNode].some((id) => id === fromNode || id === toNode));
  return state.operations.filter(goesFirst).some((one) => holding.includes(one) || isQueuedBehindHold(one));
}

/** Why a task that has ended has no successor. */
function restartBlocker(state: Healed, service: Service, task: Task): Blocker {
  const { condition, maxAttempts } = task.spec.restart;
  const { labels, name, job } = service.spec;
  const isAwaited = state.services.some(({ spec }) =>
    spec.dependsOn?.some((one) => one.service === name && one.condition === 'completed'),
  );
  if (task.status.state === 'complete' && (condition !== 'any' || isAwaited || isJob(service)))
    return 'Complete';
  const attempts = state.history
    .filter((one) => one.serviceId === task.serviceId && one.slot === task.slot)
    .reduce((sum, one) => sum + 1 + (one.spec.pod ? 0 : (one.status.members?.[0]?.attempts ?? 0)), 0);
  if (condition === 'none' || (maxAttempts > 0 && attempts > maxAttempts)) return 'RestartPolicy';
  if (labels['swarmd.default-restart'] === 'true' && task.status.state === 'failed') return 'OneShot';
  if (state.missedDeadline(task)) return 'Deadline';
  // A gang, or a job with limits, fails as a whole.
  return (job !== undefined || isGang(service)) && mayHaveFailed(state, service) ? 'JobFailed' : null;
}

/** Whether a task of the job has failed, or a run has lasted until a deadline that the job had. */
function mayHaveFailed(state: Healed, { id, spec, jobRuns = [] }: Service): boolean {
  const tasks = state.history.filter(({ serviceId }) => serviceId === id);
  const hasFailed = ({ status }: Task): boolean =>
    ['failed', 'rejected'].includes(status.state) ||
    status.members?.some(({ restarts }) => restarts) === true;
  const specs = [spec, ...tasks.flatMap((task) => state.specsOf(task))];
  const deadlineMs = specs.reduce((least, { job }) => Math.min(least, job?.deadlineMs ?? Infinity), Infinity);
  return (
    tasks.some((task) => hasFailed(task) || state.missedDeadline(task)) ||
    jobRuns.some(({ startedAt = Infinity, endedAt = -Infinity }) => endedAt - startedAt >= deadlineMs)
  );
}

/** Whether the trial has all its canaries in service, and can be promoted. */
function awaitsPromotion(state: Healed, { id, spec: { canary, mode }, canaryStatus }: Service): boolean {
  if (canary === undefined || canaryStatus?.state !== 'ready' || mode.kind !== 'replicated') return false;
  const serving = tasksOf(state, id).filter(
    (task) => task.specVersion > canaryStatus.stableVersion && isWanted(task) && state.serves(task),
  );
  const expected = canary.replicas === 'all' ? mode.replicas : Math.min(canary.replicas, mode.replicas);
  return new Set(serving.map(({ slot }) => slot)).size === expected;
}

/** What holds an update, apart from the service's tasks that do not run. */
function updateBlocker(state: Healed, service: Service): Blocker {
  if (isPaused(service)) {
    const hasFailed = (task: Task): boolean =>
      task.serviceId === service.id &&
      task.update?.failedAt !== undefined &&
      (hasEnded(task) || state.failedInPlace(task) || task.update.runningAt === undefined);
    return state.history.some(hasFailed) ? 'UpdatePaused' : null;
  }
  // The mix has no traffic, so an analysis never has enough requests.
  if (awaitsPromotion(state, service)) return 'AwaitingPromotion';
  return service.spec.rollout?.paused ? 'RolloutPaused' : null;
}

function jobShortfalls(state: Healed, service: Service, inherited: Blocker): Shortfall[] {
  const { mode, schedule, job, task: spec } = service.spec;
  const tasks = tasksOf(state, service.id).filter(
    ({ jobIteration }) => jobIteration === service.jobIteration,
  );
  const active = tasks.filter((task) => isWanted(task) || task.status.state === 'complete');
  const completed = tasks.filter((task) => task.status.state === 'complete').length;
  const isFilled =
    mode.kind === 'replicated-job'
      ? active.length >= Math.min(mode.totalCompletions, completed + mode.maxConcurrent)
      : eligibleNodes(state, spec).every(({ id }) => active.some(({ nodeId }) => nodeId === id));
  if (isFilled) return [];
  const run = service.jobRuns?.at(-1);
  // The completed tasks may be gone from the store.
  const done = state.history.filter(
    ({ serviceId, jobIteration, status }) =>
      serviceId === service.id && jobIteration === service.jobIteration && status.state === 'complete',
  );
  const blockers = {
    AwaitingSchedule:
      // The schedule may have been removed before the first run.
      (service.scheduleStatus !== undefined && service.scheduleStatus.lastRun === undefined) ||
      (schedule !== undefined && service.scheduleStatus?.lastRun?.endedAt !== undefined),
    Suspended: job?.suspended === true,
    JobFailed: run?.outcome === 'failed' && mayHaveFailed(state, service),
    JobComplete:
      hasSucceededEarly(state, service) ||
      (mode.kind === 'replicated-job' && new Set(done.map(({ slot }) => slot)).size >= mode.totalCompletions),
  };
  const blocker = Object.entries(blockers).find(([, holds]) => holds)?.[0] ?? inherited;
  return [{ what: `has ${active.length} tasks that run or have completed`, blocker }];
}

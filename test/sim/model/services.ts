/** Compares a service of the healed cluster with its spec, and finds a blocker for each difference. */
import type { Service, Task } from '../../../src/model/objects.ts';
import { dependencyBlocker } from './dependencies.ts';
import { groupOf } from './groups.ts';
import { mayMoveWithData } from './placement.ts';
import { eligibleNodes, hasPlatform, meetsConstraints, taintEffects } from './rules.ts';
import {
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
import { type Blocker, blockerOf, programBlocker } from './waits.ts';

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
  const filled = new Set(tasks.filter((task) => isWanted(task) || keepsSlot(task)).map(slotOf));
  if (spec.mode.kind === 'replicated' && filled.size !== spec.mode.replicas)
    found.push({
      what: `has ${filled.size} of ${spec.mode.replicas} slots`,
      blocker: filled.size > spec.mode.replicas && service.canaryStatus ? hold : null,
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
  return state.serves(task) ? null : { what, blocker: blockerOf(state, task) };
}

/** In the healed cluster, the move or the replacement that a drain waits for needs a blocker of its own. */
function lastingDrainBlocker(state: Healed, task: Task): Blocker {
  const blocker = drainBlocker(state, task);
  if (blocker === 'StartFirst')
    return groupOf(state, task)
      .flatMap((one) => slotMates(state, one))
      .some((next) => blockerOf(state, next))
      ? blocker
      : null;
  if (blocker !== 'VolumeMove') return blocker;
  // A move that has failed is not repeated.
  if (state.volumes.some((one) => one.nodeId === task.nodeId && one.failures.move)) return 'MoveFailed';
  // The drain moves one group at a time. The check of operations sees to it that they end.
  if (state.operations.some(({ phase }) => phase === 'holding')) return 'MoveHeld';
  return mayMoveWithData(state, task) ? null : 'NoDestination';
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
  const attempts = state.history.filter(
    (one) => one.serviceId === task.serviceId && one.slot === task.slot,
  ).length;
  if (condition === 'none' || (maxAttempts > 0 && attempts > maxAttempts)) return 'RestartPolicy';
  if (labels['swarmd.default-restart'] === 'true' && task.status.state === 'failed') return 'OneShot';
  if (task.activeSince !== undefined && task.eviction !== undefined) return 'Deadline';
  // A gang, or a job with limits, fails as a whole.
  return (job !== undefined || isGang(service)) && mayHaveFailed(state, service) ? 'JobFailed' : null;
}

/** Whether a task of the job has failed, or the job has a deadline that it may have missed. */
function mayHaveFailed({ history }: Healed, { id, spec }: Service): boolean {
  const hasFailed = ({ serviceId, status }: Task): boolean =>
    serviceId === id &&
    (['failed', 'rejected'].includes(status.state) ||
      status.members?.some(({ restarts }) => restarts) === true);
  return spec.job?.deadlineMs !== undefined || history.some(hasFailed);
}

/** What holds an update, apart from the service's tasks that do not run. */
function updateBlocker(state: Healed, service: Service): Blocker {
  const { spec, canaryStatus } = service;
  if (isPaused(service)) {
    const hasFailed = (task: Task): boolean =>
      task.serviceId === service.id &&
      task.update?.failedAt !== undefined &&
      (hasEnded(task) || task.update.runningAt === undefined);
    return state.history.some(hasFailed) ? 'UpdatePaused' : null;
  }
  const canaries = tasksOf(state, service.id).filter(
    (task) => task.specVersion === service.specVersion && isWanted(task),
  );
  // The mix has no traffic, so an analysis never has enough requests.
  if (spec.canary !== undefined && canaryStatus !== undefined && canaries.every(state.serves))
    return 'AwaitingPromotion';
  return spec.rollout?.paused ? 'RolloutPaused' : null;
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
  const blockers = {
    AwaitingSchedule:
      schedule !== undefined && (service.scheduleStatus?.lastRun ?? { endedAt: 0 }).endedAt !== undefined,
    Suspended: job?.suspended === true,
    JobFailed: run?.outcome === 'failed' && mayHaveFailed(state, service),
    JobComplete: run?.outcome === 'complete',
  };
  const blocker = Object.entries(blockers).find(([, holds]) => holds)?.[0] ?? inherited;
  return [{ what: `has ${active.length} tasks that run or have completed`, blocker }];
}

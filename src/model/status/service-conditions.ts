/** Computes the conditions of a service from its tasks and the nodes. */
import type { AutoscaleView, ServiceView } from '../api.ts';
import { isAsleep } from '../autoscale.ts';
import type { NodeWarning } from './codes.ts';
import { startCommand } from './commands.ts';
import { formatOf, settingName } from '../workload/format-advice.ts';
import {
  findCondition,
  type HealthCondition,
  type PortCondition,
  type ProblemReason,
  type ScalingCondition,
  type ServiceConditions,
  type UpdateCondition,
  waitingFor,
} from './conditions.ts';
import type { ClusterNode, Service, Task } from '../objects.ts';
import { nodeWarningsOf } from './node-codes.ts';
import { type RolloutVerdict, rolloutVerdict, jobProgress } from './rollout-verdict.ts';
import {
  classify,
  endedAt,
  type Evidence,
  FAILURE_WINDOW_MS,
  GRACE_PERIOD_MS,
  graceEndsAt,
  releasedAt,
  REPEATED_FAILURES,
  statusSince,
} from './service-evidence.ts';
import {
  errorDetail,
  hasError,
  isExitUnconfirmed,
  isStoppedByFence,
  isStoppedBySwarmd,
} from './task-codes.ts';
import { AWAITS_NODE_MESSAGE, READ_OUTPUT_HINT, withRollbackWarnings } from './texts.ts';
import { isSameProgram, isUpToDate } from '../task-currency.ts';
import { isDesired, isTerminalState, isUnreachable, isUp, keepsRunning, isLive } from '../task-state.ts';
import { dependencyHealth } from './dependency-conditions.ts';
import { holdsNewTasks } from './dependency-status.ts';
import { canaryHealth } from '../canary/conditions.ts';
import { hasSucceededEarly, runFailure } from './job-status.ts';
import { rolloutStall } from './rollout-status.ts';
import { pendingCause } from './task-origin.ts';
import { isJob } from '../workload/service-mode.ts';
import { placeOf } from '../slots/slot.ts';
import { portProblem } from './port-wait.ts';
import { failedTaskOf } from './update-codes.ts';

/** How long a completed rollback is reported. */
const ROLLBACK_WINDOW_MS = 24 * 3_600_000;
const AWAITS_NODE_HINT =
  'bring the node back; if the node will not return, first restore any volumes that it had ("swarmd volume ls" lists them), then drain or remove it to replace its tasks now';

/**
 * Computes a service's conditions.
 * @param tasks all tasks of the service.
 * @param nodes at least the nodes that report warnings.
 */
export function serviceConditions(
  service: ServiceView,
  tasks: readonly Task[],
  nodes: readonly ClusterNode[],
  nowMs: number,
): ServiceConditions {
  return [
    health(classify(service, tasks, nowMs)),
    ...updateConditions(service, tasks),
    ...portConditions(service, nodes),
  ];
}

/** The conditions that the manager sent, or the same computed here if it is too old to send any. */
export const serviceConditionsOf: typeof serviceConditions = (service, tasks, nodes, nowMs) =>
  service.conditions ?? serviceConditions(service, tasks, nodes, nowMs);

/** The next time at which a service's health may change although the state does not; Infinity if there is none. */
export function nextHealthChangeMs({ updateStatus }: Service, tasks: readonly Task[], nowMs: number): number {
  let next = Infinity;
  const consider = (atMs: number): void => {
    if (atMs >= nowMs) next = Math.min(next, atMs);
  };
  if (updateStatus?.state === 'rollback_completed')
    consider((updateStatus.completedAt ?? 0) + ROLLBACK_WINDOW_MS);
  if (tasks.every(isUp)) return next;
  for (const task of tasks) {
    consider(graceEndsAt(task));
    for (const atMs of [statusSince(task), releasedAt(task)]) consider(atMs + GRACE_PERIOD_MS);
    if (isTerminalState(task.status.state)) consider(endedAt(task) + FAILURE_WINDOW_MS);
  }
  return next;
}

/** The conditions of an autoscaled service. They depend on measurements that only the leader has. */
export function scalingConditions(
  { spec: { autoscale } }: Service,
  { needed }: AutoscaleView,
): ScalingCondition[] {
  if (autoscale === undefined || needed <= autoscale.max) return [];
  const message = `needs ${needed} tasks for its load, but its maximum is ${autoscale.max}`;
  return [
    {
      type: 'ScalingLimited',
      reason: 'MaxReplicas',
      message,
      hint: 'raise the maximum, or find out what keeps it busy',
    },
  ];
}

function health(evidence: Evidence): HealthCondition {
  const { pendingDelete, spec, launch } = evidence.service;
  if (pendingDelete) return { type: 'Terminating', reason: 'Removing', message: 'is being removed' };
  // What follows a task's end is up to its framework.
  if (launch?.outcome !== undefined) return { ...COMPLETE, message: `has ended: ${launch.outcome.state}` };
  const waiting = dependencyHealth(evidence.service, isJob(spec));
  if (isJob(spec)) return waiting ?? jobHealth(evidence);
  if (waiting !== null && (holdsNewTasks(evidence.service) || waiting.reason === 'DependencyFailed'))
    return waiting;
  const { running, desired } = evidence.service.taskCounts;
  const rollout = rolloutVerdict(evidence.service, { done: running + evidence.done.length, desired });
  return problemOf(evidence, rollout) ?? waiting ?? healthWithoutProblem(evidence, rollout);
}

const PAUSES = {
  paused: {
    reason: 'UpdatePaused',
    message: 'its update is paused',
  },
  'rollback-paused': {
    reason: 'RollbackPaused',
    message: 'its rollback is paused',
  },
} as const;

function pauseHint({ spec, previousSpec, updateStatus }: Service): string {
  if (updateStatus?.state === 'rollback_paused')
    return 'the previous version fails too: update it to a version that works';
  const back = `; to return to the previous version, run "swarmd service rollback ${spec.name}"`;
  return `fix the cause and update it again${previousSpec === undefined ? '' : back}`;
}

/** Failures that are over must not hide what keeps a task from running now, such as a deleted volume or a node that is down. */
function blockedFirst(evidence: Evidence): Evidence {
  const { slow, recentFailures, nowMs } = evidence;
  const blocked = slow.filter((task) => findCondition(task, 'Blocked')?.reason === 'Retrying');
  const isOver = recentFailures.every((task) => nowMs - statusSince(task) >= GRACE_PERIOD_MS);
  if (isOver && evidence.unreachable.length > 0) return { ...evidence, recentFailures: [] };
  return blocked.length > 0 && isOver ? { ...evidence, recentFailures: [], slow: blocked } : evidence;
}

/** What is wrong with a replicated or global service; null if nothing is. */
function problemOf(all: Evidence, { state, isFilled }: RolloutVerdict): HealthCondition | null {
  const pause = state === 'paused' || state === 'rollback-paused' ? PAUSES[state] : null;
  const stall = rolloutStall(all.service);
  const evidence = pause === null ? blockedFirst(all) : all;
  const { service, recentFailures, unschedulable, abandoned, done, slow, unhealthy, crashing, nowMs } =
    evidence;
  const [{ running }, desired] = [service.taskCounts, expectedTasks(evidence)];
  const isShort = !isFilled || desired > service.taskCounts.desired;
  const keepsExiting = isShort && evidence.earlyExits.length >= REPEATED_FAILURES;
  const hasCause =
    keepsExiting ||
    [
      recentFailures,
      unschedulable,
      abandoned,
      slow,
      evidence.repeatedErrors,
      crashing,
      evidence.exited,
      evidence.unreachable,
    ].some((tasks) => tasks.length > 0);
  const sinceFailureMs = recentFailures[0] === undefined ? Infinity : nowMs - statusSince(recentFailures[0]);
  // A slot that has given up is not retried, for example a migration that failed in two deployments.
  const hasGivenUp = abandoned.length > 0 && running + done.length + abandoned.length >= desired;
  const isRetrying =
    (isShort && !hasGivenUp) ||
    evidence.repeatedErrors.length > 0 ||
    recentFailures.some(({ desiredState }) => desiredState === 'ready');
  // A paused update restarts nothing, so missing tasks are then no sign of a crash loop.
  const isCrashLoop =
    crashing.length > 0 ||
    (failsRepeatedly(evidence) && isRetrying && pause === null) ||
    (sinceFailureMs < GRACE_PERIOD_MS &&
      (isShort ? failsRepeatedly(evidence) : hasSlotFailedAgain(evidence)));
  const up = isCrashLoop ? stableTasks(evidence) : running;
  const isDown = up === 0 && (isCrashLoop || (isShort && hasCause));
  const parts: string[] = [];
  if (hasCause && up + done.length < desired && !(isCrashLoop && isDown))
    parts.push(`runs ${up} of ${tasksText(desired)}`);
  if (isCrashLoop) parts.push('keeps failing');
  else if (keepsExiting) parts.push('keeps exiting');
  if (unhealthy.length > 0)
    parts.push(
      `has ${tasksText(unhealthy.length)} that ${unhealthy.length === 1 ? 'is' : 'are'} not healthy`,
    );
  const stops = [pause?.message ?? [], stall ?? []].flat();
  // The message follows the service's name.
  parts.push(...(parts.length === 0 && stops.length > 0 ? [`runs, but ${stops.join(', and ')}`] : stops));
  if (parts.length === 0) return null;
  return {
    type: isDown ? 'Unavailable' : 'Degraded',
    reason: pause?.reason ?? (isCrashLoop ? 'CrashLoop' : stall ? 'RolloutStalled' : problemReason(evidence)),
    message: parts.length === 1 ? parts.join('') : `${parts.slice(0, -1).join(', ')}, and ${parts.at(-1)}`,
    ...causeOf(evidence),
    ...(pause === null ? hintOf(evidence) : { hint: pauseHint(service) }),
  };
}

/** A global service's count leaves out the nodes whose tasks have ended for good, as Docker's does. */
function expectedTasks({ service, abandoned, done }: Evidence): number {
  const { spec, taskCounts, runsOnce } = service;
  if (spec.mode.kind !== 'global' || abandoned.length === 0) return taskCounts.desired;
  return taskCounts.desired + new Set([...abandoned, ...(runsOnce ? [] : done)].map(placeOf)).size;
}

function failsRepeatedly({ recentFailures, repeatedErrors, crashing }: Evidence): boolean {
  return recentFailures.length >= REPEATED_FAILURES || repeatedErrors.length + crashing.length > 0;
}

/** After a power cut, every task has failed once. */
function hasSlotFailedAgain({ recentFailures, repeatedErrors }: Evidence): boolean {
  return repeatedErrors.length > 0 || new Set(recentFailures.map(placeOf)).size < recentFailures.length;
}

/** Counts running tasks, except those that just started in a slot where their program keeps failing. */
function stableTasks({ tasks, recentFailures, crashing, nowMs }: Evidence): number {
  const failures = Map.groupBy(recentFailures, placeOf);
  const hasFailed = (task: Task): boolean =>
    failures.get(placeOf(task))?.some(({ spec }) => isSameProgram(spec, task.spec)) === true;
  const restarting = new Set(crashing);
  return tasks.filter(
    (task) =>
      keepsRunning(task) &&
      !isUnreachable(task) &&
      !isExitUnconfirmed(task.status) &&
      !restarting.has(task) &&
      (nowMs - statusSince(task) > GRACE_PERIOD_MS || !hasFailed(task)),
  ).length;
}

function problemReason(evidence: Evidence): ProblemReason {
  const { unschedulable, abandoned, slow, unreachable, exited, service } = evidence;
  if (service.taskCounts.running >= expectedTasks(evidence)) return 'Unhealthy';
  if (abandoned.length > 0) return stopReason(abandoned) ?? 'TaskFailed';
  if (unschedulable.length > 0) return 'Unschedulable';
  if (unreachable.length > 0) return 'NodeDown';
  if (exited.length > 0) return 'Unhealthy';
  return slow.length > 0 ? 'SlowStart' : 'Restarting';
}

/** Null unless swarmd has stopped all these tasks. */
function stopReason(tasks: readonly Task[]): ProblemReason | null {
  if (tasks.length === 0 || !tasks.every(({ status }) => isStoppedBySwarmd(status))) return null;
  return tasks.every(({ status }) => isStoppedByFence(status)) ? 'NodeDown' : 'TaskStopped';
}

function hintOf({
  service,
  abandoned,
  recentFailures,
  crashing,
  exited,
  unreachable,
}: Evidence): Pick<HealthCondition, 'hint'> {
  if (abandoned.length > 0)
    return {
      hint: `its restart policy does not start it again; fix the cause, then run "${startCommand(service.spec)}"`,
    };
  if (exited.length > 0) return { hint: 'restart the engine on the node of that task' };
  if (recentFailures.length + crashing.length > 0) return { hint: READ_OUTPUT_HINT };
  return unreachable.length > 0 ? { hint: AWAITS_NODE_HINT } : {};
}

function healthWithoutProblem(evidence: Evidence, { state, isFilled }: RolloutVerdict): HealthCondition {
  const { service, failed, recentFailures, done, nowMs } = evidence;
  const { running, desired } = service.taskCounts;
  const { completedAt = 0 } = service.updateStatus ?? {};
  // A trial may wait for a person, which matters more than failures that are over.
  const trial = state === 'updating' ? canaryHealth(service) : null;
  if (trial !== null) return trial;
  if (recentFailures.length >= REPEATED_FAILURES) {
    const message = `runs again; it failed ${recentFailures.length} times in the last 10 minutes`;
    return { type: 'Recovered', reason: 'RecentFailures', message, ...failureOf(failed[0]) };
  }
  // An earlier rollback must not hide that tasks are missing now.
  if (isFilled && state === 'rolled-back' && nowMs - completedAt < ROLLBACK_WINDOW_MS) {
    const message = withRollbackWarnings(
      'was rolled back: it runs with the settings before its last update',
      service.updateStatus?.warnings,
    );
    return { type: 'Recovered', reason: 'RolledBack', message, ...failureOf(failed[0]) };
  }
  if (state === 'updating') return { type: 'Progressing', reason: 'Updating', message: 'is updating' };
  if (state === 'rolling-back')
    return { type: 'Progressing', reason: 'RollingBack', message: 'is rolling back' };
  if (!isFilled) return { type: 'Progressing', reason: 'Starting', message: 'is starting' };
  if (service.runsOnce === true && running > 0)
    return { type: 'Progressing', reason: 'Completing', message: 'is running, and has yet to complete' };
  if (isAsleep(service.spec))
    return { type: 'Available', reason: 'ScaledToZero', message: 'is scaled to 0 until the next request' };
  if (desired === 0 && service.spec.mode.kind === 'global')
    return { type: 'Available', reason: 'ScaledToZero', message: 'has no eligible node' };
  if (desired === 0) return { type: 'Available', reason: 'ScaledToZero', message: 'is scaled to 0' };
  return running === 0 && done.length > 0 ? COMPLETE : runningHealth(evidence);
}

/** The update of a global service skips the nodes that take no new task. */
function runningHealth({ service, tasks }: Evidence): HealthCondition {
  if (service.spec.mode.kind !== 'global') return RUNNING;
  const outdated = tasks.filter(
    (task) => isDesired(task) && !isUnreachable(task) && !isUpToDate(service, task),
  ).length;
  if (outdated === 0) return RUNNING;
  const hint = 'a node that is paused or ruled out by taints is updated once it takes new tasks';
  return { ...RUNNING, message: `is running, with ${tasksText(outdated)} of an older version`, hint };
}

const RUNNING: HealthCondition = { type: 'Available', reason: 'Running', message: 'is running' };
const COMPLETE: HealthCondition = { type: 'Available', reason: 'Complete', message: 'is complete' };

const FAILED_RUN = { type: 'Degraded', reason: 'LastRunFailed', message: 'failed in its last run' } as const;

/** The task that made a run fail, if the history still has it. */
function finalFailure({ service, failed }: Evidence, iteration: number): Task | undefined {
  if (service.jobRuns?.some((run) => run.iteration === iteration && run.outcome !== 'failed'))
    return undefined;
  return failed.find(({ finished, jobIteration = 0 }) => finished === true && jobIteration === iteration);
}

function jobHealth(evidence: Evidence): HealthCondition {
  const { service, failed, unschedulable, abandoned } = evidence;
  const { spec, scheduleStatus, taskCounts } = service;
  const { lastRun, leftOut } = scheduleStatus ?? {};
  const degraded = (reason: ProblemReason, message: string, hint?: string): HealthCondition => ({
    type: 'Degraded',
    reason,
    message,
    ...failureOf(failed[0]),
    ...causeOf(evidence),
    ...(hint === undefined ? {} : { hint }),
  });
  const again = `to try again, run "${startCommand(spec)}"`;
  const stopped = stopReason(abandoned);
  if (stopped !== null) return degraded(stopped, 'was stopped, and is not started again', again);
  const iteration = service.jobIteration ?? 0;
  if (lastRun?.outcome === 'failed') {
    const task = failed.find(({ jobIteration = 0 }) => jobIteration === iteration);
    const cause = task ? failureOf(task) : { cause: runFailure(service) ?? 'its task was stopped' };
    return { ...FAILED_RUN, ...cause, hint: again };
  }
  const failure = runFailure(service);
  if (failure !== null) return degraded('TaskFailed', `failed: ${failure}`, `fix the cause; ${again}`);
  if (scheduleStatus === undefined && abandoned.length > 0 && !hasSucceededEarly(service))
    return degraded('TaskFailed', 'failed, and is not started again', `fix the cause; ${again}`);
  const isOver =
    hasSucceededEarly(service) ||
    lastRun?.endedAt !== undefined ||
    (spec.mode.kind === 'replicated-job'
      ? taskCounts.completed >= spec.mode.totalCompletions
      : jobProgress(service, evidence.tasks).isComplete);
  if (!isOver && unschedulable.length > 0)
    return degraded('Unschedulable', 'has tasks that cannot be scheduled');
  if (!isOver && evidence.unreachable.length > 0)
    return degraded('NodeDown', 'has tasks on a node that is down', AWAITS_NODE_HINT);
  const cannotStart = (task: Task): boolean =>
    task.status.error !== '' || findCondition(task, 'Blocked')?.reason === 'Claimed';
  if (!isOver && evidence.slow.some(cannotStart)) return degraded('SlowStart', 'has tasks that cannot start');
  if (!isOver && failsRepeatedly(evidence)) {
    if (leftOut?.reason !== 'running') return degraded('CrashLoop', 'keeps failing');
    const hint = `to end such a run, limit its restarts with ${settingName(formatOf(spec), 'restartLimit')}`;
    return degraded('CrashLoop', 'keeps failing, and scheduled runs are skipped meanwhile', hint);
  }
  // Only a good run ends the problem, or each attempt would announce its end.
  const previous = lastRun === undefined || isOver ? undefined : finalFailure(evidence, iteration - 1);
  if (previous !== undefined)
    return { ...FAILED_RUN, ...failureOf(previous), hint: 'a new run is in progress' };
  if (spec.schedule?.suspended === true || (spec.job?.suspended === true && !isOver))
    return { type: 'Available', reason: 'Suspended', message: 'is suspended' };
  if (spec.schedule !== undefined && (lastRun === undefined || isOver))
    return { type: 'Available', reason: 'AwaitingSchedule', message: 'is waiting for its next run' };
  if (service.scheduleStatus !== undefined && lastRun === undefined)
    return { type: 'Available', reason: 'AwaitingSchedule', message: 'has not run, and has no schedule' };
  const followsProvider = (task: Task): boolean => isLive(task) && task.origin?.kind === 'provider';
  if (!isOver && taskCounts.running === 0 && evidence.tasks.some(followsProvider))
    return {
      type: 'Progressing',
      reason: 'Starting',
      message: 'is starting again with the service that it shares with',
    };
  return isOver ? COMPLETE : RUNNING;
}

type Cause = Pick<HealthCondition, 'cause' | 'taskId'>;

function failureOf(task: Task | undefined): Cause {
  if (task === undefined) return {};
  const { state, error } = task.status;
  return state === 'failed' ? { cause: error, taskId: task.id } : { cause: error };
}

/** The most specific cause that is known. */
function causeOf(evidence: Evidence): Cause {
  const { unschedulable, recentFailures, abandoned, repeatedErrors, slow, unhealthy, service } = evidence;
  const [waiting] = slow;
  const causes: Cause[] = [
    { cause: unschedulable[0] === undefined ? '' : pendingCause(unschedulable[0]) },
    { cause: evidence.exited[0]?.status.error ?? '' },
    ...evidence.crashing.slice(0, 1).map(({ id, status }) => ({ cause: status.error, taskId: id })),
    failureOf(recentFailures[0]),
    failureOf(abandoned[0]),
    { cause: repeatedErrors[0] ?? '' },
    { cause: evidence.unreachable.length > 0 ? AWAITS_NODE_MESSAGE : '' },
    {
      cause:
        waiting === undefined ? '' : waitingFor(waiting) || waiting.status.error || waiting.status.message,
    },
    { cause: unhealthy[0]?.status.error ?? '' },
    { cause: unhealthy[0]?.status.message ?? '' },
    ...evidence.earlyExits.slice(-1).map(({ id }) => ({ cause: 'exited with code 0', taskId: id })),
    { cause: service.updateStatus?.message ?? '' },
  ];
  return causes.find(({ cause = '' }) => cause !== '') ?? {};
}

function tasksText(count: number): string {
  return count === 1 ? '1 task' : `${count} tasks`;
}

const INTERRUPTIONS = {
  paused: 'UpdatePaused',
  rollback_paused: 'RollbackPaused',
  rollback_started: 'RollingBack',
  rollback_completed: 'RolledBack',
} as const;

/** Reports a paused or rolled-back update together with the error of the task that caused it. */
function updateConditions(service: Service, tasks: readonly Task[]): UpdateCondition[] {
  const { state, message = '', warnings } = service.updateStatus ?? {};
  if (state === undefined || state === 'updating' || state === 'completed') return [];
  const failedId = failedTaskOf(service.updateStatus);
  // A completed rollback no longer names the task: take the newest one of another spec that ended by itself.
  const isCause = (task: Task): boolean =>
    state === 'rollback_completed' ? endOf(task) !== '' && !isUpToDate(service, task) : task.id === failedId;
  const [task] = tasks
    .filter(isCause)
    .sort((a, b) => b.meta.createdAt - a.meta.createdAt || b.meta.version - a.meta.version);
  const condition = {
    type: 'UpdateInterrupted',
    reason: INTERRUPTIONS[state],
    message: withRollbackWarnings(message, warnings),
  } as const;
  if (task === undefined || endOf(task) === '') return [condition];
  const failure = findCondition(task, 'Failed') ?? findCondition(task, 'Blocked');
  return [
    {
      ...condition,
      message: withRollbackWarnings(
        `${message}: ${hasError(task.status, 'Restart') ? errorDetail(task.status, 'Restart') : endOf(task)}`,
        warnings,
      ),
      ...(failure && { taskReason: failure.reason }),
    },
  ];
}

/** A task's error, or that it exited by itself; '' if neither. */
function endOf({ id, status }: Task): string {
  if (status.state === 'complete') return `task ${id.slice(0, 12)} ended, with exit code 0`;
  return status.error || portProblem(status);
}

function portConditions({ endpoint, spec }: Service, nodes: readonly ClusterNode[]): PortCondition[] {
  const { routes = [] } = spec;
  if (endpoint.ports.length + routes.length === 0) return [];
  // An `https` route needs both ports: the plain one redirects, and answers the CA's challenges.
  const isOwn = (one: NodeWarning): boolean =>
    one.code === 'RouterPortFailed'
      ? routes.some(({ scheme }) => one.scheme === 'http' || scheme !== 'http')
      : one.code === 'PublishedPortFailed' &&
        one.service === spec.name &&
        endpoint.ports.some((port) => port.protocol === one.protocol && port.publishedPort === one.port);
  return nodes.flatMap(({ id, description, status }) =>
    nodeWarningsOf(description)
      .filter((warning) => status.state !== 'down' && isOwn(warning))
      .map(({ text }) => ({
        type: 'PortUnavailable',
        reason: 'ListenFailed',
        message: `${description.hostname}: ${text}`,
        nodeId: id,
      })),
  );
}

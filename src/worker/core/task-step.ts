/**
 * The state machine of one task: picks the next step from its desired, recorded and observed state.
 *
 * Invariants:
 * - A call makes at most one transition or starts at most one operation.
 * - The state never moves backward, except when a task is resumed without a leader (resume.ts).
 * - A fatal error leads to REJECTED before STARTING, and to FAILED from then on.
 * - A container is never started twice, except by the rules of task-restarts.ts.
 * - A container with a project's anonymous volumes starts only once the managers know of them.
 * - A task is reported as ended only when nothing of it runs, and no request to start it can still take effect.
 */
import { assertNever } from '../../base/assert.ts';
import { backoffMs } from '../../base/backoff.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import type { Task, TaskStatus } from '../../model/objects.ts';
import { type CodedError, type CodedMessage, withoutOutdatedCodes } from '../../model/status/codes.ts';
import { errorOf, evictionError, withWarnings } from '../../model/status/task-codes.ts';
import {
  compareTaskStates,
  hasRun,
  hasEnded,
  isTerminalState,
  type TaskState,
} from '../../model/task-state.ts';
import {
  type Advance,
  isBefore,
  isDown,
  isRetriable,
  type LocalTask,
  memberOf,
  type Observation,
  type Operation,
  type OperationFailure,
  OUTAGE_CAP_MS,
  PREPARE_ATTEMPTS_MAX,
  RETRY_BASE_MS,
  RETRY_CAP_MS,
  runState,
  type StepContext,
  type Verdict,
} from './local-task.ts';
import { failedCheck } from './pod-checks.ts';
import { isSettled } from './pod.ts';
import { beginRebuild, isIncomplete, isPartial, rebuildOperation } from './rebuild.ts';
import { mayBeginAnew, mayResume, mayStartAgain, resumed } from './resume.ts';
import { awaitedProvider, awaitsContainer, lendsVolumes } from './sharing.ts';
import { noticeOf, restartStep } from './task-restarts.ts';
import {
  codedError,
  codedMessage,
  errorWithCode,
  OUT_OF_MEMORY,
  plainError,
} from '../../model/status/texts.ts';
import { attachesAtCreate } from '../../model/placement/local-volumes.ts';
import { isPod } from '../../model/pod.ts';
import { mayStartSlowly } from '../../model/workload/slow-start.ts';
import { blankVolumes, sharedBundles } from '../../model/stack/sent-files.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { isFenced } from '../../model/workload/exclusivity.ts';
import { updatesSafely, mustListen } from '../../model/workload/safe-update.ts';
import { portProblem } from '../../model/status/port-wait.ts';
import { lastExitOf } from '../../model/status/restarts.ts';
import { withPreviousMessages } from '../../model/status/termination-messages.ts';

type Change = Extract<Advance, { kind: 'status' | 'record' }>;

/** The next transition of a task, or null when there is nothing to do for now. */
export function advance(local: LocalTask, context: StepContext): Advance | null {
  const down = mustStop(local, context);
  if (local.busy !== null) {
    const isOver = down || (local.isRestartAsked === true && local.busy === 'listen');
    const mustAbort = isOver && !local.aborting && ['prepare', 'create', 'listen'].includes(local.busy);
    return mustAbort ? { kind: 'abort', local: { ...local, aborting: true } } : null;
  }
  if (isBefore(local.retryAt, context.nowMs)) return null;
  if (local.task === null) return context.complete || context.leaving ? endStray(local) : null;
  if (hasEnded(local)) return settle(local, context);
  if (local.observed === 'unknown') return { kind: 'run', operation: 'inspect' };
  return (down ? bringDown : bringUp)(withUnseenRun(local), local.observed, context);
}

/** A container that is gone after its start may have written data before the first look at it. */
function withUnseenRun(local: LocalTask): LocalTask {
  const { observed, status, neverRan } = local;
  if (observed !== null || status.state !== 'starting' || neverRan || hasRun(local)) return local;
  return { ...local, status: { ...status, startedAt: status.at } };
}

/** Whether the task must be stopped. */
function mustStop(local: LocalTask, context: StepContext): boolean {
  if (context.leaving || !local.assigned || local.verdict !== null || local.task === null) return true;
  const { desiredState, status } = local.task;
  return desiredState === 'shutdown' || desiredState === 'remove' || isTerminalState(status.state);
}

function endStray(local: LocalTask): Advance {
  if (local.observed === null) return { kind: 'forget' };
  if (local.observed === 'unknown') return { kind: 'run', operation: 'inspect' };
  return { kind: 'run', operation: local.observed.phase === 'running' ? 'stop' : 'remove' };
}

/** Handles a task in a terminal state: stops whatever still runs, and removes it once it is unassigned. */
function settle(local: LocalTask, context: StepContext): Advance | null {
  if (local.observed === 'unknown') return { kind: 'run', operation: 'inspect' };
  if (local.observed?.phase === 'running') return { kind: 'run', operation: 'stop' };
  if (local.assigned && !context.leaving) {
    if (context.isLeaderless === true && mayResume(local))
      return local.observed === null
        ? { kind: 'status', local: resumed(local, context.nowMs) }
        : { kind: 'run', operation: 'remove' };
    const named = withLateHostname(local, local.observed);
    if (named !== null) return { kind: 'status', local: named };
    // A task that could not be stopped has since exited by itself.
    return local.stuck === null ? null : { kind: 'record', local: { ...local, stuck: null } };
  }
  if (local.observed === null) return { kind: 'forget' };
  return !context.leaving && lendsVolumes(local.id, context.tasks)
    ? null
    : { kind: 'run', operation: 'remove' };
}

/** An earlier release has reported the task's end, but not the host name that its slot is to keep. */
function withLateHostname(local: LocalTask, observed: Observation | null): LocalTask | null {
  const { task, status } = local;
  const hostname = observed?.container.hostname;
  if (hostname === undefined || status.container === undefined || status.container.hostname !== undefined)
    return null;
  if (task === null || task.hostname !== undefined || !traitsOf(task.serviceAnnotations).keepsHostname)
    return null;
  return { ...local, status: { ...status, container: { ...status.container, hostname } } };
}

function bringDown(local: LocalTask, observed: Observation | null, context: StepContext): Advance | null {
  if (observed?.phase === 'running') {
    const drains = isBefore(local.stopAt, context.nowMs);
    return drains && local.assigned && local.verdict === null ? null : { kind: 'run', operation: 'stop' };
  }
  if (local.fatal !== undefined) return fail(local, context, local.fatal);
  // An engine may still serve a start request that timed out, or whose daemon died.
  // The files of a kept container are worth that risk, unless the task must never run twice.
  const isSpared = observed?.isInherited && local.task !== null && !isFenced(local.task.spec);
  if (runState(local) === 'starting' && observed?.phase === 'created' && !isSpared)
    return { kind: 'run', operation: 'remove' };
  if (observed !== null && !isDown(local) && (observed.finishedAtMs ?? Infinity) < (local.cutOffAt ?? 0))
    return exited(local, observed, context);
  const eviction = local.task && evictionError(local.task);
  if (eviction !== null)
    return withStatus(local, context, 'rejected', {
      message: 'task rejected by constraint enforcer',
      ...eviction,
    });
  if (local.verdict === null) {
    const error = updateFailure(local);
    if (error !== null) return withStatus(local, context, 'failed', { message: 'failed', ...error });
    const plain = { message: 'shutdown' };
    const message = observed?.stopWarning ? withWarnings(plain, [observed.stopWarning]) : plain;
    return withStatus(local, context, 'shutdown', { ...message, error: '' });
  }
  const error = exitError(observed?.container.exitCode ?? 0, local.verdict);
  return withStatus(local, context, 'failed', { message: 'failed', ...error });
}

function exitError(exitCode: number, { reason, cause }: Verdict): CodedError {
  return codedError({ code: 'Exited', exitCode, ...cause }, reason);
}

/** Why the task failed the safe update that stops it, which a plain shutdown would erase; else null. */
function updateFailure(local: LocalTask): CodedError | null {
  const { task, status } = local;
  if (task?.update?.failedAt === undefined || !updatesSafely(task.serviceAnnotations)) return null;
  const member = memberOf(local);
  const { exitCode = 0, isOutOfMemory = false } = (member && lastExitOf(member)) ?? {};
  const own = errorOf(status);
  if (own === null) return portProblem(status) === '' ? null : plainError(portProblem(status));
  if (exitCode === 0) return errorWithCode(status.error, own);
  return exitError(
    exitCode,
    isOutOfMemory ? { reason: OUT_OF_MEMORY, cause: { isOutOfMemory } } : { reason: '' },
  );
}

function bringUp(local: LocalTask, seen: Observation | null, context: StepContext): Advance | null {
  const { state } = local.status;
  if (local.rebuild !== null) return { kind: 'run', operation: rebuildOperation(local, seen) };
  if ((state === 'ready' || state === 'starting') && local.neverRan && !memberOf(local) && isIncomplete(seen))
    return replaceRemoved(local, seen, context);
  // Treat a partially created pod as not created.
  const observed = isPartial(seen) ? null : seen;
  switch (state) {
    case 'new':
    case 'pending':
    case 'assigned':
      return withStatus(local, context, 'accepted', { message: 'accepted', error: '' });
    case 'accepted':
      return withStatus(local, context, 'preparing', { message: 'preparing', error: '' });
    case 'preparing':
      if (observed !== null) return withStatus(local, context, 'ready', { message: 'prepared', error: '' });
      return local.prepared ? createWhenDue(local, context) : { kind: 'run', operation: 'prepare' };
    case 'ready':
      if (observed === null) {
        return fail(local, context, 'the task was removed by another program before it started');
      }
      if (local.task?.desiredState === 'ready' && observed.phase === 'created') return null;
      return withStatus(local, context, 'starting', { message: 'starting', error: '' });
    case 'starting':
    case 'running':
      return keepUp(local, observed, context);
    case 'complete':
    case 'shutdown':
    case 'failed':
    case 'rejected':
    case 'remove':
    case 'orphaned':
      return null;
    default:
      return assertNever(state);
  }
}

/** Whether the task's creation unpacks a bundle, or removes the files of another task's bundle. */
function changesSentFiles({ spec, serviceAnnotations }: Task, tasks: StepContext['tasks']): boolean {
  return (
    sharedBundles(spec).size > 0 ||
    blankVolumes(serviceAnnotations).some((volume) =>
      tasks.values().some(({ task }) => task !== null && sharedBundles(task.spec).has(volume)),
    )
  );
}

/** Creates a prepared task, unless it has to wait for a container that it shares with, or for a volume. */
function createWhenDue(local: LocalTask, context: StepContext): Advance | null {
  const { tasks, nowMs } = context;
  if (awaitsContainer(local.task, tasks)) return null;
  const provider = awaitedProvider(local.task, tasks);
  if (provider === undefined) {
    // The predecessor still has the disk, which may fit only one node at a time, or writes the files that a bundle
    // replaces. A rebuild creates the released task.
    const { task } = local;
    if (task?.desiredState === 'ready' && (attachesAtCreate(task.spec) || changesSentFiles(task, tasks)))
      return withStatus({ ...local, neverRan: true }, context, 'ready', { message: 'prepared', error: '' });
    return { kind: 'run', operation: 'create' };
  }
  const wait = codedMessage({ code: 'Progress', state: 'preparing' }, `waiting for ${provider} to start`);
  if (local.status.message === wait.message) return null;
  return { kind: 'status', local: { ...local, status: { ...local.status, ...wait, at: nowMs } } };
}

/** Handles a task that lost its container before its command started. */
function replaceRemoved(local: LocalTask, seen: Observation | null, context: StepContext): Advance | null {
  if (local.task?.desiredState === 'ready' || seen?.waitsFor !== undefined) return null;
  const next = beginRebuild(local, context.nowMs);
  if (next !== null) return { kind: 'record', local: next };
  return fail(local, context, 'its container was removed repeatedly before it could start');
}

/** Handles a task that is starting or running. */
function keepUp(local: LocalTask, observed: Observation | null, context: StepContext): Advance | null {
  if (observed === null)
    return fail(local, context, "the task's container or process was removed by another program");
  const restart = restartStep(local, observed, context);
  if (restart !== undefined) return restart;
  switch (observed.phase) {
    case 'created':
      if (runState(local) === 'starting') return startWhenKnown(local, observed, context);
      return fail(local, context, "the task's container or process was replaced by one that never started");
    case 'exited':
      return observed.mayBeginAnew ? beginAnew(local, observed, context) : exited(local, observed, context);
    case 'running':
      return isSettled(observed) ? running(local, observed, context) : unsettled(local, observed, context);
    default:
      return assertNever(observed.phase);
  }
}

function beginAnew(local: LocalTask, observed: Observation, context: StepContext): Advance | null {
  if (local.status.state === 'running' && local.status.healthy !== false) {
    const status = { ...local.status, healthy: false, ...plainError(observed.error), at: context.nowMs };
    return { kind: 'status', local: { ...local, status } };
  }
  return mayStartAgain(local, context) ? { kind: 'run', operation: 'start' } : null;
}

/** Only the node sees an image's volumes. If it were cut off before it told of them, the slot would move without its data. */
function startWhenKnown(local: LocalTask, { container }: Observation, context: StepContext): Advance | null {
  const areKnown = local.areVolumesKnown ?? local.task?.status.container?.hasLastingVolumes;
  if (!container.hasLastingVolumes || areKnown) return { kind: 'run', operation: 'start' };
  if (local.status.container?.hasLastingVolumes) return null;
  // A rebuild has pulled an image with other volumes.
  return withStatus(local, context, 'starting', { message: 'starting', error: '' });
}

/** Handles a pod that is still starting, or whose main container has exited before the others. */
function unsettled(local: LocalTask, observed: Observation, context: StepContext): Advance | null {
  const { status } = local;
  const { needs, waitsFor, members } = observed;
  const update = (change: Partial<TaskStatus>): Advance => ({
    kind: 'status',
    local: { ...local, status: { ...status, ...change, at: context.nowMs } },
  });
  // A restart takes the task out of routing first. The steps of a start are not worth a report each.
  if (members !== undefined && (needs === undefined || observed.isRestartDue)) {
    const facts = { ...withFacts(local, observed, status.state), ...reasonOf(observed) };
    if (!sameStatus({ ...status, ...facts }, status)) return update(facts);
  }
  // Take it out of routing while its sidecars stop, or a container is created again.
  if ((needs === 'stop' || needs === 'create') && status.state === 'running' && status.healthy !== false)
    return update({ healthy: false });
  if (needs !== undefined) return { kind: 'run', operation: needs };
  const wait = codedMessage({ code: 'Progress', state: 'starting' }, `waiting for ${waitsFor}`);
  return status.state === 'starting' && status.message !== wait.message ? update(wait) : null;
}

/** Why the task is not healthy, as its error. */
function reasonOf({ reason = '', reasonCode }: Observation): CodedError {
  return reasonCode === undefined ? plainError(reason) : errorWithCode(reason, reasonCode);
}

function exited(local: LocalTask, observed: Observation, context: StepContext): Advance {
  const code = observed.container.exitCode ?? 0;
  if (code === 0 && observed.error === '') {
    return withStatus(local, context, 'complete', { message: 'finished', error: '' });
  }
  const error = exitError(code, { reason: observed.error, cause: observed.cause });
  return withStatus(local, context, 'failed', { message: 'failed', ...error });
}

function running(local: LocalTask, observed: Observation, context: StepContext): Advance | null {
  if (observed.health === 'unhealthy') {
    const check = failedCheck(observed);
    if (!observed.isFinal && local.task !== null && mayStartSlowly(local.task, local.status))
      return running(local, { ...observed, health: 'unready', ...check }, context);
    const verdict = { reason: observed.reason ?? check.reason, cause: observed.cause };
    return { kind: 'record', local: { ...local, verdict } };
  }
  if (JSON.stringify(observed.portFaults) !== JSON.stringify(local.status.portFaults)) {
    const { portFaults: _, ...rest } = local.status;
    const status = { ...rest, ...(observed.portFaults && { portFaults: observed.portFaults }) };
    return { kind: 'status', local: { ...local, status } };
  }
  const isUp = observed.health !== 'starting' && observed.health !== 'unready';
  if (runState(local) === 'starting' && isUp) {
    return (
      awaitPorts(local, observed, context) ??
      withStatus(local, context, 'running', { message: 'started', error: '' })
    );
  }
  const facts = withFacts(local, observed, runState(local));
  // A task without health checks that was reported as exited returns to routing if it runs after all.
  const { healthy, ...unchecked } = local.status;
  const next: TaskStatus = {
    ...(healthy === false ? unchecked : local.status),
    ...facts,
    ...(observed.reason === undefined ? noticeOf(memberOf(local), context.nowMs) : reasonOf(observed)),
  };
  if (sameStatus(next, local.status)) return null;
  const isStillUnhealthy =
    healthy === false && next.healthy === false && deepEqual(next.members, local.status.members);
  const at = isStillUnhealthy ? troubledSince(local.status, context.nowMs) : context.nowMs;
  return { kind: 'status', local: { ...local, status: { ...next, at } } };
}

/**
 * The time of a status that has a new error. Managers count a task's trouble from it, so an error whose words
 * change with each attempt, as with a timestamp, must not begin the count again.
 */
function troubledSince({ error, at }: TaskStatus, nowMs: number): number {
  return error === '' ? nowMs : at;
}

/**
 * The `listen` operations that a task gets to open its ports. Between them the worker sees its other changes.
 * Together they end before an update gives up on the task.
 */
export const LISTEN_ROUNDS_MAX = 30;

/** Without a health check, a task counts as ready for routing and updates once it listens. Null when the wait is over. */
function awaitPorts(local: LocalTask, { health }: Observation, context: StepContext): Advance | null {
  const { task, status, listenRounds, closedPorts } = local;
  if (task === null || !task.endpointPorts.some(({ protocol }) => protocol === 'tcp')) return null;
  const { liveness, readiness, startup } = task.spec.container.probes ?? {};
  // A liveness probe passes until it has failed, so it does not show that the task can take requests.
  const hasOnlyLiveness = liveness !== undefined && (readiness ?? startup) === undefined;
  const isRouted = task.endpointSpec?.routedPorts !== undefined;
  if (health !== undefined && !mustListen(task) && !(hasOnlyLiveness && isRouted)) return null;
  if (listenRounds === 0) return { kind: 'run', operation: 'listen' };
  if (closedPorts.length === 0 || (listenRounds >= LISTEN_ROUNDS_MAX && !mustListen(task))) return null;
  const wait = codedMessage({ code: 'AwaitsPort', ports: closedPorts });
  if (status.message === wait.message) return { kind: 'run', operation: 'listen' };
  return { kind: 'status', local: { ...local, status: { ...status, ...wait, at: context.nowMs } } };
}

/** Fails the task: REJECTED before STARTING, FAILED from then on. */
function fail(local: LocalTask, context: StepContext, why: string | CodedError): Change {
  const error = typeof why === 'string' ? plainError(why) : why;
  const early = compareTaskStates(local.status.state, 'starting') < 0;
  const { observed, task } = local;
  // One container of a pod may fail to start while others run.
  if (observed === 'unknown' ? !early && task !== null && isPod(task.spec) : observed?.phase === 'running')
    return { kind: 'record', local: { ...local, verdict: { reason: error.error }, fatal: error } };
  const state = early ? 'rejected' : 'failed';
  return withStatus(local, context, state, { message: state, ...error });
}

function withFacts(
  { task, status }: LocalTask,
  observed: Observation,
  state: TaskState,
): Partial<TaskStatus> {
  const { container, ports, health, members, startedAtMs, exposedPorts } = observed;
  // The last two only serve `compose ps` and `status`, so they cause no report of their own.
  const isListed = task !== null && traitsOf(task.serviceAnnotations).hasComposeNames;
  const keepsName = task !== null && traitsOf(task.serviceAnnotations).keepsHostname;
  const { hostname: _unused, ...unnamed } = container;
  // A running task stays healthy while its checks start over after a worker restart.
  const healthy = health === 'healthy' || (health === 'starting' && state === 'running');
  return {
    container: keepsName ? container : unnamed,
    ...(members && { members: withPreviousMessages(members, status.members) }),
    ...(ports.length > 0 ? { ports } : {}),
    ...(health === undefined ? {} : { healthy }),
    ...(isListed && startedAtMs !== undefined && { startedAt: startedAtMs }),
    ...(isListed && exposedPorts && { exposedPorts }),
  };
}

/** Moves the task to `state`, which must not be behind the recorded one. */
function withStatus(
  local: LocalTask,
  context: StepContext,
  state: TaskState,
  texts: CodedMessage & CodedError,
): Change {
  const observed = local.observed === 'unknown' ? null : local.observed;
  const facts = observed === null ? {} : withFacts(local, observed, state);
  // `up` reports the warnings of one-shots too, and those that may explain a failure.
  const keepsNote =
    (state === 'complete' || state === 'failed') &&
    local.task !== null &&
    traitsOf(local.task.serviceAnnotations).keepsWarningsOnExit;
  const hasNote = observed?.note !== undefined && (!isTerminalState(state) || keepsNote);
  const { healthy: _, portFaults: _faults, ...kept } = local.status;
  const member = memberOf(local);
  const end = isTerminalState(state) && { state: 'ended' as const };
  const status = withoutOutdatedCodes<TaskStatus>({
    ...(isTerminalState(state) ? kept : local.status),
    ...(member && { members: [{ ...member, isReady: state === 'running', ...end }] }),
    ...facts,
    state,
    at: context.nowMs,
    ...texts,
    ...(hasNote && withWarnings(texts, observed.warnings ?? [], observed.note)),
  });
  return { kind: 'status', local: { ...local, status, attempts: 0, outages: 0, retryAt: null } };
}

function sameStatus(a: TaskStatus, b: TaskStatus): boolean {
  return (
    JSON.stringify([a.container, a.ports, a.healthy, a.error, a.members]) ===
    JSON.stringify([b.container, b.ports, b.healthy, b.error, b.members])
  );
}

/** Whether the failure may come from something that was removed since the task was prepared. */
function needsRebuild(local: LocalTask, operation: Operation, { code, waits }: OperationFailure): boolean {
  if (waits || code === 'TIMEOUT' || local.status.state === 'running' || mayBeginAnew(local)) return false;
  if (memberOf(local) !== undefined) return false;
  if (operation === 'create') return code === 'NOT_FOUND';
  // CONFLICT means that the container is being removed. One created before a reboot has lost its tmpfs files.
  return operation === 'start' && (code === 'NOT_FOUND' || code === 'CONFLICT' || !local.prepared);
}

/** As in Kubernetes it waits for its image, because a rejection would use up one of its job's attempts. */
function isPodOfJob({ task }: LocalTask): boolean {
  return (
    task?.spec.pod !== undefined && (task.desiredState === 'complete' || task.jobIteration !== undefined)
  );
}

/** The record after a failed operation, and whether its status must be reported. */
export function afterFailure(
  local: LocalTask,
  operation: Operation,
  failure: OperationFailure,
  nowMs: number,
): { readonly local: LocalTask; readonly mustReport: boolean } {
  const idle: LocalTask = {
    ...local,
    busy: null,
    aborting: false,
    stale: false,
    // Any operation except `prepare` may have been partially applied.
    observed: operation === 'prepare' ? local.observed : 'unknown',
  };
  if (local.aborting || failure.code === 'CANCELLED') return { local: idle, mustReport: false };
  const attempts = local.attempts + (failure.waits ? 0 : 1);
  const outages = failure.waits ? local.outages + 1 : 0;
  const wait = failure.waits
    ? backoffMs(outages, RETRY_BASE_MS, OUTAGE_CAP_MS)
    : backoffMs(attempts, RETRY_BASE_MS, RETRY_CAP_MS);
  const retrying: LocalTask = { ...idle, attempts, outages, retryAt: nowMs + wait };
  if (operation === 'inspect' || operation === 'listen') return { local: retrying, mustReport: false };
  if (operation === 'stop' || operation === 'remove')
    return { local: failure.waits ? retrying : { ...retrying, stuck: failure.message }, mustReport: false };
  const rebuilding = needsRebuild(local, operation, failure) ? beginRebuild(idle, nowMs) : null;
  if (rebuilding !== null) return { local: rebuilding, mustReport: false };
  // A pod that begins anew prepares its networks and files again, and starts only its pause container.
  // A container that has run is worth further attempts after almost any error.
  const mayPass = isRetriable(failure.code) || (isDown(local) && failure.code !== 'FAILED_PRECONDITION');
  const mayRetry =
    operation === 'start' && !mayBeginAnew(local)
      ? failure.code === 'TIMEOUT'
      : mayPass && attempts < PREPARE_ATTEMPTS_MAX;
  const error = errorWithCode(failure.message, failure.taskError ?? { code: 'Other' });
  if (failure.waits || mayRetry || (operation === 'prepare' && isPodOfJob(local))) {
    const retry = codedMessage({ code: 'Progress', state: local.status.state }, 'will try again');
    const isReported = local.status.error === failure.message && local.status.message === retry.message;
    const status = { ...local.status, ...retry, ...error, at: troubledSince(local.status, nowMs) };
    return { local: isReported ? retrying : { ...retrying, status }, mustReport: !isReported };
  }
  const ended = fail(
    { ...idle, attempts: 0 },
    { nowMs, complete: true, leaving: false, tasks: new Map() },
    error,
  );
  return { local: ended.local, mustReport: ended.kind === 'status' };
}

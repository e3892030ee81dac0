/**
 * Restarts a project's task in place: its own containers start again (ADR 139).
 *
 * A container's labels cannot change, so the history is in the task's stored status, as its one member. That
 * appears with the first restart, and then has these states:
 * - `backoff`: the run has exited, and the restart policy allows another.
 * - `waiting`: the run is stopped, or has been, for a reason that is no failure of its own.
 * - `running`: the runtime has shown a run with another start time. It is ready once it has come up.
 *
 * Invariants:
 * - An exit that the managers could take as final ends the task.
 * - A provider starts again only once those that share its namespaces are due to restart too.
 */
import type { TaskStatus } from '../../model/objects.ts';
import type { MemberStatus } from '../../model/pod.ts';
import type { CodedError } from '../../model/status/codes.ts';
import { RESTART_NOTICE_MS } from '../../model/status/restarts.ts';
import { codedError, OUT_OF_MEMORY } from '../../model/status/texts.ts';
import { hasEnded } from '../../model/task-state.ts';
import { delayInPlaceMs, GOOD_RUN_MS, type TaskInPlace } from '../../model/workload/in-place.ts';
import { endsOneShot } from '../../model/workload/one-shot.ts';
import {
  attemptsInPlace,
  attemptsLeft,
  attemptsOfSlot,
  storedAttempts,
  withAttempt,
} from '../../model/workload/restart-budget.ts';
import {
  type Advance,
  DRAIN_MS,
  isBefore,
  isDown,
  type LocalTask,
  memberOf,
  type Observation,
  type StepContext,
} from './local-task.ts';
import { hasSucceeded } from './pod.ts';
import { exitText, RESTART_RESET_MS, runOf } from './pod-restarts.ts';
import { mayStartAgain } from './resume.ts';
import { awaitedProvider, hasProviderDown, namespaceSharers } from './sharing.ts';

/**
 * Exits that follow the first one faster than this count as one with it. A program that only waits a moment
 * for its database is then no crash loop.
 */
const QUICK_RETRY_MS = 3_000;

/** The least delay after a user's signal, in which `compose kill` stops the service. */
const SIGNALLED_DELAY_MS = 10_000;

const NEVER_RESTARTED: MemberStatus = { name: '', state: 'running', isReady: false, restarts: 0 };

/** Whether the node may restart the task. A sharer that cannot follow needs a new task of its provider. */
export function canRestart(local: LocalTask | undefined, tasks: StepContext['tasks']): boolean {
  if (local?.task?.inPlace === undefined || hasEnded(local)) return false;
  return namespaceSharers(local.id, tasks).every((sharer) => canRestart(sharer, tasks));
}

/** The next step of a task that has started. Null: it waits. Undefined: no restart is under way or due. */
export function restartStep(
  local: LocalTask,
  seen: Observation,
  context: StepContext,
): Advance | null | undefined {
  const { task } = local;
  const member = memberOf(local) ?? NEVER_RESTARTED;
  // Without an id, the container has been removed.
  if (task === null || seen.container.containerId === '') return undefined;
  if (isDown(local)) return whileDown(local, member, seen, context);
  if (seen.phase === 'created') return hasProviderDown(task, context.tasks) ? null : undefined;
  if (!canRestart(local, context.tasks)) return undefined;
  if (local.isRestartAsked) return asked(local, member, seen, context);
  const isSwept =
    seen.phase === 'running'
      ? hasProviderDown(task, context.tasks)
      : seen.cause?.stop === 'provider' ||
        (seen.cause?.stop === 'apiSocket' && task.spec.restart.condition !== 'none');
  if (isSwept) return down(local, { ...member, state: 'waiting' }, seen, context);
  if (seen.phase === 'running' && !seen.hasLostSidecar) return undefined;
  return afterExit(local, task, member, seen, context);
}

/** As in Docker, a user's restart gives the restart policy its attempts back. */
function asked(
  { isRestartAsked: _asked, ...local }: LocalTask,
  { restarts }: MemberStatus,
  seen: Observation,
  context: StepContext,
): Advance {
  const stopAt = local.task?.endpointPorts.length ? context.nowMs + DRAIN_MS : null;
  return down({ ...local, stopAt }, { ...NEVER_RESTARTED, state: 'waiting', restarts }, seen, context);
}

function afterExit(
  local: LocalTask,
  task: TaskInPlace,
  { exitsInRow: earlierExits = 0, ...member }: MemberStatus,
  seen: Observation,
  context: StepContext,
): Advance | undefined {
  const { nowMs } = context;
  const { inPlace = {} } = task;
  const policy = task.spec.restart;
  const { startedAtMs = nowMs, finishedAtMs = nowMs } = seen;
  const ranMs = finishedAtMs - startedAtMs;
  const exit = { code: seen.container.exitCode ?? 0, reason: seen.error };
  const isSuccess = hasSucceeded(seen);
  if (policy.condition === 'none' || (isSuccess && (policy.condition !== 'any' || inPlace.isAwaited)))
    return undefined;
  // What has been restarted before has shown that it is a server.
  if (exit.code !== 0 && endsOneShot(inPlace.oneShot, exit, memberOf(local) ? Infinity : ranMs))
    return undefined;
  if (!seen.wasInterrupted && attemptsLeft(policy, attemptsOfSlot(task, local.status), nowMs) <= 0)
    return undefined;
  const made = attemptsInPlace(local.status);
  const attempts = storedAttempts(
    policy,
    seen.wasInterrupted ? made : withAttempt(policy, made, nowMs),
    nowMs,
  );
  const { restarts, delayMs: lastMs = 0 } = member;
  const resetMs = isSuccess ? GOOD_RUN_MS : (policy.backoff?.resetAfterMs ?? RESTART_RESET_MS);
  const streak = ranMs >= resetMs || seen.wasInterrupted ? 0 : earlierExits;
  const isQuickRetry =
    streak === 1 && lastMs + ranMs < QUICK_RETRY_MS && delayInPlaceMs(policy, 1, lastMs, ranMs) > lastMs;
  const exitsInRow = isQuickRetry ? 1 : streak + 1;
  const delayMs = Math.max(
    delayInPlaceMs(policy, exitsInRow, lastMs, ranMs),
    seen.wasSignalled ? SIGNALLED_DELAY_MS : 0,
  );
  const cause = seen.reason ?? exitText('the container', exit.code, exit.reason);
  // An interruption says nothing about the program, so it must not fail an update.
  const crashes = !seen.wasInterrupted && { exitsInRow };
  const next = { ...member, ...crashes, ...attempts, state: 'backoff', delayMs } as const;
  return down(
    local,
    next,
    seen,
    context,
    codedError({ code: 'Restart', count: restarts + 1, delayMs }, cause),
  );
}

/** Takes the task out of routing, and records the run that ends. */
function down(
  local: LocalTask,
  member: MemberStatus,
  seen: Observation,
  { nowMs }: StepContext,
  error: CodedError = { error: '' },
): Advance {
  const { portFaults: _, ...before } = local.status;
  const run = runOf(seen) ?? memberOf(local)?.run;
  const status: TaskStatus = {
    ...before,
    ...(seen.phase !== 'created' && { container: seen.container }),
    members: [{ ...member, isReady: false, ...(run && { run }) }],
    healthy: false,
    message: 'restarting',
    ...error,
    at: nowMs,
  };
  return { kind: 'status', local: { ...local, status } };
}

function whileDown(
  local: LocalTask,
  member: MemberStatus,
  seen: Observation,
  context: StepContext,
): Advance | null {
  const { nowMs, tasks } = context;
  const { startedAtMs } = seen;
  if (startedAtMs !== undefined && startedAtMs !== member.run?.startedAt)
    return begun(local, member, { ...seen, startedAtMs }, nowMs);
  if (local.isRestartAsked) return asked(local, member, seen, context);
  if (seen.phase === 'running')
    return isBefore(local.stopAt, nowMs) ? null : { kind: 'run', operation: 'stop' };
  const waits =
    restartWakeAt(local, nowMs) !== null ||
    !mayStartAgain(local, context) ||
    awaitedProvider(local.task, tasks) !== undefined ||
    namespaceSharers(local.id, tasks).some((one) => !isDown(one) && !one.neverRan && canRestart(one, tasks));
  return waits ? null : { kind: 'run', operation: 'start' };
}

/** The record of a new run, which waits for its hook, its health and its ports like the first. */
function begun(
  { restartGraceMs, ...local }: LocalTask,
  member: MemberStatus,
  { startedAtMs, container }: Observation & { readonly startedAtMs: number },
  nowMs: number,
): Advance {
  const { state, restarts, run } = member;
  const next: MemberStatus = {
    ...member,
    ...(state === 'backoff' && { restarts: restarts + 1, ...(run && { previousRun: run }) }),
    state: 'running',
    run: { startedAt: startedAtMs },
  };
  const error = noticeOf(next, nowMs);
  const status = { ...local.status, container, members: [next], message: 'starting', ...error, at: nowMs };
  const pending = local.isRestartAsked && { restartGraceMs };
  return { kind: 'status', local: { ...local, ...pending, status, listenRounds: 0, closedPorts: [] } };
}

/** Names the last exit for as long as that counts against the task; no error afterwards. */
export function noticeOf(member: MemberStatus | undefined, nowMs: number): CodedError {
  if (member?.previousRun === undefined || nowMs >= noticeEndMs(member)) return { error: '' };
  const { exitCode, isOutOfMemory } = member.previousRun;
  const exit = exitText('the container', exitCode, isOutOfMemory ? OUT_OF_MEMORY : '');
  const restart = { code: 'Restart', count: member.restarts, delayMs: 0 } as const;
  return codedError(restart, exitCode === undefined ? 'a sidecar exited' : exit);
}

const noticeEndMs = ({ run }: MemberStatus): number => (run?.startedAt ?? 0) + RESTART_NOTICE_MS;

/** When the task's back-off or notice ends; null if neither lasts. A clock that is set back ends the back-off. */
export function restartWakeAt(local: LocalTask, nowMs: number): number | null {
  const member = memberOf(local);
  if (member?.state === 'running') return nowMs < noticeEndMs(member) ? noticeEndMs(member) : null;
  if (member?.state !== 'backoff' || nowMs < local.status.at) return null;
  const dueMs = local.status.at + (member.delayMs ?? 0);
  return nowMs < dueMs ? dueMs : null;
}

/** What a task's status says about containers that restart in place (ADRs 119 and 139). */
import type { TaskStatus } from '../objects.ts';
import type { MemberRun, MemberStatus } from '../pod.ts';
import type { TaskSpec } from '../spec.ts';
import { isTerminalState } from '../task-state.ts';

/** How long a container must run before its last exit no longer counts against its task. */
export const RESTART_NOTICE_MS = 60_000;
/** Exits in a row that are a crash loop. */
const REPEATED_EXITS = 2;

const streakOf = ({ exitsInRow = 0 }: MemberStatus): number => exitsInRow;

/** Whether a container of the task waits for its restart. */
export function isBackingOff({ members, state }: TaskStatus): boolean {
  return members?.some((one) => one.state === 'backoff') === true && !isTerminalState(state);
}

/** Whether a container of the task has exited to run again, and is not ready yet. */
export function awaitsRestart({ members, state }: TaskStatus): boolean {
  if (members === undefined || isTerminalState(state)) return false;
  return members.some((one) => exitsOf(one) > 0 && !one.isReady && one.state !== 'ended');
}

/** How often the container has exited, to run again. */
export function exitsOf({ restarts, state }: MemberStatus): number {
  return restarts + (state === 'backoff' ? 1 : 0);
}

/** The run that ended with the last of {@link exitsOf}. */
export function lastExitOf({ state, run, previousRun }: MemberStatus): MemberRun | undefined {
  return state === 'backoff' ? run : previousRun;
}

/** The containers that have exited since the status `before`, to run again. */
export function newlyExited(before: TaskStatus | undefined, { members = [] }: TaskStatus): MemberStatus[] {
  return members.filter((member) => {
    const former = before?.members?.find(({ name }) => name === member.name);
    return exitsOf(member) > (former === undefined ? 0 : exitsOf(former));
  });
}

/**
 * A container that has exited at least `count` times in a row, and that is down or has only just started again.
 * The node reports when that moment is over, so only its own clock is used.
 */
export function crashingMember(status: TaskStatus, count = REPEATED_EXITS): MemberStatus | undefined {
  if (status.members === undefined || isTerminalState(status.state)) return undefined;
  return status.members.find((member) => {
    const { state, run } = member;
    if (streakOf(member) < count || state === 'ended') return false;
    return state !== 'running' || status.at - (run?.startedAt ?? 0) < RESTART_NOTICE_MS;
  });
}

/** Whether the container's last exit is the second one in quick succession, which is so once for each streak. */
export function beginsCrashLoop(member: MemberStatus): boolean {
  return streakOf(member) === REPEATED_EXITS;
}

/** The restarts of all the task's containers. */
export function restartsOf({ members = [] }: TaskStatus): number {
  return members.reduce((sum, { restarts }) => sum + restarts, 0);
}

/** The one member of a task that has restarted as a whole, as a project's does. */
export function wholeMember({ pod }: TaskSpec, { members }: TaskStatus): MemberStatus | undefined {
  return pod === undefined ? members?.[0] : undefined;
}

/** Whether such a task is being stopped to start again, or waits for that start. */
export function isBetweenRuns(spec: TaskSpec, status: TaskStatus): boolean {
  const state = wholeMember(spec, status)?.state;
  return (state === 'backoff' || state === 'waiting') && !isTerminalState(status.state);
}

/** Whether the task has not come up since its first start, or since it last restarted as a whole. */
export function isStarting(spec: TaskSpec, status: TaskStatus): boolean {
  const { state } = status;
  return state === 'starting' || (state === 'running' && wholeMember(spec, status)?.isReady === false);
}

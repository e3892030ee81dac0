/** Finds the exits of a project's containers in successive lists of its tasks. */
import type { TaskId } from '../ids.ts';
import type { Task } from '../objects.ts';
import { hasEnded, hasRun, isLive } from '../task-state.ts';
import { exitsOf, lastExitOf } from './restarts.ts';
import { replicaKey } from '../slots/slot.ts';

export interface Exit {
  readonly task: Task;
  readonly code: number;
  /** The same container runs again. */
  readonly restarts: boolean;
  /** An update, a drain or a scale-down has stopped it, and its service goes on. */
  readonly isReplaced: boolean;
}

/** Docker's exit code for a container whose end it has not seen. */
export const UNKNOWN_EXIT_CODE = 255;

/** The exit code of a task that has ended. One that never ran or was lost has not succeeded. */
export function exitCodeOf({ status }: Task): number {
  return status.container?.exitCode ?? (status.state === 'complete' ? 0 : UNKNOWN_EXIT_CODE);
}

/** The signals that ask a program to end, which may take its whole grace period. */
const ENDING = /^(?:(?:SIG)?(?:TERM|INT|QUIT|KILL)|15|2|3|9)$/i;
const EFFECT_MS = 1_000;

/** How long after a signal an exit counts as its effect. */
export function signalEffectMs(
  signal: string,
  container: Pick<Task['spec']['container'], 'stopSignal' | 'stopGraceMs'>,
): number {
  return EFFECT_MS + (ENDING.test(signal) || signal === container.stopSignal ? container.stopGraceMs : 0);
}

/** Whether two tasks stand for the same replica. Those of a global service have no slots. */
export function isSameReplica(a: Task, b: Task): boolean {
  return replicaKey(a) === replicaKey(b);
}

function lastExit(task: Task): { readonly count: number; readonly code: number } {
  const main = task.status.members?.find(({ name }) => name === '');
  const count = main === undefined ? 0 : exitsOf(main);
  if (hasEnded(task) && hasRun(task)) return { count: count + 1, code: exitCodeOf(task) };
  return { count, code: (main && lastExitOf(main)?.exitCode) ?? UNKNOWN_EXIT_CODE };
}

/** The last exit of each task that has exited since `before`, the earliest first. */
export function exitsBetween(before: readonly Task[], after: readonly Task[]): Exit[] {
  const counts = new Map<TaskId, number>(before.map((task) => [task.id, lastExit(task).count]));
  const active = new Set(after.filter(isLive).map(({ serviceId }) => serviceId));
  return after
    .toSorted((a, b) => a.status.at - b.status.at)
    .flatMap((task) => {
      const { count, code } = lastExit(task);
      if (count <= (counts.get(task.id) ?? 0)) return [];
      const isOwnExit = !hasEnded(task) || task.status.state === 'complete' || task.status.state === 'failed';
      return { task, code, restarts: !hasEnded(task), isReplaced: !isOwnExit && active.has(task.serviceId) };
    });
}

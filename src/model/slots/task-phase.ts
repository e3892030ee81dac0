/**
 * Classifies one task for its slot. Planners, counts, conditions and views switch on the result, so the
 * compiler lists the places that a new phase affects.
 *
 * The phase follows from the task's record alone. A task on a node that is down keeps its last phase, unless
 * it waits for that node, until the planners replace it.
 */
import type { Task } from '../objects.ts';
import { awaitsRestart } from '../status/restarts.ts';
import { hasError, hasMessage, isExitUnconfirmed } from '../status/task-codes.ts';
import { awaitsNode, hasEnded, isUnreachable, isUp } from '../task-state.ts';
import { traitsOf } from '../workload/traits.ts';

export type TaskPhase =
  /** It does not run yet. */
  | 'starting'
  | 'serving'
  /** It runs, and fails its health check. */
  | 'unready'
  /** Its node is down, and it keeps its slot until the node returns or its grace ends. */
  | 'unreachable'
  /** It was unreachable and has been given up. Its status is the last that its node reported. */
  | 'lost'
  | 'ended';

export function taskPhase(task: Task): TaskPhase {
  if (isUp(task)) return 'serving';
  if (hasEnded(task)) return 'ended';
  if (isUnreachable(task)) return awaitsNode(task) ? 'unreachable' : 'lost';
  return task.status.state === 'running' ? 'unready' : 'starting';
}

/** Whether users are shown the task as running. It need not be healthy, but its containers must be up. */
export function countsAsRunning(task: Task): boolean {
  switch (taskPhase(task)) {
    case 'serving':
    case 'unready':
      return !awaitsRestart(task.status) && !isExitUnconfirmed(task.status);
    case 'starting':
    case 'unreachable':
    case 'lost':
    case 'ended':
      return false;
  }
}

/** Whether the task's program was started. A task stays in STARTING until it is healthy, or listens. */
export function hasStartedProgram({ status, serviceAnnotations }: Task): boolean {
  const { state, healthy } = status;
  if (state !== 'starting') return state === 'running' || state === 'failed';
  if (traitsOf(serviceAnnotations).releasesDependantsEarly && hasMessage(status, 'AwaitsPort')) return true;
  return healthy === false && !hasError(status, 'StartHookRuns');
}

/**
 * Recreates a task whose container, image or network was removed before its command started, for example by `docker
 * system prune`: the engine considers a container that has not started unused.
 *
 * Invariants:
 * - Only a task whose command certainly never ran is rebuilt, at most {@link REBUILDS_MAX} times.
 * - A task that is waiting to start is rebuilt only when it is due.
 * - A running init container is not interrupted.
 */
import { backoffMs } from '../../base/backoff.ts';
import type { ErrorCode } from '../../base/errors.ts';
import {
  type LocalTask,
  type Observation,
  type Operation,
  RETRY_BASE_MS,
  RETRY_CAP_MS,
} from './local-task.ts';

/** Rebuilds of one task before it fails. */
export const REBUILDS_MAX = 5;

/** Errors of the engine and the kernel for a container or bridge that is removed while it is being set up. */
const REMOVED_MEANWHILE =
  /marked for removal|Device does not exist|Link not found|network \S+ (not found|does not exist)|RWLayer of container/;

/** The code of a failure. The engine reports some races with a prune as internal errors, which would be final. */
export function failureCode(operation: Operation, code: ErrorCode, message: string): ErrorCode {
  if (code !== 'RUNTIME' || !REMOVED_MEANWHILE.test(message)) return code;
  return operation === 'prepare' ? 'CONFLICT' : 'NOT_FOUND';
}

/** Whether the pod's creation has not ended. One that has begun and has `members` gets what it lacks while it runs. */
export function isPartial(seen: Observation | null): boolean {
  return seen?.needs === 'create' && seen.members === undefined;
}

/** Whether the runtime lacks the task's container, or some of a pod's. */
export function isIncomplete(seen: Observation | null): boolean {
  return seen === null || isPartial(seen) || seen.main === 'missing';
}

/** Updates `neverRan` from an observation, and cancels a rebuild if the command did run. */
export function withEvidence(local: LocalTask, seen: Observation | null): LocalTask {
  if (seen === null || (seen.main === 'missing' && seen.waitsFor === undefined)) return local;
  const neverRan = seen.phase === 'created' || seen.main !== undefined;
  return { ...local, neverRan, rebuild: neverRan ? local.rebuild : null };
}

/** Starts a rebuild; null if the task has used up its rebuilds. */
export function beginRebuild(local: LocalTask, nowMs: number): LocalTask | null {
  const { rebuilds } = local;
  if (rebuilds >= REBUILDS_MAX) return null;
  const retryAt = rebuilds === 0 ? null : nowMs + backoffMs(rebuilds, RETRY_BASE_MS, RETRY_CAP_MS);
  return { ...local, neverRan: true, rebuild: 'remove', rebuilds: rebuilds + 1, prepared: false, retryAt };
}

/** The next operation of a rebuild in progress. */
export function rebuildOperation({ rebuild, prepared }: LocalTask, seen: Observation | null): Operation {
  if (rebuild === 'remove' && !seen?.isInherited) return seen?.phase === 'running' ? 'stop' : 'remove';
  return prepared ? 'create' : 'prepare';
}

/** The rebuild step after `operation` succeeded. */
export function rebuildAfter({ rebuild }: LocalTask, operation: Operation): LocalTask['rebuild'] {
  if (rebuild === 'remove' && operation === 'remove') return 'create';
  return operation === 'create' ? null : rebuild;
}

/**
 * Creates a task again whose container, image or network was removed before its command started, as by
 * `docker system prune`. To the engine, a container that waits for its start is unused.
 *
 * Invariants: only a task whose command certainly never ran is rebuilt, at most {@link REBUILDS_MAX} times; a task that
 * waits for its start is rebuilt only when it is due; an init container that runs is not interrupted.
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

/** What the engine and the kernel say of a container or a bridge that is removed while it is being set up. */
const REMOVED_MEANWHILE =
  /marked for removal|Device does not exist|Link not found|network \S+ (not found|does not exist)|RWLayer of container/;

/** The code of a failure. The engine reports some races with a prune as internal errors, which would be final. */
export function failureCode(operation: Operation, code: ErrorCode, message: string): ErrorCode {
  if (code !== 'RUNTIME' || !REMOVED_MEANWHILE.test(message)) return code;
  return operation === 'prepare' ? 'CONFLICT' : 'NOT_FOUND';
}

/** Whether the runtime lacks the task's container, or some of a pod's. */
export function isIncomplete(seen: Observation | null): boolean {
  return seen === null || seen.needs === 'create' || seen.main === 'missing';
}

/** The record with what an observation proves about the task's command. */
export function withEvidence(local: LocalTask, seen: Observation | null): LocalTask {
  if (seen === null || (seen.main === 'missing' && seen.waitsFor === undefined)) return local;
  const neverRan = seen.phase === 'created' || seen.main !== undefined;
  return { ...local, neverRan, rebuild: neverRan ? local.rebuild : null };
}

/** The record at the beginning of a rebuild; null when the task has had them all. */
export function beginRebuild(local: LocalTask, nowMs: number): LocalTask | null {
  const { rebuilds } = local;
  if (rebuilds >= REBUILDS_MAX) return null;
  const retryAt = rebuilds === 0 ? null : nowMs + backoffMs(rebuilds, RETRY_BASE_MS, RETRY_CAP_MS);
  return { ...local, neverRan: true, rebuild: 'remove', rebuilds: rebuilds + 1, prepared: false, retryAt };
}

/** The next operation of a rebuild in progress. */
export function rebuildOperation({ rebuild, prepared }: LocalTask, seen: Observation | null): Operation {
  if (rebuild === 'remove') return seen?.phase === 'running' ? 'stop' : 'remove';
  return prepared ? 'create' : 'prepare';
}

/** What is left of a rebuild after `operation` succeeded. */
export function rebuildAfter({ rebuild }: LocalTask, operation: Operation): LocalTask['rebuild'] {
  if (rebuild === 'remove' && operation === 'remove') return 'create';
  return operation === 'create' ? null : rebuild;
}

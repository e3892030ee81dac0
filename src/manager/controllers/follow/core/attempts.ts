/** Decides when an attempt at a project's commit begins, is tried again, and has ended (ADR 158). */
import { backoffMs } from '../../../../base/backoff.ts';
import {
  type Attempt,
  IMAGE_FAILURES_FOR_ALERT,
  type StoredAttempt,
} from '../../../../model/follow/attempt.ts';
import { type FollowedSource, keepsHistory, type SourceProblem } from '../../../../model/follow/source.ts';
import type { Stack } from '../../../../model/stack/objects.ts';
import { isDue } from '../../../state/deadline.ts';
import { isRetried, type SyncMode } from './source.ts';

const RETRY_MS_MIN = 5_000;
const RETRY_MS_MAX = 600_000;
/** While a pipeline may still push the image, its commit should follow soon. */
const IMAGE_RETRY_MS_MAX = 30_000;
/** About 20 minutes. A mistyped host in a Dockerfile looks like a failure of the network. */
const NETWORK_RETRIES_MAX = 8;
/** How long a build that has replaced another is safe from the next push. */
const PROTECTED_MS = 30_000;

/** Whether the leader has yet to apply its commit. */
export function isPreparing({ state }: Attempt): boolean {
  return state === 'building' || state === 'backing-up';
}

/** Why its commit could not be applied. */
export function preparationProblem({ problem, revision }: Attempt): SourceProblem | undefined {
  return revision === undefined ? problem : undefined;
}

export interface Desired {
  readonly head: string;
  /** The version of the stack's values. */
  readonly values: string;
  readonly mode: SyncMode;
}

/** Whether to begin an attempt, which cancels one that is preparing. `attempts` are oldest first. */
export function needsAttempt(
  source: FollowedSource,
  attempts: readonly StoredAttempt[],
  { head, values, mode }: Desired,
  nowMs: number,
): boolean {
  const latest = attempts.at(-1);
  if (latest === undefined || mode === 'force' || latest.values !== values) return true;
  const known = latest.undone ?? latest.commit.id;
  if (!isPreparing(latest))
    return (
      head !== known || (mode === 'sync' && (preparationProblem(latest) ?? source.failure) !== undefined)
    );
  if (head === known) return false;
  if (mode === 'sync') return true;
  // A push cancels a build, which may hang. The time doubles with each cancelled build, so that pushes that
  // come faster than builds end still get deployed.
  const cancelled =
    attempts.length -
    2 -
    attempts
      .slice(0, -1)
      .findLastIndex(({ state, revision }) => state !== 'superseded' || revision !== undefined);
  const protectedMs = cancelled === 0 ? 0 : backoffMs(cancelled, PROTECTED_MS, Infinity);
  return latest.state === 'building' && isDue(latest.startedAt, protectedMs, nowMs);
}

export interface LoadOptions {
  /** The commit that the latest commit must descend from; null for any. */
  readonly ancestor: string | null;
  /** Files with this digest are not deployed. Without a digest, even unchanged images are built. */
  readonly appliedDigest: string | undefined;
  /** A build that fails on the network is not tried again. */
  readonly isLastTry: boolean;
}

export function loadOptions(
  { spec, applied, digests, failure, forcedCommit }: FollowedSource,
  { commit, failures, lastReason, undone }: StoredAttempt,
): LoadOptions {
  const isLastTry = lastReason === 'BuildInterrupted' && failures >= NETWORK_RETRIES_MAX;
  if (undone !== undefined) return { ancestor: null, appliedDigest: '', isLastTry };
  const hasBuilt =
    lastReason === 'Refused' || lastReason === 'BackupFailed' || lastReason === 'ImageUnavailable';
  // After a failed rollout, the same files are worth another try.
  const digest = forcedCommit === undefined && failure === undefined ? digests.files : '';
  return {
    ancestor: applied.id === '' || !keepsHistory(spec) ? null : (forcedCommit ?? applied.id),
    appliedDigest: commit.id === forcedCommit && !hasBuilt ? undefined : digest,
    isLastTry,
  };
}

/** The time until the latest attempt is tried again; Infinity if only another commit can help. */
export function retryDelayMs(source: FollowedSource, latest: StoredAttempt, nowMs: number): number {
  const { endedAt = 0, failures } = latest;
  const problem = preparationProblem(latest);
  // While even the polls fail, a retry would too.
  if (problem === undefined || !isRetried(problem) || source.problem?.commit === '') return Infinity;
  const isExpected = problem.reason === 'ImageUnavailable' && failures < IMAGE_FAILURES_FOR_ALERT;
  const delayMs = backoffMs(failures, RETRY_MS_MIN, isExpected ? IMAGE_RETRY_MS_MAX : RETRY_MS_MAX);
  return isDue(endedAt, delayMs, nowMs) ? 0 : endedAt + delayMs - nowMs;
}

export function failed(attempt: StoredAttempt, problem: SourceProblem, nowMs: number): StoredAttempt {
  return {
    ...attempt,
    state: 'failed',
    endedAt: nowMs,
    problem,
    failures: attempt.failures + 1,
    lastReason: problem.reason,
  };
}

/** How the rollout of an applied commit has ended; null if it has not. */
export function rolloutOutcome(
  { revision, commit }: Attempt,
  atomic: Stack['atomic'],
): Pick<Attempt, 'state' | 'problem'> | null {
  if (atomic === undefined || atomic.revision !== revision) return { state: 'superseded' };
  if (atomic.state === 'watching') return null;
  if (atomic.state === 'succeeded') return { state: 'deployed' };
  return {
    state: atomic.state === 'rolled-back' ? 'rolled-back' : 'failed',
    problem: { reason: 'RolloutFailed', message: atomic.message, commit: commit.id },
  };
}

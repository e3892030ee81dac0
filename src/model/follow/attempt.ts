/** The record of one attempt to deploy a commit of a followed repository. */
import type { Meta } from '../meta.ts';

/** Records that a stack keeps. */
export const ATTEMPTS_MAX = 25;
/** The characters at the end of a log that its record keeps. */
export const STORED_LOG_LENGTH_MAX = 32_768;
/** A builder or a git server is usually back before this many failures. */
export const FAILURES_FOR_ALERT = 3;

/** About 20 minutes of tries, in which a pipeline has usually pushed the image of its commit. */
export const IMAGE_FAILURES_FOR_ALERT = 42;

export interface Commit {
  readonly id: string;
  readonly subject: string;
  /** The tag that a followed pattern chose. */
  readonly tag?: string;
}

/** Why the stack is not at the repository's latest commit. */
export interface SourceProblem {
  /** The first five are retried with backoff; the others when there is another commit. */
  readonly reason:
    | 'FetchFailed'
    | 'Refused'
    | 'BuildInterrupted'
    | 'BackupFailed'
    | 'ImageUnavailable'
    | 'InvalidFiles'
    | 'NeedsApproval'
    | 'TooLarge'
    | 'HistoryRewritten'
    | 'BuildFailed'
    | 'RolloutFailed';
  /** May have several lines. */
  readonly message: string;
  /** Empty if the latest commit is unknown. */
  readonly commit: string;
  /** The polls in a row that found no commit, up to {@link FAILURES_FOR_ALERT}. No view has it. */
  readonly failedPolls?: number;
}

/** `building` includes fetching and planning. `unchanged`: there was nothing to deploy. */
export type AttemptState =
  | 'building'
  | 'backing-up'
  | 'deploying'
  | 'deployed'
  | 'unchanged'
  | 'failed'
  | 'rolled-back'
  | 'superseded';

export interface Attempt {
  /** Counts from 1 in each stack. The leader's own retries keep the number. */
  readonly number: number;
  /** Its subject is empty until it is fetched. */
  readonly commit: Commit;
  readonly state: AttemptState;
  /** By the leader's wall clock, milliseconds. */
  readonly startedAt: number;
  readonly appliedAt?: number;
  readonly endedAt?: number;
  /** The stack's revision once the commit was applied. */
  readonly revision?: number;
  /** The services that it created, changed or ran again. */
  readonly changed?: readonly string[];
  readonly problem?: SourceProblem;
  /** The command that restores the backup that was taken first. */
  readonly undo?: string;
}

/** The end of an attempt's output. Positions count characters from the start of the whole output. */
export interface AttemptLog {
  readonly text: string;
  /** The position after `text`. */
  readonly end: number;
  /** How often the attempt was started again, and the position at which it last was. */
  readonly restarts: number;
  readonly restartedAt: number;
}

export interface StoredAttempt extends Attempt {
  /** `STACK/NUMBER`. */
  readonly id: string;
  readonly meta: Meta;
  readonly stack: string;
  readonly log: AttemptLog;
  /** The version of the stack's values with which it began. */
  readonly values: string;
  /** About those that reach nothing. The log has them too. Since feature level 10. */
  readonly valueWarnings?: readonly string[];
  /** The revision that already was what its commit describes. Since feature level 10. */
  readonly keptRevision?: number;
  /** The latest commit, which a user has undone. New values go to `commit`, which runs. Since feature level 10. */
  readonly undone?: string;
  /** The digests of the images whose loss began it. */
  readonly lostImages?: readonly string[];
  /** How often it has failed before its commit was applied, and why it last did. */
  readonly failures: number;
  readonly lastReason?: SourceProblem['reason'];
}

export function isOpen({ state }: Pick<Attempt, 'state'>): boolean {
  return state === 'building' || state === 'backing-up' || state === 'deploying';
}

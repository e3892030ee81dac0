/** The API methods that make a stack follow a git repository. `stack.inspect` and `stack.list` return its state. */
import type { Forecast } from '../forecast.ts';
import type { ServiceSpec } from '../spec.ts';
import type { StackChanges } from '../stack/api.ts';
import type { Attempt } from './attempt.ts';
import type { Commit } from './source.ts';

export interface SourceResult {
  /** The repository's latest commit. */
  readonly commit: Commit;
  /** What its deployment changed; null if there was nothing to deploy. */
  readonly changes: StackChanges | null;
  /** Only of a dry run, and only if priorities are in use. */
  readonly forecast?: Forecast;
  /** Set if the call did not wait: the number to give to `source.attempt`. */
  readonly attempt?: number;
}

export interface AttemptProgress {
  readonly attempt: Attempt;
  /** The output since the call's offset. */
  readonly log: string;
  /** What the next call passes. It is not a length. */
  readonly offset: number;
  /** Whether output before `log` was dropped. */
  readonly isCut: boolean;
  /** About the kept values that reach nothing, for a client that does not show the log. */
  readonly valueWarnings?: readonly string[];
}

/** A service of the commit that runs, which the stack does not deploy. */
export interface SourceJob {
  readonly commit: Commit;
  /** Its image is built, and its networks, secrets and configs exist. */
  readonly spec: ServiceSpec;
}

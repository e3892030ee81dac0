/** What a report shows of problems. Strings may contain anything that tasks and users wrote, so render them as text. */
import type { ClusterProblem } from '../../model/problems/problem.ts';
import type { Severity } from '../../model/summary/api.ts';

/** An object that has a page. */
export interface Subject {
  readonly kind: 'service' | 'node' | 'stack' | 'volume' | 'route';
  readonly id: string;
  readonly name: string;
}

/** A problem, or something else worth reporting. */
export interface Finding {
  readonly severity: Exclude<Severity, 'fine'>;
  /** The objects that share this finding; empty for the cluster as a whole. */
  readonly subjects: readonly Subject[];
  /** A predicate of the subject's name: `runs 0 of 2 tasks`. */
  readonly what: string;
  /** The underlying error; may be empty. */
  readonly why: string;
  /** The last line of the failed task. */
  readonly output?: string;
  /** What to do; may be empty. */
  readonly help: string;
  /** By service id, the failed task that `why` comes from. */
  readonly failedTasks?: Readonly<Record<string, string>>;
  /** In the order of the subjects. */
  readonly problems: readonly [ClusterProblem, ...ClusterProblem[]];
}

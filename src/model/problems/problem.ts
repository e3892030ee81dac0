/** The one list of what is wrong with a cluster (ADR 180). */
import type { Awaited } from './awaited.ts';
import { OWN_ALERTS, type ProblemCode } from './codes.ts';
import type { ProblemSubject } from './record.ts';

/** Worst first. Only the first two say that something is wrong. */
export const PROBLEM_LEVELS = ['broken', 'degraded', 'progress', 'unprotected', 'note', 'unchecked'] as const;
export type ProblemLevel = (typeof PROBLEM_LEVELS)[number];

/** Texts that do not apply are empty. */
export interface ClusterProblem {
  readonly code: ProblemCode;
  readonly level: ProblemLevel;
  readonly subject: ProblemSubject;
  /** A predicate of the subject's name: `runs 0 of 2 tasks`. */
  readonly what: string;
  /** The cause. */
  readonly why: string;
  readonly fix: string;
  /** A command that shows more. It never loses data. */
  readonly next: string;
  /** The failed task that `why` comes from. */
  readonly taskId?: string;
  readonly awaits?: Awaited;
  /** The `problemKey` of the problem that it follows from. It then raises no alert of its own. */
  readonly effectOf?: string;
  /** Set if it is an effect of a node that is down. */
  readonly cause?: 'node-down';
  /** swarmd cannot see the service's tasks, which may still run. */
  readonly isUnknown?: true;
  /** The service is being updated or rolled back, and none of its tasks runs. */
  readonly runsNoTask?: true;
  /** When the leader first saw it, in wall-clock milliseconds. Only for a failing problem, and from feature level 10. */
  readonly since?: number;
}

export interface ProblemList {
  readonly problems: readonly ClusterProblem[];
  /** A check has failed, for another reason than the caller's role or a manager's version. */
  readonly hasFailedCheck: boolean;
  readonly counts: Readonly<
    Record<
      'nodes' | 'readyNodes' | 'services' | 'completedServices' | 'runningTasks' | 'desiredTasks',
      number
    >
  >;
}

export function isWrong({ level }: { readonly level: ProblemLevel }): boolean {
  return level === 'broken' || level === 'degraded';
}

/** It stays the same while one trouble takes several forms, as when a service that restarts begins to crash. */
export function problemKey({ code, subject }: Pick<ClusterProblem, 'code' | 'subject'>): string {
  const { kind, id } = subject;
  if (kind === 'service' && code !== 'DataAtRisk') return `service/${id}`;
  return `${kind}/${id}/${OWN_ALERTS[code] === 'certificate' ? 'Certificate' : code}`;
}

export function problemTitle({ subject: { kind, name }, what }: ClusterProblem): string {
  return name === '' ? what : `${kind} ${name} ${what}`;
}

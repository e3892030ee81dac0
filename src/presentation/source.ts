/** Formats the state of a stack that follows a git repository. */
import type { Attempt, Commit } from '../model/follow/attempt.ts';
import {
  problemLines,
  problemText,
  refText,
  shortCommit,
  type SourceProblem,
} from '../model/follow/source.ts';
import { formatDuration } from '../model/quantities.ts';
import type { StackView } from '../model/stack/api.ts';

/** Its subject, after the release that it is. */
export function commitTitle({ subject, tag }: Commit): string {
  return tag === undefined ? subject : `(${tag}) ${subject}`;
}

/** The state as labelled lines; none if the stack follows nothing. */
export function sourceFacts(source: StackView['source']): readonly (readonly [string, string])[] {
  if (source === undefined) return [];
  const { spec, applied, problem, drift, state } = source;
  const each = (label: string, lines: readonly string[]): (readonly [string, string])[] =>
    lines.map((line) => [label, line]);
  return [
    [
      'Follows:',
      `${spec.url}, ${refText(spec)}${spec.allowForcePush === true ? ' with forced pushes' : ''}, every ${formatDuration(spec.intervalMs)}`,
    ],
    ...each('Named services:', spec.project?.services ?? []),
    ['Commit:', applied.id === '' ? 'none yet' : `${shortCommit(applied.id)} ${commitTitle(applied)}`],
    ['Sync state:', state],
    ...each('Problem:', problem === undefined ? [] : problemLines(problem)),
    ...each('Drift:', drift),
    ...each('Warning:', applied.warnings),
  ];
}

/** What is wrong, one line each, to print after a table. */
export function sourceNotes({ id, source }: Pick<StackView, 'id' | 'source'>): string[] {
  if (source === undefined) return [];
  const { problem, drift, applied } = source;
  const more = drift.length > 1 ? ` (and ${drift.length - 1} more)` : '';
  return [
    ...(problem === undefined ? [] : [`Stack ${id} cannot follow its repository: ${problemText(problem)}`]),
    ...(drift.length === 0
      ? []
      : [`Stack ${id} differs from commit ${shortCommit(applied.id)}: ${drift[0]}${more}`]),
  ];
}

const FAILURES: Readonly<Record<SourceProblem['reason'], string>> = {
  FetchFailed: 'fetch failed',
  Refused: 'refused',
  BuildInterrupted: 'build interrupted',
  BackupFailed: 'backup failed',
  ImageUnavailable: 'waiting for image',
  InvalidFiles: 'invalid files',
  TooLarge: 'too large',
  NeedsApproval: 'needs approval',
  HistoryRewritten: 'history rewritten',
  BuildFailed: 'build failed',
  RolloutFailed: 'rollout failed',
};

/** What became of a commit, in a word or two: `build failed`. */
export function attemptOutcome({ state, problem }: Attempt): string {
  return state === 'failed' && problem !== undefined ? FAILURES[problem.reason] : state.replace('-', ' ');
}

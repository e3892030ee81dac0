/** Prepares problems for display, worst first. The same problem on many subjects is merged into one finding. */
import { compareSeverities } from '../../model/summary/severity.ts';
import type { Finding } from './finding.ts';
import { naturalCompare } from '../../presentation/format.ts';
import { type ClusterProblem, problemKey } from '../../model/problems/problem.ts';

export function findingsOf(problems: readonly ClusterProblem[]): Finding[] {
  return grouped(problems.map(findingOf));
}

export function findingOf(problem: ClusterProblem): Finding {
  const {
    level,
    subject: { kind, id, name },
    what,
    why,
    fix,
    taskId,
  } = problem;
  return {
    severity: level === 'broken' ? 'broken' : level === 'degraded' ? 'troubled' : 'notice',
    subjects: kind === 'cluster' || name === '' ? [] : [{ kind, id, name }],
    what,
    why,
    help: fix,
    ...(taskId !== undefined && { failedTasks: { [id]: taskId } }),
    problems: [problem],
  };
}

/** Merges findings that read the same, and puts the worst first. */
export function grouped(findings: readonly Finding[]): Finding[] {
  return merged(findings).toSorted(
    (a, b) => compareSeverities(a.severity, b.severity) || subjectCount(b) - subjectCount(a) || byName(a, b),
  );
}

/** The number of subjects; a cluster-wide finding counts as infinite. */
function subjectCount({ subjects }: Finding): number {
  return subjects.length === 0 ? Infinity : subjects.length;
}

function byName(a: Finding, b: Finding): number {
  return naturalCompare(a.subjects[0]?.name ?? '', b.subjects[0]?.name ?? '');
}

function merged(findings: readonly Finding[]): Finding[] {
  // Causes that read the same become one finding, so their effects do too.
  const causes = new Map(findings.map(({ problems: [one], what, why }) => [problemKey(one), [what, why]]));
  const keyOfCause = (effectOf = ''): unknown => causes.get(effectOf) ?? effectOf;
  const groups = Map.groupBy(
    findings,
    ({ problems: [{ code, level, subject, effectOf }], what, why, output, help }) =>
      JSON.stringify([code, level, subject.kind, keyOfCause(effectOf), what, why, output, help]),
  );
  return Array.from(groups.values(), (group) => {
    const [first, ...others] = group.toSorted(byName) as [Finding, ...Finding[]];
    const failed = group.flatMap(({ failedTasks = {} }) => Object.entries(failedTasks));
    return {
      ...first,
      subjects: [first, ...others].flatMap((one) => one.subjects),
      problems: [...first.problems, ...others.flatMap((one) => one.problems)],
      ...(failed.length === 0 ? {} : { failedTasks: Object.fromEntries(failed) }),
    };
  });
}

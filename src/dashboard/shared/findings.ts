/** Orders a cluster's problems, worst first. The same problem on many subjects is merged into one finding. */
import { problemLines } from '../../model/follow/source.ts';
import type { StackView } from '../../model/stack/api.ts';
import type { NodeSummary, Problem, ServiceSummary } from '../../model/summary/api.ts';
import { compareSeverities } from '../../model/summary/severity.ts';
import type { Finding, Subject } from '../views.ts';
import { naturalCompare } from '../../presentation/format.ts';

/** The findings about these nodes and services, worst first. Those about the managers need all nodes. */
export function summaryFindings(
  nodes: readonly NodeSummary[],
  services: readonly ServiceSummary[],
): Finding[] {
  const about = (kind: Subject['kind'], { id, name, problems }: NodeSummary | ServiceSummary): Finding[] =>
    problems.map((problem) => findingOf({ kind, id, name }, problem));
  return grouped([
    ...nodes.flatMap((node) => about('node', node)),
    ...services.flatMap((service) => about('service', service)),
  ]);
}

/** The stacks that are not at the latest commit of their repository. */
export function sourceFindings(stacks: readonly Pick<StackView, 'id' | 'source'>[]): Finding[] {
  return stacks.flatMap(({ id, source }): Finding[] => {
    if (source?.problem === undefined) return [];
    const why = problemLines(source.problem).join('\n');
    const subjects = [{ kind: 'stack', id, name: id }] as const;
    return [{ severity: 'troubled', subjects, what: 'cannot follow its repository', why, help: '' }];
  });
}

export function findingOf(subject: Subject, { taskId, ...problem }: Problem): Finding {
  const failed = taskId === undefined ? {} : { failedTasks: { [subject.id]: taskId } };
  return { ...problem, subjects: [subject], ...failed };
}

/** Where to look next for a finding about a service. `reason` is from the service's summary. */
export function evidenceOf({ failedTasks }: Finding, reason: string): 'placement' | 'logs' | 'tasks' {
  if (reason === 'Unschedulable') return 'placement';
  return failedTasks !== undefined || reason === 'Unhealthy' || reason === 'LastRunFailed' ? 'logs' : 'tasks';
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
  const groups = Map.groupBy(findings, ({ severity, subjects, what, why, help }) =>
    JSON.stringify([severity, subjects[0]?.kind, what, why, help]),
  );
  return [...groups.values()].map((group) => {
    const failed = group.flatMap(({ failedTasks = {} }) => Object.entries(failedTasks));
    return {
      ...(group[0] as Finding),
      subjects: group.flatMap((one) => one.subjects).toSorted((a, b) => naturalCompare(a.name, b.name)),
      ...(failed.length === 0 ? {} : { failedTasks: Object.fromEntries(failed) }),
    };
  });
}

const WITHOUT_QUORUM =
  'without a majority of managers, you cannot deploy and swarmd cannot replace failed tasks';

/** Reports if losing one more manager would lose the quorum. `nodes` has an entry for each node, undefined for a worker. */
export function managerFindings(nodes: readonly NodeSummary['manager'][]): Finding[] {
  const managers = nodes.filter((node) => node !== undefined);
  const reachable = managers.filter((node) => node.reachable).length;
  const needed = Math.floor(managers.length / 2) + 1;
  if (managers.length > 1 && reachable <= needed) {
    const isSmall = reachable === managers.length;
    const command = nodes.length > managers.length ? 'promote NODE' : 'add --manager ssh://USER@HOST';
    return [
      {
        severity: isSmall ? 'notice' : 'troubled',
        subjects: [],
        what: `No manager may fail now: ${reachable} of ${managers.length} are reachable, and ${needed} are needed`,
        why: WITHOUT_QUORUM,
        help: isSmall
          ? `add a third manager with "swarmd node ${command}"`
          : 'start the managers that are down, or replace them',
      },
    ];
  }
  // A cluster of one or two nodes cannot have three managers.
  if (managers.length !== 1 || nodes.length < 3) return [];
  const what = 'There is one manager only';
  return [
    {
      severity: 'notice',
      subjects: [],
      what,
      why: WITHOUT_QUORUM,
      help: 'add two managers with "swarmd node promote NODE NODE"',
    },
  ];
}

/** The sentences that the overview and `swarmd status` share. */
import { counted } from '../../base/counted.ts';
import type { Severity } from '../../model/summary/api.ts';
import { capitalized } from '../../presentation/format.ts';
import type { ProblemCode } from '../../model/problems/codes.ts';
import { type ClusterProblem, isWrong } from '../../model/problems/problem.ts';

export interface Headline {
  readonly severity: Severity;
  readonly text: string;
}

function isOfDashboard(problem: ClusterProblem): boolean {
  return problem.subject.kind === 'cluster' && problem.code.startsWith('Certificate') && isWrong(problem);
}

/** How the cluster is, in one sentence. */
export function headline(problems: readonly ClusterProblem[], services: number): Headline {
  const idsOf = (kind: string, matches: (one: ClusterProblem) => boolean): Set<string> =>
    new Set(
      problems.filter((one) => one.subject.kind === kind && matches(one)).map(({ subject }) => subject.id),
    );
  const broken = (kind: string): Set<string> => idsOf(kind, ({ level }) => level === 'broken');
  const degraded = (kind: string): Set<string> => idsOf(kind, isWrong).difference(broken(kind));
  const clause = ({ size }: Set<string>, noun: string, one: string, many: string): string[] =>
    size === 0 ? [] : [`${counted(size, noun)} ${size === 1 ? one : many}`];
  const are = (ids: Set<string>, noun: string, state: string): string[] =>
    clause(ids, noun, `is ${state}`, `are ${state}`);
  const has = (...codes: ProblemCode[]): boolean => problems.some(({ code }) => codes.includes(code));
  const unknown = idsOf('service', ({ isUnknown }) => isUnknown === true);
  const down = [
    ...are(broken('node'), 'node', 'down'),
    ...are(broken('service').difference(unknown), 'service', 'down'),
    ...are(unknown, 'service', 'in an unknown state'),
  ];
  const clauses = [
    ...down,
    ...(has('QuorumAtRisk') ? ['the quorum is at risk'] : []),
    ...(has('ClusterBackupAtRisk', 'ClusterBackupFailed') ? ["the cluster's backup needs attention"] : []),
    ...(problems.some(isOfDashboard) ? ["the dashboard's certificate needs attention"] : []),
    ...are(degraded('node'), 'node', 'degraded'),
    ...are(degraded('service'), 'service', 'degraded'),
    ...are(degraded('stack'), 'stack', 'not up to date'),
    ...['volume', 'route'].flatMap((kind) =>
      clause(idsOf(kind, isWrong), kind, 'needs attention', 'need attention'),
    ),
  ];
  if (clauses.length > 0)
    return {
      severity: down.length > 0 ? 'broken' : 'troubled',
      text: capitalized(new Intl.ListFormat('en-GB').format(clauses)),
    };
  const waiting = idsOf('service', ({ code }) => code === 'AwaitingNode');
  const [waits] = clause(waiting, 'service', 'waits', 'wait');
  if (waits !== undefined) return { severity: 'notice', text: `${waits} for the maintenance of a node` };
  // A container that crashes at once counts as starting for its first few restarts.
  const [starting] = are(
    idsOf('service', ({ code, runsNoTask }) => code === 'Starting' || runsNoTask === true),
    'service',
    'not up yet',
  );
  if (starting !== undefined) return { severity: 'notice', text: starting };
  const [draining] = are(
    idsOf('node', ({ code }) => code === 'NodeDraining'),
    'node',
    'not drained yet',
  );
  if (draining !== undefined) return { severity: 'notice', text: draining };
  if (has('NotChecked'))
    return { severity: 'fine', text: 'No problem was found, but not everything was checked' };
  if (services === 0) return { severity: 'fine', text: 'The cluster is ready for its first service' };
  const updates = idsOf('service', ({ level, effectOf }) => level === 'progress' && !effectOf).size;
  const suffix = updates === 0 ? '' : `, with ${counted(updates, 'update')} in progress`;
  return { severity: 'fine', text: `Nothing is wrong${suffix}` };
}

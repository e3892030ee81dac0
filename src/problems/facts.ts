/** What problems are derived from, as the API returns it. */
import { shellWord } from '../base/shell-word.ts';
import type { ApiResult } from '../model/api.ts';
import type { ProblemCode } from '../model/problems/codes.ts';
import type { ClusterProblem, ProblemLevel } from '../model/problems/problem.ts';
import type { ProblemSubject } from '../model/problems/record.ts';
import type { VolumeView } from '../model/resource-api.ts';
import type { DashboardHostView, RouteError } from '../model/routes/api.ts';
import type { NodeSummary, Problem, ServiceSummary, Severity } from '../model/summary/api.ts';
import type { TransientVolume } from '../model/volumes/hidden-paths.ts';

export interface Facts {
  readonly nodes: readonly NodeSummary[];
  readonly services: readonly ServiceSummary[];
  readonly stacks: ApiResult<'stack.list'>;
  readonly routes: ApiResult<'route.list'>;
  readonly dashboard?: DashboardHostView | undefined;
  readonly routeErrors: readonly RouteError[];
  readonly volumes: readonly VolumeView[];
  readonly transient: readonly TransientVolume[];
  readonly targets: ApiResult<'backup-target.list'>;
  readonly nowMs: number;
}

export const NO_FACTS: Facts = {
  nodes: [],
  services: [],
  stacks: [],
  routes: [],
  routeErrors: [],
  volumes: [],
  transient: [],
  targets: [],
  nowMs: 0,
};

export const LEVEL_OF: Readonly<Record<Severity, ProblemLevel>> = {
  broken: 'broken',
  troubled: 'degraded',
  notice: 'note',
  fine: 'note',
};

export const CLUSTER: ProblemSubject = { kind: 'cluster', id: '', name: '' };

export function problem(
  code: ProblemCode,
  level: ProblemLevel,
  subject: ProblemSubject,
  what: string,
  details: Partial<ClusterProblem> = {},
): ClusterProblem {
  return { code, level, subject, what, why: '', fix: '', next: '', ...details };
}

export function subjectOf(kind: ProblemSubject['kind'], id: string, name = id, stack = ''): ProblemSubject {
  return { kind, id, name, ...(stack !== '' && { stack }) };
}

export function commandFor(words: string, { name }: { readonly name: string }): string {
  return `swarmd ${words} ${shellWord(name)}`;
}

export type NodeCommand = (words: string, node: Pick<NodeSummary, 'id' | 'name'>) => string;

type NamedNode = Parameters<NodeCommand>[1];

/** A command has a node's id if another node has its host name, as after a machine was installed again. */
export function nodeWords(nodes: readonly NamedNode[]): (node: NamedNode) => string {
  const byName = Map.groupBy(nodes, ({ name }) => name);
  return ({ id, name }) => shellWord(byName.get(name)?.length === 1 ? name : id);
}

export function nodeCommands(nodes: Facts['nodes']): NodeCommand {
  const wordFor = nodeWords(nodes);
  return (words, node) => `swarmd ${words} ${wordFor(node)}`;
}

/** The problem of a row of the summary. */
export function fromRow(subject: ProblemSubject, row: Problem, next: string): ClusterProblem {
  const { code, severity, what, help: fix, ...details } = row;
  return problem(code, LEVEL_OF[severity], subject, what, { ...details, fix, next });
}

/** Derives the list of problems. The leader keeps it; a client derives it only for the past, or for an older manager. */
import { errorMessage, hasCode } from '../base/errors.ts';
import type { Caller } from '../model/access/caller.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../model/api.ts';
import { type ClusterProblem, PROBLEM_LEVELS, type ProblemList } from '../model/problems/problem.ts';
import { SUBJECT_KINDS } from '../model/problems/record.ts';
import { isTooOld } from '../model/unsupported.ts';
import { hasCompleted, taskCounts } from '../presentation/service-state.ts';
import { withCauses } from './effects.ts';
import { CLUSTER, type Facts, nodeCommands, problem } from './facts.ts';
import { managerProblems, problemsOfNode } from './nodes.ts';
import {
  problemsOfDashboard,
  problemsOfDeletedMounts,
  problemsOfInsidePorts,
  problemsOfRoutes,
  problemsOfService,
  problemsOfStack,
  serviceProgress,
} from './services.ts';
import { problemsOfTarget, problemsOfVolumes } from './volumes.ts';

export const TOO_OLD = "the manager's version is too old for this check";

export type Read = <M extends ApiMethod>(method: M, params: ApiParams<M>) => Promise<ApiResult<M>>;

export function worstProblemFirst(a: Pick<ClusterProblem, 'level' | 'subject'>, b: typeof a): number {
  return (
    PROBLEM_LEVELS.indexOf(a.level) - PROBLEM_LEVELS.indexOf(b.level) ||
    SUBJECT_KINDS.indexOf(a.subject.kind) - SUBJECT_KINDS.indexOf(b.subject.kind)
  );
}

/** Worst first. */
export function problemsOf(facts: Facts): ClusterProblem[] {
  const { nodes, services, stacks, targets } = facts;
  const command = nodeCommands(nodes);
  const all = [
    ...managerProblems(nodes),
    ...nodes.flatMap((node) => problemsOfNode(node, command)),
    ...services.flatMap(problemsOfService),
    ...services.flatMap(serviceProgress),
    ...stacks.flatMap(problemsOfStack),
    ...targets.flatMap(problemsOfTarget),
    ...problemsOfVolumes(facts),
    ...problemsOfRoutes(facts),
    ...problemsOfDashboard(facts),
    ...problemsOfInsidePorts(facts),
    ...problemsOfDeletedMounts(facts),
  ];
  return withCauses(all, facts, command).toSorted(worstProblemFirst);
}

export function notChecked(what: string, why: string): ClusterProblem {
  return problem('NotChecked', 'unchecked', CLUSTER, what, { why });
}

/** What `read` cannot get is listed as not checked. */
export async function readProblems(
  read: Read,
  caller: Pick<Caller, 'stacks'>,
  nowMs: () => number,
): Promise<ProblemList> {
  const { nodes, services } = await read('cluster.summary', { nodes: true, services: true, tasks: null });
  const gaps: ClusterProblem[] = [];
  let hasFailedCheck = false;
  const skip = (what: string, why: string): void => void gaps.push(notChecked(what, why));
  const optional = <T>(what: string, result: Promise<T>): Promise<T | undefined> =>
    result.catch((error: unknown) => {
      if (hasCode(error, 'NO_LEADER')) throw error;
      hasFailedCheck ||= !isTooOld(error) && !hasCode(error, 'PERMISSION_DENIED');
      skip(what, isTooOld(error) ? TOO_OLD : errorMessage(error));
      return undefined;
    });
  const [stacks = [], routes = [], requests, data, targets = [], cluster] = await Promise.all([
    optional('deployments from git', read('stack.list', {})),
    optional('routes and certificates', read('route.list', { stack: null, service: null })),
    optional('failed requests', read('route.errors', { stack: null, service: null })),
    optional('volumes', read('volume.list', { name: null, allNodes: true })),
    optional("the cluster's own backups", read('backup-target.list', {})),
    caller.stacks === null ? optional("the dashboard's certificate", read('cluster.inspect', {})) : undefined,
  ]);
  const { volumes = [], total = 0, transient = [] } = data ?? {};
  const { errors: routeErrors = [], missing = [] } = requests ?? {};
  for (const { hostname, message } of missing) skip(`failed requests on ${hostname}`, message);
  if (caller.stacks !== null) skip('other stacks', `your access is limited to ${caller.stacks.join(', ')}`);
  if (total > volumes.length)
    skip(`${total - volumes.length} of ${total} volumes`, 'the manager lists no more');
  const facts = { nodes, services, stacks, routes, routeErrors, volumes, transient, targets, nowMs: nowMs() };
  const { running, desired } = taskCounts(services);
  return {
    problems: [...problemsOf({ ...facts, dashboard: cluster?.dashboard }), ...gaps],
    hasFailedCheck,
    counts: {
      nodes: nodes.length,
      readyNodes: nodes.filter(({ state }) => state === 'ready').length,
      services: services.length,
      completedServices: services.filter(hasCompleted).length,
      runningTasks: running,
      desiredTasks: desired,
    },
  };
}

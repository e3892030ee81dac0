/** The problems of nodes, and of the managers as a group. */
import type { ClusterProblem } from '../model/problems/problem.ts';
import type { NodeSummary } from '../model/summary/api.ts';
import { CLUSTER, commandFor, LEVEL_OF, problem, subjectOf } from './facts.ts';

export function problemsOfNode(node: Pick<NodeSummary, 'id' | 'name' | 'problems'>): ClusterProblem[] {
  return node.problems.map(({ code, severity, what, why, help }) =>
    problem(code, LEVEL_OF[severity], subjectOf('node', node.id, node.name), what, {
      why,
      fix: help,
      next: severity === 'notice' ? '' : commandFor(severity === 'broken' ? 'node ps' : 'doctor', node),
    }),
  );
}

const why = 'without a majority of managers, you cannot deploy and swarmd cannot replace failed tasks';

/** Reports if losing one more manager would lose the quorum. `nodes` has an entry for each node, undefined for a worker. */
export function managerProblems(nodes: readonly NodeSummary['manager'][]): ClusterProblem[] {
  const managers = nodes.filter((node) => node !== undefined);
  const reachable = managers.filter((node) => node.reachable).length;
  const needed = Math.floor(managers.length / 2) + 1;
  if (managers.length > 1 && reachable <= needed) {
    const what = `No manager may fail now: ${reachable} of ${managers.length} are reachable, and ${needed} are needed`;
    if (reachable < managers.length) {
      const fix = 'start the managers that are down, or replace them';
      return [problem('QuorumAtRisk', 'degraded', CLUSTER, what, { why, fix, next: 'swarmd node ls' })];
    }
    const command = nodes.length > managers.length ? 'promote NODE' : 'add --manager ssh://USER@HOST';
    return [
      problem('FewManagers', 'note', CLUSTER, what, {
        why,
        fix: `add a third manager with "swarmd node ${command}"`,
      }),
    ];
  }
  // A cluster of one or two nodes cannot have three managers.
  if (managers.length !== 1 || nodes.length < 3) return [];
  const fix = 'add two managers with "swarmd node promote NODE NODE"';
  return [problem('FewManagers', 'note', CLUSTER, 'There is one manager only', { why, fix })];
}

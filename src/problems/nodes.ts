/** The problems of nodes, and of the managers as a group. */
import { shellWord } from '../base/shell-word.ts';
import type { NodeView } from '../model/api.ts';
import type { ClusterProblem } from '../model/problems/problem.ts';
import type { NodeSummary } from '../model/summary/api.ts';
import { isReportedByNode } from '../model/summary/node.ts';
import { CLUSTER, commandFor, fromRow, type NodeCommand, nodeWords, problem, subjectOf } from './facts.ts';

export function problemsOfNode(
  node: Pick<NodeSummary, 'id' | 'name' | 'problems'>,
  command: NodeCommand = commandFor,
): ClusterProblem[] {
  const subject = subjectOf('node', node.id, node.name);
  return node.problems.map((row) => {
    if (row.code === 'NodeDraining' || row.code === 'NodeRestarting')
      return { ...fromRow(subject, row, command('node ps', node)), level: 'progress' };
    if (row.severity === 'notice') return fromRow(subject, row, '');
    return fromRow(subject, row, command(isReportedByNode(row) ? 'doctor' : 'node ps', node));
  });
}

type Member = Pick<NodeSummary, 'id' | 'name' | 'state' | 'manager'>;

export function memberOf({ id, spec, description, status: { state }, managerStatus }: NodeView): Member {
  // A node that was just promoted is not in the consensus group yet.
  const manager =
    managerStatus ?? (spec.role === 'manager' && { leader: false, reachable: state === 'ready' });
  return { id, name: description.hostname, state, ...(manager && { manager }) };
}

const why = 'without a majority of managers, you cannot deploy and swarmd cannot replace failed tasks';

/** Reports if losing one more manager would lose the quorum. */
export function managerProblems(nodes: readonly Member[]): ClusterProblem[] {
  const managers = nodes.filter(({ manager }) => manager !== undefined);
  const missing = managers.filter(({ manager }) => manager?.reachable === false);
  const reachable = managers.length - missing.length;
  const needed = Math.floor(managers.length / 2) + 1;
  if (missing.length > 0 && reachable <= needed) {
    const what = `No manager may fail now: ${reachable} of ${managers.length} are reachable, and ${needed} are needed`;
    return [
      problem('QuorumAtRisk', 'degraded', CLUSTER, what, {
        why,
        fix: `bring back the manager on ${missing.map(({ name }) => name).join(' or ')} before you stop another one`,
        next: 'swarmd node ls',
        awaits: { nodeIds: missing.map(({ id }) => id) },
      }),
    ];
  }
  if (managers.length === 2) {
    const follower = managers.find(({ manager }) => manager?.leader !== true)?.name ?? '';
    const alternative =
      nodes.length === 2 ? `; to stay with two servers, run "swarmd node demote ${shellWord(follower)}"` : '';
    const what = 'The cluster has two managers, so neither may fail';
    return [
      problem('TwoManagers', 'note', CLUSTER, what, { why, fix: moreManagers(nodes, 1) + alternative }),
    ];
  }
  // A cluster of one or two nodes cannot have three managers.
  if (managers.length !== 1 || nodes.length < 3) return [];
  return [
    problem('OneManager', 'note', CLUSTER, 'There is one manager only', { why, fix: moreManagers(nodes, 2) }),
  ];
}

function moreManagers(nodes: readonly Member[], count: number): string {
  const workers = nodes.filter(({ manager, state }) => manager === undefined && state === 'ready');
  const names = workers.map(nodeWords(nodes)).toSorted();
  return names.length < count
    ? 'to have three, add a server with "swarmd node add --manager ssh://USER@HOST"'
    : `to have three, run "swarmd node promote ${names.slice(0, count).join(' ')}"`;
}

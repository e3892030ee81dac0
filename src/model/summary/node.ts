/** The summary of a node. */
import { shellWord } from '../../base/shell-word.ts';
import type { NodeView } from '../api.ts';
import type { Task } from '../objects.ts';
import { resourceClaim } from '../placement/resource-claims.ts';
import type { NodeCode } from '../problems/codes.ts';
import type { NodeWarning } from '../status/codes.ts';
import { announcedRestart, nodeWarningsOf } from '../status/node-codes.ts';
import { conditionTypes, headlineOf } from '../status/node-conditions.ts';
import { isLive } from '../task-state.ts';
import type { NodeSummary, Problem } from './api.ts';
import { worstOf } from './severity.ts';

/** `tasks` are those that are assigned to the node. */
export function nodeSummary(node: NodeView, tasks: Iterable<Task>): NodeSummary {
  const { id, meta, spec, status, description, managerStatus: manager } = node;
  const live = [...tasks].filter(isLive);
  const claims = live.map(resourceClaim);
  const deletedMounts = description.deletedMounts?.filter(({ serviceId }) =>
    live.some((task) => task.serviceId === serviceId && task.status.state === 'running'),
  );
  const problems = nodeProblems(node, claims.length > 0);
  const conditions = currentConditions(node);
  return {
    id,
    name: description.hostname,
    version: meta.version,
    severity: worstOf(problems),
    problems,
    role: spec.role,
    availability: spec.availability,
    state: status.state,
    ...(status.state === 'ready' ? {} : { since: status.since ?? meta.updatedAt }),
    ...(manager && { manager: { leader: manager.leader, reachable: manager.reachable } }),
    ...(conditions.length > 0 && { conditions }),
    ...(deletedMounts?.length && { deletedMounts }),
    tasks: claims.length,
    nanoCpus: description.resources.nanoCpus,
    memoryBytes: description.resources.memoryBytes,
    reservedNanoCpus: claims.reduce((sum, claim) => sum + claim.nanoCpus, 0),
    reservedMemoryBytes: claims.reduce((sum, claim) => sum + claim.memoryBytes, 0),
  };
}

/** The types of a node's conditions. What a node reported before it went down may be stale. */
export function currentConditions({ status, description }: NodeView): string[] {
  return status.state === 'down' ? [] : conditionTypes(description);
}

/** The command that gives a drained or paused node tasks again. */
export function activateCommand(hostname: string): string {
  return `swarmd node update --availability active ${shellWord(hostname)}`;
}

/** A node's problems, and its availability if that is not `active`. */
export function nodeProblems(node: NodeView, hasTasks = false): Problem[] {
  const own = node.status.state === 'ready' ? availabilityProblem(node, hasTasks) : absenceProblem(node);
  return [...reportedProblems(node), ...(own === null ? [] : [own])];
}

export function isReportedByNode({ code }: Pick<Problem, 'code'>): boolean {
  return code === 'NodeUnhealthy' || code === 'NodeWarning' || code === 'EngineLost';
}

/** An alert has only these words, because the text of a warning may name another team's service. */
const TROUBLES: { readonly [Code in NodeWarning['code']]?: string } = {
  EngineLost: 'has lost its container engine',
  DataPlaneFailed: 'cannot serve its ports and names',
  NetworkFailed: 'cannot set up its networks',
  PeersUnreachable: 'cannot reach other nodes',
  AddressLost: 'has lost its address',
  ForeignWriter: 'runs another container that can write to your data',
  PublishedPortFailed: 'cannot open a published port',
  RouterPortFailed: "cannot open the router's port",
};

/** What a node reported before it went down may be stale, and then stands below that problem. */
export function reportedProblems({ id, status, description }: NodeView): Problem[] {
  return nodeWarningsOf(description).map(({ code, text }) => {
    const condition = description.conditions?.find((one) => headlineOf(one) === text);
    const problem: Problem = {
      code: code === 'EngineLost' ? code : code === 'Condition' ? 'NodeUnhealthy' : 'NodeWarning',
      severity: 'troubled',
      what: TROUBLES[code] ?? 'has a problem',
      why: condition?.message ?? text,
      help:
        condition?.remedy ??
        (code === 'EngineLost' ? 'run "sudo systemctl restart docker" on that node' : ''),
      ...(code === 'NetworkFailed' && { awaits: { enginesOf: [id] } }),
    };
    if (status.state !== 'down') return problem;
    const what = 'had a problem when it last responded';
    return { ...problem, severity: 'notice', what, awaits: { nodeIds: [id] } };
  });
}

function notice(code: NodeCode, what: string, help = ''): Problem {
  return { code, severity: 'notice', what, why: '', help };
}

function availabilityProblem({ spec, description }: NodeView, hasTasks: boolean): Problem | null {
  const help = `to give it tasks again, run "${activateCommand(description.hostname)}"`;
  if (spec.availability === 'active') return null;
  if (spec.availability === 'pause') return notice('NodePaused', 'is paused: it takes no new tasks', help);
  return hasTasks
    ? notice('NodeDraining', 'is draining: some tasks have yet to leave')
    : notice('NodeDrained', 'is drained: it runs no tasks', help);
}

/** Of a node that is not ready. */
export function absenceProblem({ id, status, spec, description: { hostname } }: NodeView): Problem {
  if (status.state === 'disconnected' && announcedRestart(status))
    return notice('NodeRestarting', 'is restarting: it keeps its tasks and takes no new ones');
  const isDrained = spec.availability === 'drain';
  if (status.reason === 'Left') {
    // If the machine joins again, its host name is ambiguous.
    const help = `to forget it, run "swarmd node rm ${id}"`;
    const severity = isDrained ? 'notice' : 'broken';
    return { code: 'NodeLeft', severity, what: 'has left the cluster', why: '', help };
  }
  const isDown = status.state === 'down';
  const [code, state] = isDown
    ? (['NodeLost', 'down'] as const)
    : (['NodeSilent', 'not responding'] as const);
  if (isDrained)
    return notice(code, `is drained, and is ${state}`, `when it is back, run "${activateCommand(hostname)}"`);
  return {
    code,
    severity: isDown ? 'broken' : 'troubled',
    what: `is ${state}`,
    why: status.message,
    help: 'start the machine, or run "sudo swarmd doctor" on it to see why it does not connect',
  };
}

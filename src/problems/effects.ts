/** Finds the problems that follow from another one. They are reported with it, and raise no alert of their own. */
import { shellWord } from '../base/shell-word.ts';
import { type AwaitedNodes, awaitedNodesOf, MAINTENANCE_MS } from '../model/problems/awaited.ts';
import { type ClusterProblem, isWrong, problemKey } from '../model/problems/problem.ts';
import type { NodeSummary } from '../model/summary/api.ts';
import { activateCommand, isReportedByNode } from '../model/summary/node.ts';
import { commandFor, type Facts, type NodeCommand } from './facts.ts';
import { isAboutData } from './services.ts';

/** A node that runs no tasks, with the problem that says so. */
interface Absence {
  readonly node: NodeSummary;
  readonly problem: ClusterProblem;
  /** The command that gives the node up. */
  readonly removal: string;
}

export function withCauses(
  found: readonly ClusterProblem[],
  { nodes, nowMs }: Facts,
  command: NodeCommand,
): ClusterProblem[] {
  const awaited = new Set(found.filter(isServiceHealth).flatMap((one) => awaitedNodesOf(one)?.nodeIds ?? []));
  const problems = found.map((one) =>
    one.code === 'NodeLeft' && awaited.has(one.subject.id) ? stillNeeded(one) : one,
  );
  const absent = new Map(
    nodes
      .filter(({ state, availability }) => state !== 'ready' || availability === 'drain')
      .map((node) => [node.id, node]),
  );
  const absences = new Map<string, Absence>();
  for (const problem of problems) {
    const node = problem.subject.kind === 'node' ? absent.get(problem.subject.id) : undefined;
    if (node !== undefined && !isReportedByNode(problem))
      absences.set(node.id, { node, problem, removal: command('node rm --force', node) });
  }
  const engines = new Map(
    problems.filter((one) => one.code === 'EngineLost' && isWrong(one)).map((one) => [one.subject.id, one]),
  );
  const all = withServiceCauses(
    problems.map((one) => withEngineCause(one, engines) ?? withNodeCause(one, absences, nowMs)),
  );
  // A drain is not done while something waits for the node.
  const causes = new Set(all.map(({ effectOf }) => effectOf));
  return all.map((one) =>
    one.level === 'note' && one.subject.kind === 'node' && causes.has(problemKey(one))
      ? { ...one, level: 'progress' }
      : one,
  );
}

/** A node that has left does not return by itself, and removing it may give up the data that a service waits for. */
function stillNeeded(problem: ClusterProblem): ClusterProblem {
  const fix = `if it has data that you need, first join that machine again; then, ${problem.fix}`;
  return { ...problem, level: 'broken', fix };
}

/** Undefined unless every node that the problem waits for has lost its engine. */
function withEngineCause(
  problem: ClusterProblem,
  engines: ReadonlyMap<string, ClusterProblem>,
): ClusterProblem | undefined {
  const { awaits, subject } = problem;
  const wait = isServiceHealth(problem) ? awaitedNodesOf(problem) : undefined;
  const nodeIds = awaits !== undefined && 'enginesOf' in awaits ? awaits.enginesOf : (wait?.nodeIds ?? []);
  const cause = engines.get(nodeIds[0] ?? '');
  // A service that is about to start without its data needs an alert of its own.
  if (cause === undefined || wait?.isTimed || !nodeIds.every((id) => engines.has(id))) return undefined;
  // Its logs cannot be read now.
  const next = subject.kind === 'service' ? commandFor('service ps', subject) : problem.next;
  return { ...problem, effectOf: problemKey(cause), next };
}

function withNodeCause(
  problem: ClusterProblem,
  absences: ReadonlyMap<string, Absence>,
  nowMs: number,
): ClusterProblem {
  const wait = awaitedNodesOf(problem);
  const awaited = wait?.nodeIds.flatMap((id) => absences.get(id) ?? []) ?? [];
  const [first] = awaited;
  if (wait === undefined || first === undefined || awaited.length < wait.nodeIds.length) return problem;
  const lost = awaited.find((one) => isWrong(one.problem));
  return lost === undefined ? duringMaintenance(problem, wait, first, nowMs) : duringOutage(problem, lost);
}

function isServiceHealth(problem: ClusterProblem): boolean {
  return problem.subject.kind === 'service' && !isAboutData(problem);
}

function duringOutage(problem: ClusterProblem, { node, problem: cause, removal }: Absence): ClusterProblem {
  const effect: ClusterProblem = { ...problem, effectOf: problemKey(cause), cause: 'node-down' };
  if (!isServiceHealth(problem)) return effect;
  const volumes = `swarmd volume ls --filter ${shellWord(`node=${node.name}`)}`;
  return {
    ...effect,
    // Only the daemon may have stopped.
    ...(problem.level === 'broken' &&
      cause.code !== 'NodeLeft' && { isUnknown: true, what: 'is in an unknown state, and may still run' }),
    ...(problem.code === 'NodeDown' && {
      why: `waiting for node ${node.name}`,
      fix: `if ${node.name} will not return, turn it off, restore the volumes that "${volumes}" lists, and run "${removal}"`,
    }),
  };
}

/** Someone has drained the node, or its daemon has announced a restart. */
function duringMaintenance(
  problem: ClusterProblem,
  { since = -Infinity, isTimed }: AwaitedNodes,
  { node, problem: cause }: Absence,
  nowMs: number,
): ClusterProblem {
  const advised = isServiceHealth(problem) ? awaitingNode(problem, node, isTimed === true) : problem;
  if (isTimed || nowMs - Math.max(since, node.since ?? -Infinity) >= MAINTENANCE_MS) return advised;
  // Whoever reboots the managers in turn must learn that the next one may not go yet.
  const level = problem.code === 'QuorumAtRisk' ? problem.level : 'progress';
  return { ...advised, level, effectOf: problemKey(cause) };
}

function awaitingNode(problem: ClusterProblem, node: NodeSummary, isTimed: boolean): ClusterProblem {
  const { name, state, availability } = node;
  const isDrained = availability === 'drain';
  const activate = `${state === 'ready' ? '' : `once ${name} is back, `}run "${activateCommand(name)}"`;
  return {
    ...problem,
    code: 'AwaitingNode',
    what: `waits for node ${name}, which ${isDrained ? 'is drained' : 'restarts'}`,
    why: isTimed ? `soon it starts on another node, without the data that it has on ${name}` : '',
    fix: isDrained ? activate : '',
    next: commandFor('service explain', problem.subject),
  };
}

/** A route follows from its service, and a service from its dependency. */
function withServiceCauses(problems: readonly ClusterProblem[]): ClusterProblem[] {
  const failing = new Map(
    problems
      .filter((one) => isServiceHealth(one) && (isWrong(one) || one.effectOf !== undefined))
      .map((one) => [one.subject.name, one]),
  );
  const causeOf = ({ awaits }: ClusterProblem): ClusterProblem | undefined =>
    awaits !== undefined && 'service' in awaits ? failing.get(awaits.service) : undefined;
  return problems.map((problem) => {
    const chain = new Set([problem]);
    // The loop visits what it adds.
    for (const one of chain) chain.add(causeOf(one) ?? one);
    const root = [...chain].at(-1) ?? problem;
    // Services that wait for each other have no root.
    if (root === problem || causeOf(root) !== undefined) return problem;
    return {
      ...problem,
      effectOf: root.effectOf ?? problemKey(root),
      ...(root.cause && { cause: root.cause }),
      ...(root.level === 'progress' && { level: root.level }),
    };
  });
}

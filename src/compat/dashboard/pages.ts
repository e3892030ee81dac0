/** Converts API objects to the dashboard's page data. */
import { counted } from '../../base/counted.ts';
import type {
  ActionOffer,
  Fact,
  NodePage,
  NodeRow,
  NodeVerdict,
  Overview,
  ServicePage,
  ServiceRow,
  StackRow,
  TaskRow,
} from './views.ts';
import type { NodeView, ScaledView, ServiceView } from '../../model/api.ts';
import type { NodeExplanation, ServiceExplanation } from '../../model/forecast.ts';
import { type Network, STACK_LABEL, type Task } from '../../model/objects.ts';
import { resourceClaim } from '../../model/placement/resource-claims.ts';
import type { Severity } from '../../model/summary/api.ts';
import { isLive, isTerminalState } from '../../model/task-state.ts';
import { autoscaleText } from '../../presentation/autoscale.ts';
import { humanDuration, naturalCompare } from '../../presentation/format.ts';
import { nodeLines, serviceLines } from '../../presentation/pretty.ts';
import { serviceWorkOf } from '../../model/summary/texts.ts';
import { replicasText } from '../../presentation/replicas.ts';
import { lastRunText, nextRunText } from '../../presentation/schedule.ts';
import { verdictText } from '../../presentation/verdict.ts';
import { findingsOf, nodeHealth, assessServices, nodeSubject } from './findings.ts';
import type { ClusterLists } from '../../model/summary/lists.ts';
import { changedAt, servicePortsText } from '../../model/summary/service.ts';
import type { ServiceHealth } from '../../model/summary/service-health.ts';
import { compareSeverities } from '../../model/summary/severity.ts';
import { isListed, taskReason, taskSeverity } from '../../model/summary/task.ts';
import { placementHelp } from '../../problems/report/placement-help.ts';
import type { Subject } from '../../problems/report/finding.ts';
import { countsAsRunning } from '../../model/slots/task-phase.ts';
import { formatBytes } from '../../model/quantities.ts';

/** Limit on the ended tasks that a service's page shows. */
const PAST_TASKS = 20;

export function overviewOf(lists: ClusterLists, nowMs: number): Overview {
  const healths = assessServices(lists, nowMs);
  const live = lists.tasks.filter(isLive);
  const onNode = Map.groupBy(live, (task) => task.nodeId);
  const services = Array.from(healths, ([service, health]) => serviceRow(service, health, nowMs));
  const running = live.filter(countsAsRunning).length;
  const { nodes } = lists;
  return {
    size: [
      counted(nodes.length, 'node'),
      counted(services.length, 'service'),
      `${counted(running, 'task')} running`,
    ].join(', '),
    findings: findingsOf(nodes, healths),
    nodes: nodes.map((node) => nodeRow(node, onNode.get(node.id) ?? [], nowMs)).toSorted(bySeverityAndName),
    stacks: stackRows(services),
    services: services.toSorted(bySeverityAndName),
  };
}

function bySeverityAndName(
  a: { readonly severity: Severity; readonly name: string },
  b: { readonly severity: Severity; readonly name: string },
): number {
  return compareSeverities(a.severity, b.severity) || naturalCompare(a.name, b.name);
}

function stackRows(services: readonly ServiceRow[]): StackRow[] {
  const stacks = Map.groupBy(services, (service) => service.stack);
  stacks.delete('');
  return Array.from(stacks, ([name, members]) => ({
    name,
    severity: members.map((member) => member.severity).toSorted(compareSeverities)[0] ?? 'fine',
    services: members.length,
  })).toSorted(bySeverityAndName);
}

function serviceRow(
  service: ScaledView,
  { severity, state, reason }: ServiceHealth,
  nowMs: number,
): ServiceRow {
  const { spec } = service;
  const [last, next] = [lastRunText(service, nowMs), nextRunText(service, nowMs)];
  return {
    id: service.id,
    name: spec.name,
    stack: spec.labels[STACK_LABEL] ?? '',
    severity,
    state,
    isUnschedulable: reason === 'Unschedulable',
    tasks: replicasText(service),
    work: serviceWorkOf(spec),
    ports: servicePortsText(service),
    changed: humanDuration(nowMs - changedAt(service)),
    scaling: autoscaleText(service),
    schedule: [last, next === '' ? '' : `next ${next}`].filter((text) => text !== '').join(', '),
  };
}

/** `tasks` are the node's active tasks. */
function nodeRow(node: NodeView, tasks: readonly Task[], nowMs: number): NodeRow {
  const { nanoCpus, memoryBytes } = node.description.resources;
  const claims = tasks.map(resourceClaim);
  const share = (claimed: readonly number[], all: number): number =>
    all === 0 ? 0 : claimed.reduce((sum, amount) => sum + amount, 0) / all;
  return {
    id: node.id,
    name: node.description.hostname,
    ...nodeHealth(node, nowMs),
    role: node.managerStatus?.leader === true ? 'leader' : node.spec.role,
    tasks: tasks.length,
    cpu: share(
      claims.map((claim) => claim.nanoCpus),
      nanoCpus,
    ),
    memory: share(
      claims.map((claim) => claim.memoryBytes),
      memoryBytes,
    ),
    size: `${nanoCpus / 1e9} CPU, ${formatBytes(memoryBytes)}`,
  };
}

/** Returns a function that converts a task to a row, resolving its node's name. */
function taskRows(nodes: readonly NodeView[], nowMs: number): (task: Task) => TaskRow {
  const subjects = new Map(nodes.map((node) => [node.id as string, nodeSubject(node)]));
  return (task) => {
    const { status, serviceAnnotations, slot, serviceId, nodeId } = task;
    const node: Subject | null =
      nodeId === '' ? null : (subjects.get(nodeId) ?? { kind: 'node', id: nodeId, name: nodeId });
    const { name } = serviceAnnotations;
    const age = humanDuration(nowMs - status.at);
    return {
      id: task.id,
      name: slot > 0 ? `${name}.${slot}` : `${name}.${node?.name ?? task.id}`,
      service: { kind: 'service', id: serviceId, name },
      node,
      severity: taskSeverity(task),
      state: isTerminalState(status.state)
        ? `${status.state} ${age} ago`
        : `${status.state} for ${age}${isLive(task) ? '' : ', to be stopped'}`,
      reason: taskReason(task),
    };
  };
}

/** The inputs of a service's page. */
export interface ServiceFacts {
  readonly service: ScaledView;
  readonly tasks: readonly Task[];
  readonly nodes: readonly NodeView[];
  readonly networks: readonly Network[];
  readonly explanation: ServiceExplanation;
}

export function servicePageOf(facts: ServiceFacts, nowMs: number): ServicePage {
  const { service, tasks, nodes, explanation } = facts;
  const healths = assessServices({ nodes, services: [service], tasks }, nowMs);
  const health = healths.get(service) as ServiceHealth;
  const rowOf = taskRows(nodes, nowMs);
  const explained = new Map(explanation.tasks.map((task) => [task.taskId, task]));
  const isNow = (task: Task): boolean => isListed(task) || explained.has(task.id);
  return {
    row: serviceRow(service, health, nowMs),
    findings: findingsOf([], healths).map((finding) =>
      health.reason === 'Unschedulable' ? { ...finding, help: placementHelp(explanation.nodes) } : finding,
    ),
    tasks: tasks
      .filter(isNow)
      .map((task) => {
        const row = rowOf(task);
        return { ...row, reason: row.reason || (explained.get(task.id)?.reason ?? '') };
      })
      .toSorted((a, b) => naturalCompare(a.name, b.name)),
    past: tasks
      .filter((task) => !isNow(task))
      .toSorted((a, b) => b.status.at - a.status.at)
      .slice(0, PAST_TASKS)
      .map(rowOf),
    verdicts: explanation.nodes.map(verdictOf),
    facts: factsOf(serviceLines(service, facts.networks, nowMs), ['ID', 'Name', 'Environment']),
    environment: service.spec.task.container.env,
    actions: serviceActions(service),
  };
}

function verdictOf(node: NodeExplanation): NodeVerdict {
  return {
    node: { kind: 'node', id: node.nodeId, name: node.hostname },
    rank: node.rank,
    tasks: node.serviceTasks,
    verdict: verdictText(node),
  };
}

/** Converts labelled lines to facts, dropping the labels in `without` and trailing colons. */
function factsOf(lines: readonly (readonly [string, string | number])[], without: readonly string[]): Fact[] {
  return lines
    .map(([label, value]): Fact => [label.replace(/:$/, ''), String(value)])
    .filter(([label]) => !without.includes(label));
}

export function nodePageOf(
  node: NodeView,
  nodes: readonly NodeView[],
  tasks: readonly Task[],
  nowMs: number,
): NodePage {
  const live = tasks.filter(isListed);
  return {
    row: nodeRow(node, live.filter(isLive), nowMs),
    findings: findingsOf([node], new Map()).filter((finding) => finding.subjects.length > 0),
    tasks: live.map(taskRows(nodes, nowMs)).toSorted((a, b) => naturalCompare(a.name, b.name)),
    facts: factsOf(nodeLines(node), ['Hostname']),
    actions: nodeActions(node),
  };
}

function serviceActions({ spec, previousSpec }: ServiceView): ActionOffer[] {
  const { mode } = spec;
  const isJob = mode.kind === 'replicated-job' || mode.kind === 'global-job';
  const rollback = previousSpec === undefined ? [] : [{ kind: 'rollback', label: 'Roll back' } as const];
  if (spec.selector !== undefined) return rollback;
  return [
    ...(mode.kind === 'replicated' ? [{ kind: 'scale', label: 'Scale', count: mode.replicas } as const] : []),
    isJob ? { kind: 'run', label: 'Run now' } : { kind: 'restart', label: 'Restart' },
    ...rollback,
  ];
}

function nodeActions({ spec }: NodeView): ActionOffer[] {
  return [
    ...(spec.availability === 'active' ? [] : [{ kind: 'activate', label: 'Activate' } as const]),
    ...(spec.availability === 'drain' ? [] : [{ kind: 'drain', label: 'Drain' } as const]),
  ];
}

/** The summary of a service. */
import type { ScaledView } from '../api.ts';
import { type ClusterNode, type Service, STACK_LABEL, type Task } from '../objects.ts';
import { closedNodeIds } from '../placement/closed-nodes.ts';
import { insidePortsOf } from '../routes/inside.ts';
import { isMissingData, isVolumeCondition, type VolumeCondition } from '../status/conditions.ts';
import { isUpToDate } from '../task-currency.ts';
import { isActive, isUnreachable } from '../task-state.ts';
import type { Problem, ServiceSummary } from './api.ts';
import { serviceHealth } from './service-health.ts';
import { portsText, serviceWorkOf } from './texts.ts';

/** A service can have a volume for each slot. */
const RISKS_MAX = 3;

/** Clients of 0.4.0 tell these problems from a service's others by this text, so it must not change. */
export const DATA_AT_RISK = 'has data at risk';

export function riskProblem({ reason, message, hint, nodeId }: VolumeCondition): Problem {
  const code = reason === 'NotFound' ? 'DataNotFound' : 'DataAtRisk';
  const awaited = nodeId === undefined ? {} : { awaits: { nodeIds: [nodeId] } };
  return { code, severity: 'troubled', what: DATA_AT_RISK, why: message, help: hint, ...awaited };
}

/** A service that fails without its data has one problem. The managers know its remedies better than the node. */
function problemsOf(own: Problem | null, risks: readonly VolumeCondition[]): Problem[] {
  const loss = risks.find(isMissingData);
  if (own === null || loss === undefined || own.severity !== 'broken')
    return [...(own === null ? [] : [own]), ...risks.map(riskProblem)];
  const others = risks.filter((one) => one !== loss);
  return [{ ...riskProblem(loss), severity: own.severity, what: own.what }, ...others.map(riskProblem)];
}

function skippedCount(service: Service, tasks: readonly Task[], nodes: Iterable<ClusterNode>): number {
  if (service.spec.mode.kind !== 'global') return 0;
  const outdated = tasks.filter(
    (task) => isActive(task) && !isUnreachable(task) && !isUpToDate(service, task),
  );
  if (outdated.length === 0) return 0;
  const closed = closedNodeIds(service, [...nodes]);
  return outdated.filter(({ nodeId }) => closed.has(nodeId)).length;
}

/** `tasks` are all tasks of the service, and `nodes` are all nodes of the cluster. */
export function serviceSummary(
  service: ScaledView,
  tasks: readonly Task[],
  nodes: Iterable<ClusterNode>,
  nowMs: number,
): ServiceSummary {
  const { id, spec, specVersion, taskCounts, selection } = service;
  const health = serviceHealth(service, tasks, nowMs, nodes);
  const skipped = skippedCount(service, tasks, nodes);
  const risks = service.conditions?.filter(isVolumeCondition).slice(0, RISKS_MAX) ?? [];
  const [risk] = health.severity === 'fine' || health.severity === 'notice' ? risks : [];
  const { severity, reason, state } =
    risk === undefined
      ? health
      : ({ severity: 'troubled', reason: risk.type, state: 'data at risk' } as const);
  const [insidePort] = insidePortsOf(spec);
  return {
    id,
    name: spec.name,
    stack: spec.labels[STACK_LABEL] ?? '',
    revision: revisionOf(service, tasks),
    specVersion,
    mode: spec.selector === undefined ? spec.mode.kind : 'selector',
    severity,
    reason,
    state,
    problems: problemsOf(health.problem, risks),
    running: selection?.ready ?? taskCounts.running,
    desired: selection?.selected ?? taskCounts.desired,
    completed: taskCounts.completed,
    ...(skipped === 0 ? {} : { skipped }),
    work: serviceWorkOf(spec),
    ports: servicePortsText(service),
    ...(insidePort !== undefined && { insidePort }),
    changedAt: changedAt(service),
  };
}

/** Every write raises the newest version, and a deletion lowers the count. All managers arrive at the same number. */
function revisionOf(service: Service, tasks: readonly Task[]): number {
  const newest = tasks.reduce((most, { meta }) => Math.max(most, meta.version), service.meta.version);
  return newest * 100_000 + tasks.length;
}

export function servicePortsText({ endpoint, spec }: Service): string {
  return portsText(endpoint.ports.length > 0 ? endpoint.ports : spec.endpoint.ports);
}

/** When the service's spec last changed. */
export function changedAt({ meta, scheduleStatus, updateStatus }: Service): number {
  // Each scheduled run updates the service object without changing its spec.
  return scheduleStatus === undefined ? meta.updatedAt : (updateStatus?.startedAt ?? meta.createdAt);
}

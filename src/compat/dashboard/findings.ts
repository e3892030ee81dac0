/** Derives a cluster's findings from the full objects, for the JSON routes below `/api/`. */
import type { NodeView, ScaledView, ServiceView } from '../../model/api.ts';
import type { Severity } from '../../model/summary/api.ts';
import type { ClusterLists } from '../../model/summary/lists.ts';
import { nodeProblems } from '../../model/summary/node.ts';
import { serviceHealth, type ServiceHealth } from '../../model/summary/service-health.ts';
import { worstOf } from '../../model/summary/severity.ts';
import { findingsOf as merged } from '../../problems/report/findings.ts';
import type { Finding, Subject } from '../../problems/report/finding.ts';
import { humanDuration } from '../../presentation/format.ts';
import { managerProblems, memberOf, problemsOfNode } from '../../problems/nodes.ts';
import { problemsOfService } from '../../problems/services.ts';

/** The health of every service. */
export function assessServices(
  { services, tasks }: ClusterLists,
  nowMs: number,
): ReadonlyMap<ScaledView, ServiceHealth> {
  const ofService = Map.groupBy(tasks, (task) => task.serviceId);
  return new Map(
    services.map((service) => [service, serviceHealth(service, ofService.get(service.id) ?? [], nowMs)]),
  );
}

/** The findings about managers, nodes and services, worst first. */
export function findingsOf(
  nodes: readonly NodeView[],
  healths: ReadonlyMap<ServiceView, ServiceHealth>,
): Finding[] {
  return merged([
    ...managerProblems(nodes.map(memberOf)),
    ...nodes.flatMap((node) => problemsOfNode({ ...nodeSubject(node), problems: nodeProblems(node) })),
    ...Array.from(healths).flatMap(([{ id, spec }, { problem }]) =>
      problemsOfService({ id, name: spec.name, stack: '', problems: problem === null ? [] : [problem] }),
    ),
  ]);
}

export function nodeSubject({ id, description }: NodeView): Subject {
  return { kind: 'node', id, name: description.hostname };
}

/** A node's worst severity and a short status label. */
export function nodeHealth(
  node: NodeView,
  nowMs: number,
): { readonly severity: Severity; readonly state: string } {
  const { status, spec, meta } = node;
  const since = humanDuration(nowMs - (status.since ?? meta.updatedAt));
  const state = status.state === 'ready' ? 'ready' : `${status.state} for ${since}`;
  const suffix = { active: '', pause: ', paused', drain: ', drained' }[spec.availability];
  return { severity: worstOf(nodeProblems(node)), state: `${state}${suffix}` };
}

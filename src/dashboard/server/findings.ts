/** Derives a cluster's findings from the full objects, for the JSON routes below `/api/`. */
import type { NodeView, ServiceView } from '../../model/api.ts';
import type { Task } from '../../model/objects.ts';
import type { ScaledView } from '../../cli/output/autoscale.ts';
import { humanDuration } from '../../cli/output/format.ts';
import { serviceHealth, type ServiceHealth } from './service-health.ts';
import { compareSeverities, grouped, managerFindings } from '../shared/findings.ts';
import type { Finding, Subject, Severity } from '../views.ts';

/** The lists of the API at one moment. */
export interface ClusterLists {
  readonly nodes: readonly NodeView[];
  readonly services: readonly ScaledView[];
  readonly tasks: readonly Task[];
}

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
  const ofServices = Array.from(healths).flatMap(([{ id, spec }, { severity, finding }]): Finding[] =>
    finding === null || severity === 'fine'
      ? []
      : [{ severity, subjects: [{ kind: 'service', id, name: spec.name }], ...finding }],
  );
  return grouped([
    ...managerFindings(nodes.map((node) => node.managerStatus)),
    ...nodes.flatMap(nodeFindings),
    ...ofServices,
  ]);
}

export function nodeSubject({ id, description }: NodeView): Subject {
  return { kind: 'node', id, name: description.hostname };
}

/** A node's problems, and its availability if that is not `active`. */
export function nodeFindings(node: NodeView): Finding[] {
  const { status, spec, description } = node;
  const subjects = [nodeSubject(node)];
  const found: Finding[] = (description.warnings ?? []).map((why) => ({
    severity: 'troubled',
    subjects,
    what: 'has a problem',
    why,
    help: '',
  }));
  if (status.state === 'disconnected') {
    found.push({
      severity: 'notice',
      subjects,
      what: 'is restarting: it keeps its tasks and takes no new ones',
      why: '',
      help: '',
    });
  } else if (status.state !== 'ready') {
    found.push({
      severity: spec.availability === 'drain' ? 'notice' : status.state === 'down' ? 'broken' : 'troubled',
      subjects,
      what: status.state === 'down' ? 'is down' : 'is not responding',
      why: status.message,
      help: 'start the machine or its swarmd; remove the node if it is gone for good',
    });
  } else if (spec.availability !== 'active') {
    found.push({
      severity: 'notice',
      subjects,
      what:
        spec.availability === 'drain' ? 'is drained: it runs no tasks' : 'is paused: it takes no new tasks',
      why: '',
      help: 'activate it when it may work again',
    });
  }
  return found;
}

/** A node's worst severity and a short status label. */
export function nodeHealth(
  node: NodeView,
  nowMs: number,
): { readonly severity: Severity; readonly state: string } {
  const { status, spec, meta } = node;
  const [worst = 'fine'] = nodeFindings(node)
    .map((finding): Severity => finding.severity)
    .toSorted(compareSeverities);
  const since = humanDuration(nowMs - (status.since ?? meta.updatedAt));
  const state = status.state === 'ready' ? 'ready' : `${status.state} for ${since}`;
  const suffix = { active: '', pause: ', paused', drain: ', drained' }[spec.availability];
  return { severity: worst, state: `${state}${suffix}` };
}

/** Derives a cluster's problems, worst first. The same problem on many subjects is merged into one finding. */
import type { NodeView, ServiceView } from '../../model/api.ts';
import type { Task } from '../../model/objects.ts';
import type { ScaledView } from '../../cli/output/autoscale.ts';
import { humanDuration, naturalCompare } from '../../cli/output/format.ts';
import { serviceHealth, type ServiceHealth } from './service-health.ts';
import type { Finding, Subject, Severity } from '../views.ts';

/** The lists of the API at one moment. */
export interface ClusterLists {
  readonly nodes: readonly NodeView[];
  readonly services: readonly ScaledView[];
  readonly tasks: readonly Task[];
}

const severityRank: Readonly<Record<Severity, number>> = { broken: 0, troubled: 1, notice: 2, fine: 3 };

/** Negative when `a` is worse than `b`. */
export function compareSeverities(a: Severity, b: Severity): number {
  return severityRank[a] - severityRank[b];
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
  return grouped([...managerFindings(nodes), ...nodes.flatMap(nodeFindings), ...ofServices]);
}

/** Merges findings that read the same, and puts the worst first. */
export function grouped(findings: readonly Finding[]): Finding[] {
  return merged(findings).toSorted(
    (a, b) => compareSeverities(a.severity, b.severity) || subjectCount(b) - subjectCount(a) || byName(a, b),
  );
}

/** The number of subjects; a cluster-wide finding counts as infinite. */
function subjectCount({ subjects }: Finding): number {
  return subjects.length === 0 ? Infinity : subjects.length;
}

function byName(a: Finding, b: Finding): number {
  return naturalCompare(a.subjects[0]?.name ?? '', b.subjects[0]?.name ?? '');
}

function merged(findings: readonly Finding[]): Finding[] {
  const groups = Map.groupBy(findings, ({ severity, subjects, what, why, help }) =>
    JSON.stringify([severity, subjects[0]?.kind, what, why, help]),
  );
  return [...groups.values()].map((group) => {
    const failed = group.flatMap(({ failedTasks = {} }) => Object.entries(failedTasks));
    return {
      ...(group[0] as Finding),
      subjects: group.flatMap((one) => one.subjects).toSorted((a, b) => naturalCompare(a.name, b.name)),
      ...(failed.length === 0 ? {} : { failedTasks: Object.fromEntries(failed) }),
    };
  });
}

/** Reports if losing one more manager would lose the quorum. */
function managerFindings(nodes: readonly NodeView[]): Finding[] {
  const managers = nodes.filter((node) => node.managerStatus !== undefined);
  const reachable = managers.filter((node) => node.managerStatus?.reachable === true).length;
  const needed = Math.floor(managers.length / 2) + 1;
  const lack = 'without a majority of managers tasks keep running, but nothing can be changed or replaced';
  if (managers.length > 1 && reachable <= needed) {
    const isSmall = reachable === managers.length;
    return [
      {
        severity: isSmall ? 'notice' : 'troubled',
        subjects: [],
        what: `No manager may fail now: ${reachable} of ${managers.length} are reachable, and ${needed} are needed`,
        why: lack,
        help: isSmall ? 'make another node a manager' : 'bring the others back, or replace them',
      },
    ];
  }
  // A cluster of one or two nodes cannot have three managers.
  if (managers.length !== 1 || nodes.length < 3) return [];
  const what = 'There is one manager only';
  return [{ severity: 'notice', subjects: [], what, why: lack, help: 'make two more nodes managers' }];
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

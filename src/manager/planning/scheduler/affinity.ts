/**
 * Affinity and anti-affinity between services.
 *
 * A term applies to a topology domain: one node, or all nodes with the same value of a label.
 * - Only tasks that are not being stopped count.
 * - Room that is only kept for another service's task satisfies no required affinity.
 * - A required affinity of a service to itself applies from its second task on.
 * - A required anti-affinity is symmetric: neither service is placed beside the other.
 * - A running task is never moved to satisfy a term.
 */
import { spreadValue } from '../../../model/placement/constraint.ts';
import type { ServiceId } from '../../../model/ids.ts';
import type { Service, Task } from '../../../model/objects.ts';
import type { AffinityTerm } from '../../../model/spec.ts';
import type { Taint } from '../../../model/placement/taints.ts';
import { tasksOf, type NodeInfo } from './node-info.ts';
import type { OverlayNeeds } from './overlay.ts';

/** The cluster state that affinity terms are evaluated against. */
export interface SchedulingContext {
  /** A superset of the nodes that have tasks of the service. */
  nodesOf(serviceId: ServiceId): Iterable<NodeInfo>;
  readonly nodes: readonly NodeInfo[];
  /** The distinct taints of all nodes. */
  readonly taints: readonly Taint[];
  /** Must be iterable more than once. */
  readonly services: Iterable<Service>;
  service(id: ServiceId): Service | undefined;
  /** Whether any node has a lower feature level than this manager. */
  readonly hasOlderNodes: boolean;
  /** Of the objects that the task depends on, the one that needs the newest worker. */
  newerObjectOf(task: Task): NewerObject | undefined;
  overlayNeedsOf(task: Task): OverlayNeeds | undefined;
  /** Whether a paused or drained node takes the task, because its volumes have not moved. */
  mayReturn(task: Task, info: NodeInfo): boolean;
  /** Services with a required anti-affinity. */
  readonly repellers: ReadonlyMap<ServiceId, Service>;
}

/** An object that a worker below `level` cannot handle. */
export interface NewerObject {
  readonly name: string;
  readonly level: number;
}

/** An affinity term, prepared for one group of tasks. */
export interface PreparedTerm {
  readonly term: AffinityTerm;
  /** The services whose tasks count. */
  readonly services: ReadonlySet<ServiceId>;
  /** Whether the term selects the group's own service. */
  readonly isOwn: boolean;
  /**
   * Nodes on which the term may evaluate differently from the rest of their class, apart from the group's own nodes.
   */
  readonly singledOut: readonly NodeInfo[];
  readonly holds: (info: NodeInfo) => boolean;
  /** Records that a task of the group was placed. Returns true if that changes the term's result for other nodes. */
  readonly placed: (info: NodeInfo) => boolean;
}

export function selects(term: AffinityTerm, name: string, labels: Readonly<Record<string, string>>): boolean {
  if (term.service !== undefined) return term.service === name;
  const [key = '', ...value] = (term.label ?? '').split('=');
  if (!Object.hasOwn(labels, key)) return false;
  return value.length === 0 || labels[key] === value.join('=');
}

/**
 * Prepares the task's own terms and other services' required anti-affinities against it.
 * @param replaced tasks of its service that preferred terms ignore, counted by node id (see replaced.ts).
 */
export function prepareTerms(
  task: Task,
  context: SchedulingContext,
  replaced?: ReadonlyMap<string, number>,
): readonly PreparedTerm[] {
  const own = task.spec.placement.affinities ?? [];
  if (own.length === 0 && context.repellers.size === 0) return [];
  const { name, labels } = task.serviceAnnotations;
  const prepared = own.map((term) => {
    const ids = new Set<ServiceId>();
    for (const { id, spec } of context.services) if (selects(term, spec.name, spec.labels)) ids.add(id);
    const isOwn = selects(term, name, labels);
    if (isOwn) ids.add(task.serviceId);
    return prepareTerm(
      term,
      ids,
      isOwn ? task.serviceId : null,
      context,
      term.required ? undefined : replaced,
    );
  });
  for (const { id, spec } of context.repellers.values()) {
    if (id === task.serviceId) continue;
    for (const term of spec.task.placement.affinities ?? []) {
      if (term.kind !== 'anti-affinity' || !term.required || !selects(term, name, labels)) continue;
      prepared.push(prepareTerm(term, new Set([id]), null, context));
    }
  }
  return prepared;
}

function prepareTerm(
  term: AffinityTerm,
  ids: ReadonlySet<ServiceId>,
  own: ServiceId | null,
  context: SchedulingContext,
  replaced?: ReadonlyMap<string, number>,
): PreparedTerm {
  const { topology } = term;
  const domainOf = (info: NodeInfo): string =>
    topology === undefined ? info.node.id : spreadValue(topology, info.node);
  const needsAssigned = term.kind === 'affinity' && term.required;
  const hasTasks = (info: NodeInfo, id: ServiceId): boolean => {
    if (id === own) return tasksOf(info, id) > (replaced?.get(info.node.id) ?? 0);
    return tasksOf(info, id) > (needsAssigned ? (info.keptByService.get(id) ?? 0) : 0);
  };
  const taken = [...ids].flatMap((id) => [...context.nodesOf(id)].filter((info) => hasTasks(info, id)));
  const domains = new Set(taken.map(domainOf));
  return {
    term,
    services: ids,
    isOwn: own !== null,
    singledOut: topology === undefined ? taken : [],
    holds: (info) => {
      if (term.kind === 'anti-affinity') return !domains.has(domainOf(info));
      // The first task of a service with an affinity to itself may go anywhere.
      return domains.has(domainOf(info)) || (own !== null && domains.size === 0);
    },
    placed: (info) => {
      if (own === null || domains.has(domainOf(info))) return false;
      domains.add(domainOf(info));
      return topology !== undefined || (term.kind === 'affinity' && domains.size === 1);
    },
  };
}

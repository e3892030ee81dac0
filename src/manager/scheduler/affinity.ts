/**
 * PURE: which places a service's tasks want, or do not want, because of other services' tasks there.
 *
 * A place is a node, or all nodes with the same value of a label. Invariants: only wanted tasks count; a required
 * affinity to one's own service binds from the second task on; a required anti-affinity holds both ways, so neither
 * service comes beside the other; a task that runs is never moved for a term.
 */
import { spreadValue } from '../../model/placement/constraint.ts';
import type { ServiceId } from '../../model/ids.ts';
import type { Service, Task } from '../../model/objects.ts';
import type { AffinityTerm } from '../../model/spec.ts';
import { tasksOf, type NodeInfo } from './node-info.ts';

/** What terms are checked against. */
export interface SchedulingContext {
  /** At least the nodes that have tasks of the service. */
  nodesOf(serviceId: ServiceId): Iterable<NodeInfo>;
  /** Iterated more than once: a getter, or a list. */
  readonly services: Iterable<Service>;
  /** Services with a required anti-affinity. */
  readonly repellers: ReadonlyMap<ServiceId, Service>;
}

/** A term made ready for one group of tasks. */
export interface PreparedTerm {
  readonly term: AffinityTerm;
  /** Whether tasks of the group themselves are what the term is about. */
  readonly isOwn: boolean;
  /** Nodes of which it may say something else than of their class; those of the group's own tasks aside. */
  readonly singledOut: readonly NodeInfo[];
  readonly holds: (info: NodeInfo) => boolean;
  /** To be called when a task of the group was placed; true where that changes what the term says of other nodes. */
  readonly placed: (info: NodeInfo) => boolean;
}

function isMeant(term: AffinityTerm, name: string, labels: Readonly<Record<string, string>>): boolean {
  if (term.service !== undefined) return term.service === name;
  const [key = '', ...value] = (term.label ?? '').split('=');
  if (!Object.hasOwn(labels, key)) return false;
  return value.length === 0 || labels[key] === value.join('=');
}

/**
 * The task's own terms, and the required anti-affinities of others against it.
 * @param replaced tasks of its service that wishes do not count, by node id (replaced.ts).
 */
export function prepareTerms(
  task: Task,
  around: SchedulingContext,
  replaced?: ReadonlyMap<string, number>,
): readonly PreparedTerm[] {
  const own = task.spec.placement.affinities ?? [];
  if (own.length === 0 && around.repellers.size === 0) return [];
  const { name, labels } = task.serviceAnnotations;
  const prepared = own.map((term) => {
    const ids = new Set<ServiceId>();
    for (const { id, spec } of around.services) if (isMeant(term, spec.name, spec.labels)) ids.add(id);
    const isOwn = isMeant(term, name, labels);
    if (isOwn) ids.add(task.serviceId);
    return prepareTerm(
      term,
      ids,
      isOwn ? task.serviceId : null,
      around,
      term.required ? undefined : replaced,
    );
  });
  for (const { id, spec } of around.repellers.values()) {
    if (id === task.serviceId) continue;
    for (const term of spec.task.placement.affinities ?? []) {
      if (term.kind !== 'anti-affinity' || !term.required || !isMeant(term, name, labels)) continue;
      prepared.push(prepareTerm(term, new Set([id]), null, around));
    }
  }
  return prepared;
}

function prepareTerm(
  term: AffinityTerm,
  ids: ReadonlySet<ServiceId>,
  own: ServiceId | null,
  around: SchedulingContext,
  replaced?: ReadonlyMap<string, number>,
): PreparedTerm {
  const { topology } = term;
  const placeOf = (info: NodeInfo): string =>
    topology === undefined ? info.node.id : spreadValue(topology, info.node);
  const hasTasks = (info: NodeInfo, id: ServiceId): boolean =>
    tasksOf(info, id) > (id === own ? (replaced?.get(info.node.id) ?? 0) : 0);
  const taken = [...ids].flatMap((id) => [...around.nodesOf(id)].filter((info) => hasTasks(info, id)));
  const places = new Set(taken.map(placeOf));
  return {
    term,
    isOwn: own !== null,
    singledOut: topology === undefined ? taken : [],
    holds: (info) => {
      if (term.kind === 'anti-affinity') return !places.has(placeOf(info));
      // The first task of a service that wants to be near itself goes anywhere.
      return places.has(placeOf(info)) || (own !== null && places.size === 0);
    },
    placed: (info) => {
      if (own === null || places.has(placeOf(info))) return false;
      places.add(placeOf(info));
      return topology !== undefined || (term.kind === 'affinity' && places.size === 1);
    },
  };
}

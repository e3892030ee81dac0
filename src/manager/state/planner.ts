/** The interface of every planner: state in, actions out. */
import type { Random } from '../../base/random.ts';
import type { NodeId, ServiceId } from '../../model/ids.ts';
import type { ClusterNode, Service, TableName, Tables } from '../../model/objects.ts';
import type { Placement, PlacementStrategy } from '../../model/spec.ts';
import type { Action } from './actions.ts';
import type { StateView } from './view.ts';

export interface PlanContext {
  /** Wall-clock milliseconds. */
  readonly nowMs: number;
  /** Since when the clock is known not to have jumped, also under earlier leaders. Absent in a forecast. */
  readonly steadySinceMs?: number;
  readonly random: Random;
  /** Objects of a higher version were written by this iteration, and are not committed yet. Absent in a forecast. */
  readonly committedIndex?: number;
  /** What to plan; absent means everything. */
  readonly scope?: Scope;
}

export type PlanTime = Pick<PlanContext, 'nowMs' | 'steadySinceMs'>;

/** What changed or is due. A planner that examines only this misses no work. */
export interface Scope {
  /** Service ids, including those of deleted services that still have tasks. */
  readonly services: ReadonlySet<ServiceId>;
  /** Services that have changed too, and wait for a later iteration. */
  readonly deferred: ReadonlySet<ServiceId>;
  /** Ids of nodes whose own record changed. */
  readonly nodes: ReadonlySet<NodeId>;
  /** Whether something that networks, ports and addresses depend on changed. */
  readonly allocation: boolean;
  /** Whether nodes may have to join or leave networks. */
  readonly attachments: boolean;
}

/** The ids of all services, including deleted ones that still have tasks. */
export function serviceIds(view: StateView): ReadonlySet<ServiceId> {
  const ids = new Set<ServiceId>();
  for (const service of view.all('service')) ids.add(service.id);
  for (const task of view.all('task')) ids.add(task.serviceId);
  return ids;
}

/** The services to plan. */
export function servicesOf(view: StateView, { scope }: PlanContext): Iterable<Service> {
  return objectsOf(view, 'service', scope?.services);
}

/** The nodes to plan. */
export function nodesOf(view: StateView, { scope }: PlanContext): Iterable<ClusterNode> {
  return objectsOf(view, 'node', scope?.nodes);
}

function objectsOf<T extends TableName>(
  view: StateView,
  table: T,
  ids?: ReadonlySet<string>,
): Iterable<Tables[T]> {
  if (ids === undefined) return view.all(table);
  const objects: Tables[T][] = [];
  for (const id of ids) {
    const object = view.get(table, id);
    if (object !== undefined) objects.push(object);
  }
  return objects;
}

/** A log line for the driver to write; `message` is constant. */
export interface PlanNote {
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface Plan {
  readonly actions: readonly Action[];
  /** When to plan again even if nothing changes (wall-clock ms); null: not needed. */
  readonly wakeAt: number | null;
  readonly notes: readonly PlanNote[];
  /** Deadlines by service or node id. If absent, `wakeAt` has no particular subject. */
  readonly wakes?: ReadonlyMap<string, number>;
  /** Services that wait for something outside their own tasks and nodes. Any change has them planned again. */
  readonly blocked?: ReadonlySet<ServiceId>;
}

/** Total and deterministic: the same view, time and random numbers give the same plan. */
export type Planner = (view: StateView, context: PlanContext) => Plan;

export const emptyPlan: Plan = { actions: [], wakeAt: null, notes: [] };

/** The earlier of two wake-up times. */
export function earlier(a: number | null, b: number | null): number | null {
  if (a === null) return b;
  if (b === null) return a;
  return Math.min(a, b);
}

/** By node id, the networks of the tasks that a plan places there. */
export type Arrivals = ReadonlyMap<string, ReadonlySet<string>>;

/** The strategy of the service, else the cluster's. */
export function strategyOf(view: StateView, placement: Placement): PlacementStrategy {
  const [cluster] = view.all('cluster');
  return placement.strategy ?? cluster?.spec.placementStrategy ?? 'spread';
}

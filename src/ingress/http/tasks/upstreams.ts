/**
 * Keeps an {@link Upstream} for each routed port of each service. An update rebuilds only those of changed
 * services. A route has its own while some task takes it elsewhere than the other routes of its port.
 */
import { routeKey, type RoutePlace, targetPortsOf } from '../../../model/routes/route.ts';
import type { Clock } from '../../../base/clock.ts';
import { changedKeys, NO_ENTRIES } from '../../../base/map-changes.ts';
import { mappingOf } from '../../../model/network/port-addresses.ts';
import type { RoutedService, RouteRecord } from '../../../model/routes/records.ts';
import type { EndpointRecord, ServiceRecord } from '../../../model/session/messages.ts';
import type { RoutingState } from '../../../worker/types.ts';
import type { IngressView } from '../../table.ts';
import type { RouterLimits } from '../limits.ts';
import { NodeCounts } from '../node-counts.ts';
import { Upstream, type UpstreamTask } from './upstream.ts';
import { ownerOf } from '../../../model/canary/endpoints.ts';
import { ingressPortOf, selectedEndpoints, UNREADY } from '../../../model/network/selected-endpoints.ts';
import { NO_PORT, portForRoute } from '../../../model/network/entrances.ts';
import { managerTasks } from './managers.ts';

/** The task's port for all that leads to `port`, where its ports for those `routes` leave no doubt. */
function commonPort(endpoint: EndpointRecord, port: number, routes: readonly RouteRecord[]): number {
  if (routes.length === 0) return port;
  const own = new Set(routes.map((route) => portForRoute(endpoint, route)));
  if (own.has(port)) return port;
  own.delete(NO_PORT);
  const [only = NO_PORT] = own;
  return own.size === 1 ? only : NO_PORT;
}

/** The stop of a task while no other task of its service serves. */
export interface AwaitedStop {
  readonly hasSuccessor: boolean;
}

interface PortUpstreams {
  readonly common: Upstream;
  readonly byRoute: ReadonlyMap<string, Upstream>;
}

function allOf(byPort: ReadonlyMap<number, PortUpstreams> | undefined): Set<Upstream> {
  return new Set(byPort?.values().flatMap(({ common, byRoute }) => [common, ...byRoute.values()]));
}

export class Upstreams {
  readonly #view: IngressView;
  readonly #limits: RouterLimits;
  readonly #clock: Clock;
  readonly #counts: NodeCounts;
  /** By service and port. */
  readonly #services = new Map<string, ReadonlyMap<number, PortUpstreams>>();
  /** The endpoints of each service, by their ids. */
  readonly #endpoints = new Map<string, Map<string, EndpointRecord>>();
  #routing: RoutingState = { networks: NO_ENTRIES, services: NO_ENTRIES, endpoints: NO_ENTRIES };
  #authPorts: ReadonlyMap<string, readonly number[]> = NO_ENTRIES;
  #ingressIds: readonly string[] = [];

  constructor(view: IngressView, limits: RouterLimits, clock: Clock, counts = new NodeCounts()) {
    this.#counts = counts;
    this.#view = view;
    this.#limits = limits;
    this.#clock = clock;
  }

  get(serviceId: string, port: number, route?: RoutePlace): Upstream | undefined {
    const found = this.#services.get(serviceId)?.get(port);
    if (found === undefined || found.byRoute.size === 0 || route === undefined) return found?.common;
    return found.byRoute.get(routeKey(route)) ?? found.common;
  }

  /** The tasks of a removed service count too, since the next deployment may need their volumes. */
  awaitedStop(serviceId: string, taskId: string): AwaitedStop | null {
    const { routedServices, endpoints } = this.#routing;
    const routed = routedServices?.get(serviceId);
    const isAwaited = routed === undefined ? !endpoints.has(taskId) : routed.stopping?.includes(taskId);
    return isAwaited === true ? { hasSuccessor: routed?.hasSuccessor === true } : null;
  }

  /**
   * `authPorts` has, by service, the ports that are called for forward authentication. It need not have a route.
   * Returns whether one of the changed services waits for a task's stop.
   */
  update(routing: RoutingState, authPorts: ReadonlyMap<string, readonly number[]> = NO_ENTRIES): boolean {
    const { networks, services, endpoints, routedServices = NO_ENTRIES } = routing;
    const before = this.#routing;
    this.#routing = routing;
    const ingressIds = [...networks.values()].filter(({ ingress }) => ingress).map(({ id }) => id);
    const hasMoved = ingressIds.join() !== this.#ingressIds.join();
    this.#ingressIds = ingressIds;
    const changed = new Set([
      ...this.#index(before.endpoints, endpoints),
      ...changedKeys(before.services, services),
      ...changedKeys(before.routedServices ?? NO_ENTRIES, routedServices),
      ...changedKeys(this.#authPorts, authPorts),
      ...(hasMoved ? this.#services.keys() : []),
    ]);
    this.#authPorts = authPorts;
    for (const id of changed) {
      const routed = routedServices.get(id) ?? (authPorts.has(id) ? { id, routes: [] } : undefined);
      if (routed === undefined) this.#remove(id);
      else this.#rebuild(routed, services.get(id));
    }
    return changed.values().some((id) => routedServices.get(id)?.stopping !== undefined);
  }

  /** Drains every connection to a task. */
  close(): void {
    for (const id of this.#services.keys()) this.#remove(id);
  }

  #remove(serviceId: string): void {
    const byPort = this.#services.get(serviceId);
    this.#services.delete(serviceId);
    for (const upstream of allOf(byPort)) upstream.remove();
  }

  /** Returns the ids of the services whose endpoints have changed. */
  #index(before: RoutingState['endpoints'], after: RoutingState['endpoints']): string[] {
    const owners: string[] = [];
    const put = (id: string, record: EndpointRecord | undefined, isPresent: boolean): void => {
      for (const endpoint of record === undefined ? [] : [record, ...selectedEndpoints(record)]) {
        const owner = ownerOf(endpoint);
        const own = this.#endpoints.getOrInsertComputed(owner, () => new Map());
        if (isPresent) own.set(id, endpoint);
        else own.delete(id);
        if (own.size === 0) this.#endpoints.delete(owner);
        owners.push(owner.replace(UNREADY, ''));
      }
    };
    for (const id of changedKeys(before, after)) {
      put(id, before.get(id), false);
      put(id, after.get(id), true);
    }
    return owners;
  }

  #rebuild(
    routed: Pick<RoutedService, 'routes' | 'canaryWeight' | 'managers'> & { id: string },
    record: ServiceRecord | undefined,
  ): void {
    const known = this.#services.get(routed.id);
    const byPort = new Map<number, PortUpstreams>();
    this.#services.set(routed.id, byPort);
    const endpoints = [...(this.#endpoints.get(routed.id)?.values() ?? [])];
    // In a large cluster the weight can be gone before the endpoints of rolled-back canaries are.
    const isSetApart = endpoints.some(({ serviceId }) => serviceId !== routed.id);
    const weight = routed.canaryWeight ?? (isSetApart ? 0 : undefined);
    const unready = [...(this.#endpoints.get(`${routed.id}${UNREADY}`)?.values() ?? [])];
    const faults = unready.flatMap(({ portFaults = [] }) => portFaults);
    const authPorts = this.#authPorts.get(routed.id) ?? [];
    const routesByPort = Map.groupBy(routed.routes, ({ targetPort }) => targetPort);
    const withOwnPorts = endpoints.filter(({ entrances }) => entrances !== undefined);
    const tasks = new Map<Upstream, UpstreamTask[]>();
    for (const port of new Set([...targetPortsOf(routed.routes), ...authPorts])) {
      const open = (kept: Upstream | undefined, portOf: (endpoint: EndpointRecord) => number): Upstream => {
        const upstream = kept ?? new Upstream(routed.id, this.#limits, this.#clock, this.#counts, port);
        upstream.unreadyFault = faults.find((one) => one.port === port && one.cause === 'wrong-port');
        tasks.set(
          upstream,
          routed.managers === undefined
            ? endpoints.flatMap((one) => this.#taskOf(record, one, portOf(one)) ?? [])
            : managerTasks(routed.managers, this.#view.nodeId),
        );
        return upstream;
      };
      const before = known?.get(port);
      const routes = routesByPort.get(port) ?? [];
      const ports = new Map(withOwnPorts.map((one) => [one, commonPort(one, port, routes)]));
      const byRoute = new Map<string, Upstream>();
      for (const route of routes) {
        if (withOwnPorts.every((one) => portForRoute(one, route) === ports.get(one))) continue;
        const key = routeKey(route);
        byRoute.set(
          key,
          open(before?.byRoute.get(key), (one) => portForRoute(one, route)),
        );
      }
      byPort.set(port, { common: open(before?.common, (one) => ports.get(one) ?? port), byRoute });
    }
    // This wakes held requests, which look their upstream up again.
    for (const [upstream, own] of tasks) upstream.set(own, weight);
    for (const upstream of allOf(known)) if (!tasks.has(upstream)) upstream.remove();
  }

  /** The mapped port on the task's node if there is one, otherwise its address on the ingress network. */
  #taskOf(service: ServiceRecord | undefined, endpoint: EndpointRecord, port: number): UpstreamTask | null {
    const target = ingressPortOf(endpoint, 'tcp', port);
    if (target === undefined) return null;
    const isLocal = endpoint.nodeId === this.#view.nodeId;
    const portFault = endpoint.portFaults?.find((one) => one.port === target && !(isLocal && one.isOnHost));
    const base = { taskId: endpoint.taskId, isCanary: endpoint.canary === true, portFault };
    const config = { protocol: 'tcp', targetPort: port, publishedPort: 0, publishMode: 'ingress' } as const;
    const mapped = mappingOf(service ?? {}, config, endpoint.ports);
    if (mapped !== undefined)
      return { ...base, host: isLocal ? '127.0.0.1' : endpoint.nodeAddress, port: mapped.hostPort };
    // A route has no published port through which the task's node could forward.
    if (!isLocal && !this.#view.overlay) return null;
    const attachment = endpoint.networks.find(({ networkId }) => this.#ingressIds.includes(networkId));
    const host = attachment?.address.split('/', 1)[0] ?? '';
    return host === '' ? null : { ...base, host, port: target };
  }
}
